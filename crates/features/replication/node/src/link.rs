//! What the primary knows of one volume's replica on one other node, and the steps of a round for it.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use skep_blocks::scrub::{self, Findings};
use skep_blocks::send::Live as _;
use skep_blocks::{BLOCK, Base, GroupSnapshot, ImageReader, Parcel, Ranges, Snapshot, hashes};
use skep_mirror::Subscription;
use skep_rpc::BlockingLink;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::original::Follower;
use super::streaming::BATCH_TIMEOUT;
use super::volume::Volume;
use super::wire::{self, Answer, Call, Caller as _, IMAGE_TIMEOUT, STALL_TIMEOUT, out_of_turn};

/// Snapshot times that were sent and not confirmed. Beyond this limit, the oldest are dropped.
const MOST_KNOWN: usize = 16;

pub(super) struct Link {
    pub volume: Arc<Volume>,
    pub node: String,
    pub follower: Follower,
    pub stop: CancellationToken,
    /// The connection of the last round, if that succeeded.
    pub wire: Option<BlockingLink>,
    /// A replica at one of these snapshots lacks only `missing`, and what the follower has noted.
    known: Vec<u64>,
    pub missing: Ranges,
    /// The last round came as far as reading the image.
    pub has_read: bool,
    /// The group snapshot that the replica is known to have.
    pub group_snapshot: Option<GroupSnapshot>,
    /// Has all that the replica lacks.
    pub subscription: Option<Subscription>,
}

/// A round that has begun.
pub(super) struct OpenRound {
    pub wire: BlockingLink,
    pub image: ImageReader,
    pub base: Base,
    pub epoch: u64,
}

/// A round that the other node has confirmed.
pub(super) struct Confirmed {
    pub at: u64,
    /// When the replica lacked nothing, by the lease's clock.
    pub whole: Duration,
    pub bytes: u64,
    pub pause: Duration,
}

impl Link {
    pub fn new(
        volume: &Arc<Volume>,
        node: &str,
        follower: Follower,
        stop: CancellationToken,
    ) -> Self {
        Self {
            volume: Arc::clone(volume),
            node: node.to_owned(),
            known: follower.origin.into_iter().collect(),
            follower,
            stop,
            wire: None,
            missing: Ranges::default(),
            has_read: false,
            group_snapshot: None,
            subscription: None,
        }
    }

    /// Records the outcome of a round.
    pub fn tell(&self, outcome: Result<&Confirmed, &io::Error>) {
        let mut facts = self.volume.facts.lock();
        // The entry may be that of a later sender.
        if self.stop.is_cancelled() {
            return;
        }
        // Errors of the other node arrive as text.
        let errno = outcome.err().and_then(Errno::from_io_error);
        let is_own = matches!(errno, Some(Errno::ROFS | Errno::IO | Errno::NOSPC));
        facts.has_disk_error |= is_own;
        let (replica, whole) = facts.replicas.entry(self.node.clone()).or_default();
        match outcome {
            Ok(confirmed) => {
                *whole = Some(confirmed.whole);
                (replica.snapshot_time, replica.failure) = (Some(confirmed.at), None);
                replica.sent_bytes += confirmed.bytes;
                replica.pause_millis = u64::try_from(confirmed.pause.as_millis()).unwrap_or(0);
            }
            Err(error) => {
                debug!(volume.name = %self.volume.name, node.id = %self.node, %error, "replica update failed");
                replica.failure = Some(match is_own {
                    true => format!("the primary's file system has failed: {error}"),
                    false => error.to_string(),
                });
            }
        }
        drop(facts);
        self.volume.notify.notify_all();
    }

    /// Whether the flushes of a synchronous volume wait for this replica.
    pub fn is_awaited(&self) -> bool {
        self.follower
            .original
            .mirror()
            .is_some_and(|it| it.awaits(&self.node))
    }

    pub fn is_streaming(&self) -> bool {
        self.subscription.as_ref().is_some_and(|it| it.validity()())
    }

    fn timeout(&self) -> Duration {
        if self.is_streaming() {
            BATCH_TIMEOUT
        } else {
            STALL_TIMEOUT
        }
    }

    /// Asks the other node what it has.
    pub fn open(&mut self) -> io::Result<OpenRound> {
        let connect = || wire::connect(&self.volume, &self.node, self.stop.clone());
        let mut wire = self.wire.take().map_or_else(connect, Ok)?;
        wire.timeout = self.timeout();
        let volume = self.volume.id.clone();
        let Answer::Has(theirs) = wire.call(&Call::Round { volume })? else {
            return Err(out_of_turn());
        };
        wire.timeout = IMAGE_TIMEOUT;
        let state = self.volume.state.lock();
        let epoch = state.lease_state.lease().map_or(0, |lease| lease.epoch);
        drop(state);
        let mut image = ImageReader::open(&self.follower.original.image)?;
        let base = self.base(&mut wire, theirs, &mut image)?;
        Ok(OpenRound {
            wire,
            image,
            base,
            epoch,
        })
    }

