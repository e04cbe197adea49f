//! The control protocol between the daemon and the reverse proxy process.
//!
//! One message each way: its length in four bytes, with an optional file descriptor attached, then JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::metrics::Traffic;
use crate::table::{Certificate, Table};

/// The other side only changes tables in memory, so it replies quickly.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_BYTES: usize = 256 << 20;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Replaces all but certificates and ports.
    Table(Box<Table>),
    /// Replaces the tasks of one service.
    Tasks {
        service: String,
        tasks: BTreeSet<SocketAddr>,
    },
    Certificates(Vec<Certificate>),
    /// Serves this port; its listener is passed with the message.
    Open(u16),
    Close(u16),
    /// Writes the access log to the file that is passed with the message.
    Log,
    /// Returns the open ports and the version.
    Describe,
    #[serde(rename = "figures")]
    Metrics,
    Traffic,
    /// Stops accepting connections, and exits after the last one.
    #[serde(rename = "leave")]
    Shutdown,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Done,
    Description {
        ports: BTreeSet<u16>,
        /// Of the program that serves.
        version: String,
        /// The services whose tasks refuse connections, with the port.
        #[serde(default)]
        refusing: BTreeMap<String, u16>,
        /// The services whose tasks cannot be reached at all.
        #[serde(default)]
        unreachable: BTreeSet<String>,
        /// Auth servers outside the swarm whose last request failed, with the cause.
        #[serde(default)]
        auth_failures: BTreeMap<String, String>,
    },
    /// In Prometheus' text format.
    #[serde(rename = "figures")]
    Metrics(String),
    Traffic(BTreeMap<String, Traffic>),
    Refused(String),
}

#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    #[error("connect to the reverse proxy at {0}")]
    Connect(String, #[source] io::Error),
    #[error("send a command to the reverse proxy")]
    Send(#[source] io::Error),
    #[error("the reverse proxy rejected the command: {0}")]
    Refused(String),
}

/// Where the process listens for a daemon, below its runtime folder.
pub const SOCKET: &str = "front.sock";

/// A daemon's connection to the process. Its calls block briefly.
#[derive(Debug)]
pub struct Control(UnixStream);

impl Control {
    /// # Errors
    /// No process listens there.
    pub fn connect(socket: &Path) -> Result<Self, ControlError> {
        let connected = UnixStream::connect(socket).and_then(|stream| {
            stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
            stream.set_write_timeout(Some(REPLY_TIMEOUT))?;
            Ok(stream)
        });
        let failed = |error| ControlError::Connect(socket.display().to_string(), error);
        connected.map(Self).map_err(failed)
    }

    /// # Errors
    /// The process is gone, or refuses.
    pub fn send(&mut self, command: &Command) -> Result<Reply, ControlError> {
        self.exchange(command, None)
    }

    /// Has the process write its access log there.
    ///
    /// # Errors
    /// The process is gone, or refuses.
    pub fn log_to(&mut self, file: &std::fs::File) -> Result<(), ControlError> {
        self.exchange(&Command::Log, Some(file.as_fd())).map(drop)
    }

    /// Has the process serve a port.
    ///
    /// # Errors
    /// The process is gone, or refuses.
    pub fn open(&mut self, port: u16, listener: &TcpListener) -> Result<(), ControlError> {
        self.exchange(&Command::Open(port), Some(listener.as_fd()))
            .map(drop)
    }

    fn exchange(
        &mut self,
        command: &Command,
        descriptor: Option<BorrowedFd<'_>>,
    ) -> Result<Reply, ControlError> {
        send(&mut self.0, command, descriptor).map_err(ControlError::Send)?;
        let reply = receive(&mut self.0).map_err(ControlError::Send)?;
        match reply.map(|(reply, _)| reply) {
            Some(Reply::Refused(reason)) => Err(ControlError::Refused(reason)),
            Some(reply) => Ok(reply),
            None => Err(ControlError::Send(io::ErrorKind::UnexpectedEof.into())),
        }
    }
}

pub(crate) fn send(
    stream: &mut UnixStream,
    message: &impl Serialize,
    descriptor: Option<BorrowedFd<'_>>,
) -> io::Result<()> {
    let bytes = serde_json::to_vec(message)?;
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    skep_runtime::send_message(stream.as_fd(), &length.to_le_bytes(), descriptor)?;
    stream.write_all(&bytes)
}

/// None: the other side has closed the connection.
pub(crate) fn receive<T: DeserializeOwned>(
    stream: &mut UnixStream,
) -> io::Result<Option<(T, Option<OwnedFd>)>> {
    let mut head = [0; 4];
    let (got, descriptor) = skep_runtime::receive_message(&*stream, &mut head)?;
    if got == 0 {
        return Ok(None);
    }
    stream.read_exact(&mut head[got..])?;
    let length = usize::try_from(u32::from_le_bytes(head)).map_err(io::Error::other)?;
    if length > MAX_BYTES {
        return Err(io::Error::new(
            io::ErrorKind::InvalidData,
            "a message is too large",
        ));
    }
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes)?;
    Ok(Some((serde_json::from_slice(&bytes)?, descriptor)))
}
