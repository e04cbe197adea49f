//! The receiver: compares the sender's list with its own folder.
//!
//! A file is unchanged if type, mode, size and mtime match. The sender's paths are untrusted: an entry is created only
//! in the folder that was listed right before it, and folders are opened without following symlinks.

mod files;
mod open_folder;

use std::collections::HashMap;
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{Path, PathBuf};

use rustix::fs::{self, AtFlags, FileType, Mode, OFlags};
use rustix::io::Errno;

use super::mode::from_go;
use super::{Packet, PacketType, Stat, TransferError};
use files::{RequestedFile, link_below, open_below};
use open_folder::{OpenFolder, is_same, open_folder, times};

/// Syncs a folder from a sender's packets.
#[derive(Debug)]
pub struct Receiver {
    root: PathBuf,
    root_fd: OwnedFd,
    /// The folders from the root to the one whose entries are being listed.
    open: Vec<OpenFolder>,
    /// Requested files, by their index in the list.
    requested: HashMap<u32, RequestedFile>,
    listed: u32,
    is_listed: bool,
    is_finished: bool,
    /// Keeps entries that the sender lacks.
    merges: bool,
    /// Hard links and their targets, created after all files have arrived.
    links: Vec<(PathBuf, PathBuf)>,
    /// Folders whose mode or time is to be set when nothing more changes in them.
    folders: Vec<(PathBuf, Stat)>,
}

fn protocol(why: impl Into<String>) -> TransferError {
    TransferError::Protocol(why.into())
}

