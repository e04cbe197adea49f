//! The process that sends log entries to syslog, journald, fluentd, Graylog, a plugin or a slow disk. It may
//! block without delaying anything else.
//!
//! It runs while the shim holds the other end of the pipe. Then it sends the remaining entries, for at
//! most [`DRAIN_TIMEOUT`].

mod dial;
mod file;
mod fluentd;
mod gelf;
mod journald;
mod plugin;
mod syslog;

use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};

use super::Stream;
use super::forward::RECORD_HEAD_BYTES;
use crate::shim::spec::Sink;

/// How long an unreachable sink is tried once the container has ended.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(10);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(60);
/// Lines are cut below this length, so a longer record is damage.
const MAX_RECORD_BYTES: usize = 64 << 10;

/// One line of output, or a part of one.
#[derive(Debug)]
struct Record<'a> {
    stream: Stream,
    part: Option<Part<'a>>,
    time_ns: i64,
    text: &'a [u8],
}

/// Which part of a line a record is.
#[derive(Debug, Clone, Copy)]
struct Part<'a> {
    /// The same for all parts of a line.
    id: &'a str,
    /// From 1 on.
    ordinal: u32,
    is_last: bool,
}

/// A line of which some parts have come.
#[derive(Debug, Default)]
struct Line {
    id: String,
    parts: u32,
}

impl Line {
    /// Counts a record; `goes_on` where the line does not end with it.
    fn count(&mut self, goes_on: bool) -> Option<Part<'_>> {
        if self.parts == 0 {
            if !goes_on {
                return None;
            }
            self.id = random_id();
        }
        let ordinal = self.parts + 1;
        self.parts = if goes_on { ordinal } else { 0 };
        Some(Part {
            id: &self.id,
            ordinal,
            is_last: !goes_on,
        })
    }
}

/// 64 hexadecimal digits, as Docker's ids have.
fn random_id() -> String {
    let mut bytes = [0; 32];
    // Without random numbers one id is as good as another.
    let _ = rustix::rand::getrandom(&mut bytes, rustix::rand::GetRandomFlags::empty());
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// How often one record is sent before it is given up.
struct RetryPolicy {
    /// It grows by half with each attempt.
    first_pause: Duration,
    attempts: u64,
}

trait Driver {
    /// Gets a connection, if it needs one and has none.
    fn connect(&mut self) -> io::Result<()>;
    /// Passes one line on. After an error the connection is reopened.
    fn send(&mut self, record: &Record<'_>) -> io::Result<()>;
    /// Whether the container is to start although [`Driver::connect`] fails.
    fn starts_unconnected(&self) -> bool {
        false
    }
    /// Flushes what was sent before this process exits.
    fn finish(&mut self) {}
    fn retries(&self) -> RetryPolicy {
        RetryPolicy {
            first_pause: Duration::from_millis(100),
            attempts: 2,
        }
    }
}

/// Serves records until their end. What keeps it from beginning is written to `refusal`.
pub(super) fn run(sink: &Sink, records: OwnedFd, refusal: OwnedFd) {
    let mut driver: Box<dyn Driver> = match sink {
        Sink::Syslog(sink) => Box::new(syslog::Syslog::new(sink.clone())),
        Sink::Journald(sink) => Box::new(journald::Journald::new(sink.clone())),
        Sink::Fluentd(sink) => Box::new(fluentd::Fluentd::new(sink.clone())),
        Sink::Gelf(sink) => Box::new(gelf::Gelf::new(sink.clone())),
        Sink::File(file) => Box::new(file::File::new(file.clone())),
        Sink::Plugin(sink) => Box::new(plugin::Plugin::new(sink.clone())),
    };
    if let Err(error) = driver.connect()
        && !driver.starts_unconnected()
    {
        // A failed write is ignored, because then nothing waits for the driver.
        let _ = File::from(refusal).write_all(error.to_string().as_bytes());
        return;
    }
    drop(refusal);
    let mut delivery = Delivery {
        pipe: BufReader::new(File::from(records)),
        ended: None,
    };
    if let Err(error) = delivery.run(driver.as_mut()) {
        eprintln!("log driver: {error}; its entries are lost");
    }
    driver.finish();
}

/// Records on their way from the shim to a driver.
struct Delivery {
    pipe: BufReader<File>,
    /// When the shim's end was seen to be closed.
    ended: Option<Instant>,
}

impl Delivery {
    fn run(&mut self, driver: &mut dyn Driver) -> io::Result<()> {
        let mut text = Vec::new();
        let mut head = [0; RECORD_HEAD_BYTES];
        let mut lines = [Line::default(), Line::default()];
        loop {
            match self.pipe.read_exact(&mut head) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => return Ok(()),
                read => read?,
            }
            let [stream, is_part, rest @ ..] = head;
            let (time, length) = rest.split_at(8);
            let length = u32::from_ne_bytes(length.try_into().unwrap_or_default());
            let length = usize::try_from(length).unwrap_or(usize::MAX);
            if length > MAX_RECORD_BYTES {
                return Err(io::Error::other("invalid record"));
            }
            text.resize(length, 0);
            self.pipe.read_exact(&mut text)?;
            let stream = if stream == 0 {
                Stream::Stdout
            } else {
                Stream::Stderr
            };
            let record = Record {
                stream,
                part: lines[stream as usize].count(is_part != 0),
                time_ns: i64::from_ne_bytes(time.try_into().unwrap_or_default()),
                text: &text,
            };
            if !self.deliver(driver, &record) {
                return Ok(());
            }
        }
    }

    /// Sends a record, or gives it up; false when the time for all records is over.
    fn deliver(&mut self, driver: &mut dyn Driver, record: &Record<'_>) -> bool {
        let policy = driver.retries();
        let mut pause = policy.first_pause;
        for attempt in 1.. {
            let sent = driver.connect().and_then(|()| driver.send(record));
            if sent.is_ok() || attempt >= policy.attempts {
                return true;
            }
            if !self.pause(pause) {
                return false;
            }
            pause = (pause * 3 / 2).min(MAX_RETRY_PAUSE);
        }
        true
    }

    /// False when the container has ended too long ago for another attempt.
    fn pause(&mut self, pause: Duration) -> bool {
        let begun = Instant::now();
        while begun.elapsed() < pause {
            let left = Timespec::try_from(pause.saturating_sub(begun.elapsed())).ok();
            if self.ended.is_none() {
                let mut fds = [PollFd::from_borrowed_fd(
                    self.pipe.get_ref().as_fd(),
                    PollFlags::empty(),
                )];
                let polled = rustix::event::poll(&mut fds, left.as_ref());
                if polled.is_ok_and(|n| n > 0) {
                    self.ended = Some(Instant::now());
                }
            } else {
                let short = Timespec::try_from(Duration::from_millis(100)).ok();
                let _ = rustix::event::poll(&mut [], short.as_ref());
                if self.ended.is_some_and(|at| at.elapsed() > DRAIN_TIMEOUT) {
                    return false;
                }
            }
        }
        true
    }
}

#[cfg(test)]
mod tests;
