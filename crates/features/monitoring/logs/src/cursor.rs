//! Reads the wanted lines of one segment or one container's log, a block at a time. Blocks.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use futures::StreamExt as _;
use skep_engine::log_handover::LogOwner;
use skep_engine::{BoxStream, LogOptions, LogRecord, StreamKind, parse_log_line};
use skep_lines::Joiner;
use tokio::runtime::Handle;

use crate::pattern::{Pattern, is_plain};
use crate::segment::{Blocks, last_time};

const BLOCK_BYTES: u64 = 256 << 10;
const LINES_PER_BLOCK: usize = 256;

pub(crate) type ContainerLog = BoxStream<skep_engine::Result<LogRecord>>;

pub(crate) enum Source {
    /// A segment that is opened when the search reaches it.
    Path(PathBuf),
    Segment(Blocks),
    Container(ContainerLog),
    Ended,
}

pub(crate) struct Cursor {
    pub owner: LogOwner,
    source: Source,
    /// No line that is still to be read is older.
    position: SystemTime,
    /// Later lines are not wanted.
    until: Option<SystemTime>,
    /// So many wanted lines are left out at the beginning.
    pub skip: usize,
    /// By whether they are errors. A line has the time of its last part, so lines stay in the order of their times.
    unfinished: Joiner<bool, LogRecord>,
    pub lines: VecDeque<LogRecord>,
}

/// Which lines are wanted.
#[derive(Debug)]
pub(crate) struct Filter {
    pub options: LogOptions,
    pub pattern: Option<Pattern>,
}

impl Cursor {
    pub fn new(
        owner: LogOwner,
        source: Source,
        first: SystemTime,
        until: Option<SystemTime>,
    ) -> Self {
        Self {
            owner,
            source,
            position: first,
            until,
            skip: 0,
            unfinished: Joiner::default(),
            lines: VecDeque::new(),
        }
    }

    /// The earliest time that its next line can have. `None` at the end.
    pub fn next_time(&self) -> Option<SystemTime> {
        match (self.lines.front(), &self.source) {
            (Some(line), _) => Some(line.time),
            (None, Source::Ended) => None,
            (None, _) => Some(self.position),
        }
    }

    /// Reads one block. `buffer` is only there to be reused. After an error, the cursor has ended.
    pub fn advance(&mut self, filter: &Filter, buffer: &mut Vec<u8>) -> io::Result<()> {
        self.source = match std::mem::replace(&mut self.source, Source::Ended) {
            Source::Path(path) => match Blocks::open(&path) {
                // It has expired meanwhile.
                Err(error) if error.kind() == io::ErrorKind::NotFound => Source::Ended,
                opened => Source::Segment(opened?),
            },
            Source::Segment(mut blocks) => {
                blocks.read(BLOCK_BYTES, buffer)?;
                self.scan(filter, buffer);
                if buffer.is_empty() {
                    Source::Ended
                } else {
                    Source::Segment(blocks)
                }
            }
            Source::Container(mut log) => {
                let records = Handle::current()
                    .block_on(log.by_ref().take(LINES_PER_BLOCK).collect::<Vec<_>>());
                let has_ended = records.len() < LINES_PER_BLOCK;
                for record in records {
                    self.add_entry(filter, record.map_err(io::Error::other)?);
                }
                if has_ended {
                    Source::Ended
                } else {
                    Source::Container(log)
                }
            }
            Source::Ended => Source::Ended,
        };
        if self.until.is_some_and(|until| self.position > until) {
            self.source = Source::Ended;
        } else if matches!(self.source, Source::Ended) {
            for (last, text) in self.unfinished.finish() {
                self.add_line(filter, last, text);
            }
        }
        Ok(())
    }

    fn scan(&mut self, filter: &Filter, block: &[u8]) {
        let last = last_time(block);
        // Only then can lines be skipped without decoding them.
        let is_plain = self.unfinished.is_empty() && is_plain(block);
        let prefilter = filter.pattern.as_ref().filter(|_| is_plain);
        let mut rest = if is_plain && last < filter.options.since {
            &[]
        } else {
            block
        };
        while !rest.is_empty()
            && let Some(start) = prefilter.map_or(Some(0), |pattern| pattern.first_candidate(rest))
        {
            rest = &rest[start..];
            let end = memchr::memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
            if let Some(record) = parse_log_line(&rest[..end]) {
                self.add_entry(filter, record);
            }
            rest = &rest[end..];
        }
        self.position = last.unwrap_or(self.position);
    }

    fn add_entry(&mut self, filter: &Filter, mut entry: LogRecord) {
        self.position = entry.time;
        let is_stderr = entry.stream == StreamKind::Stderr;
        let part = std::mem::take(&mut entry.bytes);
        if let Some((last, text)) = self.unfinished.push(is_stderr, entry, &part) {
            self.add_line(filter, last, text);
        }
    }

    /// `last` is the entry with the line's last part.
    fn add_line(&mut self, filter: &Filter, last: LogRecord, text: Vec<u8>) {
        let record = LogRecord {
            bytes: text.into(),
            ..last
        };
        let is_of_stream = match record.stream {
            StreamKind::Stderr => filter.options.stderr,
            StreamKind::Stdout | StreamKind::Stdin => filter.options.stdout,
        };
        let is_in_period = Some(record.time) >= filter.options.since
            && self.until.is_none_or(|until| record.time <= until);
        if is_of_stream
            && is_in_period
            && filter
                .pattern
                .as_ref()
                .is_none_or(|pattern| pattern.matches(&record.bytes))
        {
            match self.skip.checked_sub(1) {
                Some(left) => self.skip = left,
                None => self.lines.push_back(record),
            }
        }
    }
}
