//! Finds out whether a folder was written to while it was backed up.

use std::os::fd::OwnedFd;

use rustix::fs::{AtFlags, FileType};

use super::walk::{names, open_folder};
use crate::format::timestamp::Timestamp;

/// The path of a file that has changed since `time`. What cannot be read is reported by the backup itself.
pub(super) fn changed_since(folder: &OwnedFd, time: Timestamp) -> Option<String> {
    names(folder).ok()?.into_iter().find_map(|name| {
        let stat = rustix::fs::statat(folder, &name, AtFlags::SYMLINK_NOFOLLOW).ok()?;
        let shown = name.to_string_lossy();
        let is_folder = FileType::from_raw_mode(stat.st_mode) == FileType::Directory;
        let below = is_folder.then(|| changed_since(&open_folder(folder, &name).ok()?, time));
        #[allow(clippy::unnecessary_cast)] // its width differs between processors
        let changed = Timestamp::of(stat.st_ctime, stat.st_ctime_nsec as i64);
        match below.flatten() {
            Some(path) => Some(format!("{shown}/{path}")),
            None => (changed >= time).then(|| shown.into_owned()),
        }
    })
}
