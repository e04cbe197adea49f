//! [`View`]: a folder in the form that the other engine needs. Some drivers store a container's whole tree instead of
//! its writable layer. For those, the lower layers are left out in a migration and added in a rollback.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fs::Metadata;
use std::io::ErrorKind;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use skep_files::FileError;
use skep_image::layered_root::{is_opaque, is_whiteout};

use crate::error::Result;

/// The form in which a storage driver of dockerd keeps content.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Form {
    /// Volumes, and writable layers in overlayfs's format.
    #[default]
    Plain,
    /// The same, with the marks of fuse-overlayfs beside the kernel's.
    Marked,
    /// The whole tree of a container. Its lower layers are in the folder `below`.
    Whole { below: PathBuf },
}

/// Names by which fuse-overlayfs marks folders that hide what is below them.
const MARKS: [&str; 2] = [".wh..wh..opq", ".wh..opq"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    Marked,
    /// A whole tree without what is below.
    Without,
    /// A writable layer on top of the lower layers.
    Over,
    /// Only what is below.
    Below,
}

/// Where the content of an item is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Location {
    Top,
    Below,
    /// A folder in both.
    Both,
    /// Below, and removed.
    Nowhere,
}

/// A file or folder that the other engine is to have.
#[derive(Debug)]
pub(crate) struct Item {
    pub meta: Metadata,
    /// A path through the open parent, so that no folder in it can be swapped.
    pub path: PathBuf,
    pub location: Location,
}

#[derive(Debug)]
pub(crate) struct View {
    kind: Kind,
    top: Folder,
    below: Option<Folder>,
}

impl View {
    /// Docker's folder, as skep is to have it.
    pub fn inward(docker: &Path, form: &Form) -> Result<Self> {
        let top = Folder::open(docker, docker, false)?;
        let (kind, below) = match form {
            Form::Plain => (Kind::Plain, None),
            Form::Marked => (Kind::Marked, None),
            Form::Whole { below } => (Kind::Without, Some(Folder::open(below, below, false)?)),
        };
        Ok(Self { kind, top, below })
    }

    /// skep's folder, as dockerd is to have it.
    pub fn outward(skep: &Path, form: &Form) -> Result<Self> {
        let top = Folder::open(skep, skep, false)?;
        let (kind, below) = match form {
            Form::Plain | Form::Marked => (Kind::Plain, None),
            Form::Whole { below } => (Kind::Over, Some(Folder::open(below, below, false)?)),
        };
        Ok(Self { kind, top, below })
    }

    /// Whether neither engine changes what is here.
    pub fn is_fixed(&self) -> bool {
        self.kind == Kind::Below
    }

    pub fn meta(&self) -> Result<Metadata> {
        let path = self.path();
        Ok(std::fs::metadata(path).map_err(FileError::on("stat", &self.top.name))?)
    }

    /// To read its attributes.
    pub fn path(&self) -> PathBuf {
        self.top.inside("")
    }

    /// The path of an item, for messages.
    pub fn name_of(&self, name: &OsStr) -> PathBuf {
        self.top.name.join(name)
    }

    /// All names that may have an item.
    pub fn names(&self) -> Result<Vec<OsString>> {
        let mut names = self.top.names()?;
        if let Some(below) = &self.below {
            let all: BTreeSet<OsString> = names.into_iter().chain(below.names()?).collect();
            names = all.into_iter().collect();
        }
        Ok(names)
    }

    /// None where the other engine is to have nothing.
    pub fn item(&self, name: &OsStr) -> Result<Option<Item>> {
        let top = self.top.stat(name)?;
        let below = match &self.below {
            Some(below) => below.stat(name)?,
            None => None,
        };
        let at = |location| {
            move |(path, meta)| Item {
                meta,
                path,
                location,
            }
        };
        let are_folders = |one: &Metadata, other: &Metadata| one.is_dir() && other.is_dir();
        Ok(match (self.kind, top, below) {
            (Kind::Marked, _, _) if MARKS.iter().any(|mark| name == *mark) => None,
            (Kind::Without, None, Some(below)) => Some(at(Location::Nowhere)(below)),
            (Kind::Without, Some((path, meta)), Some((_, below))) => {
                if are_folders(&meta, &below) {
                    Some(at(Location::Both)((path, meta)))
                } else if is_same(&meta, &below) {
                    None
                } else {
                    Some(at(Location::Top)((path, meta)))
                }
            }
            (Kind::Over, Some((_, meta)), _) if is_whiteout(&meta) => None,
            (Kind::Over, Some((path, meta)), Some((_, below)))
                if are_folders(&meta, &below) && !is_opaque(&path) =>
            {
                Some(at(Location::Both)((path, meta)))
            }
            (Kind::Over, None, below) => below.map(at(Location::Below)),
            (Kind::Below, top, _) => top.map(at(Location::Below)),
            (_, top, _) => top.map(at(Location::Top)),
        })
    }

