//! The sending side: one thread scans the tree, and the caller's thread writes the stream.

mod contents;
mod cursor;
mod scan;
mod stamp;

use std::hash::{BuildHasher, RandomState};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{fmt, panic, thread};

use crate::error::SyncError;
use crate::wire::{FRAME_BYTES, KEEPALIVE_INTERVAL, MAGIC, Output, Round, write_frames};

const QUEUED_FRAMES: usize = 8;

/// Sends a tree, and remembers what the receiver has.
pub struct Sender {
    root: PathBuf,
    rounds: u64,
    hasher: contents::Hasher,
    /// `None` after an error.
    sent: Option<scan::Directory>,
    pub(crate) settle_time: Duration,
}

impl Sender {
    pub fn new(root: &Path) -> Sender {
        Sender {
            root: root.to_owned(),
            rounds: 0,
            hasher: contents::Hasher {
                seed: RandomState::new().hash_one(root),
            },
            sent: Some(scan::Directory::default()),
            settle_time: stamp::SETTLE_TIME,
        }
    }

    /// Sends what changed since the last round. Writes and flushes `to` every second, also while
    /// the disk stalls, and at the end.
    ///
    /// # Errors
    /// The tree cannot be read, or `to` cannot be written. Later rounds then fail too.
    pub fn round(&mut self, to: &mut dyn Write) -> Result<Round, SyncError> {
        let result = thread::scope(|scope| {
            let (queue, batches) = mpsc::sync_channel(QUEUED_FRAMES);
            let sender = &mut *self;
            let scan = move || {
                let mut sink = |batch| queue.send(batch).map_err(|_| SyncError::Aborted);
                sender.scan(Output::new(FRAME_BYTES, &mut sink))
            };
            let scanner = thread::Builder::new().name("tree-scan".to_owned());
            let scanner = scanner.spawn_scoped(scope, scan).map_err(SyncError::Send)?;
            forward(&batches, to)?;
            let (round, last) = scanner
                .join()
                .unwrap_or_else(|cause| panic::resume_unwind(cause))?;
            write_frames(to, &last)?;
            Ok(round)
        });
        if result.is_err() {
            self.sent = None;
        }
        result
    }

    /// Returns the last batch instead of queueing it, so that no keepalive can follow it.
    pub(crate) fn scan(&mut self, mut out: Output) -> Result<(Round, Vec<u8>), SyncError> {
        let old = self.sent.take().ok_or(SyncError::Aborted)?;
        out.records.raw(&MAGIC).u64(self.rounds);
        let stamps = stamp::Stamps::new(self.settle_time);
        let scan = scan::Scan::new(&self.root, out, self.hasher, stamps);
        let (sent, mut out) = scan.run(old)?;
        out.records.u64(out.round.files).u64(out.round.bytes);
        self.sent = Some(sent);
        self.rounds += 1;
        Ok((out.round, out.records.0))
    }
}

impl fmt::Debug for Sender {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sender")
            .field("root", &self.root)
            .finish_non_exhaustive()
    }
}

pub(crate) fn forward(
    batches: &mpsc::Receiver<Vec<u8>>,
    to: &mut dyn Write,
) -> Result<(), SyncError> {
    loop {
        match batches.recv_timeout(KEEPALIVE_INTERVAL) {
            Ok(batch) => write_frames(to, &batch)?,
            Err(RecvTimeoutError::Timeout) => write_frames(to, &[])?,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}
