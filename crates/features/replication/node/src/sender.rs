//! The thread that keeps one other node's replica up to date.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use rustix::io::Errno;
use skep_blocks::send::{Live as _, send};
use skep_blocks::{BLOCK, Base, ImageReader, Parcel, Ranges, Snapshot, hashes};
use skep_rpc::Backoff;
use skep_runtime::image_disk::watchdog;
use tokio_util::sync::CancellationToken;
use tracing::debug;

use super::context::wall_clock;
use super::original::Follower;
use super::volume::Volume;
use super::wire::{Answer, Call, IMAGE_TIMEOUT, STALL_TIMEOUT, Wire, out_of_turn};

/// Snapshot times that were sent and not confirmed. Beyond this limit, the oldest are dropped.
const MOST_KNOWN: usize = 16;

pub(super) struct Sender {
    volume: Arc<Volume>,
    node: String,
    follower: Follower,
    stop: CancellationToken,
    /// A replica at one of these snapshots lacks only `missing`, and what the follower has noted.
    known: Vec<u64>,
    missing: Ranges,
    /// The last round came as far as reading the image.
    has_read: bool,
}

/// A round that the other node has confirmed.
struct Confirmed {
    at: u64,
    /// When the replica lacked nothing, by the lease's clock.
    whole: Duration,
    bytes: u64,
    pause: Duration,
}

impl Sender {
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
            missing: Ranges::default(),
            has_read: false,
        }
    }

    pub fn run(mut self) {
        let mut calling = Backoff::polling(Duration::from_millis(20), Duration::from_secs(1));
        let mut reading = Backoff::polling(Duration::from_millis(200), Duration::from_secs(30));
        let (mut wire, mut heard) = (None, 0);
        let (mut due, mut tried) = (Duration::ZERO, None);
        while !self.stop.is_cancelled() {
            let (now, resting) = (watchdog::now(), self.follower.original.resting());
            // The last changes go at once: a task waits for them.
            if now < due && (resting.is_none() || resting == tried) {
                self.volume.notify.wait(&mut heard, due - now);
                continue;
            }
            (tried, self.has_read) = (resting, false);
            let connected = wire.take().map_or_else(
                || Wire::connect(&self.volume, &self.node, self.stop.clone()),
                Ok,
            );
            let outcome = connected.and_then(|mut connected| {
                let confirmed = self.round(&mut connected)?;
                wire = Some(connected);
                Ok(confirmed)
            });
            due = match &outcome {
                Ok(confirmed) => {
                    calling.reset();
                    reading.reset();
                    // Half of the time is for the next round, so that no replica exceeds the maximum lag.
                    confirmed.whole + self.volume.options.every / 2
                }
                Err(_) if self.has_read => watchdog::now() + reading.next_delay(),
                Err(_) => watchdog::now() + calling.next_delay(),
            };
            self.tell(outcome);
        }
    }

    fn tell(&self, outcome: io::Result<Confirmed>) {
        let mut facts = self.volume.facts.lock();
        // The entry may be that of a later sender.
        if self.stop.is_cancelled() {
            return;
        }
        // Errors of the other node arrive as text.
        let errno = outcome.as_ref().err().and_then(Errno::from_io_error);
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

    fn round(&mut self, wire: &mut Wire) -> io::Result<Confirmed> {
        wire.timeout = STALL_TIMEOUT;
        let volume = self.volume.id.clone();
        let Answer::Has(theirs) = wire.call(&Call::Round { volume })? else {
            return Err(out_of_turn());
        };
        wire.timeout = IMAGE_TIMEOUT;
        let state = self.volume.state.lock();
        let epoch = state.lease_state.lease().map_or(0, |lease| lease.epoch);
        drop(state);
        let mut image = ImageReader::open(&self.follower.original.image)?;
        let base = self.base(wire, theirs, &mut image)?;
        if matches!(base, Base::Snapshot(_))
            && let Some(confirmed) = self.confirm_unchanged(wire, epoch)?
        {
            return Ok(confirmed);
        }
        let size = self.follower.original.size;
        let call = Call::Parcel {
            parcel: Parcel { epoch, size, base },
            bytes: self.missing.bytes(),
        };
        if wire.call(&call)? != Answer::Ready {
            return Err(out_of_turn());
        }
        self.has_read = true;
        let round = self.follower.round();
        let snapshot_time = || round.still.get().map_or(0, |(at, _)| at);
        let sent = send(
            &round,
            &mut image,
            &mut self.missing,
            &mut *wire,
            snapshot_time,
        )?;
        let (at, whole) = round.still.get().unwrap_or_default();
        if let Err(error) = self.await_snapshot(wire, at) {
            self.missing.add_all(&sent.ranges);
            return Err(error);
        }
        Ok(Confirmed {
            at,
            whole,
            bytes: sent.bytes,
            pause: sent.pause,
        })
    }

    /// Determines how the other node's replica relates to this image, and adjusts `missing`.
    fn base(
        &mut self,
        wire: &mut Wire,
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
        wire.say(&Call::Compare)?;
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

    /// Ends the round without a freeze if nothing was written.
    fn confirm_unchanged(&mut self, wire: &mut Wire, epoch: u64) -> io::Result<Option<Confirmed>> {
        let (whole, resting) = (watchdog::now(), self.follower.original.resting());
        let at = resting.unwrap_or_else(wall_clock);
        let round = self.follower.round();
        round.sync()?;
        self.missing.add_all(&round.take()?);
        // The end of each freeze writes the superblock, which has one mark. A large image has coarser marks.
        let harmless = match resting {
            Some(_) => 0,
            None => BLOCK.max(self.follower.original.size >> 24),
        };
        let mut ranges = self.missing.iter(u64::MAX);
        if ranges.any(|range| range.offset + range.length > harmless) {
            return Ok(None);
        }
        drop(ranges);
        wire.say(&Call::Unchanged(Snapshot { epoch, at }))?;
        self.await_snapshot(wire, at)?;
        Ok(Some(Confirmed {
            at,
            whole,
            bytes: 0,
            pause: Duration::ZERO,
        }))
    }

    /// Waits until the other node says that its replica is at this snapshot. The replica may reach it even if the
    /// confirmation is lost.
    fn await_snapshot(&mut self, wire: &mut Wire, at: u64) -> io::Result<()> {
        if self.known.len() >= MOST_KNOWN {
            self.known.remove(1);
        }
        self.known.push(at);
        match wire.answer()? {
            Answer::Has(Some(snapshot)) if snapshot.at == at => self.known = vec![at],
            _ => return Err(out_of_turn()),
        }
        Ok(())
    }
}
