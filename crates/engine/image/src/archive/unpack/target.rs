//! The file system that an archive is unpacked into, and its entries one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{self as rfs, AtFlags, FileType, Gid, Mode, OFlags, ResolveFlags, Uid};
use rustix::io::Errno;
use tar::EntryType;

use super::files::{
    EntryError, WHITEOUT, hide, make_directory, make_special, remove_hidden, remove_if_there,
    target_of, write_file,
};
use super::{UnpackError, UnpackMode};
use crate::archive::attributes::{Attributes, DeferredAttributes};
use crate::archive::{Entry, OwnerMap, Reader};

pub(super) struct Target {
    root: OwnedFd,
    /// What all names of the archive begin with, below the root.
    base: PathBuf,
    style: UnpackMode,
    /// The directory of the last entry: archives are mostly in order of directories.
    parent: Option<(PathBuf, OwnedFd)>,
    /// By path, so that an archive that repeats an entry does not use memory for each repetition.
    late: BTreeMap<PathBuf, DeferredAttributes>,
    /// Directories that were made for an entry below them, and have had no entry of their own.
    implicit_dirs: BTreeSet<PathBuf>,
}

impl Target {
    pub fn new(root: OwnedFd, base: PathBuf, style: UnpackMode) -> Self {
        Self {
            root,
            base,
            style,
            parent: None,
            late: BTreeMap::new(),
            implicit_dirs: BTreeSet::new(),
        }
    }

    /// The directories for which the archive had no entry.
    pub fn into_implicit_dirs(self) -> BTreeSet<PathBuf> {
        self.implicit_dirs
    }

    /// Applies all entries; gives the bytes of file content.
    pub fn apply<R: Read>(&mut self, mut archive: Reader<R>) -> Result<u64, UnpackError> {
        let mut size_bytes = 0;
        while let Some(entry) = archive.next().map_err(UnpackError::Stream)? {
            let applied = self.apply_one(&mut archive, &entry);
            let bytes = applied.map_err(|refused| match refused {
                EntryError::Overwrite(why) => UnpackError::Overwrite(entry.path.clone(), why),
                EntryError::Refused(why) => UnpackError::Entry(entry.path.clone(), why),
                EntryError::Io(source) => UnpackError::Io(entry.path.clone(), source),
            })?;
            // Holes cost nothing: an archive may have any number of files that are as long as can be.
            size_bytes = u64::saturating_add(size_bytes, bytes);
        }
        archive.finish().map_err(UnpackError::Stream)?;
        self.finish()?;
        Ok(size_bytes)
    }

    /// Sets the attributes of directories. This comes last, because writing into a directory changes
    /// its times and because its default ACL would apply to new files.
    fn finish(&mut self) -> Result<(), UnpackError> {
        while let Some((path, late)) = self.late.pop_last() {
            let set = match self.open_beneath(&path) {
                Ok(dir) => late.set(&dir),
                // A later entry took the directory's place.
                Err(Errno::NOTDIR | Errno::NOENT) => continue,
                Err(error) => Err(error.into()),
            };
            set.map_err(|error| UnpackError::Io(path, error))?;
        }
        Ok(())
    }

