//! Walks a volume's folders while threads store the files. A folder is stored once all its entries are.
//!
//! Each folder is opened relative to its parent, and links are never followed: a running container may replace a folder
//! with a link at any time.

use std::collections::{HashMap, VecDeque};
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel};

use parking_lot::Mutex;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags};
use rustix::io::Errno;

use super::changes::Changes;
use super::node;
use super::packer::Packer;
use crate::error::{BackupError, Result};
use crate::format::id::Id;
use crate::format::name;
use crate::format::reserved::{DUMP_FILE, is_reserved};
use crate::format::tree::{Node, Tree};
use crate::ids::IdMap;
use crate::progress::Progress;
use crate::repository::{BlobKind, BlobReader};

/// Folders that wait for their files. More keep threads busy where folders are small.
const WAITING: usize = 64;

/// A file that a thread has to store.
pub(super) struct FileJob {
    pub folder: Arc<OwnedFd>,
    pub name: OsString,
    /// Of its folder, for messages.
    pub path: Arc<str>,
    /// As the last backup has it.
    pub before: Option<Node>,
    pub answer: Sender<Result<Option<Node>>>,
}

/// What the top folder of a backup has.
pub(super) struct Root<'a> {
    /// The volume's name.
    pub name: &'a str,
    /// The tree of the last backup.
    pub before: Option<Id>,
    pub has_files: bool,
    /// Its blobs are stored already.
    pub dump: Option<Node>,
    /// If `before` is an earlier pass of this backup: what has changed since.
    pub changes: Option<&'a Changes>,
}

/// The trees of earlier backups and passes.
pub(super) struct Trees<'a> {
    pub stored: BlobReader<'a>,
    /// In passes after the first: the trees that these have made, which no index has yet.
    pub recent: Option<Mutex<HashMap<Id, Vec<u8>>>>,
}

impl Trees<'_> {
    /// An earlier tree only saves reading, so one that is damaged or missing is ignored.
    fn get(&self, id: Id) -> Option<Tree> {
        let recent = self
            .recent
            .as_ref()
            .and_then(|recent| serde_json::from_slice(recent.lock().get(&id)?).ok());
        recent.or_else(|| self.stored.tree(id).ok())
    }
}

/// What an earlier backup or pass has of a folder.
#[derive(Clone, Copy)]
struct Earlier<'a> {
    tree: Option<Id>,
    /// If set, all other entries are as in that tree.
    changes: Option<&'a Changes>,
}

enum Entry {
    Ready(Node),
    /// `None` if it is gone.
    File(Receiver<Result<Option<Node>>>),
    /// With its number.
    Folder(Node, usize),
}

pub(super) struct Walk<'a> {
    pub packer: &'a Packer<'a>,
    pub before: &'a Trees<'a>,
    pub ids: &'a IdMap,
    pub progress: &'a Progress,
    pub jobs: SyncSender<FileJob>,
    waiting: VecDeque<(usize, Vec<Entry>)>,
    stored: HashMap<usize, Id>,
    count: usize,
}

pub(super) fn open_folder(
    at: impl std::os::fd::AsFd,
    name: &OsStr,
) -> std::result::Result<OwnedFd, Errno> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    rustix::fs::openat(at, name, flags, Mode::empty())
}

impl<'a> Walk<'a> {
    pub(super) fn new(
        packer: &'a Packer<'a>,
        before: &'a Trees<'a>,
        ids: &'a IdMap,
        progress: &'a Progress,
        jobs: SyncSender<FileJob>,
    ) -> Self {
        Self {
            packer,
            before,
            ids,
            progress,
            jobs,
            waiting: VecDeque::new(),
            stored: HashMap::new(),
            count: 0,
        }
    }

    /// Stores the volume as a folder of its name, and returns the folder that has nothing else.
    pub(super) fn volume(mut self, source: Arc<OwnedFd>, root: Root<'_>) -> Result<Id> {
        let name = root.name;
        let stat = rustix::fs::fstat(&source);
        let node = stat.and_then(|stat| node::of(&source, OsStr::new("."), &stat, self.ids));
        let mut node = node.map_err(|error| read_failed("/", error))?;
        name.clone_into(&mut node.name);
        let before = root.before.and_then(|id| self.before.get(id));
        let before = before.and_then(|tree| tree.nodes.into_iter().find(|it| it.name == name));
        let mut top = Vec::new();
        if root.has_files {
            top = names(&source).map_err(|error| read_failed("/", error))?;
        }
        top.retain(|it| !is_reserved(it) && (root.dump.is_none() || it != DUMP_FILE));
        let dump_at = top.partition_point(|it| it.as_os_str() < OsStr::new(DUMP_FILE));
        let before = Earlier {
            tree: before.and_then(|node| node.subtree),
            changes: root.changes,
        };
        let mut entries = self.entries(&source, "/", &top[..dump_at], before)?;
        entries.extend(root.dump.map(Entry::Ready));
        entries.extend(self.entries(&source, "/", &top[dump_at..], before)?);
        let number = self.enqueue(entries)?;
        while !self.waiting.is_empty() {
            self.store_first()?;
        }
        node.subtree = self.stored.remove(&number);
        self.add(&Tree { nodes: vec![node] })
    }

