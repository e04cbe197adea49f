//! Reads a directory that containers may change at any time, without following a link out of it.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::OFlags;
use sha2::{Digest as _, Sha256};
use skep_objects::copied_files::{ListedFile, Listing, MAX_BYTES};

use crate::engine::project_files::no_follow::{open, path_of};

/// All paths are relative to it.
pub(super) struct Tree(pub File);

/// A name in an open directory.
pub(super) struct Place {
    parent: File,
    name: PathBuf,
}

impl Place {
    pub(super) fn path(&self) -> PathBuf {
        path_of(&self.parent).join(&self.name)
    }
}

/// Whether a relative path stays below its base.
pub(super) fn is_plain(path: &Path) -> bool {
    let mut components = path.components();
    components.all(|component| matches!(component, Component::Normal(_)))
}

/// Whether an error says that a path does not exist, or that something above it is no directory.
pub(super) fn is_absent(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

impl Tree {
    pub(super) fn open(root: &Path) -> io::Result<Self> {
        File::open(root).map(Self)
    }

    pub(super) fn place(&self, path: &Path) -> io::Result<Place> {
        let (Some(ancestors), Some(name), true) = (path.parent(), path.file_name(), is_plain(path))
        else {
            return Err(ErrorKind::InvalidInput.into());
        };
        let mut parent = self.0.try_clone()?;
        for ancestor in ancestors {
            parent = open(&path_of(&parent).join(ancestor), OFlags::DIRECTORY)?;
        }
        let name = name.into();
        Ok(Place { parent, name })
    }

    pub(super) fn open_file(&self, path: &Path) -> io::Result<File> {
        open(&self.place(path)?.path(), OFlags::RDONLY)
    }

    /// `None` also if something above it is no directory.
    pub(super) fn find(&self, path: &Path) -> io::Result<Option<ListedFile>> {
        let found = self.place(path).and_then(|place| describe(&place.path()));
        match found {
            Err(error) if is_absent(&error) => Ok(None),
            other => other.map(Some),
        }
    }

    /// The names in a directory.
    pub(super) fn names(&self, path: &Path) -> io::Result<Vec<PathBuf>> {
        let dir = open(&self.place(path)?.path(), OFlags::DIRECTORY)?;
        let entries = fs::read_dir(path_of(&dir))?;
        entries.map(|entry| Ok(entry?.file_name().into())).collect()
    }

    /// Whether anything at or below the path is not as the listing has it.
    pub(super) fn has_foreign(&self, path: &Path, listing: &Listing) -> io::Result<bool> {
        let mut open = vec![path.to_owned()];
        while let Some(path) = open.pop() {
            let Some(listed) = listing.get(&path) else {
                return Ok(true);
            };
            if !self
                .find(&path)?
                .is_some_and(|found| found.has_content_of(listed))
            {
                return Ok(true);
            }
            if listed.is_dir() {
                open.extend(self.names(&path)?.iter().map(|name| path.join(name)));
            }
        }
        Ok(false)
    }
}

/// What cannot be from a project, such as a socket or a larger file, gets no digest.
fn describe(at: &Path) -> io::Result<ListedFile> {
    let meta = at.symlink_metadata()?;
    let mut hash = Sha256::new();
    let has_content = meta.is_symlink() || meta.is_file() && meta.len() <= MAX_BYTES;
    if meta.is_symlink() {
        hash.update(fs::read_link(at)?.as_os_str().as_bytes());
    } else if has_content {
        let mut file = open(at, OFlags::RDONLY)?.take(MAX_BYTES);
        let mut buffer = vec![0; 1 << 16];
        while let count @ 1.. = file.read(&mut buffer)? {
            hash.update(&buffer[..count]);
        }
    }
    Ok(ListedFile {
        mode: meta.mode(),
        uid: meta.uid(),
        gid: meta.gid(),
        digest: Vec::from_iter(has_content.then(|| hex::encode(hash.finalize()))).concat(),
        is_ignored: false,
    })
}
