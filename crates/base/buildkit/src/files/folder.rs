//! Walks a folder in the order that the receiver relies on: depth-first, with names sorted bytewise.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;
use skep_dockerfile::{FolderMatches, PatternError, Patterns};

use super::{Stat, TransferError, follow, mode};

/// A folder, and which parts of it are sent.
#[derive(Debug, Clone)]
pub struct Folder {
    root: PathBuf,
    include: Patterns,
    exclude: Patterns,
    /// Whether owners are sent, or everything is root's.
    has_owners: bool,
}

/// An ancestor of the current entry.
struct Parent {
    stat: Stat,
    is_sent: bool,
    included: FolderMatches,
    excluded: FolderMatches,
}

/// The state of a walk.
struct Walk<'a, F> {
    folder: &'a Folder,
    parents: Vec<Parent>,
    /// Hard-linked files, by device and inode.
    links: HashMap<(u64, u64), Vec<u8>>,
    emit: F,
}

impl Folder {
    /// All of the folder at `root`.
    pub fn whole(root: impl Into<PathBuf>) -> Self {
        Self {
            root: root.into(),
            include: Patterns::default(),
            exclude: Patterns::default(),
            has_owners: false,
        }
    }

    /// The parts of the folder at `root` that match a pattern of `include`, if there are any, and none of `exclude`.
    /// The paths in `follow` are included with their symlink targets.
    pub fn part(
        root: impl Into<PathBuf>,
        include: &[String],
        exclude: &[String],
        follow: &[String],
    ) -> Result<Self, PatternError> {
        let mut folder = Self::whole(root);
        folder.include = Patterns::parse(include)?;
        folder.exclude = Patterns::parse(exclude)?;
        for path in follow {
            folder.include.extend(follow::paths(&folder.root, path)?);
        }
        Ok(folder)
    }

    /// Sends owners too.
    pub fn with_owners(mut self) -> Self {
        self.has_owners = true;
        self
    }

    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Calls `emit` for each entry to send, in order.
    pub fn walk<F>(&self, emit: F) -> Result<(), TransferError>
    where
        F: FnMut(Stat) -> Result<(), TransferError>,
    {
        let mut walk = Walk {
            folder: self,
            parents: Vec::new(),
            links: HashMap::new(),
            emit,
        };
        walk.enter(&self.root, "")
    }
}

fn nanoseconds(seconds: i64, nanoseconds: i64) -> i64 {
    seconds
        .saturating_mul(1_000_000_000)
        .saturating_add(nanoseconds)
}

/// Two parts of a path, of which either may be empty.
pub(super) fn join(first: &str, second: &str) -> String {
    match (first.is_empty(), second.is_empty()) {
        (true, _) => second.to_owned(),
        (_, true) => first.to_owned(),
        _ => format!("{first}/{second}"),
    }
}

/// The names in a folder, in order.
pub(super) fn names(path: &Path) -> Result<Vec<std::ffi::OsString>, TransferError> {
    let entries = std::fs::read_dir(path).map_err(TransferError::at(path))?;
    let mut names = Vec::new();
    for entry in entries {
        names.push(entry.map_err(TransferError::at(path))?.file_name());
    }
    names.sort_unstable();
    Ok(names)
}

impl<F: FnMut(Stat) -> Result<(), TransferError>> Walk<'_, F> {
    fn enter(&mut self, path: &Path, inside: &str) -> Result<(), TransferError> {
        for name in names(path)? {
            self.entry(&path.join(&name), &name, inside)?;
        }
        Ok(())
    }

    fn entry(&mut self, path: &Path, name: &OsStr, inside: &str) -> Result<(), TransferError> {
        let text = join(inside, &name.to_string_lossy());
        let (mut is_included, mut included) = (true, FolderMatches::default());
        let none = FolderMatches::default();
        let parent = self.parents.last();
        let folder = self.folder;
        if !folder.include.is_empty() {
            let above = parent.map_or(&none, |parent| &parent.included);
            (is_included, included) = folder.include.matches(&text, above);
        }
        let above = parent.map_or(&none, |parent| &parent.excluded);
        let (is_excluded, excluded) = folder.exclude.matches(&text, above);
        // Avoids a `stat` of excluded entries.
        let may_be_in = (is_included || folder.include.may_match_in(&text, false))
            && (!is_excluded || folder.exclude.may_match_in(&text, true));
        let is_sent = is_included && !is_excluded;
        if !is_sent && !may_be_in {
            return Ok(());
        }
        let stat = match std::fs::symlink_metadata(path) {
            Ok(stat) => stat,
            // Deleted during the walk.
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            Err(error) => return Err(TransferError::File(path.to_owned(), error)),
        };
        let kind = mode::kind_of(stat.mode());
        if kind == FileType::Socket || !is_sent && kind != FileType::Directory {
            return Ok(());
        }
        let entry = self.stat(path, name, &stat, kind)?;
        if is_sent {
            for parent in self.parents.iter_mut().filter(|parent| !parent.is_sent) {
                parent.is_sent = true;
                (self.emit)(parent.stat.clone())?;
            }
            (self.emit)(entry.clone())?;
        }
        if kind != FileType::Directory || !may_be_in {
            return Ok(());
        }
        self.parents.push(Parent {
            stat: entry,
            is_sent,
            included,
            excluded,
        });
        let inner = self.enter(path, &text);
        self.parents.pop();
        inner
    }

    fn stat(
        &mut self,
        path: &Path,
        name: &OsStr,
        stat: &std::fs::Metadata,
        kind: FileType,
    ) -> Result<Stat, TransferError> {
        let inside = self.parents.last().map(|parent| &parent.stat.path);
        let own = match inside {
            Some(inside) => [inside.as_slice(), b"/", name.as_bytes()].concat(),
            None => name.as_bytes().to_vec(),
        };
        let mut size = i64::try_from(stat.len()).unwrap_or(i64::MAX);
        let mut link = Vec::new();
        if kind == FileType::Symlink {
            let target = std::fs::read_link(path).map_err(TransferError::at(path))?;
            link = target.into_os_string().into_vec();
        } else if kind == FileType::RegularFile && stat.nlink() > 1 {
            match self.links.get(&(stat.dev(), stat.ino())) {
                Some(first) => (link, size) = (first.clone(), 0),
                None => drop(self.links.insert((stat.dev(), stat.ino()), own.clone())),
            }
        }
        let device = |number: u32| i64::from(number);
        let (uid, gid) = match self.folder.has_owners {
            true => (stat.uid(), stat.gid()),
            false => (0, 0),
        };
        Ok(Stat {
            path: own,
            mode: mode::to_go(kind, stat.mode()),
            uid,
            gid,
            size: if kind == FileType::RegularFile {
                size
            } else {
                0
            },
            mod_time: nanoseconds(stat.mtime(), stat.mtime_nsec()),
            linkname: link,
            devmajor: device(rustix::fs::major(stat.rdev() as _)),
            devminor: device(rustix::fs::minor(stat.rdev() as _)),
            xattrs: super::send::attributes(path, kind),
        })
    }
}
