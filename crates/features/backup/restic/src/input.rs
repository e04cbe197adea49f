//! The dump on the worker's standard input, after the line with the job.
//!
//! ```text
//! frame:  length (4 bytes, little endian), that many bytes
//! end:    a frame of length 0
//! ```
//!
//! The daemon sends the end only when the dump's command has exited with 0. Input that closes before it is an error, so
//! a truncated dump never becomes a snapshot.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

pub(crate) const MAX_FRAME_BYTES: usize = 1 << 20;
/// So many frames are read ahead.
const QUEUED_FRAMES: usize = 4;

/// The content of the frames.
#[derive(Debug)]
pub(crate) struct DumpReader {
    frames: Receiver<Vec<u8>>,
    current: Cursor<Vec<u8>>,
    has_ended: bool,
}

impl DumpReader {
    /// [`pass_frames`] feeds the sender.
    pub fn new() -> (SyncSender<Vec<u8>>, Self) {
        let (sender, frames) = sync_channel(QUEUED_FRAMES);
        let reader = Self {
            frames,
            current: Cursor::default(),
            has_ended: false,
        };
        (sender, reader)
    }
}

impl Read for DumpReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.current.read(buffer)?;
            if length > 0 || buffer.is_empty() || self.has_ended {
                return Ok(length);
            }
            let frame = self.frames.recv();
            let frame = frame.map_err(|_| io::Error::other("it has ended early"))?;
            self.has_ended = frame.is_empty();
            self.current = Cursor::new(frame);
        }
    }
}

/// Returns when the input closes or is invalid. Frames that nobody reads any more are dropped.
pub(crate) fn pass_frames(mut input: impl Read, frames: SyncSender<Vec<u8>>) {
    let mut length = [0; 4];
    while input.read_exact(&mut length).is_ok() {
        let length = u32::from_le_bytes(length) as usize;
        if length > MAX_FRAME_BYTES {
            return;
        }
        let mut frame = vec![0; length];
        if input.read_exact(&mut frame).is_err() {
            return;
        }
        let _ = frames.send(frame);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dump_that_is_cut_off_anywhere_is_an_error() {
        let whole = b"\x02\0\0\0ab\x01\0\0\0c\0\0\0\0";
        for length in 0..=whole.len() {
            let (frames, mut reader) = DumpReader::new();
            pass_frames(&whole[..length], frames);
            let read = io::read_to_string(&mut reader).ok();
            assert_eq!(read.as_deref(), (length == whole.len()).then_some("abc"));
        }
    }
}
