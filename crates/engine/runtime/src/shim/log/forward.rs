//! Forwards output to a log driver that may be slow or unreachable, through a bounded queue and a
//! separate process.
//!
//! The driver runs in a forked process, so that it can never block the container. The shim sends it
//! records through a pipe:
//!
//! ```text
//! stream u8 | part u8 | time i64 | length u32 | text         numbers in the machine's order
//! ```
//!
//! When the pipe is full, output queues here. When the queue is full too, the container waits (Docker's
//! `mode=blocking`) or lines are lost (`mode=non-blocking`).

use std::collections::VecDeque;
use std::io::{self, Read};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;
use rustix::pipe::PipeFlags;

use super::{Stream, driver};
use crate::shim::spec::{RemoteLog, Sink};
use crate::sys::clone::{self, Side};

/// What may wait in blocking mode before the container does.
const BLOCKING_BYTES: usize = 256 << 10;
/// Length of a record's head.
pub(super) const RECORD_HEAD_BYTES: usize = 14;

/// The queue of records for a driver's process.
#[derive(Debug)]
pub(super) struct LogForwarder {
    /// None once the driver's process is gone.
    pipe: Option<OwnedFd>,
    queue: VecDeque<u8>,
    /// Bytes that have left the queue.
    written: u64,
    /// Where the queue's records end, counted as [`Self::written`] is.
    ends: VecDeque<u64>,
    /// Most bytes in the queue.
    limit: usize,
    /// Most records in the queue.
    most_lines: usize,
    /// The container waits when the queue is full.
    is_blocking: bool,
    pid: i32,
    keeps_the_log: bool,
}

impl LogForwarder {
    /// Starts the driver; its refusal is the error.
    pub(super) fn open(spec: &RemoteLog) -> Result<Self, String> {
        let (pipe, pid) = Self::start(spec).map_err(|error| error.to_string())??;
        let most = |limit: Option<u64>| limit.map(|n| usize::try_from(n).unwrap_or(usize::MAX));
        let limit = most(spec.max_buffer_bytes);
        Ok(Self {
            pipe: Some(pipe),
            queue: VecDeque::new(),
            written: 0,
            ends: VecDeque::new(),
            limit: limit.unwrap_or(BLOCKING_BYTES),
            most_lines: most(spec.max_buffer_lines).unwrap_or(usize::MAX),
            is_blocking: limit.is_none(),
            pid,
            keeps_the_log: matches!(spec.sink, Sink::File(_)),
        })
    }

    fn start(spec: &RemoteLog) -> io::Result<Result<(OwnedFd, i32), String>> {
        let (records, ours) = rustix::pipe::pipe_with(PipeFlags::CLOEXEC)?;
        let (refusal_reader, refusal_writer) = rustix::pipe::pipe_with(PipeFlags::CLOEXEC)?;
        // SAFETY: the shim has one thread.
        let pid = match unsafe { clone::fork() }? {
            Side::Child => {
                drop((ours, refusal_reader));
                let _ = rustix::thread::set_name(c"skep-log");
                // The spawner waits for end of file on the shim's standard output.
                if let Ok(null) = rustix::fs::open("/dev/null", OFlags::RDWR, Mode::empty()) {
                    // SAFETY: descriptor 1 is standard output, which `std` does not close.
                    let _ = unsafe { clone::dup_onto(null.as_fd(), 1) };
                }
                driver::run(&spec.sink, records, refusal_writer);
                clone::exit_now(0)
            }
            Side::Parent(pid) => pid,
        };
        drop((records, refusal_writer));
        let mut refusal = String::new();
        std::fs::File::from(refusal_reader).read_to_string(&mut refusal)?;
        if !refusal.is_empty() {
            return Ok(Err(refusal));
        }
        let flags = rustix::fs::fcntl_getfl(&ours)?;
        rustix::fs::fcntl_setfl(&ours, flags | OFlags::NONBLOCK)?;
        Ok(Ok((ours, pid)))
    }

    /// Adds a line, or a part of one.
    pub(super) fn push(&mut self, stream: Stream, text: &[u8], now_ns: i64, is_part: bool) {
        let text = text.strip_suffix(b"\n").unwrap_or(text);
        let has_room = self.is_blocking
            || self.queue.is_empty()
            || (self.queue.len() + text.len() <= self.limit && self.ends.len() < self.most_lines);
        if self.pipe.is_none() || !has_room {
            return;
        }
        self.queue.push_back(u8::from(stream == Stream::Stderr));
        self.queue.push_back(u8::from(is_part));
        self.queue.extend(now_ns.to_ne_bytes());
        let length = u32::try_from(text.len()).unwrap_or(0);
        self.queue.extend(length.to_ne_bytes());
        self.queue.extend(text);
        self.ends.push_back(self.written + self.queue.len() as u64);
    }

    /// Writes what the pipe takes now.
    pub(super) fn flush(&mut self) {
        while let Some(pipe) = self.pipe.as_ref().filter(|_| !self.queue.is_empty()) {
            match rustix::io::write(pipe, self.queue.as_slices().0) {
                Ok(written) => self.forget(written),
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => return,
                Err(error) => {
                    eprintln!("log driver: {error}; its entries are lost from here on");
                    self.pipe = None;
                    self.queue = VecDeque::new();
                }
            }
        }
        self.queue.shrink_to(4096);
        self.ends.shrink_to(512);
    }

    fn forget(&mut self, written: usize) {
        self.queue.drain(..written);
        self.written += written as u64;
        while self.ends.front().is_some_and(|end| *end <= self.written) {
            self.ends.pop_front();
        }
    }

    /// What it writes is the log that users read.
    pub(super) fn keeps_the_log(&self) -> bool {
        self.keeps_the_log
    }

    /// Passes on what is left and waits for the driver to have written it, for so long at most.
    pub(super) fn close(mut self, timeout: Duration) {
        let deadline = Instant::now() + timeout;
        loop {
            self.flush();
            let left = deadline.saturating_duration_since(Instant::now());
            let Some(pipe) = self.waits_for().filter(|_| !left.is_zero()) else {
                break;
            };
            let mut fds = [PollFd::from_borrowed_fd(pipe, PollFlags::OUT)];
            let _ = rustix::event::poll(&mut fds, Timespec::try_from(left).ok().as_ref());
        }
        self.pipe = None;
        while !clone::has_ended(self.pid) && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_blocking && self.queue.len() >= self.limit
    }

    pub(super) fn waits_for(&self) -> Option<BorrowedFd<'_>> {
        let pipe = self.pipe.as_ref().filter(|_| !self.queue.is_empty());
        pipe.map(AsFd::as_fd)
    }
}
