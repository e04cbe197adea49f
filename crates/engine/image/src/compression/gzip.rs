//! Parallel gzip on all processors. A stream is split into blocks, each compressed separately with the
//! preceding data as its dictionary; concatenated, they form one ordinary stream.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use flate2::Crc;
use parking_lot::Mutex;

use super::deflate::{Deflater, WINDOW_BYTES};

const BLOCK_BYTES: usize = 512 << 10;
/// More of them would need more memory than they are worth.
const MAX_THREADS: usize = 8;
/// No name, no time; by an unknown system.
const GZIP_HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff];
/// An empty block that is the last one.
const LAST_BLOCK: [u8; 2] = [3, 0];

/// A block queued for a compression thread.
struct Job {
    /// The block, and before it what it may refer to.
    data: Vec<u8>,
    begin: usize,
    done: SyncSender<Done>,
}

struct Done {
    compressed: Vec<u8>,
    crc: Crc,
    /// Memory for another one.
    data: Vec<u8>,
}

/// Compresses all of a stream.
pub(crate) fn gzip(from: impl Read, to: impl Write) -> io::Result<()> {
    let threads = std::thread::available_parallelism().map_or(1, |count| count.get());
    let threads = threads.min(MAX_THREADS);
    let (jobs, queue) = sync_channel(threads);
    let queue = Mutex::new(queue);
    std::thread::scope(|scope| {
        for _ in 0..threads {
            scope.spawn(|| work(&queue));
        }
        // The threads exit when all senders are dropped.
        distribute(from, to, jobs, 2 * threads)
    })
}

fn distribute(
    mut from: impl Read,
    mut to: impl Write,
    jobs: SyncSender<Job>,
    ahead: usize,
) -> io::Result<()> {
    let mut crc = Crc::new();
    let mut pending: VecDeque<Receiver<Done>> = VecDeque::new();
    let mut take = |to: &mut dyn Write, next: Receiver<Done>| {
        let done = next.recv().map_err(io::Error::other)?;
        crc.combine(&done.crc);
        to.write_all(&done.compressed)?;
        io::Result::Ok(done.data)
    };
    to.write_all(&GZIP_HEADER)?;
    let mut data = Vec::new();
    loop {
        let begin = data.len();
        data.reserve_exact(BLOCK_BYTES);
        let most = BLOCK_BYTES as u64;
        if from.by_ref().take(most).read_to_end(&mut data)? == 0 {
            break;
        }
        let mut next = match pending.len() > ahead {
            true => pending.pop_front(),
            false => None,
        }
        .map_or_else(|| Ok(Vec::new()), |next| take(&mut to, next))?;
        next.clear();
        next.extend_from_slice(&data[data.len().saturating_sub(WINDOW_BYTES)..]);
        let (done, result) = sync_channel(1);
        let job = Job {
            data: std::mem::replace(&mut data, next),
            begin,
            done,
        };
        jobs.send(job).map_err(io::Error::other)?;
        pending.push_back(result);
    }
    for next in pending {
        take(&mut to, next)?;
    }
    to.write_all(&LAST_BLOCK)?;
    to.write_all(&crc.sum().to_le_bytes())?;
    to.write_all(&crc.amount().to_le_bytes())?;
    to.flush()
}

fn work(queue: &Mutex<Receiver<Job>>) {
    let mut deflater = Deflater::default();
    loop {
        let next = queue.lock().recv();
        let Ok(Job { data, begin, done }) = next else {
            return;
        };
        let mut crc = Crc::new();
        crc.update(&data[begin..]);
        let compressed = deflater.compress(&data, begin);
        // If the receiver is gone, it has hit an error.
        let _ = done.send(Done {
            compressed,
            crc,
            data,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::deflate::tests::noise;
    use super::*;

    fn check(content: &[u8]) -> usize {
        let mut compressed = Vec::new();
        gzip(content, &mut compressed).unwrap();
        let mut back = Vec::new();
        // One member: readers that know no more than that get all of it.
        let mut reader = flate2::read::GzDecoder::new(compressed.as_slice());
        reader.read_to_end(&mut back).unwrap();
        assert!(back == content, "{} bytes", content.len());
        compressed.len()
    }

    #[test]
    fn what_was_compressed_in_blocks_reads_as_one_stream() {
        let noise = noise(5 * BLOCK_BYTES + 7);
        for length in [
            0,
            1,
            BLOCK_BYTES - 1,
            BLOCK_BYTES,
            BLOCK_BYTES + 1,
            noise.len(),
        ] {
            check(&noise[..length]);
        }
        let text = b"a line of a file\n".repeat(200_000);
        assert!(check(&text) < text.len() / 50);
    }

    #[test]
    fn a_stream_gives_the_same_bytes_each_time() {
        let content = [noise(3 * BLOCK_BYTES), b"text ".repeat(BLOCK_BYTES)].concat();
        let compress = || {
            let mut compressed = Vec::new();
            gzip(content.as_slice(), &mut compressed).unwrap();
            compressed
        };
        let first = compress();
        assert!((0..10).all(|_| compress() == first));
    }

    #[test]
    fn an_error_at_either_end_ends_it() {
        struct Failing;
        impl Write for Failing {
            fn write(&mut self, _: &[u8]) -> io::Result<usize> {
                Err(io::ErrorKind::StorageFull.into())
            }
            fn flush(&mut self) -> io::Result<()> {
                Ok(())
            }
        }
        impl Read for Failing {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(io::ErrorKind::TimedOut.into())
            }
        }
        let long = || io::repeat(b'x').take(64 << 20);
        let error = gzip(long(), Failing).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
        let error = gzip(long().chain(Failing), io::sink()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
    }
}
