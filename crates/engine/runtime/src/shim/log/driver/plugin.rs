//! Entries for a log plugin, over a FIFO that the plugin reads.
//!
//! ```text
//! length u32-be, then a protobuf message: 1 source, 2 time_nano, 3 line, 4 partial, 5 { 1 last, 2 id, 3 ordinal }
//! ```

use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::AsFd as _;
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec};
use rustix::fs::{FlockOperation, Mode, OFlags};

use super::{DRAIN_TIMEOUT, Driver, Record};
use crate::shim::log::Stream;
use crate::shim::spec::PluginSink;

/// How long a plugin may take nothing before an entry is tried again, or lost.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Plugin {
    sink: PluginSink,
    fifo: Option<File>,
    /// The rest of an entry of which the plugin has a part.
    rest: Vec<u8>,
}

impl Plugin {
    pub(super) fn new(sink: PluginSink) -> Self {
        Self {
            sink,
            fifo: None,
            rest: Vec::new(),
        }
    }

    /// Writes; what the FIFO does not take in time is kept if the plugin has its beginning.
    fn write(&mut self, bytes: &[u8], is_rest: bool) -> io::Result<()> {
        let fifo = self.fifo.as_mut().ok_or(io::ErrorKind::NotConnected)?;
        let mut written = 0;
        while written < bytes.len() {
            match fifo.write(&bytes[written..]) {
                Ok(count) => written += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    let mut fds = [PollFd::from_borrowed_fd(fifo.as_fd(), PollFlags::OUT)];
                    let limit = Timespec::try_from(WRITE_TIMEOUT).ok();
                    if rustix::event::poll(&mut fds, limit.as_ref())? > 0 {
                        continue;
                    }
                    if written == 0 && !is_rest {
                        return Err(io::ErrorKind::TimedOut.into());
                    }
                    self.rest = bytes[written..].to_vec();
                    return match is_rest {
                        true => Err(io::ErrorKind::TimedOut.into()),
                        false => Ok(()),
                    };
                }
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Driver for Plugin {
    fn connect(&mut self) -> io::Result<()> {
        if self.fifo.is_none() {
            // Opened for reading too, so that the FIFO is usable before the plugin opens it and while the plugin restarts.
            let flags = OFlags::RDWR | OFlags::NONBLOCK | OFlags::CLOEXEC;
            let fifo = rustix::fs::open(&self.sink.fifo, flags, Mode::empty())?;
            // The daemon tells the plugin of the end when this lock is gone.
            rustix::fs::flock(&fifo, FlockOperation::NonBlockingLockShared)?;
            self.fifo = Some(fifo.into());
        }
        Ok(())
    }

    fn send(&mut self, record: &Record<'_>) -> io::Result<()> {
        let rest = std::mem::take(&mut self.rest);
        self.write(&rest, true)?;
        self.write(&frame(record), false)
    }

    /// Waits until the plugin has read everything: data in a FIFO is lost when no process has it open.
    fn finish(&mut self) {
        let Some(fifo) = &self.fifo else { return };
        let begun = Instant::now();
        let mut pause = Duration::from_millis(1);
        while rustix::io::ioctl_fionread(fifo).is_ok_and(|unread| unread > 0)
            && begun.elapsed() < DRAIN_TIMEOUT
        {
            let _ = rustix::event::poll(&mut [], Timespec::try_from(pause).ok().as_ref());
            pause = (pause * 2).min(Duration::from_millis(100));
        }
    }
}

fn frame(record: &Record<'_>) -> Vec<u8> {
    let mut entry = Vec::with_capacity(record.text.len() + 64);
    let source: &[u8] = match record.stream {
        Stream::Stdout => b"stdout",
        Stream::Stderr => b"stderr",
    };
    bytes_field(&mut entry, 1, source);
    number_field(&mut entry, 2, record.time_ns.cast_unsigned());
    bytes_field(&mut entry, 3, record.text);
    if let Some(part) = record.part {
        number_field(&mut entry, 4, 1);
        let mut metadata = Vec::new();
        number_field(&mut metadata, 1, part.is_last.into());
        bytes_field(&mut metadata, 2, part.id.as_bytes());
        number_field(&mut metadata, 3, part.ordinal.into());
        bytes_field(&mut entry, 5, &metadata);
    }
    let length = u32::try_from(entry.len()).unwrap_or(u32::MAX);
    let mut frame = length.to_be_bytes().to_vec();
    frame.append(&mut entry);
    frame
}

fn number_field(message: &mut Vec<u8>, number: u8, value: u64) {
    message.push(number << 3);
    varint(message, value);
}

fn bytes_field(message: &mut Vec<u8>, number: u8, value: &[u8]) {
    message.push(number << 3 | 2);
    varint(message, value.len() as u64);
    message.extend_from_slice(value);
}

/// Seven bits a byte, the lowest first; the eighth says that more follow.
fn varint(message: &mut Vec<u8>, mut value: u64) {
    loop {
        let low = u8::try_from(value & 0x7f).unwrap_or_default();
        value >>= 7;
        if value == 0 {
            return message.push(low);
        }
        message.push(low | 0x80);
    }
}

#[cfg(test)]
mod tests {
    use super::super::Part;
    use super::*;

    #[test]
    fn an_entry_is_a_message_after_its_length() {
        let mut record = Record {
            stream: Stream::Stderr,
            part: None,
            time_ns: 300,
            text: b"hi",
        };
        assert_eq!(
            frame(&record),
            b"\0\0\0\x0f\x0a\x06stderr\x10\xac\x02\x1a\x02hi"
        );
        record.part = Some(Part {
            id: "x",
            ordinal: 2,
            is_last: true,
        });
        let part = b"\x20\x01\x2a\x07\x08\x01\x12\x01x\x18\x02";
        assert!(frame(&record).ends_with(part));
    }
}
