//! Finds what was written to a folder since a time.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, FileType, Stat};

use super::walk::{names, open_folder};
use crate::format::timestamp::Timestamp;

/// The kernel's clock for files lags by up to one tick.
const CLOCK_LAG_NANOS: i128 = 20_000_000;
/// Some file systems round times down to this.
const COARSE_LAG_NANOS: i128 = 2_000_000_000;

/// A file or folder that has changed, or has a changed one below it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Changes {
    ctime: Timestamp,
    pub below: BTreeMap<OsString, Changes>,
}

impl Changes {
    /// `None` if nothing has changed since `time`. What cannot be read is reported by the backup itself.
    pub fn since(folder: &OwnedFd, time: Timestamp) -> Option<Self> {
        let own = ctime(&rustix::fs::fstat(folder).ok()?);
        let entries = names(folder).ok()?.into_iter();
        let changed = entries.filter_map(|name| Some((Self::of_entry(folder, &name, time)?, name)));
        let below: BTreeMap<_, _> = changed.map(|(changes, name)| (name, changes)).collect();
        (is_since(own, time) || !below.is_empty()).then_some(Self { ctime: own, below })
    }

    fn of_entry(folder: &OwnedFd, name: &OsStr, time: Timestamp) -> Option<Self> {
        let stat = rustix::fs::statat(folder, name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        if FileType::from_raw_mode(stat.st_mode) == FileType::Directory {
            return Self::since(&open_folder(folder, name).ok()?, time);
        }
        is_since(ctime(&stat), time).then(|| Self {
            ctime: ctime(&stat),
            below: BTreeMap::new(),
        })
    }

    /// The path of one of them, for messages.
    pub fn example(&self) -> String {
        match self.below.first_key_value() {
            Some((name, changes)) => format!("/{}{}", name.to_string_lossy(), changes.example()),
            None => String::new(),
        }
    }
}

fn ctime(stat: &Stat) -> Timestamp {
    #[allow(clippy::unnecessary_cast)] // its width differs between processors
    Timestamp::of(stat.st_ctime, stat.st_ctime_nsec as i64)
}

fn is_since(changed: Timestamp, time: Timestamp) -> bool {
    let lag = if changed.nanoseconds() == 0 {
        COARSE_LAG_NANOS
    } else {
        CLOCK_LAG_NANOS
    };
    changed.time().unix_timestamp_nanos() + lag >= time.time().unix_timestamp_nanos()
}
