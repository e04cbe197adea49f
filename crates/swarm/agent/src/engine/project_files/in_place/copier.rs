//! Updates a path on this node from the project's version, without touching what others have written.
//!
//! Before it writes an entry, it creates a marker: an empty file that is named by the hash of the path and the content.
//! Only an entry with a marker is ever replaced or removed. Containers may change the directories at any time, so
//! entries are reached through the descriptor of their parent, and links are never followed.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use sha2::{Digest as _, Sha256};
use skep_objects::project_files::{Entry, MAX_BYTES};

use crate::engine::project_files::no_follow::reserve;
pub(super) use crate::engine::project_files::no_follow::{open, path_of};

const TEMPORARY: &str = ".skep-project-file";
const NO_VERSION: &str = "none";

pub(super) struct Copier<'a> {
    markers: &'a Path,
    /// Other tasks may have mounted this very file, and would lose their writes if it got a new inode.
    is_writable_file: bool,
    is_writable: bool,
    /// The whole source was missing. Otherwise a missing entry that was copied once has been deleted on the node.
    is_new: bool,
    kept: Vec<PathBuf>,
}

impl<'a> Copier<'a> {
    /// Returns the paths that did not get the project's version.
    pub(super) fn run(
        markers: &'a Path,
        path: &Path,
        wanted: &Entry,
        is_writable: bool,
    ) -> io::Result<Vec<PathBuf>> {
        fs::create_dir_all(markers)?;
        let mut copier = Self {
            markers,
            is_writable_file: is_writable && !wanted.is_dir(),
            is_writable,
            is_new: false,
            kept: Vec::new(),
        };
        let (parent, name) = path
            .parent()
            .zip(path.file_name())
            .ok_or(ErrorKind::InvalidInput)?;
        // Another mount may have one of them as its source.
        for missing in parent.ancestors().take_while(|it| !it.exists()) {
            File::create(copier.marker(missing, None))?;
        }
        fs::create_dir_all(parent)?;
        let dir = File::open(parent)?;
        let at = path_of(&dir).join(name);
        if !wanted.is_dir() {
            // A mount of a missing file has left an empty directory. Nothing else can be removed in this way.
            let _ = fs::remove_dir(&at);
        }
        let is_empty = fs::read_dir(&at).is_ok_and(|mut it| it.next().is_none());
        copier.is_new = !at.try_exists()? || is_empty && !is_writable;
        if copier.is_new {
            copier.begin_all_changes(path, wanted)?;
        }
        if is_writable && wanted.is_tracked && wanted.is_dir() {
            // A mount syncs whole or not at all.
            let conflicts = super::conflicts::find(markers, &at, path, Some(wanted))?;
            if !conflicts.is_empty() {
                return Ok(conflicts);
            }
        }
        copier.update(&at, path, Some(wanted), false)?;
        Ok(copier.kept)
    }

    pub(super) fn has_written(markers: &Path, path: &Path, content: &[u8]) -> bool {
        marker(markers, path, Some(content)).exists()
    }

    /// Afterwards, any version that the path does not get is reported, even one that it has had.
    pub(super) fn forget_version(markers: &Path, path: &Path) {
        let _ = fs::remove_file(version_link(markers, path));
    }

    /// `at` reaches `path` through its open parent. Beside the node's own data, text is updated, and only what Git tracks is
    /// added or removed: a file of a database must stay as it is, even if so far only its journal was written.
    fn update(
        &mut self,
        at: &Path,
        path: &Path,
        wanted: Option<&Entry>,
        is_beside_data: bool,
    ) -> io::Result<()> {
        let found = read(at)?;
        if self.stays(path, found.as_ref(), wanted) {
            return Ok(());
        }
        let is_own = found
            .as_ref()
            .is_none_or(|it| is_own(self.markers, path, it));
        match (&found, wanted) {
            (Some(old), Some(new)) if old.is_dir() && new.is_dir() => {
                self.note_version(path, new)?;
                return self.update_dir(at, path, new);
            }
            (Some(old), Some(new))
                if content(old) == content(new)
                    && (old.mode == new.mode || !is_own || old.is_symlink()) =>
            {
                return self.note_version(path, new);
            }
            _ => {}
        }
        let is_text = found
            .as_ref()
            .and_then(content)
            .is_some_and(|it| !it.is_empty() && !it.contains(&0));
        let is_tracked = match wanted {
            Some(new) => new.is_tracked,
            None => is_tracked(self.markers, path),
        };
        if !is_own || is_beside_data && !is_text && !is_tracked {
            // An empty file is a placeholder for data.
            let missed = wanted.filter(|it| {
                content(it).is_none_or(|it| !it.is_empty()) && !had_version(self.markers, path, it)
            });
            self.kept.extend(missed.map(|_| path.to_owned()));
            return Ok(());
        }
        if found.as_ref().is_some_and(Entry::is_dir) {
            self.update_dir(at, path, &Entry::default())?;
            self.begin_change(path)?;
            if fs::remove_dir(at).is_err() {
                self.kept.extend(wanted.map(|_| path.to_owned()));
                return Ok(());
            }
        } else if found.is_some() && wanted.is_none_or(Entry::is_dir) {
            self.begin_change(path)?;
            fs::remove_file(at)?;
        }
        if let Some(new) = wanted {
            File::create(self.marker(path, content(new)))?;
            // An entrypoint may have given the old file to its user.
            write(
                at,
                new,
                found.as_ref().unwrap_or(new),
                self.is_writable_file,
            )?;
            self.note_version(path, new)?;
            if new.is_dir() {
                self.update_dir(at, path, new)?;
            }
        }
        if wanted.is_none() {
            Self::forget_version(self.markers, path);
        }
        match &found {
            Some(old) if wanted.map(content) != Some(content(old)) => {
                fs::remove_file(self.marker(path, content(old)))
            }
            _ => Ok(()),
        }
    }

