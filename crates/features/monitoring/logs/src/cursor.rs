//! Reads the wanted lines of one segment or one container's log, a block at a time. Blocks.

use std::collections::VecDeque;
use std::io;
use std::path::PathBuf;
use std::time::SystemTime;

use futures::StreamExt as _;
use skep_engine::log_handover::LogOwner;
use skep_engine::{BoxStream, LogOptions, LogRecord, StreamKind, parse_log_line};
use tokio::runtime::Handle;

use crate::pattern::Pattern;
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
                    self.consider(filter, record.map_err(io::Error::other)?);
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
        }
        Ok(())
    }

    fn scan(&mut self, filter: &Filter, block: &[u8]) {
        let last = last_time(block);
        let mut rest = if last < filter.options.since {
            &[]
        } else {
            block
        };
        while !rest.is_empty()
            && let Some(start) = filter
                .pattern
                .as_ref()
                .map_or(Some(0), |pattern| pattern.first_candidate(rest))
        {
            rest = &rest[start..];
            let end = memchr::memchr(b'\n', rest).map_or(rest.len(), |end| end + 1);
            if let Some(record) = parse_log_line(&rest[..end]) {
                self.consider(filter, record);
            }
            rest = &rest[end..];
        }
        self.position = last.unwrap_or(self.position);
    }

    fn consider(&mut self, filter: &Filter, record: LogRecord) {
        self.position = record.time;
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
