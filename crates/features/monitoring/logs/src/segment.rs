//! A compressed file with a part of one task's log.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use skep_engine::log_handover::LogOwner;
use skep_engine::parse_log_line;
use skep_files::{Durability, NewFile};

/// Before compression. It is what a search reads in vain at each end of its period, and what retention removes at once.
const SEGMENT_BYTES: u64 = 4 << 20;
/// The level that takes the least CPU from the tasks.
const LEVEL: i32 = 1;
/// A search holds one window of 256 KiB for each open segment.
const WINDOW_LOG: u32 = 18;
/// What a small file counts as, so that the disk limit also limits the number of files.
const MIN_COUNTED_BYTES: u64 = 16 << 10;

/// They are ordered by age.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Segment {
    pub first: SystemTime,
    pub last: SystemTime,
    pub task: String,
    pub slot: u64,
    /// What it counts towards the disk limit.
    pub bytes: u64,
}

impl Segment {
    pub fn of_file(name: &str, length: u64) -> Option<Self> {
        let [first, last, task, slot, "zst"] = Vec::from_iter(name.split('.'))[..] else {
            return None;
        };
        let time = |nanos: &str| Some(UNIX_EPOCH + Duration::from_nanos(nanos.parse().ok()?));
        Some(Self {
            first: time(first)?,
            last: time(last)?,
            task: task.to_owned(),
            slot: slot.parse().ok()?,
            bytes: length.max(MIN_COUNTED_BYTES),
        })
    }

    pub fn file_name(&self) -> String {
        let nanos = |time: SystemTime| {
            time.duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_nanos()
        };
        format!(
            "{}.{}.{}.{}.zst",
            nanos(self.first),
            nanos(self.last),
            self.task,
            self.slot
        )
    }

    /// Stores the lines after `purged_until` in `dir`. `None` if there are none.
    pub fn write(
        dir: &Path,
        owner: &LogOwner,
        lines: &[u8],
        purged_until: Option<SystemTime>,
    ) -> io::Result<Option<Self>> {
        let is_purged = |line: &&[u8]| time_of(line).is_none_or(|time| Some(time) <= purged_until);
        let skipped: usize = lines
            .split_inclusive(|byte| *byte == b'\n')
            .take_while(is_purged)
            .map(<[u8]>::len)
            .sum();
        let lines = &lines[skipped..];
        let first = lines.split(|byte| *byte == b'\n').find_map(time_of);
        let Some((first, last)) = first.zip(last_time(lines)) else {
            return Ok(None);
        };
        let mut compressor = zstd::bulk::Compressor::new(LEVEL)?;
        compressor.window_log(WINDOW_LOG)?;
        compressor.include_checksum(true)?;
        let compressed = compressor.compress(lines)?;
        let segment = Self {
            // The clock may have been set back.
            first: first.min(last),
            last: first.max(last),
            task: owner.task.clone(),
            slot: owner.slot,
            bytes: (compressed.len() as u64).max(MIN_COUNTED_BYTES),
        };
        std::fs::create_dir_all(dir)?;
        let mut file = NewFile::create(&dir.join(segment.file_name()), 0o600)?;
        file.write_all(&compressed)?;
        file.commit(Durability::Full)?;
        Ok(Some(segment))
    }
}

/// Reads whole lines in blocks.
pub(crate) struct Blocks(BufReader<Box<dyn Read + Send>>);

impl Blocks {
    /// The file may be plain, or compressed by gzip or zstd.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = File::open(path)?;
        let source: Box<dyn Read + Send> = match path.extension().and_then(|it| it.to_str()) {
            Some("gz") => Box::new(flate2::read::MultiGzDecoder::new(file)),
            Some("zst") => Box::new(zstd::Decoder::new(file)?),
            _ => Box::new(file),
        };
        Ok(Self(BufReader::new(source)))
    }

    /// Replaces `block` by about `bytes`, up to the end of a line. It is empty at the end. After an error it has what was read.
    pub fn read(&mut self, bytes: u64, block: &mut Vec<u8>) -> io::Result<()> {
        block.clear();
        (&mut self.0).take(bytes).read_to_end(block)?;
        // A damaged file may have no line feeds.
        (&mut self.0).take(bytes).read_until(b'\n', block).map(drop)
    }

    pub fn read_segment(&mut self, block: &mut Vec<u8>) -> io::Result<()> {
        self.read(SEGMENT_BYTES, block)?;
        // Segments are searched and deleted one by one, so each ends with the last part of a line.
        let limit = block.len() + 2 * skep_lines::MAX_LINE_BYTES;
        let mut last = memchr::memrchr(b'\n', block.trim_ascii_end()).map_or(0, |end| end + 1);
        let is_continued = |entry: &[u8]| {
            parse_log_line(entry).is_some_and(|record| skep_lines::is_continued(&record.bytes))
        };
        while block.len() < limit && is_continued(&block[last..]) {
            last = block.len();
            (&mut self.0).take(SEGMENT_BYTES).read_until(b'\n', block)?;
        }
        Ok(())
    }
}

fn time_of(line: &[u8]) -> Option<SystemTime> {
    parse_log_line(line).map(|record| record.time)
}

/// The time of the last line that is intact.
pub(crate) fn last_time(lines: &[u8]) -> Option<SystemTime> {
    lines.rsplit(|byte| *byte == b'\n').find_map(time_of)
}
