//! Decides whether an unchanged `stat` will prove that a file is unchanged.
//!
//! A writer cannot set the change time (ctime), but it can change a file without advancing it:
//!
//! - Within one tick of the file system's clock, or by a write that is still in progress. So a file
//!   gets no stamp until its ctime is older than `SETTLE_TIME`. Reading also waits for buffered
//!   writes, because it takes the inode's lock. A direct write is assumed to take less time.
//! - Through a shared mapping of a dirty page. So the file is written back before it is read. That
//!   write-protects its pages, and the next page fault sets the ctime.
//!
//! A file without a stamp is read again in the next round.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::fs::File;
use std::time::{Duration, SystemTime};

use rustix::fs::{self, FsWord, Stat};

use crate::error::{Result, on};
use crate::inode::MAX_SINGLE_SYNCS;

pub const SETTLE_TIME: Duration = Duration::from_secs(5);

/// ext4, XFS, Btrfs and F2FS. tmpfs has no writeback, and network file systems use another clock.
const RELIABLE: [FsWord; 4] = [0xEF53, 0x5846_5342, 0x9123_683E, 0xF2F5_2010];

#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    device: u64,
    inode: u64,
    size: i64,
    changed_at: SystemTime,
}

/// Issues the stamps of one round.
pub struct Stamps {
    settle_time: Duration,
    file_systems: HashMap<u64, FileSystem>,
}

struct FileSystem {
    is_reliable: bool,
    /// When the last `syncfs` began.
    synced_at: SystemTime,
    single_syncs: usize,
}

impl Stamp {
    pub fn of(stat: &Stat) -> Option<Stamp> {
        let changed = Duration::new(
            stat.st_ctime.try_into().ok()?,
            stat.st_ctime_nsec.try_into().ok()?,
        );
        Some(Stamp {
            device: stat.st_dev,
            inode: stat.st_ino,
            size: stat.st_size,
            changed_at: SystemTime::UNIX_EPOCH.checked_add(changed)?,
        })
    }
}

impl Stamps {
    pub fn new(settle_time: Duration) -> Stamps {
        Stamps {
            settle_time,
            file_systems: HashMap::new(),
        }
    }

    /// The stamp covers the returned `Stat`, and whatever is read from the file after this call.
    pub fn issue(&mut self, file: &File) -> Result<(Stat, Option<Stamp>)> {
        let now = SystemTime::now();
        let stat = fs::fstat(file).map_err(on("stat"))?;
        let system = match self.file_systems.entry(stat.st_dev) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(FileSystem {
                is_reliable: RELIABLE.contains(&fs::fstatfs(file).map_err(on("stat"))?.f_type),
                synced_at: SystemTime::UNIX_EPOCH,
                single_syncs: 0,
            }),
        };
        let stamp = Stamp::of(&stat);
        let is_settled_at = |time: SystemTime| {
            let age = stamp.and_then(|stamp| time.duration_since(stamp.changed_at).ok());
            age.is_some_and(|age| age > self.settle_time)
        };
        if !system.is_reliable || !is_settled_at(now) {
            return Ok((stat, None));
        }
        // The second condition holds if the clock was set back.
        if !is_settled_at(system.synced_at) || now < system.synced_at {
            if system.single_syncs < MAX_SINGLE_SYNCS {
                file.sync_data().map_err(on("sync"))?;
                system.single_syncs += 1;
            } else {
                fs::syncfs(file).map_err(on("sync"))?;
                system.synced_at = now;
                system.single_syncs = 0;
            }
        }
        Ok((stat, stamp))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_just_changed_gets_no_stamp() {
        let file = tempfile::tempfile().unwrap();
        let (_, stamp) = Stamps::new(Duration::from_secs(3600)).issue(&file).unwrap();
        assert!(stamp.is_none());
    }

    #[test]
    fn a_file_on_tmpfs_gets_no_stamp() {
        let file = tempfile::tempfile_in("/dev/shm").unwrap();
        let (_, stamp) = Stamps::new(Duration::ZERO).issue(&file).unwrap();
        assert!(stamp.is_none());
    }
}