    /// A folder among the items.
    pub fn enter(&self, name: &OsStr, item: &Item) -> Result<Self> {
        let open =
            |folder: &Folder| Folder::open(&folder.inside(name), &folder.name.join(name), true);
        let below = self
            .below
            .as_ref()
            .filter(|_| item.location == Location::Both);
        let from = match (item.location, &self.below) {
            (Location::Below, Some(below)) => below,
            _ => &self.top,
        };
        let kind = match item.location {
            Location::Both => self.kind,
            Location::Below => Kind::Below,
            Location::Top | Location::Nowhere if self.kind == Kind::Marked => Kind::Marked,
            Location::Top | Location::Nowhere => Kind::Plain,
        };
        Ok(Self {
            kind,
            top: open(from)?,
            below: below.map(open).transpose()?,
        })
    }

    /// Whether an empty folder can be left out, because the lower one has the same mode and owner.
    pub fn is_like_below(&self) -> Result<bool> {
        let Some(below) = self.below.as_ref().filter(|_| self.kind == Kind::Without) else {
            return Ok(false);
        };
        let below =
            std::fs::metadata(below.inside("")).map_err(FileError::on("stat", &below.name))?;
        let meta = self.meta()?;
        let rights = |meta: &Metadata| (meta.mode(), meta.uid(), meta.gid());
        Ok(rights(&meta) == rights(&below))
    }

    /// About how much disk a copy takes. What is removed meanwhile takes none.
    pub fn bytes(&self) -> Result<u64> {
        let mut bytes = 0;
        for name in self.names()? {
            let Some(item) = self.item(&name)? else {
                continue;
            };
            if item.location == Location::Nowhere {
                continue;
            }
            if !item.meta.is_dir() {
                bytes += item.meta.blocks() * 512 / item.meta.nlink().max(1);
                continue;
            }
            match self.enter(&name, &item).and_then(|folder| folder.bytes()) {
                Err(error) if error.is_missing() => {}
                more => bytes += more?,
            }
        }
        Ok(bytes)
    }
}

/// The rule by which `docker diff` and `docker commit` find what a container wrote.
fn is_same(one: &Metadata, other: &Metadata) -> bool {
    let marks = |meta: &Metadata| {
        let owner = (meta.mode(), meta.uid(), meta.gid(), meta.rdev());
        (owner, meta.size(), meta.mtime(), meta.mtime_nsec())
    };
    marks(one) == marks(other)
}

/// An open folder. Its entries are found through the handle, because a running container could replace it with a link
/// to the host's files.
#[derive(Debug)]
struct Folder {
    handle: OwnedFd,
    /// The path by which messages call it.
    name: PathBuf,
}

impl Folder {
    fn open(path: &Path, name: &Path, is_inner: bool) -> Result<Self> {
        let mut flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        if is_inner {
            flags |= OFlags::NOFOLLOW;
        }
        let handle = rustix::fs::open(path, flags, Mode::empty());
        Ok(Self {
            handle: handle.map_err(FileError::on("open", name))?,
            name: name.to_owned(),
        })
    }

    fn inside(&self, name: impl AsRef<Path>) -> PathBuf {
        let shown = format!("/proc/self/fd/{}", self.handle.as_raw_fd());
        Path::new(&shown).join(name)
    }

    fn names(&self) -> Result<Vec<OsString>> {
        let failed = || FileError::on("read", &self.name);
        let entries = std::fs::read_dir(self.inside("")).map_err(failed())?;
        let names = entries.map(|entry| Ok(entry.map_err(failed())?.file_name()));
        names.collect()
    }

    fn stat(&self, name: &OsStr) -> Result<Option<(PathBuf, Metadata)>> {
        let path = self.inside(name);
        match path.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            meta => {
                let meta = meta.map_err(FileError::on("stat", self.name.join(name)))?;
                Ok(Some((path, meta)))
            }
        }
    }
}
