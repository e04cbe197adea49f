//! Lines of JSON on a Unix socket. An upgraded daemon finds the mirror of the earlier release, so requests must stay compatible.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_lease::Flushing;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    /// Returns the node that has every acknowledged write, or null.
    Set(Flushing),
    /// Returns the offsets and lengths that were written since the last time, or null if they were too many.
    Take,
    /// Blocks all writes until the connection closes. Returns null.
    Pause,
    /// Buffers all writes for this node until the connection closes. Returns whether flushes wait for it.
    Subscribe(String),
    /// The replica has all that the subscription has returned. No answer.
    Confirm,
    /// Waits for writes that are due, at most this long. Returns a length, followed by that many bytes of pieces.
    Next(Duration),
}

#[derive(Debug)]
pub(crate) struct Connection(pub BufReader<UnixStream>);

impl Connection {
    pub fn send(&mut self, message: &impl Serialize, payload: &[u8]) -> io::Result<()> {
        let mut line = serde_json::to_vec(message)?;
        line.push(b'\n');
        line.extend_from_slice(payload);
        self.0.get_mut().write_all(&line)
    }

    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut line = Vec::new();
        match self.0.read_until(b'\n', &mut line)? {
            0 => Err(io::Error::other("the mirror has closed the connection")),
            _ => Ok(serde_json::from_slice(&line)?),
        }
    }

    pub fn call<T: DeserializeOwned>(&mut self, request: &Request) -> io::Result<T> {
        self.send(request, &[])?;
        self.receive()
    }
}
