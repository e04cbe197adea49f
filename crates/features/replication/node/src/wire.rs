//! The calls and answers between the nodes of a replicated volume.
//!
//! ```text
//! round:  Round -> Has, [Compare, Hashes -> Hashes + bytes], then Unchanged -> Has, or Parcel -> Ready, pieces -> Has
//! stream: Round -> Has, any number of Batch + pieces -> Ready, then Unchanged -> Has
//! scrub:  Scrub -> Checksums, between two rounds
//! ```

use std::io;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_blocks::{Parcel, Snapshot, scrub::Checksum};
use skep_rpc::{BlockingLink, NodeProtocol};
use tokio_util::sync::CancellationToken;

use super::volume::Volume;

pub(super) const STALL_TIMEOUT: Duration = BlockingLink::STALL_TIMEOUT;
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
    /// Write the pieces that follow in place, and sync them.
    Batch,
    /// Read one window of the replica. Earlier releases refuse it.
    Scrub {
        volume: String,
        offset: u64,
    },
    /// Save these chunks of the replica, which the next round overwrites. Earlier releases refuse it.
    Keep {
        volume: String,
        offsets: Vec<u64>,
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

/// Connects to another node that has the volume.
pub(super) fn connect(
    volume: &Volume,
    node: &str,
    stop: CancellationToken,
) -> io::Result<BlockingLink> {
    let state = volume.state.lock();
    let member = state.record.assignment.replica_set.member(node);
    let addr = member.and_then(|it| it.addr);
    drop(state);
    let addr = addr.ok_or_else(|| io::Error::other("its address is not known"))?;
    let (identity, runtime) = (&volume.context.identity, volume.context.runtime.clone());
    BlockingLink::connect(
        (node, addr),
        NodeProtocol::Replication,
        identity,
        runtime,
        stop,
    )
}

/// The calling end of a connection.
pub(super) trait Caller {
    /// The next answer. A refusal is an error.
    fn answer(&mut self) -> io::Result<Answer>;
    fn call(&mut self, call: &Call) -> io::Result<Answer>;
}

impl Caller for BlockingLink {
    fn answer(&mut self) -> io::Result<Answer> {
        match self.receive()? {
            Answer::Refused(why) => Err(io::Error::other(why)),
            answer => Ok(answer),
        }
    }

    fn call(&mut self, call: &Call) -> io::Result<Answer> {
        self.send(call)?;
        self.answer()
    }
}

/// The error for a message that does not belong where it is.
pub(super) fn out_of_turn() -> io::Error {
    io::Error::other("unexpected message from the other node")
}
