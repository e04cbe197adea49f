//! A connection between two nodes, for threads: messages, and between them the bytes that they announce.
//!
//! ```text
//! message:  length u32, little-endian | JSON
//! ```

use std::io::{self, Read, Write};
use std::net::SocketAddr;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio_rustls::TlsStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::identity::NodeIdentity;
use crate::node_link::{NodeProtocol, connect_node};

const MAX_MESSAGE_BYTES: usize = 1 << 20;
const BUFFER_BYTES: usize = 128 * 1024;

/// Must not be used on a thread of the runtime.
#[derive(Debug)]
pub struct BlockingLink {
    stream: BufStream<TlsStream<TcpStream>>,
    runtime: Handle,
    /// Cancels every wait.
    pub stop: CancellationToken,
    /// How long one read or write may take.
    pub timeout: Duration,
    /// The task that closes an opened connection when the path to its node changes.
    _path_watch: Option<AbortOnDropHandle<()>>,
}

impl BlockingLink {
    /// How long the other node's disk may hold up a stream.
    pub const STALL_TIMEOUT: Duration = Duration::from_secs(60);

    /// Takes over an accepted or opened connection.
    pub fn new(
        stream: impl Into<TlsStream<TcpStream>>,
        runtime: Handle,
        stop: CancellationToken,
    ) -> Self {
        let stream = stream.into();
        // A busy disk must not look like a broken link. If the connection has ended, the first use says so.
        let _ = socket2::SockRef::from(stream.get_ref().0)
            .set_tcp_user_timeout(Some(Self::STALL_TIMEOUT));
        Self {
            stream: BufStream::with_capacity(BUFFER_BYTES, BUFFER_BYTES, stream),
            runtime,
            stop,
            timeout: Self::STALL_TIMEOUT,
            _path_watch: None,
        }
    }

    /// Connects to the node with this id and address.
    ///
    /// # Errors
    /// It does not answer in time, or is another one.
    pub fn connect(
        (node, addr): (&str, SocketAddr),
        protocol: NodeProtocol,
        identity: &NodeIdentity,
        runtime: Handle,
        stop: CancellationToken,
    ) -> io::Result<Self> {
        let path_changed = identity.dialer().path_changed(node);
        let connect = connect_node(addr, node, protocol, identity);
        let stream = wait(&runtime, &stop, Self::STALL_TIMEOUT, connect)
            .map_err(|error| io::Error::other(format!("connect to {addr}: {error}")))?;
        // The old path may be dead, and the connection would wait for it until its timeout.
        let socket = socket2::SockRef::from(stream.get_ref().0).try_clone()?;
        let path_watch = runtime.spawn(skep_async::boxed(async move {
            path_changed.await;
            let _ = socket.shutdown(std::net::Shutdown::Both);
        }));
        Ok(Self {
            _path_watch: Some(AbortOnDropHandle::new(path_watch)),
            ..Self::new(stream, runtime, stop)
        })
    }

    /// Writes a message, and flushes it.
    pub fn send(&mut self, message: &impl Serialize) -> io::Result<()> {
        self.send_buffered(message)?;
        self.flush()
    }

    /// Writes a message that is flushed with the bytes that follow it.
    pub fn send_buffered(&mut self, message: &impl Serialize) -> io::Result<()> {
        let text = serde_json::to_vec(message)?;
        let length = u32::try_from(text.len()).map_err(io::Error::other)?;
        self.write_all(&length.to_le_bytes())?;
        self.write_all(&text)
    }

    /// Reads the next message.
    pub fn receive<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 4];
        self.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
        if length > MAX_MESSAGE_BYTES {
            return Err(io::Error::other("the other node's message is too long"));
        }
        let mut text = vec![0; length];
        self.read_exact(&mut text)?;
        Ok(serde_json::from_slice(&text)?)
    }
}

fn wait<T>(
    runtime: &Handle,
    stop: &CancellationToken,
    timeout: Duration,
    work: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    runtime.block_on(async {
        tokio::select! {
            // After the stop the runtime may be gone, and its timers with it.
            biased;
            () = stop.cancelled() => Err(io::Error::other("the operation was cancelled")),
            done = work => done,
            () = async { tokio::time::sleep(timeout).await } => Err(io::ErrorKind::TimedOut.into()),
        }
    })
}

impl Read for BlockingLink {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.stream.read(buffer);
        wait(&self.runtime, &self.stop, self.timeout, read).map_err(|error| match error.kind() {
            // The TLS library's own text is a link to its documentation.
            kind @ io::ErrorKind::UnexpectedEof => {
                io::Error::new(kind, "the other node has closed the connection")
            }
            _ => error,
        })
    }
}

impl Write for BlockingLink {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let written = self.stream.write(data);
        wait(&self.runtime, &self.stop, self.timeout, written)
    }

    fn flush(&mut self) -> io::Result<()> {
        let flushed = self.stream.flush();
        wait(&self.runtime, &self.stop, self.timeout, flushed)
    }
}
