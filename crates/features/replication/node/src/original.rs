//! The primary's image, mounted or not, and the changes that each replica lacks.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use skep_blocks::Ranges;
use skep_blocks::send::Live;
use skep_lease::SyncMode;
use skep_mirror::{Mirror, Pause, Subscription};
use skep_runtime::image_disk::{self, Frozen, watchdog};
use skep_supervisor::Degradation;

use super::context::wall_clock;
use super::flushing;
use super::tracker::Tracker;
use super::volume::Volume;

/// For a replica that has missed more, changes are no longer tracked: the images are compared instead.
const MOST_MISSED: u64 = 4 << 30;
/// A sync or freeze that takes longer is reported: the task's writes wait too.
const DISK_TIMEOUT: Duration = Duration::from_secs(4);

pub(super) struct Original {
    volume: Arc<Volume>,
    pub image: PathBuf,
    data: PathBuf,
    pub size: u64,
    /// Held to mount, to unmount, and while the file system is frozen.
    turn: Mutex<()>,
    inner: Mutex<Inner>,
}

struct Inner {
    disk: Disk,
    /// The snapshot time of the image, while it is as it came from another node or went to one.
    origin: Option<u64>,
    followers: BTreeMap<u64, Missed>,
    count: u64,
}

enum Disk {
    Mounted(Tracker),
    /// Nothing has been written since this time.
    Resting(u64),
    /// This object no longer manages the image.
    Closed,
}

#[derive(Default)]
struct Missed {
    ranges: Ranges,
    /// More has changed, but the ranges are unknown.
    is_unknown: bool,
}

/// One replica's view of the image. It tracks all writes since it was created.
pub(super) struct Follower {
    pub original: Arc<Original>,
    id: u64,
    node: String,
    /// A replica at this snapshot lacks only the tracked changes.
    pub origin: Option<u64>,
}

/// The file system as `send` sees it, for one round of a follower.
pub(super) struct Round<'a> {
    follower: &'a Follower,
    /// The snapshot time of the last freeze, and when that was by the lease's clock.
    pub still: Cell<Option<(u64, Duration)>>,
    /// The writes since then, if flushes wait for this replica.
    pub subscription: Cell<Option<Subscription>>,
}

impl Original {
    /// An image that is not mounted. `origin` is its snapshot time, if it has one.
    pub fn at_rest(volume: &Arc<Volume>, origin: Option<u64>) -> io::Result<Arc<Self>> {
        let (image, data) = (volume.place.image(), volume.place.data());
        let inner = Inner {
            disk: Disk::Resting(origin.unwrap_or_else(wall_clock)),
            origin,
            followers: BTreeMap::new(),
            count: 0,
        };
        Ok(Arc::new(Self {
            volume: Arc::clone(volume),
            size: std::fs::metadata(&image)?.len(),
            image,
            data,
            turn: Mutex::default(),
            inner: Mutex::new(inner),
        }))
    }

    /// An image that an earlier daemon has mounted.
    pub fn in_use(volume: &Arc<Volume>) -> io::Result<Arc<Self>> {
        let original = Self::at_rest(volume, None)?;
        original.set_mounted(Tracker::attach(volume, original.size)?);
        Ok(original)
    }

    /// To be held during work that waits for the disk.
    fn report_if_slow(&self) -> Degradation {
        let cause = format!("volume {}: its disk does not respond", self.volume.name);
        self.volume
            .context
            .status
            .degrade_after(DISK_TIMEOUT, cause)
    }

    fn set_mounted(&self, tracker: Tracker) {
        self.inner.lock().disk = Disk::Mounted(tracker);
        let (mirror, mode) = (self.mirror(), flushing::mode(&self.volume));
        let mut state = self.volume.state.lock();
        state.record.is_synchronous = mirror.is_some();
        // Without this record, the doctor only warns needlessly after a failover.
        let _ = self.volume.save(&mut state);
        (state.flushes.mirror, state.flushes.mode) = (mirror, mode);
        state.update_watchdog();
        drop(state);
        self.volume.notify.notify_all();
    }

    /// While it is mounted as a synchronous volume.
    pub fn mirror(&self) -> Option<Arc<Mirror>> {
        match &self.inner.lock().disk {
            Disk::Mounted(Tracker::Mirror(mirror)) => Some(Arc::clone(mirror)),
            _ => None,
        }
    }

    /// Whether it is mounted, and the option `sync` has been switched since.
    pub fn has_other_mode(&self) -> bool {
        self.resting().is_none()
            && self.mirror().is_some() == (flushing::mode(&self.volume) == SyncMode::Off)
    }

    /// A synchronous volume is only checked for a shutdown: a sync would wait for the replica, which may wait for the caller.
    pub fn sync(&self) -> io::Result<()> {
        match self.mirror() {
            None => image_disk::sync(&self.data),
            Some(_) if image_disk::is_in_service(&self.data) => Ok(()),
            Some(_) => Err(rustix::io::Errno::IO.into()),
        }
    }

    /// The snapshot time since which nothing was written; none while it is mounted.
    pub fn resting(&self) -> Option<u64> {
        match self.inner.lock().disk {
            Disk::Resting(at) => Some(at),
            Disk::Mounted(_) | Disk::Closed => None,
        }
    }

    pub fn mount(&self) -> Result<(), String> {
        let _turn = self.turn.lock();
        self.inner.lock().origin = None;
        let is_synchronous = flushing::mode(&self.volume) != SyncMode::Off;
        match Tracker::mount(&self.volume, self.size, is_synchronous) {
            Ok(tracker) => self.set_mounted(tracker),
            Err(why) => {
                let mut inner = self.inner.lock();
                // Also a mount that fails may have written.
                inner.disk = Disk::Resting(wall_clock());
                let followers = inner.followers.values_mut();
                followers.for_each(|missed| missed.is_unknown = true);
                return Err(why);
            }
        }
        Ok(())
    }