    /// Applies one entry; gives the bytes of its content.
    fn apply_one<R: Read>(
        &mut self,
        archive: &mut Reader<R>,
        entry: &Entry,
    ) -> Result<u64, EntryError> {
        let path = self.clean(&entry.path)?;
        let Some(name) = path.file_name().map(|name| name.to_owned()) else {
            return self.apply_root(entry).map(|()| 0);
        };
        let path = self.base.join(path);
        self.enter(path.parent().unwrap_or(Path::new("")))?;
        let Some((_, dir)) = &self.parent else {
            return Ok(0);
        };
        if let Some(hidden) = name.to_str().and_then(|name| name.strip_prefix(WHITEOUT)) {
            match &self.style {
                UnpackMode::Layer => return hide(dir, hidden).map(|()| 0),
                UnpackMode::Copy(rules) if rules.removes_hidden => {
                    return remove_hidden(dir, hidden).map(|()| 0);
                }
                UnpackMode::Copy(_) => {}
            }
        }
        let name = Path::new(&name);
        self.check_kinds(dir, name, entry, &path)?;
        let attributes = Attributes::of(entry, self.owner(), self.owners())?;
        match entry.kind {
            EntryType::Directory => {
                make_directory(dir, name)?;
                attributes.set(dir, name, FileType::Directory)?;
                self.implicit_dirs.remove(&path);
                self.late.insert(path, attributes.late);
                return Ok(0);
            }
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                remove_if_there(dir, name)?;
                write_file(dir, name, archive, entry, &attributes)?;
                return Ok(entry.size);
            }
            EntryType::Link => {
                let target = self.base.join(self.clean(&target_of(entry)?)?);
                let source_name = target
                    .file_name()
                    .ok_or_else(|| EntryError::Refused("links to the root".to_owned()))?;
                let source = self.open_beneath(target.parent().unwrap_or(Path::new("")))?;
                remove_if_there(dir, name)?;
                rfs::linkat(&source, source_name, dir, name, AtFlags::empty())?;
                attributes.set_on_hard_link(dir, name)?;
                return Ok(0);
            }
            _ => {}
        }
        // They cannot be created there, and a container gets its devices from the engine. Docker leaves them out too.
        let is_device = matches!(entry.kind, EntryType::Char | EntryType::Block);
        if is_device && skep_files::in_user_namespace() {
            return Ok(0);
        }
        let kind = make_special(dir, name, entry)?;
        attributes.set(dir, name, kind)?;
        Ok(0)
    }

    /// Resolves `/`, `.` and `..`. Rejects a path that escapes, unless `..` is clamped to the root.
    fn clean(&self, path: &Path) -> Result<PathBuf, EntryError> {
        let has_own_root = match &self.style {
            UnpackMode::Layer => false,
            UnpackMode::Copy(rules) => rules.has_own_root,
        };
        let mut cleaned = PathBuf::new();
        for part in path.components() {
            match part {
                Component::Normal(name) => cleaned.push(name),
                Component::ParentDir if cleaned.pop() || has_own_root => {}
                Component::RootDir | Component::CurDir => {}
                Component::ParentDir | Component::Prefix(_) => {
                    return Err(EntryError::Refused(
                        "has a path that escapes its root".to_owned(),
                    ));
                }
            }
        }
        Ok(cleaned)
    }

    fn owner(&self) -> Option<(u32, u32)> {
        match &self.style {
            UnpackMode::Layer => None,
            UnpackMode::Copy(rules) => rules.owner,
        }
    }

    fn owners(&self) -> Option<&OwnerMap> {
        match &self.style {
            UnpackMode::Layer => None,
            UnpackMode::Copy(rules) => rules.owners.as_ref(),
        }
    }

    /// Applies the entry of the root directory. A layer's root takes the attributes; an existing
    /// directory keeps its own.
    fn apply_root(&mut self, entry: &Entry) -> Result<(), EntryError> {
        if entry.kind == EntryType::Directory && matches!(self.style, UnpackMode::Layer) {
            let attributes = Attributes::of(entry, None, None)?;
            attributes.set_open(&self.root)?;
            self.late.insert(PathBuf::new(), attributes.late);
        }
        Ok(())
    }

    /// Refuses to put a directory in the place of something else, where that is not wanted.
    fn check_kinds(
        &self,
        dir: &OwnedFd,
        name: &Path,
        entry: &Entry,
        path: &Path,
    ) -> Result<(), EntryError> {
        let UnpackMode::Copy(rules) = &self.style else {
            return Ok(());
        };
        let Ok(there) = rfs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW) else {
            return Ok(());
        };
        let was_dir = FileType::from_raw_mode(there.st_mode).is_dir();
        let is_dir = entry.kind == EntryType::Directory;
        if !rules.keeps_kinds || was_dir == is_dir {
            return Ok(());
        }
        let (what, by) = match is_dir {
            true => ("non-directory", "directory"),
            false => ("directory", "non-directory"),
        };
        let (path, base) = (path.display(), self.base.display());
        Err(EntryError::Overwrite(format!(
            "cannot overwrite {what} \"/{path}\" with {by} \"/{base}\""
        )))
    }

    /// Makes `path` the current directory of the walk, creating what is missing.
    fn enter(&mut self, path: &Path) -> Result<(), EntryError> {
        let current = self.parent.as_ref();
        if current.is_some_and(|(current, _)| current == path) {
            return Ok(());
        }
        let dir = self.ensure_dir(path)?;
        self.parent = Some((path.to_owned(), dir));
        Ok(())
    }

    fn ensure_dir(&mut self, path: &Path) -> io::Result<OwnedFd> {
        match self.open_beneath(path) {
            Err(Errno::NOENT) => {}
            result => return Ok(result?),
        }
        let mut made = PathBuf::new();
        for part in path.components() {
            let above = self.open_beneath(&made)?;
            match rfs::mkdirat(&above, part.as_os_str(), Mode::from_raw_mode(0o755)) {
                Ok(()) => {
                    made.push(part);
                    self.implicit_dirs.insert(made.clone());
                    if let Some(owner) = self.owner() {
                        let (uid, gid) = match self.owners() {
                            Some(owners) => owners.outward(owner)?,
                            None => owner,
                        };
                        let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
                        let flags = AtFlags::SYMLINK_NOFOLLOW;
                        rfs::chownat(&above, part.as_os_str(), Some(uid), Some(gid), flags)?;
                    }
                }
                Err(Errno::EXIST) => made.push(part),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self.open_beneath(path)?)
    }

    fn open_beneath(&self, path: &Path) -> rustix::io::Result<OwnedFd> {
        let path = if path.as_os_str().is_empty() {
            Path::new(".")
        } else {
            path
        };
        rfs::openat2(
            &self.root,
            path,
            OFlags::DIRECTORY | OFlags::CLOEXEC | OFlags::RDONLY,
            Mode::empty(),
            ResolveFlags::IN_ROOT | ResolveFlags::NO_MAGICLINKS,
        )
    }
}
