//! Finds offsets in a log file, reading as little of it as possible.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _, Result, Seek as _, SeekFrom};

/// Bytes that are looked through in one go.
const CHUNK_BYTES: u64 = 64 << 10;

/// Where the last `tail` lines before `end` begin, and how many of them are not in this file.
pub(super) fn offset(file: &mut File, mut end: u64, tail: usize) -> Result<(u64, usize)> {
    let mut lines = 0;
    let mut buffer = Vec::new();
    while end > 0 {
        let begin = end.saturating_sub(CHUNK_BYTES);
        buffer.resize(usize::try_from(end - begin).unwrap_or(0), 0);
        file.seek(SeekFrom::Start(begin))?;
        file.read_exact(&mut buffer)?;
        for (at, byte) in buffer.iter().enumerate().rev() {
            if *byte == b'\n' {
                // The line feed before the wanted lines is one more than there are lines.
                if lines == tail {
                    return Ok((begin + at as u64 + 1, 0));
                }
                lines += 1;
            }
        }
        end = begin;
    }
    Ok((0, tail - lines))
}

/// The offset of the first line that is late enough, in the first `length` bytes of a file sorted by time. If
/// there is none, the offset after the last complete line.
pub(super) fn first_late(
    file: &mut File,
    length: u64,
    is_late: impl Fn(&[u8]) -> bool,
) -> Result<u64> {
    // A line begins at `low`, and none before it is late. None that begins after `high` is needed.
    let (mut low, mut high) = (0, length);
    while high - low > CHUNK_BYTES {
        let middle = low + (high - low) / 2;
        let mut source = BufReader::new(&*file);
        source.seek(SeekFrom::Start(middle))?;
        let mut line = Vec::new();
        let begin = middle + source.read_until(b'\n', &mut line)? as u64;
        line.clear();
        if begin < high {
            source.read_until(b'\n', &mut line)?;
        }
        match begin >= high || is_late(&line) {
            true => high = middle,
            false => low = begin,
        }
    }
    let mut source = BufReader::new(&*file);
    source.seek(SeekFrom::Start(low))?;
    let mut source = source.take(length - low);
    let mut line = Vec::new();
    loop {
        line.clear();
        let read = source.read_until(b'\n', &mut line)? as u64;
        if !line.ends_with(b"\n") || is_late(&line) {
            return Ok(low);
        }
        low += read;
    }
}
