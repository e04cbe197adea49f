//! Writes a container's output to its log: a file, or a remote log service.
//!
//! Streams are split into lines here. A line longer than 16 KiB becomes several entries, and only the
//! last one ends with a line feed. The log file is written directly. Drivers that may block (`syslog`,
//! `journald`, `fluentd`) are behind [`forward::LogForwarder`].

mod driver;
mod file;
mod forward;

use std::io;
use std::os::fd::BorrowedFd;
use std::time::Duration;

use skep_lines::MAX_ENTRY_BYTES;

use super::spec::LogSpec;
use super::time::now_ns;
use file::FileLog;
use forward::LogForwarder;

/// How long the end of a container is delayed until a separately written log file is complete, because
/// clients read the last lines after the end.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(2);

/// Which stream a line came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Stdout,
    Stderr,
}

/// Writes the log of one container.
#[derive(Debug)]
pub(super) struct Log {
    file: Option<FileLog>,
    forward: Option<LogForwarder>,
    partial: [Vec<u8>; 2],
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LogError {
    #[error("open the log: {0}")]
    File(#[source] io::Error),
    /// The text is Docker's.
    #[error("failed to create task for container: failed to initialize logging driver: {0}")]
    Driver(String),
}

impl Log {
    /// Opens what the specification names; none where nothing is kept.
    pub(super) fn open(spec: &LogSpec) -> Result<Option<Self>, LogError> {
        let (file, forward) = match spec {
            LogSpec::None => return Ok(None),
            LogSpec::JsonFile(file) => (Some(file), None),
            LogSpec::Remote(remote) => {
                let forward = LogForwarder::open(remote).map_err(LogError::Driver)?;
                (remote.cache.as_ref(), Some(forward))
            }
        };
        let file = file.map(|file| FileLog::open(file.clone())).transpose();
        Ok(Some(Self {
            file: file.map_err(LogError::File)?,
            forward,
            partial: [const { Vec::new() }; 2],
        }))
    }

    /// Takes what was read from a stream.
    pub(super) fn write(&mut self, stream: Stream, mut bytes: &[u8]) {
        let now = self.begin(bytes.len());
        let mut partial = std::mem::take(&mut self.partial[stream as usize]);
        while !bytes.is_empty() {
            let room = MAX_ENTRY_BYTES - partial.len();
            let window = &bytes[..bytes.len().min(room)];
            let newline = window.iter().position(|b| *b == b'\n');
            let taken = newline.map_or(window.len(), |at| at + 1);
            let (line, rest) = bytes.split_at(taken);
            bytes = rest;
            if newline.is_none() && partial.len() + line.len() < MAX_ENTRY_BYTES {
                partial.extend_from_slice(line);
                break;
            }
            if newline.is_none() {
                partial.extend_from_slice(line);
                let end = end_of_whole_characters(&partial);
                self.entry(stream, &partial[..end], now, true);
                partial.drain(..end);
            } else if partial.is_empty() {
                self.entry(stream, line, now, false);
            } else {
                partial.extend_from_slice(line);
                self.entry(stream, &partial, now, false);
                partial.clear();
            }
        }
        if partial.is_empty() {
            // Gives back what a long line took.
            partial = Vec::new();
        }
        self.partial[stream as usize] = partial;
        self.end();
    }

    /// The streams have ended: what is left of them becomes entries too.
    pub(super) fn finish(&mut self) {
        let now = self.begin(0);
        for stream in [Stream::Stdout, Stream::Stderr] {
            let rest = std::mem::take(&mut self.partial[stream as usize]);
            if !rest.is_empty() {
                self.entry(stream, &rest, now, true);
            }
        }
        self.end();
        if let Some(forward) = self.forward.take_if(|forward| forward.keeps_the_log()) {
            forward.close(LAST_LINES_TIMEOUT);
        }
    }

    fn begin(&mut self, bytes: usize) -> i64 {
        let now = now_ns();
        if let Some(file) = &mut self.file {
            file.begin(now, bytes);
        }
        now
    }

    fn end(&mut self) {
        if let Some(file) = &mut self.file {
            file.end();
        }
        self.flush();
    }

    fn entry(&mut self, stream: Stream, text: &[u8], now: i64, is_part: bool) {
        if let Some(file) = &mut self.file {
            file.entry(stream, text);
        }
        if let Some(forward) = &mut self.forward {
            forward.push(stream, text, now, is_part);
        }
    }

    /// Moves on what waits for a driver, as far as that takes it.
    pub(super) fn flush(&mut self) {
        if let Some(forward) = &mut self.forward {
            forward.flush();
        }
    }

    /// Whether the queue is full and the container has to wait instead of losing lines.
    pub(super) fn is_full(&self) -> bool {
        self.forward.as_ref().is_some_and(LogForwarder::is_full)
    }

    /// What to wait for before [`Log::flush`] has something to do.
    pub(super) fn waits_for(&self) -> Option<BorrowedFd<'_>> {
        self.forward.as_ref().and_then(LogForwarder::waits_for)
    }
}

/// Where to cut a part of a line. JSON cannot hold half a character, so the first bytes of one wait for the next part.
fn end_of_whole_characters(part: &[u8]) -> usize {
    let is_incomplete = |start: &usize| {
        str::from_utf8(&part[*start..])
            .is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    let mut starts = part.len().saturating_sub(3)..part.len();
    starts.find(is_incomplete).unwrap_or(part.len())
}

#[cfg(test)]
mod tests;
