//! A blocking client of a shim.

use std::collections::VecDeque;
use std::io::{ErrorKind, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use skep_runtime::shim::protocol::{Decoder, Frame, Kind, Reply, Request};
use skep_runtime::shim::{ShimError, connect};

#[derive(Debug)]
pub struct Connection {
    stream: UnixStream,
    decoder: Decoder,
    /// Frames other than replies that came while waiting for one.
    pub pending: VecDeque<Frame>,
}

impl Connection {
    /// Connects to the shim of `dir`.
    pub fn open(dir: &Path) -> Result<Self, ShimError> {
        Ok(Self {
            stream: connect(dir)?,
            decoder: Decoder::default(),
            pending: Default::default(),
        })
    }

    /// Sends a request and waits for its reply; other frames go to `pending`.
    pub fn call(&mut self, request: &Request) -> Result<Reply, ShimError> {
        self.send(&request.to_bytes())?;
        loop {
            let frame = self
                .read_frame()?
                .ok_or_else(|| ShimError::Ready(ErrorKind::UnexpectedEof.into()))?;
            match frame.kind {
                Kind::Reply => {
                    return match frame.reply()? {
                        Reply::Error(refusal) => Err(ShimError::Refused(refusal)),
                        reply => Ok(reply),
                    };
                }
                _ => self.pending.push_back(frame),
            }
        }
    }

    /// Sends bytes that are already a frame.
    pub fn send(&mut self, frame: &[u8]) -> Result<(), ShimError> {
        self.stream.write_all(frame).map_err(ShimError::Ready)
    }

    /// The next frame, `None` at the end of the connection.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, ShimError> {
        match self.pending.pop_front() {
            Some(frame) => Ok(Some(frame)),
            None => self.read_frame(),
        }
    }

    fn read_frame(&mut self) -> Result<Option<Frame>, ShimError> {
        let mut buffer = [0; 16 * 1024];
        loop {
            if let Some(frame) = self.decoder.next_frame()? {
                return Ok(Some(frame));
            }
            match self.stream.read(&mut buffer).map_err(ShimError::Ready)? {
                0 => return Ok(None),
                n => self.decoder.push(&buffer[..n]),
            }
        }
    }

    /// The socket.
    pub fn stream(&self) -> &UnixStream {
        &self.stream
    }
}
