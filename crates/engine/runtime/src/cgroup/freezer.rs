//! Pause: `freezer` of version 1, `cgroup.freeze` of version 2.

use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use skep_async::Backoff;

use super::{CgroupError, CgroupPaths, read, v2, write};

/// The time limit for freezing. A process in uninterruptible sleep delays it.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn freeze(paths: &CgroupPaths) -> Result<(), CgroupError> {
    let done = match freezer_dir(paths)? {
        FreezerDir::V1(dir) => poll_until(|| {
            // The state is written repeatedly, because processes that fork meanwhile may miss the first
            // write.
            write(&dir.join("freezer.state"), "FROZEN")?;
            Ok(read(&dir.join("freezer.state"))? == "FROZEN")
        }),
        FreezerDir::V2(dir) => {
            write(&dir.join("cgroup.freeze"), "1")?;
            poll_until(|| v2::is_frozen(dir))
        }
    };
    if done? {
        return Ok(());
    }
    // Thaw, so that the cgroup is not left partially frozen.
    thaw(paths)?;
    let path = match freezer_dir(paths)? {
        FreezerDir::V1(dir) | FreezerDir::V2(dir) => dir.to_owned(),
    };
    Err(CgroupError::NotFrozen {
        path,
        state: "FREEZING".into(),
    })
}

pub(super) fn thaw(paths: &CgroupPaths) -> Result<(), CgroupError> {
    match freezer_dir(paths)? {
        FreezerDir::V1(dir) => write(&dir.join("freezer.state"), "THAWED"),
        FreezerDir::V2(dir) => write(&dir.join("cgroup.freeze"), "0"),
    }
}

pub(super) fn is_frozen(paths: &CgroupPaths) -> bool {
    match freezer_dir(paths) {
        Ok(FreezerDir::V1(dir)) => {
            read(&dir.join("freezer.state")).is_ok_and(|s| s == "FROZEN" || s == "FREEZING")
        }
        Ok(FreezerDir::V2(dir)) => read(&dir.join("cgroup.freeze")).is_ok_and(|s| s == "1"),
        Err(_) => false,
    }
}

pub(super) fn stays_frozen(paths: &CgroupPaths) -> bool {
    // Twice, because the pause of a backup is as long as one wait.
    (0..2).all(|_| !poll_until(|| Ok(!is_frozen(paths))).unwrap_or(false))
}

enum FreezerDir<'a> {
    V1(&'a Path),
    V2(&'a Path),
}

fn freezer_dir(paths: &CgroupPaths) -> Result<FreezerDir<'_>, CgroupError> {
    match (paths.controller("freezer"), &paths.unified) {
        (Some(dir), _) => Ok(FreezerDir::V1(dir)),
        (None, Some(dir)) => Ok(FreezerDir::V2(dir)),
        (None, None) => Err(CgroupError::NoController("freezer")),
    }
}

fn poll_until(mut is_done: impl FnMut() -> Result<bool, CgroupError>) -> Result<bool, CgroupError> {
    let deadline = Instant::now() + FREEZE_TIMEOUT;
    let mut pauses = Backoff::polling(Duration::from_micros(200), Duration::from_millis(20));
    while !is_done()? {
        if Instant::now() > deadline {
            return Ok(false);
        }
        sleep(pauses.next_delay());
    }
    Ok(true)
}