    /// Unmounts. After an error it is unknown whether something still writes, and nothing is sent any more.
    pub fn rest(&self) -> Result<(), String> {
        let _turn = self.turn.lock();
        flushing::release(&self.volume);
        let mut inner = self.inner.lock();
        let tracker = match std::mem::replace(&mut inner.disk, Disk::Closed) {
            Disk::Mounted(tracker) => tracker,
            other => {
                inner.disk = other;
                return Ok(());
            }
        };
        note(
            tracker.unmount(&self.volume, self.size)?,
            &mut inner.followers,
        );
        inner.disk = Disk::Resting(wall_clock());
        Ok(())
    }

    /// Releases the image unchanged. Rounds in progress fail.
    pub fn close(&self) {
        let _turn = self.turn.lock();
        self.inner.lock().disk = Disk::Closed;
    }

    pub fn follow(self: &Arc<Self>, node: &str) -> Follower {
        let mut inner = self.inner.lock();
        inner.count += 1;
        let id = inner.count;
        inner.followers.insert(id, Missed::default());
        Follower {
            original: Arc::clone(self),
            id,
            node: node.to_owned(),
            origin: inner.origin,
        }
    }

    /// Whether it is mounted. This does not change while the caller holds the lock.
    fn is_mounted(&self) -> io::Result<bool> {
        match self.inner.lock().disk {
            Disk::Mounted(_) => Ok(true),
            Disk::Resting(_) => Ok(false),
            Disk::Closed => Err(io::Error::other("this node has released the volume")),
        }
    }
}

/// Adds what was written to all followers.
fn note(written: Option<Ranges>, followers: &mut BTreeMap<u64, Missed>) {
    for missed in followers.values_mut() {
        written.iter().for_each(|it| missed.ranges.add_all(it));
        missed.is_unknown |= written.is_none() || missed.ranges.bytes() > MOST_MISSED;
        if missed.is_unknown {
            missed.ranges = Ranges::default();
        }
    }
}

impl Follower {
    pub fn round(&self) -> Round<'_> {
        Round {
            follower: self,
            still: Cell::new(None),
            subscription: Cell::new(None),
        }
    }

    fn missed<T>(&self, look: impl FnOnce(&mut Missed) -> T) -> T {
        let mut inner = self.original.inner.lock();
        let Inner {
            disk, followers, ..
        } = &mut *inner;
        if let Disk::Mounted(tracker) = disk {
            note(tracker.take(self.original.size), followers);
        }
        look(followers.entry(self.id).or_default())
    }

    /// Whether something was written that is not tracked.
    pub fn has_lost_track(&self) -> bool {
        self.missed(|missed| missed.is_unknown)
    }

    /// Takes the tracked changes. They cover every write that an earlier read may have seen, because a block is marked
    /// before it is written, and a mount in progress is waited for. So are the writes in a mirror.
    pub fn take_all(&self) -> io::Result<Ranges> {
        let _turn = self.original.turn.lock();
        // Fails for an image that was released, whose writes are not tracked.
        self.original.is_mounted()?;
        let _pause = self.original.mirror().map(|it| it.pause()).transpose()?;
        self.round().take()
    }

    /// Clears the tracked changes. When this returns, all of them are in the image.
    pub fn reset(&self) -> io::Result<()> {
        self.missed(std::mem::take);
        self.round().settle()
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        self.original.inner.lock().followers.remove(&self.id);
    }
}

impl<'a> Live for Round<'a> {
    /// The file system is thawed before the lock is released.
    type Standstill = (Option<Frozen>, Option<Pause>, MutexGuard<'a, ()>);

    fn take(&self) -> io::Result<Ranges> {
        self.follower.missed(|missed| match missed.is_unknown {
            true => Err(io::Error::other("some written blocks were not tracked")),
            false => Ok(std::mem::take(&mut missed.ranges)),
        })
    }

    fn sync(&self) -> io::Result<()> {
        let original = &self.follower.original;
        let _slow = original.report_if_slow();
        let _turn = original.turn.lock();
        match original.is_mounted()? {
            true => original.sync(),
            false => Ok(()),
        }
    }

    fn settle(&self) -> io::Result<()> {
        let original = &self.follower.original;
        let _slow = original.report_if_slow();
        let _turn = original.turn.lock();
        match &original.inner.lock().disk {
            Disk::Mounted(Tracker::Kernel { device, .. }) => device.settle(),
            Disk::Mounted(Tracker::Mirror(_)) | Disk::Resting(_) | Disk::Closed => Ok(()),
        }
    }

    fn stand_still(&self) -> io::Result<Self::Standstill> {
        let original: &'a Original = &self.follower.original;
        let _slow = original.report_if_slow();
        let turn = original.turn.lock();
        let (mut frozen, mut pause) = (None, None);
        if let Some(mirror) = original.mirror() {
            let pause = pause.insert(mirror.pause()?);
            self.subscription
                .set(mirror.subscribe(&self.follower.node, pause)?);
        } else if original.is_mounted()? {
            frozen = Some(Frozen::new(&original.data)?);
        }
        let at = original.resting().unwrap_or_else(wall_clock);
        self.still.set(Some((at, watchdog::now())));
        Ok((frozen, pause, turn))
    }

    fn spool_directory(&self) -> Option<&Path> {
        let original = &self.follower.original;
        original.mirror().and(original.image.parent())
    }
}
