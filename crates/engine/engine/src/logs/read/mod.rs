//! Reads log files: rotated ones first, from the beginning or only the last N lines. Blocks.

mod tail;
#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom, Take};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::time::SystemTime;

use bytes::Bytes;
use serde::Deserialize;

use super::rotated_files::{RotatedFile, after, open_all};
use crate::error::{EngineError, Result};
use crate::interface::{LogOptions, LogRecord, StreamKind};
use crate::timestamp;

/// Lines handed over at once.
const MAX_BATCH_LINES: usize = 256;

#[derive(Deserialize)]
struct Line<'a> {
    #[serde(borrow)]
    log: std::borrow::Cow<'a, str>,
    #[serde(default)]
    stream: &'a str,
    time: &'a str,
    /// The bytes of a text that is not UTF-8.
    #[serde(default)]
    hex: &'a str,
    #[serde(default)]
    attrs: std::collections::BTreeMap<String, String>,
}

/// A position in a container's log.
pub(super) struct LogReader {
    path: PathBuf,
    wanted: LogOptions,
    /// Files to read before the current one, oldest first.
    older: VecDeque<RotatedFile>,
    /// The file to read after those; what is at `path` then when there is none.
    current: Option<File>,
    /// How much of it to skip, in bytes.
    start: u64,
    /// The initial end of the log. A reader that does not follow stops here, so that it finishes even
    /// if a container writes faster than its lines are read.
    end: Option<u64>,
    open: Option<Source>,
}

enum Source {
    Older(Box<dyn BufRead + Send>),
    Current {
        file: BufReader<Take<File>>,
        inode: u64,
        partial: Vec<u8>,
        /// Nothing is added to it any more.
        is_rotated: bool,
    },
}

/// Some lines, and whether more may be had at once.
pub(super) struct Batch {
    pub records: Vec<LogRecord>,
    /// The end of what is written so far.
    pub at_end: bool,
    /// Past the time asked for: nothing more will be wanted.
    pub done: bool,
}

impl LogReader {
    pub(super) fn open(path: PathBuf, wanted: LogOptions) -> Result<Self> {
        let (mut current, rotated) = open_all(&path)?;
        let (mut older, mut start) = (VecDeque::new(), 0);
        let length = current.as_ref().map_or(Ok(0), |file| {
            file.metadata()
                .map(|meta| meta.len())
                .map_err(EngineError::io("stat", &path))
        })?;
        match wanted.tail {
            None => {
                let since = wanted.since;
                if let (Some(since), Some(file)) = (since, &mut current) {
                    start = tail::first_late(file, length, |line| !is_before(line, since))
                        .map_err(EngineError::io("read", &path))?;
                }
                for mut file in rotated {
                    // What is older than the beginning is not opened.
                    if start > 0 {
                        break;
                    }
                    let began = file.began();
                    older.push_front(file);
                    if began.is_some_and(|began| since.is_some_and(|since| began < since)) {
                        break;
                    }
                }
            }
            Some(tail) => {
                // Lines up to a time are counted from there, so that older ones can be had bit by bit.
                let (mut missing, mut until) = (tail, wanted.until);
                if let Some(file) = &mut current {
                    let mut last = || {
                        let end = match until {
                            Some(until) => {
                                tail::first_late(file, length, |line| is_after(line, until))?
                            }
                            None => length,
                        };
                        until = until.filter(|_| end == 0);
                        tail::offset(file, end, tail)
                    };
                    (start, missing) = last().map_err(EngineError::io("read", &path))?;
                }
                for mut file in rotated {
                    if missing == 0 {
                        break;
                    }
                    let lines = match until {
                        Some(until) => file.count_lines_before(|line| is_after(line, until))?,
                        None => file.count_lines()?,
                    };
                    until = until.filter(|_| lines == 0);
                    file.skip = lines.saturating_sub(missing);
                    older.push_front(file);
                    missing = missing.saturating_sub(lines);
                }
            }
        }
        Ok(Self {
            path,
            end: (!wanted.follow).then_some(length),
            wanted,
            older,
            current,
            start,
            open: None,
        })
    }

