//! One pass over the tree in the order of names, which compares it with what the receiver has.
//!
//! The first name of an inode carries its contents, and later names are hard links to the first.

use std::collections::HashMap;
use std::ffi::{CStr, CString};
use std::fs::File;
use std::iter::Peekable;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use std::vec;

use rustix::fs::{self, AtFlags, FileType, OFlags, Stat};
use rustix::io::Errno;

use super::contents::{Block, Delta, Hash, Hasher};
use super::cursor::{Cursor, PathId};
use super::stamp::{Stamp, Stamps};
use crate::attributes::{Attributes, Target};
use crate::error::{Result, component, on};
use crate::inode::{Inode, check_depth, list, open_root};
use crate::wire::{BLOCK_BYTES, Encoder, Output, tag};

/// The kernel breaks a file lease after 45 seconds by default.
const LEASE_TIMEOUT: Duration = Duration::from_secs(60);
const LEASE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Identifies an inode of the receiver.
#[derive(Clone, Copy, PartialEq, Eq)]
struct CopyId(u64);

#[derive(Default)]
pub struct Directory {
    attributes: Option<Hash>,
    entries: Vec<(CString, Entry)>,
}

enum Entry {
    Directory(Directory),
    Regular(Regular),
    /// A symbolic link, fifo, socket or device, with the hash of its record.
    Special(CopyId, Hash),
    HardLink(CopyId),
}

struct Regular {
    id: CopyId,
    stamp: Option<Stamp>,
    size: u64,
    attributes: Hash,
    blocks: Box<[Block]>,
}

/// A directory that the scan is in.
struct Level {
    name: CString,
    file: File,
    names: vec::IntoIter<CString>,
    old: Peekable<vec::IntoIter<(CString, Entry)>>,
    new: Directory,
}

enum Visit {
    Done(Entry),
    Descend(Box<Level>),
    Vanished,
}

pub struct Scan<'a> {
    /// Only for errors, except at the root.
    path: PathBuf,
    cursor: Cursor<'a>,
    hasher: Hasher,
    stamps: Stamps,
    /// By device and inode number, for inodes that have several names.
    first_names: HashMap<(u64, u64), (CopyId, PathId)>,
    buffer: Vec<u8>,
}

impl CopyId {
    fn unique() -> CopyId {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        CopyId(NEXT.fetch_add(1, Ordering::Relaxed))
    }
}

impl<'a> Scan<'a> {
    pub fn new(root: &Path, out: Output<'a>, hasher: Hasher, stamps: Stamps) -> Self {
        Scan {
            path: root.to_owned(),
            cursor: Cursor::new(out),
            hasher,
            stamps,
            first_names: HashMap::new(),
            buffer: vec![0; BLOCK_BYTES],
        }
    }

    pub fn run(mut self, old: Directory) -> Result<(Directory, Output<'a>)> {
        let new = self.walk(old).map_err(|error| error.at(&self.path))?;
        Ok((new, self.cursor.out))
    }

    fn walk(&mut self, old: Directory) -> Result<Directory> {
        let mut level = self.enter(c"", open_root(&self.path)?, old)?;
        let mut parents = Vec::new();
        loop {
            self.cursor.out.flush_if_due()?;
            if let Some(name) = level.names.next() {
                self.path.push(component(&name));
                let old = level.old.next_if(|(known, _)| *known == name);
                match self.visit(&level.file, &name, old.map(|(_, entry)| entry))? {
                    Visit::Done(entry) => level.new.entries.push((name, entry)),
                    Visit::Vanished => {}
                    Visit::Descend(child) => {
                        parents.push(std::mem::replace(&mut level, *child));
                        check_depth(parents.len())?;
                        continue;
                    }
                }
            } else {
                self.leave(&mut level)?;
                let Some(mut parent) = parents.pop() else {
                    return Ok(level.new);
                };
                parent
                    .new
                    .entries
                    .push((level.name, Entry::Directory(level.new)));
                level = parent;
            }
            self.path.pop();
        }
    }

    /// Sends removals first, which makes room for the rest.
    fn enter(&mut self, name: &CStr, file: File, mut old: Directory) -> Result<Level> {
        let names = list(&file)?;
        for (gone, _) in old
            .entries
            .extract_if(.., |(name, _)| names.binary_search(name).is_err())
        {
            self.cursor.entry(tag::REMOVE, &gone);
            self.cursor.out.flush_if_due()?;
        }
        Ok(Level {
            name: name.to_owned(),
            file,
            new: Directory {
                attributes: old.attributes,
                entries: Vec::with_capacity(names.len()),
            },
            names: names.into_iter(),
            old: old.entries.into_iter().peekable(),
        })
    }

    fn leave(&mut self, level: &mut Level) -> Result<()> {
        let stat = fs::fstat(&level.file).map_err(on("stat"))?;
        let attributes = Attributes::read(Target::Open(&level.file), &stat)?.encode();
        let hash = self.hasher.hash(&attributes);
        let has_changed = level.new.attributes.replace(hash) != Some(hash);
        self.cursor.leave(&attributes, has_changed);
        Ok(())
    }

