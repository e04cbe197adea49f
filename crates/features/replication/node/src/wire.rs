//! A connection between two nodes, for threads: calls and answers, and between them the bytes that they announce.
//!
//! ```text
//! frame:  length u32, little-endian | JSON
//! round:  Round -> Has, [Compare, Hashes -> Hashes + bytes], then Unchanged -> Has, or Parcel -> Ready, pieces -> Has
//! scrub:  Scrub -> Checksums, between two rounds
//! ```

use std::io::{self, Read, Write};
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use skep_blocks::{Parcel, Snapshot, scrub::Checksum};
use skep_rpc::ReplicationStream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::context::Context;
use super::volume::Volume;

const MAX_FRAME: usize = 16 * 1024;
const BUFFER: usize = 128 * 1024;
/// How long the other node's disk may hold up a stream.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long it may take to read or write a whole image, and the longest time between two rounds.
pub(super) const IMAGE_TIMEOUT: Duration = Duration::from_secs(6 * 3600);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Call {
    #[serde(rename = "Promise")]
    Grant {
        volume: String,
        #[serde(rename = "number")]
        epoch: u64,
        /// Whether the replica is fresh enough for a failover.
        is_fresh: bool,
    },
    Round {
        volume: String,
    },
    /// Read the image, as the caller does meanwhile. It has no answer.
    Compare,
    Hashes,
    Unchanged(Snapshot),
    Parcel {
        parcel: Parcel,
        /// About as much follows.
        bytes: u64,
    },
    /// Read one window of the replica. Earlier releases refuse it.
    Scrub {
        volume: String,
        offset: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Answer {
    #[serde(rename = "Promise")]
    Grant(bool),
    /// The snapshot time of the replica.
    Has(Option<Snapshot>),
    /// So many bytes follow.
    Hashes(u64),
    Ready,
    /// With the snapshot of which they are.
    Checksums(Option<Snapshot>, Vec<Checksum>),
    /// The connection ends with it.
    Refused(String),
}

pub(super) struct Wire {
    stream: BufStream<ReplicationStream>,
    runtime: Handle,
    /// Cancels every wait.
    pub stop: CancellationToken,
    /// How long one read or write may take.
    pub timeout: Duration,
}

impl Wire {
    pub fn new(stream: ReplicationStream, context: &Context, stop: CancellationToken) -> Self {
        // If the connection has ended, the first use says so.
        let _ = skep_rpc::allow_stalls(&stream, STALL_TIMEOUT);
        Self {
            stream: BufStream::with_capacity(BUFFER, BUFFER, stream),
            runtime: context.runtime.clone(),
            stop,
            timeout: STALL_TIMEOUT,
        }
    }

    /// Connects to another node that has the volume.
    pub fn connect(volume: &Volume, node: &str, stop: CancellationToken) -> io::Result<Self> {
        let state = volume.state.lock();
        let addr = state
            .record
            .assignment
            .replica_set
            .member(node)
            .and_then(|it| it.addr);
        drop(state);
        let addr = addr.ok_or_else(|| io::Error::other("its address is not known"))?;
        let context = &volume.context;
        let connect = skep_rpc::connect_for_replication(addr, node, &context.identity);
        let stream = wait(&context.runtime, &stop, STALL_TIMEOUT, connect);
        let stream =
            stream.map_err(|error| io::Error::other(format!("connect to {addr}: {error}")))?;
        Ok(Self::new(stream, context, stop))
    }

    pub fn say(&mut self, what: &impl Serialize) -> io::Result<()> {
        let text = serde_json::to_vec(what)?;
        let length = u32::try_from(text.len()).map_err(io::Error::other)?;
        self.write_all(&length.to_le_bytes())?;
        self.write_all(&text)?;
        self.flush()
    }

    pub fn hear<T: DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut length = [0; 4];
        self.read_exact(&mut length)?;
        let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
        if length > MAX_FRAME {
            return Err(io::Error::other("the other node's message is too long"));
        }
        let mut text = vec![0; length];
        self.read_exact(&mut text)?;
        Ok(serde_json::from_slice(&text)?)
    }

    /// The next answer. A refusal is an error.
    pub fn answer(&mut self) -> io::Result<Answer> {
        match self.hear()? {
            Answer::Refused(why) => Err(io::Error::other(why)),
            answer => Ok(answer),
        }
    }

    pub fn call(&mut self, call: &Call) -> io::Result<Answer> {
        self.say(call)?;
        self.answer()
    }
}

/// The error for a message that does not belong where it is.
pub(super) fn out_of_turn() -> io::Error {
    io::Error::other("unexpected message from the other node")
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

impl Read for Wire {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let read = self.stream.read(buffer);
        wait(&self.runtime, &self.stop, self.timeout, read)
    }
}

impl Write for Wire {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        let written = self.stream.write(data);
        wait(&self.runtime, &self.stop, self.timeout, written)
    }

    fn flush(&mut self) -> io::Result<()> {
        let flushed = self.stream.flush();
        wait(&self.runtime, &self.stop, self.timeout, flushed)
    }
}
