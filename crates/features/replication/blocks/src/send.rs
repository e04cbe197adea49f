//! One round of replication: what has changed is read from a file system in use, and written to a stream.
//!
//! Most is read while the file system is in use. What is written meanwhile is read again, until little is left. For
//! that the file system is frozen. Several file systems are frozen at the same time, so that their copies are
//! consistent with each other.

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use crate::spool::Spool;
use crate::stream::{MAX_PIECE, Sink};
use crate::{ImageReader, Ranges};

/// With more than this the file system is not frozen yet.
const MOST_FROZEN: u64 = 4 * 1024 * 1024;
/// A writer that is faster than replication is blocked briefly at the end.
const ROUNDS: usize = 5;
/// More than this is spooled to a file, if the image has a directory for that.
const MOST_IN_MEMORY: u64 = 2 * MOST_FROZEN;
/// More than this is never read during the freeze.
const MOST_KEPT: u64 = 256 * 1024 * 1024;
/// If the changes have not shrunk after this many rounds, this snapshot is skipped.
const MOST_ROUNDS: usize = 30;

/// A mounted file system whose writes are tracked.
pub trait Live {
    /// The file system is frozen while this exists.
    type Standstill;

    /// What was written since the last time. An error where that is not known: the images have to be compared.
    ///
    /// # Errors
    /// Not all of it is known.
    fn take(&self) -> io::Result<Ranges>;

    /// Flushes everything written so far to disk.
    ///
    /// # Errors
    /// The disk fails.
    fn sync(&self) -> io::Result<()>;

    /// Returns when all writes that were under way are in the image.
    ///
    /// # Errors
    /// The device is gone.
    fn settle(&self) -> io::Result<()>;

    /// # Errors
    /// The file system has shut down.
    fn stand_still(&self) -> io::Result<Self::Standstill>;

    /// Where to spool the last changes if they are many. `None` keeps them in memory, which makes the freeze shorter.
    fn spool_directory(&self) -> Option<&Path> {
        None
    }
}

/// The source, the destination and the progress of one image during [`send`].
#[derive(Debug)]
pub struct Transfer<'a, L, S> {
    pub live: &'a L,
    pub image: &'a mut ImageReader,
    /// What the other end lacks. If the round fails, it still has all of that.
    pub missing: &'a mut Ranges,
    pub sink: S,
    /// What was taken from `missing`. The other end has it only once it acknowledges the round.
    pub sent: Ranges,
}

impl<L: Live, S: Sink> Transfer<'_, L, S> {
    fn take_missing(&mut self) -> Ranges {
        let ranges = std::mem::take(self.missing);
        self.sent.add_all(&ranges);
        ranges
    }

    fn note_written(&mut self) -> io::Result<()> {
        self.missing.add_all(&self.live.take()?);
        Ok(())
    }

    fn send_missing(&mut self) -> io::Result<()> {
        let ranges = self.take_missing();
        self.live.settle()?;
        for range in ranges.iter(MAX_PIECE) {
            self.sink.piece(range.offset, self.image.read(range)?)?;
        }
        Ok(())
    }

    fn read_missing(&mut self) -> io::Result<Spool> {
        let ranges = self.take_missing();
        let directory = self.live.spool_directory();
        let mut spool = Spool::new(directory.filter(|_| ranges.bytes() > MOST_IN_MEMORY))?;
        for range in ranges.iter(MAX_PIECE) {
            spool.piece(range.offset, self.image.read(range)?)?;
        }
        Ok(spool)
    }
}

/// Sends what is missing at the other ends, and what is written meanwhile, up to one point in time. Returns how long
/// writers were blocked.
///
/// The file systems are frozen in the order of `all`, which must be the same for all callers.
///
/// # Errors
/// A sink or a disk fails.
pub fn send<L: Live, S: Sink>(all: &mut [Transfer<'_, L, S>]) -> io::Result<Duration> {
    attempt(all).inspect_err(|_| {
        for transfer in all {
            transfer.missing.add_all(&transfer.sent);
        }
    })
}

fn attempt<L: Live, S: Sink>(all: &mut [Transfer<'_, L, S>]) -> io::Result<Duration> {
    let missing_bytes =
        |all: &[Transfer<'_, L, S>]| all.iter().map(|it| it.missing.bytes()).sum::<u64>();
    for round in 0..=MOST_ROUNDS {
        all.iter().try_for_each(|it| it.live.sync())?;
        all.iter_mut().try_for_each(Transfer::note_written)?;
        let little = match round < ROUNDS {
            true => MOST_FROZEN,
            false => MOST_KEPT / 4,
        };
        if missing_bytes(all) <= little || round == MOST_ROUNDS {
            break;
        }
        all.iter_mut().try_for_each(Transfer::send_missing)?;
    }
    // Spooled, so that writers never wait for the network.
    let begin = Instant::now();
    let frozen = all.iter().map(|it| it.live.stand_still());
    let frozen = frozen.collect::<io::Result<Vec<_>>>()?;
    all.iter_mut().try_for_each(Transfer::note_written)?;
    if missing_bytes(all) > MOST_KEPT {
        return Err(io::Error::other(
            "the volume is written faster than it can be copied",
        ));
    }
    let last = all.iter_mut().map(Transfer::read_missing);
    let last = last.collect::<io::Result<Vec<_>>>()?;
    // Any privileged process can thaw them.
    all.iter_mut().try_for_each(Transfer::note_written)?;
    if missing_bytes(all) > 0 {
        return Err(io::Error::other("the file system did not stay frozen"));
    }
    drop(frozen);
    let pause = begin.elapsed();
    for (transfer, spool) in all.iter_mut().zip(last) {
        spool.send(&mut transfer.sink)?;
    }
    Ok(pause)
}