    fn visit(&mut self, directory: &File, name: &CStr, old: Option<Entry>) -> Result<Visit> {
        let unchanged = self.unchanged(directory, name, old.as_ref());
        let old = match (old, unchanged) {
            (Some(entry), Some(stat)) => return Ok(self.first_name(name, &stat, entry)),
            (old, _) => old,
        };
        let Some(inode) = Inode::find(directory, name)? else {
            if old.is_some() {
                self.cursor.entry(tag::REMOVE, name);
            }
            return Ok(Visit::Vanished);
        };
        if inode.kind() == FileType::Directory {
            let file = inode.open(OFlags::DIRECTORY).map_err(on("open"))?;
            let (old, is_new) = match old {
                Some(Entry::Directory(old)) => (old, false),
                _ => (Directory::default(), true),
            };
            self.cursor.enter(name, is_new);
            return Ok(Visit::Descend(Box::new(self.enter(name, file, old)?)));
        }
        if let Some(&(id, path)) = self
            .first_names
            .get(&(inode.stat.st_dev, inode.stat.st_ino))
        {
            if !matches!(old, Some(Entry::HardLink(linked)) if linked == id) {
                self.cursor.hard_link(name, path);
            }
            return Ok(Visit::Done(Entry::HardLink(id)));
        }
        let entry = match (inode.kind(), old) {
            (FileType::RegularFile, Some(Entry::Regular(old))) => {
                self.regular(name, &inode, Some(&old))?
            }
            (FileType::RegularFile, _) => self.regular(name, &inode, None)?,
            (_, old) => self.special(name, &inode, old)?,
        };
        Ok(self.first_name(name, &inode.stat, entry))
    }

    /// The common case, in one system call. An error shows when the entry is opened.
    fn unchanged(&self, directory: &File, name: &CStr, old: Option<&Entry>) -> Option<Stat> {
        let Entry::Regular(old) = old? else {
            return None;
        };
        let stamp = old.stamp?;
        let stat = fs::statat(directory, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        let is_first = !self.first_names.contains_key(&(stat.st_dev, stat.st_ino));
        (is_first && Stamp::of(&stat) == Some(stamp)).then_some(stat)
    }

    fn first_name(&mut self, name: &CStr, stat: &Stat, entry: Entry) -> Visit {
        if stat.st_nlink > 1
            && let Entry::Regular(Regular { id, .. }) | Entry::Special(id, _) = entry
        {
            let path = self.cursor.remember(name);
            self.first_names
                .insert((stat.st_dev, stat.st_ino), (id, path));
        }
        Visit::Done(entry)
    }

    /// Updates the copy in place even if the name has another inode now. Former hard links to it
    /// are replaced in the same round, because their first name then has another `CopyId`.
    fn regular(&mut self, name: &CStr, inode: &Inode, old: Option<&Regular>) -> Result<Entry> {
        let file = self.open(inode)?;
        let (stat, stamp) = self.stamps.issue(&file)?;
        let size = stat.st_size.unsigned_abs();
        let mut delta = Delta {
            cursor: &mut self.cursor,
            header: Some((old.map_or(tag::NEW_FILE, |_| tag::FILE), name)),
            size,
            old: old.map_or(&[], |old| &old.blocks),
        };
        let blocks = delta.send(&file, self.hasher, &mut self.buffer)?;
        let encoded = Attributes::read(Target::Open(&file), &stat)?.encode();
        let attributes = self.hasher.hash(&encoded);
        if delta.header.is_none()
            || old.is_none_or(|old| (old.size, old.attributes) != (size, attributes))
        {
            delta.record(tag::END).raw(&encoded);
        }
        let id = old.map_or_else(CopyId::unique, |old| old.id);
        Ok(Entry::Regular(Regular {
            id,
            stamp,
            size,
            attributes,
            blocks,
        }))
    }

    /// Waits for the holder of a file lease, such as Samba. A blocking open could not be cancelled.
    fn open(&mut self, inode: &Inode) -> Result<File> {
        let deadline = Instant::now() + LEASE_TIMEOUT;
        loop {
            match inode.open(OFlags::RDONLY | OFlags::NONBLOCK) {
                Err(Errno::WOULDBLOCK) if Instant::now() < deadline => {
                    self.cursor.out.flush_if_due()?;
                    std::thread::sleep(LEASE_POLL_INTERVAL);
                }
                other => return other.map_err(on("open")),
            }
        }
    }

    fn special(&mut self, name: &CStr, inode: &Inode, old: Option<Entry>) -> Result<Entry> {
        let mut record = Encoder::default();
        let tag = if inode.kind() == FileType::Symlink {
            record.text(&fs::readlinkat(&inode.fd, c"", Vec::new()).map_err(on("read"))?);
            tag::SYMLINK
        } else {
            record.u64(inode.stat.st_rdev);
            tag::SPECIAL
        };
        record.raw(&Attributes::read(Target::Path(&inode.path()), &inode.stat)?.encode());
        let hash = self.hasher.hash(&record.0);
        match old {
            Some(Entry::Special(id, sent)) if sent == hash => Ok(Entry::Special(id, hash)),
            _ => {
                self.cursor.entry(tag, name).raw(&record.0);
                Ok(Entry::Special(CopyId::unique(), hash))
            }
        }
    }
}