    /// A file that the node has deleted stays deleted. A writable binary file is not removed or emptied, because it may be
    /// the last copy of a database.
    fn stays(&self, path: &Path, found: Option<&Entry>, wanted: Option<&Entry>) -> bool {
        match found {
            None => !self.is_new && wanted.is_some_and(|it| had_version(self.markers, path, it)),
            Some(old) => {
                self.is_writable
                    && old.data.contains(&0)
                    && wanted.is_none_or(|it| it.data.is_empty())
            }
        }
    }

    fn update_dir(&mut self, at: &Path, path: &Path, wanted: &Entry) -> io::Result<()> {
        let dir = open(at, OFlags::DIRECTORY)?;
        let at = path_of(&dir);
        let _ = fs::remove_file(at.join(TEMPORARY));
        let (mut has_data, mut obsolete) = (false, Vec::new());
        for entry in fs::read_dir(&at)? {
            let name = entry?.file_name();
            if read(&at.join(&name))?
                .is_some_and(|it| !is_own(self.markers, &path.join(&name), &it))
            {
                has_data = true;
                if wanted.is_tracked {
                    continue;
                }
                break;
            }
            if !wanted.children.contains_key(&*name.to_string_lossy()) {
                obsolete.push(name);
            }
        }
        let may_go = |name: &&OsString| {
            !has_data || wanted.is_tracked && is_tracked(self.markers, &path.join(name))
        };
        for name in Vec::from_iter(obsolete.iter().filter(may_go)) {
            self.update(&at.join(name), &path.join(name), None, false)?;
        }
        for (name, child) in &wanted.children {
            self.update(&at.join(name), &path.join(name), Some(child), has_data)?;
        }
        Ok(())
    }

    /// Makes the path have no last version. Otherwise, if it is missing after an interruption, it would count as deleted on
    /// the node, and a rollback would not bring it back.
    fn begin_change(&self, path: &Path) -> io::Result<()> {
        let link = version_link(self.markers, path);
        match fs::remove_file(&link) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            // The link also says that the path is the project's.
            removed => removed.and_then(|()| symlink(NO_VERSION, link)),
        }
    }

    fn begin_all_changes(&self, path: &Path, wanted: &Entry) -> io::Result<()> {
        self.begin_change(path)?;
        let mut children = wanted.children.iter();
        children.try_for_each(|(name, child)| self.begin_all_changes(&path.join(name), child))
    }

    fn note_version(&self, path: &Path, entry: &Entry) -> io::Result<()> {
        if entry.is_tracked && is_own(self.markers, path, entry) {
            File::create(tracked_marker(self.markers, path))?;
        }
        if had_version(self.markers, path, entry) {
            return Ok(());
        }
        Self::forget_version(self.markers, path);
        symlink(
            self.marker(path, content(entry)),
            version_link(self.markers, path),
        )
    }

    fn marker(&self, path: &Path, content: Option<&[u8]>) -> PathBuf {
        marker(self.markers, path, content)
    }
}

/// Whether the node has copied the entry, and nobody has changed it.
pub(super) fn is_own(markers: &Path, path: &Path, entry: &Entry) -> bool {
    entry.mode != 0 && marker(markers, path, content(entry)).exists()
}

/// Whether this is the last version of the project that the path had. Then only the node has changed it since.
pub(super) fn had_version(markers: &Path, path: &Path, entry: &Entry) -> bool {
    let last = fs::read_link(version_link(markers, path));
    last.is_ok_and(|it| it == marker(markers, path, content(entry)))
}

