//! Limits for open files. The daemon and its shims raise theirs to the maximum. Containers get the
//! limit that the daemon was started with, as with dockerd.

use std::sync::OnceLock;

use rustix::io;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// What was in force when the process began.
static ORIGINAL_LIMIT: OnceLock<u64> = OnceLock::new();

/// Raises this process's limit to the most it may set itself, which needs no privilege. What it
/// starts by [`shim::spawn`](crate::shim::spawn) has the limit from before.
///
/// # Errors
/// The kernel refuses; the limit is as it was.
pub fn raise() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let Some(before) = limit.current else {
        return Ok(());
    };
    let raised = Rlimit {
        current: limit.maximum,
        ..limit
    };
    setrlimit(Resource::Nofile, raised)?;
    let _ = ORIGINAL_LIMIT.set(before);
    Ok(())
}

/// The limit from before, where it was raised.
pub(crate) fn original() -> Option<u64> {
    ORIGINAL_LIMIT.get().copied()
}

/// Undoes [`raise`], in a fork that becomes or starts something else.
pub(crate) fn restore_original() -> io::Result<()> {
    original().map_or(Ok(()), set)
}

/// Does `start` with the limit from before.
pub(crate) fn with_original_limit<T>(start: impl FnOnce() -> T) -> io::Result<T> {
    let limit = getrlimit(Resource::Nofile);
    restore_original()?;
    let started = start();
    setrlimit(Resource::Nofile, limit)?;
    Ok(started)
}

/// Sets the limit that is passed to a shim.
pub(crate) fn set(soft_limit: u64) -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    let changed = Rlimit {
        current: Some(soft_limit),
        ..limit
    };
    setrlimit(Resource::Nofile, changed)
}
