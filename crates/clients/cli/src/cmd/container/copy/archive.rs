//! Packs files of this host into an archive, and unpacks one without following its links.

use std::path::{Component, Path, PathBuf};

use crate::error::{CliError, io_text};

/// Unpacks an archive at `root`, which replaces the first part of its names. Nothing is written through a
/// link that came with the archive. Returns the number of bytes.
pub(super) fn unpack(
    reader: impl std::io::Read,
    name: &str,
    root: &Path,
    keeps_owner: bool,
    contents: bool,
) -> Result<u64, CliError> {
    if contents {
        // An archive of a folder's content may lack the folder itself.
        std::fs::create_dir_all(root)?;
    }
    let mut counted = CountingStream {
        inner: reader,
        count: 0,
    };
    let mut archive = tar::Archive::new(&mut counted);
    archive.set_preserve_ownerships(keeps_owner);
    for entry in archive.entries()? {
        let mut entry = entry?;
        entry.set_preserve_permissions(true);
        entry.set_preserve_mtime(true);
        let path = entry.path()?.into_owned();
        let rest = below(&path, name).ok_or_else(|| {
            CliError::new(format!(
                "archive entry is outside the destination: {}",
                path.display()
            ))
        })?;
        let place = if rest.as_os_str().is_empty() {
            root.to_owned()
        } else {
            root.join(&rest)
        };
        check_parents(root, &rest)?;
        let failed = |error: std::io::Error| {
            CliError::new(format!("{}: {}", place.display(), io_text(&error)))
        };
        match entry.header().entry_type() {
            tar::EntryType::Directory if place.is_dir() => {}
            tar::EntryType::Link => {
                let target = entry
                    .link_name()?
                    .map(std::borrow::Cow::into_owned)
                    .unwrap_or_default();
                let target = below(&target, name).ok_or_else(|| {
                    CliError::new(format!(
                        "archive link points outside the destination: {}",
                        path.display()
                    ))
                })?;
                check_parents(root, &target)?;
                let _ = std::fs::remove_file(&place);
                std::fs::hard_link(root.join(target), &place).map_err(failed)?;
            }
            _ => drop(entry.unpack(&place).map_err(failed)?),
        }
    }
    // The padding at the archive's end counts too.
    std::io::copy(&mut counted, &mut std::io::sink())?;
    Ok(counted.count)
}

/// The path behind the first part of a name in the archive: the copied file or folder, `.` for a folder's
/// content, or `/`. `None` if it leads out of that.
fn below(path: &Path, name: &str) -> Option<PathBuf> {
    let mut parts = path.components().peekable();
    let first = [
        Component::CurDir,
        Component::RootDir,
        Component::Normal(name.as_ref()),
    ];
    if parts.peek().is_some_and(|part| first.contains(part)) {
        parts.next();
    }
    let rest: PathBuf = parts.collect();
    let is_inside = rest
        .components()
        .all(|part| matches!(part, Component::Normal(_)));
    is_inside.then_some(rest)
}

/// Refuses a path whose folders below `root` are links.
fn check_parents(root: &Path, rest: &Path) -> Result<(), CliError> {
    let mut place = root.to_owned();
    let folders = rest.parent().into_iter().flat_map(Path::components);
    for part in folders {
        place.push(part);
        if std::fs::symlink_metadata(&place).is_ok_and(|found| found.is_symlink()) {
            return Err(CliError::new(format!(
                "archive entry would be written through a symlink: {}",
                place.display()
            )));
        }
    }
    Ok(())
}

/// Writes a file or a folder as an archive under a new name. Without a name, only the folder's content.
pub(in crate::cmd) fn pack(
    writer: impl std::io::Write,
    path: &Path,
    name: Option<&str>,
) -> Result<u64, CliError> {
    let mut counted = CountingStream {
        inner: writer,
        count: 0,
    };
    let mut archive = tar::Builder::new(&mut counted);
    archive.follow_symlinks(false);
    let failed = |error: std::io::Error| CliError::new(format!("{}: {error}", path.display()));
    let is_dir = std::fs::symlink_metadata(path).map_err(failed)?.is_dir();
    let added = match (is_dir, name) {
        (true, name) => archive.append_dir_all(name.unwrap_or("."), path),
        (false, name) => archive.append_path_with_name(path, name.unwrap_or_default()),
    };
    // The daemon closes the connection when it refuses the archive. Its answer has the reason.
    let closed = |error: &std::io::Error| error.kind() == std::io::ErrorKind::BrokenPipe;
    match added.and_then(|()| archive.into_inner().map(drop)) {
        Err(error) if !closed(&error) => return Err(failed(error)),
        _ => {}
    }
    let _ = counted.inner.flush();
    Ok(counted.count)
}

struct CountingStream<T> {
    inner: T,
    count: u64,
}

impl<R: std::io::Read> std::io::Read for CountingStream<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.count += count as u64;
        Ok(count)
    }
}

impl<W: std::io::Write> std::io::Write for CountingStream<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let written = self.inner.write(bytes)?;
        self.count += written as u64;
        Ok(written)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_packed_is_unpacked_under_another_name_and_links_lead_nowhere() {
        let dir = tempfile::tempdir().unwrap();
        let source = dir.path().join("src");
        std::fs::create_dir_all(source.join("sub")).unwrap();
        std::fs::write(source.join("sub/f"), "x").unwrap();
        std::os::unix::fs::symlink("/etc", source.join("link")).unwrap();
        let mut bytes = Vec::new();
        pack(&mut bytes, &source, Some("src")).unwrap();
        let target = dir.path().join("dst");
        unpack(bytes.as_slice(), "src", &target, false, false).unwrap();
        assert_eq!(std::fs::read_to_string(target.join("sub/f")).unwrap(), "x");
        assert!(target.join("link").is_symlink());

        let mut evil = tar::Builder::new(Vec::new());
        let mut head = tar::Header::new_gnu();
        head.set_size(1);
        evil.append_data(&mut head, "src/link/passwd", &b"x"[..])
            .unwrap();
        let refused = unpack(
            evil.into_inner().unwrap().as_slice(),
            "src",
            &target,
            false,
            false,
        );
        assert!(refused.unwrap_err().message.contains("through a symlink"));
    }
}