/// Whether the node has copied a version of the project to the path, and Git has tracked that.
pub(super) fn is_tracked(markers: &Path, path: &Path) -> bool {
    version_link(markers, path).is_symlink() && tracked_marker(markers, path).exists()
}

fn tracked_marker(markers: &Path, path: &Path) -> PathBuf {
    marker(markers, path, None).with_extension("tracked")
}

fn marker(markers: &Path, path: &Path, content: Option<&[u8]>) -> PathBuf {
    let mut hash = Sha256::new();
    hash.update(path.as_os_str().as_bytes());
    hash.update([0, u8::from(content.is_some())]);
    hash.update(content.unwrap_or_default());
    let digest = hash.finalize();
    let number = digest
        .iter()
        .take(16)
        .fold(0, |all: u128, it| (all << 8) | u128::from(*it));
    markers.join(format!("{number:032x}"))
}

fn version_link(markers: &Path, path: &Path) -> PathBuf {
    marker(markers, path, None).with_extension("version")
}

/// A directory has no content.
pub(super) fn content(entry: &Entry) -> Option<&[u8]> {
    (!entry.is_dir()).then_some(entry.data.as_slice())
}

/// `None` for anything but a text file, or a link to one.
pub(super) fn read_text(path: &Path) -> Option<Vec<u8>> {
    let entry = read(&path.canonicalize().ok()?).ok()??;
    (entry.mode != 0 && !entry.is_dir() && !entry.data.contains(&0)).then_some(entry.data)
}

/// Without children. What cannot be from a project, such as a socket, has the mode 0.
pub(super) fn read(at: &Path) -> io::Result<Option<Entry>> {
    let read = || -> io::Result<Entry> {
        let meta = at.symlink_metadata()?;
        let mut entry = Entry {
            mode: meta.mode(),
            uid: meta.uid(),
            gid: meta.gid(),
            ..Entry::default()
        };
        if meta.is_symlink() {
            entry.data = fs::read_link(at)?.into_os_string().into_vec();
        } else if meta.is_file() && meta.len() <= MAX_BYTES {
            open(at, OFlags::RDONLY)?
                .take(MAX_BYTES + 1)
                .read_to_end(&mut entry.data)?;
        } else if !meta.is_dir() {
            entry.mode = 0;
        }
        Ok(entry)
    };
    match read() {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Creates an empty directory, or replaces a file or link: atomically, unless `in_place`.
pub(super) fn write(at: &Path, entry: &Entry, owner: &Entry, in_place: bool) -> io::Result<()> {
    let finish = |file: File| {
        match fchown(&file, Some(owner.uid), Some(owner.gid)) {
            // The daemon's user namespace does not have these ids.
            Err(error) if error.kind() == ErrorKind::InvalidInput => {}
            other => other?,
        }
        file.set_permissions(fs::Permissions::from_mode(entry.mode & 0o1777))?;
        file.sync_all()
    };
    if entry.is_dir() {
        fs::create_dir(at)?;
        return finish(open(at, OFlags::DIRECTORY)?);
    }
    if in_place && let Ok(mut file) = open(at, OFlags::WRONLY) {
        reserve(&file, entry.data.len() as u64)?;
        file.write_all(&entry.data)?;
        file.set_len(entry.data.len() as u64)?;
        return finish(file);
    }
    let temporary = at.with_file_name(TEMPORARY);
    let _ = fs::remove_file(&temporary);
    if entry.is_symlink() {
        symlink(OsStr::from_bytes(&entry.data), &temporary)?;
    } else {
        let mut file = open(&temporary, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        reserve(&file, entry.data.len() as u64)
            .and_then(|()| file.write_all(&entry.data))
            .and_then(|()| finish(file))
            .inspect_err(|_| _ = fs::remove_file(&temporary))?;
    }
    fs::rename(temporary, at)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_an_interrupted_update_has_removed_returns_with_a_rollback() {
        let root = tempfile::tempdir().unwrap();
        let markers = root.path().join("markers");
        let source = root.path().join("www");
        let page = source.join("page");
        let update = |mode: u32, data: &str| {
            let child = Entry {
                mode,
                data: data.into(),
                ..Entry::default()
            };
            let project = Entry {
                mode: 0o040_755,
                children: [("page".to_owned(), child)].into(),
                ..Entry::default()
            };
            Copier::run(&markers, &source, &project, true)
        };
        update(0o100_644, "1").unwrap();
        // The update to a directory fails at its marker, just after it has removed the file.
        fs::create_dir(marker(&markers, &page, None)).unwrap();
        update(0o040_755, "").unwrap_err();
        assert!(!page.exists());
        update(0o100_644, "1").unwrap();
        assert_eq!(fs::read_to_string(&page).unwrap(), "1");
    }
}
