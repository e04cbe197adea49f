//! Watches a folder and its direct subfolders for sockets that appear or disappear.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};
use tokio::net::unix::pipe;

/// Further sockets are ignored.
const MAX_SOCKETS: usize = 256;

pub(super) struct FolderWatch {
    events: pipe::Receiver,
    folder: PathBuf,
}

impl FolderWatch {
    /// Creates the folder if it is missing.
    pub(super) fn open(folder: PathBuf) -> io::Result<Self> {
        std::fs::create_dir_all(&folder)?;
        let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
        let watch = Self {
            // Read and polled like a pipe.
            events: pipe::Receiver::from_file_unchecked(File::from(events))?,
            folder,
        };
        watch.follow(&watch.folder)?;
        Ok(watch)
    }

    fn follow(&self, folder: &Path) -> io::Result<()> {
        let changes = WatchFlags::CREATE
            | WatchFlags::DELETE
            | WatchFlags::MOVED_FROM
            | WatchFlags::MOVED_TO
            | WatchFlags::ONLYDIR;
        Ok(inotify::add_watch(&self.events, folder, changes).map(drop)?)
    }

    /// All sockets, each with a number that changes when the socket is replaced.
    pub(super) fn sockets(&self) -> BTreeMap<PathBuf, u64> {
        let mut sockets = BTreeMap::new();
        let mut folders = vec![self.folder.clone()];
        while let Some(folder) = folders.pop() {
            let entries = std::fs::read_dir(&folder).into_iter().flatten().flatten();
            for path in entries.map(|entry| entry.path()) {
                // Symbolic links are followed.
                let Ok(found) = std::fs::metadata(&path) else {
                    continue;
                };
                if found.file_type().is_socket() && sockets.len() < MAX_SOCKETS {
                    sockets.insert(path, found.ino());
                } else if found.is_dir() && folder == self.folder && self.follow(&path).is_ok() {
                    folders.push(path);
                }
            }
        }
        sockets
    }

    /// Waits until an entry is added or removed.
    pub(super) async fn changed(&self) -> io::Result<()> {
        self.events.readable().await?;
        let mut buffer = [0; 4096];
        while self
            .events
            .try_read(&mut buffer)
            .is_ok_and(|count| count > 0)
        {}
        Ok(())
    }
}