    /// Determines how the other node's replica relates to this image, and adjusts `missing`.
    fn base(
        &mut self,
        wire: &mut BlockingLink,
        theirs: Option<Snapshot>,
        image: &mut ImageReader,
    ) -> io::Result<Base> {
        if let Some(snapshot) = theirs
            && self.known.contains(&snapshot.at)
            && !self.follower.has_lost_track()
        {
            return Ok(Base::Snapshot(snapshot));
        }
        self.known.clear();
        self.subscription = None;
        if let Some((replica, whole)) = self.volume.facts.lock().replicas.get_mut(&self.node)
            && theirs.is_none()
        {
            (replica.snapshot_time, *whole) = (None, None);
        }
        self.follower.reset()?;
        if theirs.is_none() {
            self.missing = image.content()?;
            return Ok(Base::Nothing);
        }
        self.has_read = true;
        wire.send(&Call::Compare)?;
        let (own, size) = (hashes::of(image)?, self.follower.original.size);
        let length = match wire.call(&Call::Hashes)? {
            Answer::Hashes(length) if length <= hashes::most_bytes(size) => length,
            _ => return Err(out_of_turn()),
        };
        let mut others = Vec::new();
        if wire.take(length).read_to_end(&mut others)? as u64 != length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.missing = hashes::differences(size, &own, &others);
        Ok(Base::Any)
    }

    /// Whether the round needs no freeze, because nothing was written.
    pub fn is_unchanged(&mut self, base: &Base) -> io::Result<bool> {
        if !matches!(base, Base::Snapshot(_)) || self.is_awaited() {
            return Ok(false);
        }
        // The end of each freeze writes the superblock, which has one mark. A large image has coarser marks.
        let harmless = match self.follower.original.resting() {
            Some(_) => 0,
            None if self.follower.original.mirror().is_some() => 0,
            None => BLOCK.max(self.follower.original.size >> 24),
        };
        let round = self.follower.round();
        round.sync()?;
        self.missing.add_all(&round.take()?);
        let mut ranges = self.missing.iter(u64::MAX);
        Ok(ranges.all(|range| range.offset + range.length <= harmless))
    }

    /// Has the other node prepare for the pieces.
    pub fn announce(
        &mut self,
        round: &mut OpenRound,
        group: Option<GroupSnapshot>,
    ) -> io::Result<()> {
        let parcel = Parcel {
            epoch: round.epoch,
            size: self.follower.original.size,
            base: round.base.clone(),
            group,
        };
        let bytes = self.missing.bytes();
        if round.wire.call(&Call::Parcel { parcel, bytes })? != Answer::Ready {
            return Err(out_of_turn());
        }
        self.has_read = true;
        Ok(())
    }

    /// Compares one window with the replica, after a round that has succeeded. The next round repairs what differs.
    pub fn scrub(&mut self, offset: u64) -> io::Result<Findings> {
        let mut wire = self.wire.take().ok_or(io::ErrorKind::NotConnected)?;
        wire.timeout = self.timeout();
        let volume = self.volume.id.clone();
        wire.send(&Call::Scrub { volume, offset })?;
        let original = &self.follower.original;
        let chunks = scrub::chunks(offset, original.size);
        let own = scrub::checksums(&mut ImageReader::open(&original.image)?, &chunks);
        let replica = match wire.answer()? {
            Answer::Checksums(Some(snapshot), all) if self.known == [snapshot.at] => all,
            _ => return Err(out_of_turn()),
        };
        self.missing.add_all(&self.follower.take_all()?);
        let findings = scrub::compare(&chunks, &own, &replica, &self.missing);
        if !findings.differing.is_empty() {
            // The replica may have the right data, so it is not overwritten before that is saved.
            let differing = chunks
                .iter()
                .filter(|chunk| findings.differing.overlaps(**chunk));
            let keep = Call::Keep {
                volume: self.volume.id.clone(),
                offsets: differing.map(|chunk| chunk.offset).collect(),
            };
            if !matches!(
                wire.send(&keep).and_then(|()| wire.answer()),
                Ok(Answer::Ready)
            ) {
                return Ok(findings);
            }
        }
        self.missing.add_all(&findings.differing);
        self.subscription
            .take_if(|_| !findings.differing.is_empty());
        self.wire = Some(wire);
        Ok(findings)
    }

    /// Notes a snapshot that the replica may reach, even if the confirmation is lost.
    pub fn expect(&mut self, at: u64) {
        if self.known.len() >= MOST_KNOWN {
            self.known.remove(1);
        }
        self.known.push(at);
    }

    /// Waits until the other node says that its replica is at this snapshot.
    pub fn await_snapshot(&mut self, mut wire: BlockingLink, at: u64) -> io::Result<()> {
        match wire.answer()? {
            Answer::Has(Some(snapshot)) if snapshot.at == at => self.known = vec![at],
            _ => return Err(out_of_turn()),
        }
        self.wire = Some(wire);
        Ok(())
    }
}