    fn add(&self, tree: &Tree) -> Result<Id> {
        let encoded = tree.encode();
        let id = self.packer.add(BlobKind::Tree, &encoded)?;
        if let Some(recent) = &self.before.recent {
            recent.lock().insert(id, encoded);
        }
        Ok(id)
    }

    /// Queues everything below a folder for storing, and returns the folder's number.
    fn folder(&mut self, folder: Arc<OwnedFd>, path: &str, before: Earlier<'_>) -> Result<usize> {
        let names = names(&folder).map_err(|error| read_failed(path, error))?;
        let entries = self.entries(&folder, path, &names, before)?;
        self.enqueue(entries)
    }

    fn entries(
        &mut self,
        folder: &Arc<OwnedFd>,
        path: &str,
        names: &[OsString],
        earlier: Earlier<'_>,
    ) -> Result<Vec<Entry>> {
        let before = earlier.tree.and_then(|id| self.before.get(id));
        let nodes = before.into_iter().flat_map(|tree| tree.nodes);
        let mut before: HashMap<String, Node> =
            nodes.map(|node| (node.name.clone(), node)).collect();
        let shown: Arc<str> = path.into();
        let mut entries = Vec::new();
        for name in names {
            self.progress.check()?;
            let before = before.remove(&name::quote(name));
            match self.entry((folder, &shown), name, before, earlier.changes) {
                Ok(entry) => entries.extend(entry),
                Err(BackupError::File(error)) => self.progress.unread(error.to_string()),
                Err(error) => return Err(error),
            }
        }
        Ok(entries)
    }

    /// Returns the number of the folder with these entries.
    fn enqueue(&mut self, entries: Vec<Entry>) -> Result<usize> {
        let number = self.count;
        self.count += 1;
        self.waiting.push_back((number, entries));
        while self.waiting.len() > WAITING {
            self.store_first()?;
        }
        Ok(number)
    }

    /// `None` if the entry is gone.
    fn entry(
        &mut self,
        (folder, path): (&Arc<OwnedFd>, &Arc<str>),
        name: &OsStr,
        before: Option<Node>,
        changes: Option<&Changes>,
    ) -> Result<Option<Entry>> {
        let shown = || format!("{path}{}", name.to_string_lossy());
        let failed = |error| match error {
            // It was just removed or replaced.
            Errno::NOENT | Errno::LOOP | Errno::NOTDIR => Ok(None),
            error => Err(read_failed(&shown(), error)),
        };
        let stat = match rustix::fs::statat(folder, name, AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => stat,
            Err(error) => return failed(error),
        };
        // Another folder may have been renamed to this name, which changes no time below it.
        let is_same = before
            .as_ref()
            .is_some_and(|node| node.inode == stat.st_ino);
        let changes = match changes
            .filter(|_| is_same)
            .map(|changes| changes.below.get(name))
        {
            Some(None) => return Ok(before.map(Entry::Ready)),
            changes => changes.flatten(),
        };
        let kind = FileType::from_raw_mode(stat.st_mode);
        if kind == FileType::RegularFile {
            let (answer, answered) = channel();
            let job = FileJob {
                folder: folder.clone(),
                name: name.to_owned(),
                path: path.clone(),
                before,
                answer,
            };
            // Threads exit early only if one has failed.
            let sent = self.jobs.send(job);
            return match sent {
                Ok(()) => Ok(Some(Entry::File(answered))),
                Err(_) => Err(BackupError::Cancelled),
            };
        }
        let node = match node::of(folder, name, &stat, self.ids) {
            Ok(node) => node,
            Err(error) => return failed(error),
        };
        if kind != FileType::Directory {
            return Ok(Some(Entry::Ready(node)));
        }
        let below = match open_folder(folder, name) {
            Ok(below) => below,
            Err(error) => return failed(error),
        };
        let tree = before.and_then(|node| node.subtree);
        let number = self.folder(
            Arc::new(below),
            &format!("{}/", shown()),
            Earlier { tree, changes },
        )?;
        Ok(Some(Entry::Folder(node, number)))
    }

    /// Stores the folder that waits longest. All folders in it have been stored before.
    fn store_first(&mut self) -> Result<()> {
        let Some((number, entries)) = self.waiting.pop_front() else {
            return Ok(());
        };
        let mut tree = Tree::default();
        for entry in entries {
            let node = match entry {
                Entry::Ready(node) => Some(node),
                Entry::Folder(mut node, number) => {
                    node.subtree = self.stored.remove(&number);
                    Some(node)
                }
                Entry::File(answer) => answer.recv().map_err(|_| BackupError::Cancelled)??,
            };
            tree.nodes.extend(node);
        }
        let id = self.add(&tree)?;
        self.stored.insert(number, id);
        Ok(())
    }
}

/// Sorted, as restic wants them.
pub(super) fn names(folder: &OwnedFd) -> std::result::Result<Vec<OsString>, Errno> {
    let mut names = Vec::new();
    for entry in Dir::read_from(folder)? {
        let entry = entry?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if name != "." && name != ".." {
            names.push(name.to_owned());
        }
    }
    names.sort();
    Ok(names)
}

pub(super) fn read_failed(path: &str, error: Errno) -> BackupError {
    BackupError::File(skep_files::FileError::on("read", path)(error))
}