impl Receiver {
    pub fn open(root: &Path) -> Result<Self, TransferError> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let open = || fs::open(root, flags, Mode::empty()).map_err(std::io::Error::from);
        let root_fd = open().map_err(TransferError::at(root))?;
        let top = open().and_then(|fd| OpenFolder::new(PathBuf::new(), fd, None));
        Ok(Self {
            root: root.to_owned(),
            root_fd,
            open: vec![top.map_err(TransferError::at(root))?],
            requested: HashMap::new(),
            listed: 0,
            is_listed: false,
            is_finished: false,
            merges: false,
            links: Vec::new(),
            folders: Vec::new(),
        })
    }

    /// Removes only conflicting entries.
    pub fn merging(mut self) -> Self {
        self.merges = true;
        self.open.iter_mut().for_each(|folder| folder.names.clear());
        self
    }

    /// Whether the sender has finished.
    pub fn is_finished(&self) -> bool {
        self.is_finished
    }

    /// Handles one packet, and returns the reply to the sender.
    pub fn take(&mut self, packet: Packet) -> Result<Option<Packet>, TransferError> {
        let answer = match packet.r#type() {
            PacketType::Stat => match packet.stat {
                Some(_) if self.is_listed => {
                    return Err(protocol("received a file after the end of the list"));
                }
                Some(stat) => return self.entry(stat),
                None => {
                    while !self.open.is_empty() {
                        self.leave()?;
                    }
                    self.is_listed = true;
                    self.finish_if_whole()?
                }
            },
            PacketType::Data => {
                self.write(&packet)?;
                match packet.data.is_empty() {
                    true => self.finish_if_whole()?,
                    false => None,
                }
            }
            PacketType::Fin => {
                self.is_finished = true;
                None
            }
            PacketType::Err => {
                let why = String::from_utf8_lossy(&packet.data).into_owned();
                return Err(TransferError::Peer(why));
            }
            PacketType::Req => return Err(protocol("unexpected file request from the sender")),
        };
        Ok(answer)
    }

    fn entry(&mut self, stat: Stat) -> Result<Option<Packet>, TransferError> {
        let id = self.listed;
        self.listed += 1;
        let path = PathBuf::from(OsString::from_vec(stat.path.clone()));
        let name = match path.file_name() {
            // The path must be normalised: no dot components, no trailing or repeated slash.
            Some(name) if stat.path.ends_with(name.as_bytes()) && !stat.path.contains(&0) => name,
            _ => return Err(protocol(format!("invalid path {}", path.display()))),
        };
        let parent = path.parent().unwrap_or(Path::new(""));
        while self.open.last().is_some_and(|open| open.path != parent) {
            self.leave()?;
        }
        let Some(folder) = self.open.last_mut() else {
            let why = format!("{} was sent without its parent directory", path.display());
            return Err(protocol(why));
        };
        if folder.last.as_os_str() >= name {
            return Err(protocol(format!("{} is out of order", path.display())));
        }
        name.clone_into(&mut folder.last);
        folder.pass(&self.root, name)?;
        let kind = from_go(stat.mode).0;
        let flags = AtFlags::SYMLINK_NOFOLLOW;
        let own = match fs::statat(&folder.fd, name, flags) {
            Ok(own) => Some(own),
            Err(Errno::NOENT) => None,
            Err(error) => return Err(TransferError::File(path, error.into())),
        };
        let is_kind = |own: &fs::Stat| FileType::from_raw_mode(own.st_mode) == kind;
        let own = match own {
            Some(own) if is_kind(&own) => Some(own),
            Some(_) => {
                folder.remove(&self.root, name)?;
                None
            }
            None => None,
        };
        match kind {
            FileType::Directory => self.folder(&path, stat, own.is_some()).map(|()| None),
            FileType::RegularFile if !stat.linkname.is_empty() => {
                folder.is_changed = true;
                let target = PathBuf::from(OsString::from_vec(stat.linkname));
                self.links.push((path, target));
                Ok(None)
            }
            FileType::RegularFile => self.file(id, path, stat, own),
            _ => {
                folder.create_special(&self.root, name, &stat, own)?;
                Ok(None)
            }
        }
    }

    fn folder(&mut self, path: &Path, stat: Stat, is_there: bool) -> Result<(), TransferError> {
        let (Some(above), Some(name)) = (self.open.last_mut(), path.file_name()) else {
            return Ok(());
        };
        let open = || {
            if !is_there {
                fs::mkdirat(&above.fd, name, Mode::RWXU)?;
            }
            OpenFolder::new(path.to_owned(), open_folder(&above.fd, name)?, Some(stat))
        };
        let mut folder = open().map_err(TransferError::at(path))?;
        if self.merges {
            folder.names.clear();
        }
        above.is_changed |= !is_there;
        folder.is_changed = !is_there;
        self.open.push(folder);
        Ok(())
    }

    /// Closes a folder after its last entry.
    fn leave(&mut self) -> Result<(), TransferError> {
        let Some(mut folder) = self.open.pop() else {
            return Ok(());
        };
        folder.pass_all(&self.root)?;
        let Some(stat) = folder.stat else {
            return Ok(());
        };
        let own = fs::fstat(&folder.fd)
            .map_err(|error| TransferError::File(folder.path.clone(), error.into()))?;
        if folder.is_changed || !is_same(&own, &stat) {
            self.folders.push((folder.path, stat));
        }
        Ok(())
    }

    fn file(
        &mut self,
        id: u32,
        path: PathBuf,
        stat: Stat,
        own: Option<fs::Stat>,
    ) -> Result<Option<Packet>, TransferError> {
        let (Some(folder), Some(name)) = (self.open.last_mut(), path.file_name()) else {
            return Ok(None);
        };
        if let Some(own) = own {
            let is_same_size = own.st_size == stat.size;
            if is_same_size && is_same(&own, &stat) && stat.xattrs.is_empty() {
                return Ok(None);
            }
            // Not written in place, because it may have hard links.
            folder.remove(&self.root, name)?;
        }
        folder.is_changed = true;
        self.requested.insert(id, RequestedFile::new(path, stat));
        Ok(Some(Packet {
            r#type: PacketType::Req.into(),
            id,
            ..Packet::default()
        }))
    }

    fn write(&mut self, packet: &Packet) -> Result<(), TransferError> {
        let unknown = || protocol(format!("invalid file request {}", packet.id));
        let file = self.requested.get_mut(&packet.id).ok_or_else(unknown)?;
        let written = file.write(&self.root_fd, &packet.data);
        written.map_err(TransferError::at(&file.path))?;
        if packet.data.is_empty() {
            self.requested.remove(&packet.id);
        }
        Ok(())
    }

    /// Notifies the sender if the transfer is complete.
    fn finish_if_whole(&mut self) -> Result<Option<Packet>, TransferError> {
        if !self.is_listed || !self.requested.is_empty() {
            return Ok(None);
        }
        for (path, target) in std::mem::take(&mut self.links) {
            link_below(&self.root_fd, &path, &target).map_err(TransferError::at(&path))?;
        }
        // The innermost first.
        for (path, stat) in std::mem::take(&mut self.folders) {
            let set = || {
                let folder = open_below(&self.root_fd, &path, OFlags::RDONLY)?;
                fs::fchmod(&folder, Mode::from_raw_mode(from_go(stat.mode).1))?;
                Ok(fs::futimens(&folder, &times(&stat))?)
            };
            set().map_err(TransferError::at(&path))?;
        }
        Ok(Some(Packet {
            r#type: PacketType::Fin.into(),
            ..Packet::default()
        }))
    }
}
