//! The control protocol between the daemon and the reverse proxy process.
//!
//! One message each way: its length in four bytes, with an optional file descriptor attached, then JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::mem::MaybeUninit;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_middleware::table::{Certificate, Table};
use socket2::SockRef;

use crate::metrics::Traffic;

/// Enough for a command that only reads. The time for a change grows with its size and the load of the host.
const REPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// A command that takes longer is in a deadlock or an endless loop.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(300);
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
    /// The tasks that are out of rotation and have open requests on any node.
    Draining(BTreeSet<IpAddr>),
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
        /// Tasks that are out of rotation and have open requests.
        #[serde(default)]
        busy_tasks: BTreeSet<IpAddr>,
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
    #[error("the reverse proxy is stuck")]
    Stuck,
}

/// Where the process listens for a daemon, below its runtime folder.
pub const SOCKET: &str = "front.sock";

/// A daemon's connection to the process. Its calls block.
#[derive(Debug)]
pub struct Control {
    stream: UnixStream,
    liveness: Option<LivenessProbe>,
}

/// Distinguishes a busy process from a stuck one. Each connection has its own thread, so a busy process answers on a
/// second connection.
#[derive(Debug)]
struct LivenessProbe {
    socket: PathBuf,
    interval: Duration,
    timeout: Duration,
    command_timeout: Duration,
}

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
        Ok(Self {
            stream: connected.map_err(failed)?,
            liveness: None,
        })
    }

    /// A connection whose calls wait for a busy process, and fail with [`ControlError::Stuck`] for a stuck one.
    ///
    /// # Errors
    /// No process listens there.
    pub fn supervise(socket: &Path) -> Result<Self, ControlError> {
        let mut control = Self::connect(socket)?;
        control.liveness = Some(LivenessProbe {
            socket: socket.to_owned(),
            interval: REPLY_TIMEOUT,
            timeout: REPLY_TIMEOUT,
            command_timeout: COMMAND_TIMEOUT,
        });
        Ok(control)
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
        send(&mut self.stream, command, descriptor).map_err(ControlError::Send)?;
        if let Some(liveness) = &self.liveness {
            liveness.await_reply(&self.stream)?;
        }
        let reply = receive(&mut self.stream).map_err(ControlError::Send)?;
        match reply.map(|(reply, _)| reply) {
            Some(Reply::Refused(reason)) => Err(ControlError::Refused(reason)),
            Some(reply) => Ok(reply),
            None => Err(ControlError::Send(io::ErrorKind::UnexpectedEof.into())),
        }
    }
}

impl LivenessProbe {
    fn await_reply(&self, stream: &UnixStream) -> Result<(), ControlError> {
        let has_reply = |timeout| is_readable(stream, timeout).map_err(ControlError::Send);
        let begun = Instant::now();
        while !has_reply(self.interval)? {
            let is_busy = begun.elapsed() < self.command_timeout && self.is_answered();
            // The reply may have arrived during the probe.
            if !is_busy && !has_reply(Duration::from_millis(1))? {
                return Err(ControlError::Stuck);
            }
        }
        Ok(())
    }

    fn is_answered(&self) -> bool {
        Control::connect(&self.socket).is_ok_and(|mut probe| {
            probe.stream.set_read_timeout(Some(self.timeout)).is_ok()
                && probe.send(&Command::Describe).is_ok()
        })
    }
}

/// Waits for data or the end of the connection, and consumes nothing.
fn is_readable(stream: &UnixStream, timeout: Duration) -> io::Result<bool> {
    stream.set_read_timeout(Some(timeout))?;
    let peeked = SockRef::from(stream).peek(&mut [MaybeUninit::uninit()]);
    stream.set_read_timeout(Some(REPLY_TIMEOUT))?;
    match peeked {
        Ok(_) => Ok(true),
        Err(error) => match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted => Ok(false),
            _ => Err(error),
        },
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

#[cfg(test)]
mod tests {
    use std::os::unix::net::UnixListener;

    use super::*;

    const SHORT: Duration = Duration::from_millis(1);
    const LONG: Duration = Duration::from_secs(3_600);

    /// Sends a table, which `process` handles after it was received.
    fn send_table(
        timeout: Duration,
        command_timeout: Duration,
        process: impl FnOnce(&UnixListener, &mut UnixStream),
    ) -> Result<Reply, ControlError> {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join(SOCKET);
        let listener = UnixListener::bind(&socket).unwrap();
        let mut control = Control::supervise(&socket).unwrap();
        let liveness = control.liveness.as_mut().unwrap();
        liveness.interval = SHORT;
        liveness.timeout = timeout;
        liveness.command_timeout = command_timeout;
        let daemon = std::thread::spawn(move || control.send(&Command::Table(Box::default())));
        let mut stream = listener.accept().unwrap().0;
        let command = receive::<Command>(&mut stream).unwrap();
        assert!(matches!(command, Some((Command::Table(_), _))));
        process(&listener, &mut stream);
        daemon.join().unwrap()
    }

    fn next_probe(listener: &UnixListener) -> UnixStream {
        let mut probe = listener.accept().unwrap().0;
        let command = receive::<Command>(&mut probe).unwrap();
        assert!(matches!(command, Some((Command::Describe, _))));
        probe
    }

    #[test]
    fn a_busy_process_is_waited_for_while_it_answers_probes() {
        let reply = send_table(LONG, LONG, |listener, stream| {
            for _ in 0..5 {
                send(&mut next_probe(listener), &Reply::Done, None).unwrap();
            }
            // This probe fails, but only after the reply.
            let _probe = next_probe(listener);
            send(stream, &Reply::Done, None).unwrap();
        });
        assert_eq!(reply.unwrap(), Reply::Done);
    }

    #[test]
    fn a_process_that_answers_no_probe_is_stuck() {
        let reply = send_table(SHORT, LONG, |_, _| {});
        assert!(matches!(reply, Err(ControlError::Stuck)), "{reply:?}");
    }

    #[test]
    fn a_command_that_never_ends_is_stuck_without_a_failed_probe() {
        let reply = send_table(LONG, Duration::ZERO, |_, _| {});
        assert!(matches!(reply, Err(ControlError::Stuck)), "{reply:?}");
    }

    #[test]
    fn the_exit_of_a_busy_process_ends_the_wait() {
        let reply = send_table(LONG, LONG, |listener, stream| {
            let _probe = next_probe(listener);
            stream.shutdown(std::net::Shutdown::Both).unwrap();
        });
        assert!(matches!(reply, Err(ControlError::Send(_))), "{reply:?}");
    }
}
