//! Progress and cancellation of a backup or restore.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::{BackupError, Result};

/// Listing more file names would not help the user.
const NAMED: usize = 10;

/// Counts what is done. Others may read it at any time.
#[derive(Debug, Default)]
pub struct Progress {
    pub files: AtomicU64,
    pub bytes: AtomicU64,
    is_cancelled: AtomicBool,
    unread: Mutex<Unread>,
    /// The owner of the lock that the job waits for.
    pub(crate) blocked_by: Mutex<Option<String>>,
    /// Passes a request to the daemon at once.
    pub(crate) on_pause: OnceLock<fn(Pause)>,
}

/// A request about the writers of the volume that is backed up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pause {
    /// It succeeds when all are paused.
    Begin,
    /// It succeeds if they have been paused until now.
    End,
}

#[derive(Debug, Default)]
struct Unread {
    count: usize,
    first: Vec<String>,
}

impl Progress {
    pub fn cancel(&self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }

    pub(crate) fn check(&self) -> Result<()> {
        match self.is_cancelled.load(Ordering::Relaxed) {
            true => Err(BackupError::Cancelled),
            false => Ok(()),
        }
    }

    pub(crate) fn request_pause(&self, request: Pause) {
        if let Some(tell) = self.on_pause.get() {
            tell(request);
        }
    }

    pub(crate) fn add(&self, files: u64, bytes: u64) {
        self.files.fetch_add(files, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// A file could not be read; the backup goes on without it.
    pub(crate) fn unread(&self, why: String) {
        let mut unread = self.unread.lock();
        unread.count += 1;
        if unread.first.len() < NAMED {
            unread.first.push(why);
        }
    }

    /// What is missing in the backup, in a sentence.
    pub(crate) fn missing(&self) -> Option<String> {
        let unread = self.unread.lock();
        (unread.count > 0).then(|| {
            let (count, first) = (unread.count, unread.first.join("; "));
            format!("{count} files or folders are not in the backup: {first}")
        })
    }
}
