//! Reads and writes a container's files as tar streams, for `docker cp` and `docker export`.
//!
//! The work is done by a thread whose root directory is the container's. So no link leads outside.

use std::collections::BTreeMap;
use std::fs::Metadata;
use std::io::{PipeWriter, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileTypeExt as _;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use skep_image::archive::{OwnerMap, Writer};
use skep_image::pipe;
use skep_objects::api::container::PathStat;
use skep_runtime::device_mount;

use crate::background::blocking;
use crate::container::Container;
use crate::container::files::rootfs::{RootView, hold_root, with_root_as_root};
use crate::container::files::{Files, link_target};
use crate::container::spec::remap;
use crate::error::{EngineError, Result};
use crate::interface::Reader;
use crate::timestamp;

impl Files {
    /// What is at `path`.
    ///
    /// # Errors
    /// Nothing is.
    pub(crate) async fn archive_stat(&self, reference: &str, path: &str) -> Result<PathStat> {
        let container = self.containers.find(reference)?;
        let (path, name) = (path.to_owned(), reference.to_owned());
        self.in_root(&container, move || stat(&path, &name))
            .await
            .map_err(|error| container.explain_error(reference, error))
    }

    /// Runs `work` in a container's root directory. If the container ends meanwhile, the work continues
    /// on the files it left.
    pub(super) async fn in_root<T: Send + 'static>(
        &self,
        container: &Container,
        work: impl Fn() -> Result<T> + Clone + Send + 'static,
    ) -> Result<T> {
        let exits = container.state().exits;
        let view = self.view_to_read(container)?;
        let of_process = matches!(view, RootView::Running(_));
        match self.in_view(container, view, work.clone()).await {
            Err(error)
                if of_process
                    && crate::container::operation::is_from_within(&error)
                    && container.has_ended(exits).await =>
            {
                let view = self.stopped_root_view(container)?;
                self.in_view(container, view, work).await
            }
            done => done,
        }
    }

    async fn in_view<T: Send + 'static>(
        &self,
        container: &Container,
        view: RootView,
        work: impl Fn() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let scratch = container.dir.join("rootfs");
        blocking(move || with_root_as_root(&view, &scratch, work)).await?
    }

    /// What is at `path`, as a tar stream.
    ///
    /// # Errors
    /// Nothing is.
    pub(crate) async fn archive_get(
        &self,
        reference: &str,
        path: &str,
    ) -> Result<(PathStat, Reader)> {
        let stat = self.archive_stat(reference, path).await?;
        let container = self.containers.find(reference)?;
        let view = self.view_to_read(&container)?;
        let path = path.to_owned();
        let owners = self.owners_in(&view, &container);
        let reader = stream(&container, view, move |to| {
            let source = absolute(&path);
            write_tree(&source, &entry_name(&path), owners, to)
        })?;
        container.publish_event("archive-path", BTreeMap::new());
        Ok((stat, reader))
    }

    /// The root file system as a tar stream.
    ///
    /// # Errors
    /// No such container.
    pub(crate) async fn export(&self, reference: &str) -> Result<Reader> {
        let container = self.containers.find(reference)?;
        container.refuse_removed(reference, || {
            let fate = removal_words(&container);
            format!(
                "You cannot export container {} which is {fate}",
                container.id
            )
        })?;
        // Without its mounts: volumes are not part of an export.
        let state = container.state();
        let running = match state.running && state.pid > 0 {
            true => blocking(move || hold_root(state.pid)).await?.ok(),
            false => None,
        };
        let view = match running {
            Some(view) => view,
            // It does not run, or no more.
            None => RootView::ReadOnly(self.images.root_layers(&container)?),
        };
        let owners = self.owners_in(&view, &container);
        let write = move |to| write_tree(Path::new("/"), b"", owners, to);
        let reader = stream(&container, view, write)?;
        container.publish_event("export", BTreeMap::new());
        Ok(reader)
    }

    /// How file owners appear in a view. A running container in a user namespace shows the host's; on disk
    /// they are as the container knows them.
    pub(super) fn owners_in(&self, view: &RootView, container: &Container) -> Option<OwnerMap> {
        match view {
            RootView::Running(_) | RootView::Held(_) => container
                .with(|record, _| remap::map_of(&record.host_config, &self.config).cloned()),
            _ => None,
        }
    }
}

/// The error for a path that does not exist, or that has a file as a parent.
pub(super) fn missing(error: std::io::Error, path: &str, reference: &str) -> EngineError {
    match error.kind() {
        std::io::ErrorKind::NotADirectory => {
            EngineError::invalid(format!("lstat {path}: not a directory"))
        }
        _ => EngineError::not_found(format!(
            "Could not find the file {path} in container {reference}"
        )),
    }
}

pub(super) fn absolute(path: &str) -> PathBuf {
    Path::new("/").join(path.trim_start_matches('/'))
}