    /// The next lines.
    pub(super) fn next_batch(&mut self) -> Result<Batch> {
        let mut batch = Batch {
            records: Vec::new(),
            at_end: false,
            done: false,
        };
        let mut line = Vec::new();
        while batch.records.len() < MAX_BATCH_LINES {
            line.clear();
            match self.next_line(&mut line)? {
                true => {}
                false => {
                    batch.at_end = true;
                    break;
                }
            }
            let Some(record) = parse(&line) else { continue };
            if self.wanted.until.is_some_and(|until| record.time > until) {
                batch.done = true;
                break;
            }
            let early = self.wanted.since.is_some_and(|since| record.time < since);
            let stream = match record.stream {
                StreamKind::Stderr => self.wanted.stderr,
                StreamKind::Stdout | StreamKind::Stdin => self.wanted.stdout,
            };
            if !early && stream {
                batch.records.push(record);
            }
        }
        Ok(batch)
    }

    /// Reads one whole line; false at the end of what is written.
    fn next_line(&mut self, line: &mut Vec<u8>) -> Result<bool> {
        loop {
            let path = &self.path;
            match &mut self.open {
                Some(Source::Older(source)) => {
                    let read = source.read_until(b'\n', line);
                    if read.map_err(EngineError::io("read", path))? > 0 {
                        return Ok(true);
                    }
                    self.open = None;
                }
                Some(Source::Current {
                    file,
                    inode,
                    partial,
                    is_rotated,
                }) => {
                    let read = file.read_until(b'\n', partial);
                    if read.map_err(EngineError::io("read", path))? > 0 && partial.ends_with(b"\n")
                    {
                        std::mem::swap(line, partial);
                        partial.clear();
                        return Ok(true);
                    }
                    if self.end.is_some() {
                        return Ok(false);
                    }
                    if *is_rotated {
                        let (current, newer) = after(path, file.get_ref().get_ref())?;
                        (self.current, self.older) = (current, newer.into());
                        self.open = None;
                        continue;
                    }
                    *is_rotated = std::fs::metadata(path).is_ok_and(|meta| meta.ino() != *inode);
                    if !*is_rotated {
                        return Ok(false);
                    }
                    // Once more to its end: lines may have come between the two looks.
                }
                None => {
                    if !self.open_next()? {
                        return Ok(false);
                    }
                }
            }
        }
    }

    fn open_next(&mut self) -> Result<bool> {
        if let Some(older) = self.older.pop_front() {
            self.open = Some(Source::Older(older.lines()?));
            return Ok(true);
        }
        let opened = match self.current.take() {
            Some(file) => Ok(file),
            None if self.end.is_some() => return Ok(false),
            None => File::open(&self.path),
        };
        let mut file = match opened {
            Ok(file) => file,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
            Err(error) => return Err(EngineError::io("open", &self.path)(error)),
        };
        let inode = file
            .metadata()
            .map_err(EngineError::io("stat", &self.path))?
            .ino();
        let start = std::mem::take(&mut self.start);
        file.seek(SeekFrom::Start(start))
            .map_err(EngineError::io("seek", &self.path))?;
        let length = self.end.map_or(u64::MAX, |end| end.saturating_sub(start));
        self.open = Some(Source::Current {
            file: BufReader::new(file.take(length)),
            inode,
            partial: Vec::new(),
            is_rotated: false,
        });
        Ok(true)
    }
}

/// What cannot be read counts as before: the first lines may be broken.
fn is_before(line: &[u8], since: SystemTime) -> bool {
    parse(line).is_none_or(|record| record.time < since)
}

fn is_after(line: &[u8], until: SystemTime) -> bool {
    parse(line).is_some_and(|record| record.time > until)
}

/// A line of a log file.
#[must_use]
pub fn parse(line: &[u8]) -> Option<LogRecord> {
    let line: Line<'_> = serde_json::from_slice(line).ok()?;
    let time = timestamp::parse(line.time).unwrap_or(SystemTime::UNIX_EPOCH);
    let stream = if line.stream == "stderr" {
        StreamKind::Stderr
    } else {
        StreamKind::Stdout
    };
    let bytes = match hex::decode(line.hex) {
        Ok(bytes) if !bytes.is_empty() => Bytes::from(bytes),
        _ => Bytes::copy_from_slice(line.log.as_bytes()),
    };
    Some(LogRecord {
        stream,
        time,
        bytes,
        attributes: line.attrs.into_iter().collect(),
    })
}
