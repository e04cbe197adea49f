//! One round of replication: what has changed is read from a file system in use, and written to a stream.
//!
//! Most is read while the file system is in use. What is written meanwhile is read again, until little is left. For
//! that the file system is frozen.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use crate::stream::{MAX_PIECE, PieceWriter};
use crate::{ImageReader, Range, Ranges};

/// With more than this the file system is not frozen yet.
const MOST_FROZEN: u64 = 4 * 1024 * 1024;
/// A writer that is faster than replication is blocked briefly at the end.
const ROUNDS: usize = 5;
/// More than this is never read into memory.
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
}

#[derive(Debug)]
pub struct Sent {
    /// The replica has it only once the receiver acknowledges it.
    pub ranges: Ranges,
    pub bytes: u64,
    /// How long the file system was frozen.
    pub pause: Duration,
}

/// Sends what is missing at the other end, and what is written meanwhile. `now` returns the milliseconds since 1970.
///
/// If this fails, all is missing as before.
///
/// # Errors
/// The stream is interrupted, or a disk fails.
pub fn send(
    live: &impl Live,
    image: &mut ImageReader,
    missing: &mut Ranges,
    to: impl Write,
    now: impl Fn() -> u64,
) -> io::Result<Sent> {
    let mut sent = Ranges::default();
    let result = attempt(live, image, missing, &mut sent, to, now);
    match result {
        Ok((bytes, pause)) => Ok(Sent {
            ranges: sent,
            bytes,
            pause,
        }),
        Err(error) => {
            missing.add_all(&sent);
            Err(error)
        }
    }
}

fn attempt(
    live: &impl Live,
    image: &mut ImageReader,
    missing: &mut Ranges,
    sent: &mut Ranges,
    to: impl Write,
    now: impl Fn() -> u64,
) -> io::Result<(u64, Duration)> {
    let mut stream = PieceWriter::new(to);
    live.sync()?;
    missing.add_all(&live.take()?);
    for round in 0..MOST_ROUNDS {
        let little = match round < ROUNDS {
            true => MOST_FROZEN,
            false => MOST_KEPT / 4,
        };
        if missing.bytes() <= little {
            break;
        }
        let ranges = std::mem::take(missing);
        sent.add_all(&ranges);
        live.settle()?;
        for range in ranges.iter(MAX_PIECE) {
            stream.piece(range.offset, image.read(range)?)?;
        }
        live.sync()?;
        missing.add_all(&live.take()?);
    }
    // Read into memory, so that writers never wait for the network.
    let begin = Instant::now();
    let still = live.stand_still()?;
    missing.add_all(&live.take()?);
    if missing.bytes() > MOST_KEPT {
        return Err(io::Error::other(
            "the volume is written faster than it can be replicated",
        ));
    }
    let ranges = std::mem::take(missing);
    sent.add_all(&ranges);
    let read = |range: Range| Ok((range.offset, image.read(range)?.to_vec()));
    let last: io::Result<Vec<(u64, Vec<u8>)>> = ranges.iter(MAX_PIECE).map(read).collect();
    let snapshot_time = now();
    // Any privileged process can thaw it.
    let late = live.take()?;
    if !late.is_empty() {
        missing.add_all(&late);
        return Err(io::Error::other("the file system did not stay frozen"));
    }
    drop(still);
    let pause = begin.elapsed();
    for (offset, data) in last? {
        stream.piece(offset, &data)?;
    }
    let bytes = stream.bytes;
    stream.end(snapshot_time)?;
    Ok((bytes, pause))
}