/// The first part of all names in the archive: the last part of the path as the client wrote it.
/// Docker's command line depends on it: `.` means the content of a directory, `/` the root.
fn entry_name(path: &str) -> Vec<u8> {
    let trimmed = path.trim_end_matches('/');
    if trimmed.ends_with("/.") || trimmed == "." {
        return b".".to_vec();
    }
    match crate::paths::clean(path).rsplit('/').next() {
        None | Some("") => b"/".to_vec(),
        Some(name) => name.as_bytes().to_vec(),
    }
}

fn stat(path: &str, reference: &str) -> Result<PathStat> {
    let at = absolute(path);
    let follow = path.ends_with('/') || path.ends_with("/.");
    let meta = if follow {
        std::fs::metadata(&at)
    } else {
        std::fs::symlink_metadata(&at)
    };
    let meta = meta.map_err(|error| missing(error, path, reference))?;
    let cleaned = crate::paths::clean(path);
    let name = match cleaned.rsplit('/').next() {
        None | Some("") => "/",
        Some(name) => name,
    };
    described(&at, &meta, name)
}

/// What `meta` says of the file at `at`, in Docker's words.
pub(super) fn described(at: &Path, meta: &Metadata, name: &str) -> Result<PathStat> {
    let link_target = if meta.file_type().is_symlink() {
        // The link's target may not exist yet.
        let target = link_target::resolve(at).map_err(EngineError::io("follow", at))?;
        target.display().to_string()
    } else {
        String::new()
    };
    Ok(PathStat {
        name: name.to_owned(),
        size: i64::try_from(meta.len()).unwrap_or(i64::MAX),
        mode: go_mode(meta),
        mtime: timestamp::text(meta.modified().unwrap_or(std::time::UNIX_EPOCH)),
        link_target,
    })
}

/// Go's `os.FileMode`, which has its own file type bits.
fn go_mode(meta: &Metadata) -> u32 {
    skep_files::go_mode::to_go(meta.mode())
}

/// Docker's words for what is becoming of a container.
pub(in crate::container) fn removal_words(container: &Container) -> &'static str {
    match container.with(|_, state| state.dead) {
        true => "Dead",
        false => "being removed",
    }
}

/// Runs `write` in the container's root and returns a reader of its output.
fn stream(
    container: &Arc<Container>,
    view: RootView,
    write: impl FnOnce(PipeWriter) -> Result<()> + Send + 'static,
) -> Result<Reader> {
    let container = container.clone();
    pipe::fill(move |to| {
        let scratch = container.dir.join("rootfs");
        with_root_as_root(&view, &scratch, move || write(to))?;
        container.refuse_closed()
    })
    .map_err(EngineError::io("open", "a pipe"))
}

/// Writes a file, or a directory with its content. With an empty name it writes only the content.
fn write_tree(source: &Path, name: &[u8], owners: Option<OwnerMap>, to: impl Write) -> Result<()> {
    let mut tar = Writer::new(to).owned_by(owners);
    let fail = |error: std::io::Error| EngineError::io("archive", source)(error);
    let meta = std::fs::symlink_metadata(source).map_err(fail)?;
    let written = if meta.is_dir() {
        append_dir(&mut tar, source, name)
    } else {
        tar.append(source, name)
    };
    written.and_then(|()| tar.finish()).map_err(fail)
}

/// Whether the runtime has mounted a kernel pseudo file system there. Its files are not the container's, and
/// some are unreadable. As in Docker, it is left out of a whole root, but included if requested by name.
fn is_of_kernel(dir: &Path) -> bool {
    let own = ["/dev", "/proc", "/sys"];
    own.iter().any(|own| dir == Path::new(own)) && device_mount::is_mounted(dir)
}

fn append_dir<W: Write>(tar: &mut Writer<W>, dir: &Path, name: &[u8]) -> std::io::Result<()> {
    let mut prefix = name.to_vec();
    if !name.is_empty() && name != b"/" {
        prefix.push(b'/');
    }
    if !name.is_empty() {
        tar.append(dir, &prefix)?;
    }
    let mut entries: Vec<_> = std::fs::read_dir(dir)?.collect::<std::io::Result<_>>()?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        let inside = [prefix.as_slice(), entry.file_name().as_bytes()].concat();
        let kind = entry.file_type()?;
        if kind.is_dir() && is_of_kernel(&path) {
            tar.append(&path, &[&inside[..], b"/"].concat())?;
        } else if kind.is_dir() {
            append_dir(tar, &path, &inside)?;
        } else if !kind.is_socket() {
            match tar.append(&path, &inside) {
                // Gone since it was listed.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                result => result?,
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_are_named_by_the_last_part_of_the_path() {
        for (path, name) in [
            ("/a/b", "b"),
            ("/a/b/", "b"),
            ("/a/b/.", "."),
            ("/a/./", "."),
            ("./", "."),
            ("/", "/"),
        ] {
            assert_eq!(entry_name(path), name.as_bytes(), "{path}");
        }
    }

    #[test]
    fn modes_are_go_s() {
        let dir = tempfile::tempdir().unwrap();
        rustix::fs::chmod(dir.path(), rustix::fs::Mode::from_raw_mode(0o1755)).unwrap();
        assert_eq!(
            go_mode(&std::fs::metadata(dir.path()).unwrap()),
            (1 << 31) | (1 << 20) | 0o755
        );
    }
}
