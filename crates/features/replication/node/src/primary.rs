//! The reconciler's work on the primary: mounts the volume while the lease is valid, keeps the replicas up to date, and
//! hands the volume over when its task is elsewhere.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::fs::StatVfsMountFlags;
use skep_blocks::{ReplicaImage, Snapshot};
use skep_engine::volume::Gate;
use skep_lease::messages::VolumeAssignment;
use skep_lease::{Message, SyncMode, Writing};
use skep_runtime::device_mount::is_mounted;
use skep_runtime::image_disk::watchdog::{self, Watchdog};
use tokio_util::sync::CancellationToken;
use tracing::{error, info, warn};

use super::flushing;
use super::link::Link;
use super::original::Original;
use super::receiver;
use super::sender::Senders;
use super::unmounting::{fence, release_watchdog, unmount};
use super::volume::Volume;

const NO_LEASE: &str = "this node has no lease: it reaches neither the managers nor the standby";
const SWITCHING: &str = "the change of its option sync takes effect when its task restarts";
/// The managers restart the task, which may take this long to stop.
const SWITCH_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(15);

/// A volume whose primary is this node. Dropping it stops replication, and leaves a mount as it is.
pub(super) struct Primary {
    volume: Arc<Volume>,
    original: Arc<Original>,
    all_senders: Senders,
    senders: BTreeMap<String, CancellationToken>,
    /// The epoch in which the managers were asked to hand the volume over.
    passed: Option<u64>,
    /// Set from the exit of the watchdog until the volume is mounted with a new one.
    fenced: Option<skep_supervisor::Degradation>,
    /// Set while a task keeps the volume from switching its mode.
    switching: Option<skep_supervisor::Degradation>,
}

impl Primary {
    /// Takes the image as it is: a replica, what an earlier daemon has mounted, or what a crash has left.
    pub fn begin(volume: &Arc<Volume>, all_senders: &Senders) -> Result<Self, String> {
        volume.facts.lock().replicas.clear();
        let data = volume.place.data();
        let watchdog =
            Watchdog::find(&volume.watchdog_socket(), &data).filter(|_| is_mounted(&data));
        let original = if watchdog.is_some() {
            volume.state.lock().watchdog = watchdog;
            Original::in_use(volume)
        } else {
            unmount(volume)?;
            let _files = volume.files.lock();
            let replica = receiver::open(volume).map_err(|error| error.to_string())?;
            // The standby of a synchronous volume has writes from after its snapshot time.
            let is_taken = volume
                .state
                .lock()
                .lease_state
                .lease()
                .is_some_and(|it| it.is_taken);
            let is_exact = !is_taken || flushing::mode(volume) == SyncMode::Off;
            Original::at_rest(
                volume,
                replica
                    .snapshot()
                    .filter(|_| is_exact)
                    .map(|snapshot| snapshot.at),
            )
        };
        volume.facts.lock().refusal = None;
        Ok(Self {
            volume: Arc::clone(volume),
            original: original.map_err(|error| format!("its image cannot be watched: {error}"))?,
            all_senders: all_senders.clone(),
            senders: BTreeMap::new(),
            passed: None,
            fenced: None,
            switching: None,
        })
    }

    pub fn image_bytes(&self) -> u64 {
        self.original.size
    }

    pub fn used_percent(&self) -> Option<u64> {
        let data = self.volume.place.data();
        let usage = rustix::fs::statvfs(&data)
            .ok()
            .filter(|_| is_mounted(&data))?;
        let percent = |used: u64, available: u64| (used * 100).checked_div(used + available);
        let blocks = percent(usage.f_blocks.saturating_sub(usage.f_bfree), usage.f_bavail);
        blocks.max(percent(
            usage.f_files.saturating_sub(usage.f_ffree),
            usage.f_ffree,
        ))
    }

    /// Does what is due. After an error this is of no use any more.
    pub fn step(&mut self, assignment: &VolumeAssignment) -> Result<Gate, String> {
        let volume = Arc::clone(&self.volume);
        self.send_to_members(assignment)?;
        if self.can_recover_by_remount() {
            warn!(volume.name = %volume.name, "file system of a replicated volume has failed, restarting its task to remount it");
            // Without a watchdog it is fenced below.
            volume.state.lock().watchdog = None;
        }
        if self.original.resting().is_none() && volume.state.lock().watchdog.is_none() {
            volume.place.set_gate(Err(NO_LEASE.to_owned()));
            // The watchdog has done it, unless it failed or was killed.
            if fence(&volume) {
                warn!(volume.name = %volume.name, "replicated volume fenced, because it might fail over to another node");
            }
            let cause = format!(
                "volume {} is fenced: its lease expired, its watchdog or mirror exited, or its file system failed",
                volume.name
            );
            self.fenced = Some(volume.context.status.degrade(cause));
            self.original.rest()?;
            volume.notify.notify_all();
        }
        let replica_set = &assignment.replica_set;
        let elsewhere = replica_set.wanted.as_deref();
        let elsewhere = elsewhere.filter(|node| *node != volume.context.node);
        if elsewhere.is_some() || volume.is_ending() {
            let gate = Err("it is being handed over to another node".to_owned());
            volume.place.set_gate(gate.clone());
            if volume.place.users().is_empty() {
                self.hand_over(elsewhere)?;
            }
            return Ok(gate);
        }
        if !volume.state.lock().may_write() {
            return Ok(Err(NO_LEASE.to_owned()));
        }
        if volume.has_user_left.swap(false, Ordering::Relaxed) {
            self.unmount_if_failed()?;
        }
        if !self.unmount_to_switch()? {
            return Ok(Err(SWITCHING.to_owned()));
        }
        if self.original.resting().is_some() {
            if !volume.place.users().is_empty() {
                return Ok(Err("the previous task has not stopped yet".to_owned()));
            }
            self.mount()?;
            if self.fenced.take().is_some() {
                volume.context.status.restarted();
            }
        }
        let mut state = volume.state.lock();
        state.update_watchdog();
        let is_open = state.watchdog.is_some() && state.may_write();
        Ok(is_open.then_some(()).ok_or_else(|| NO_LEASE.to_owned()))
    }

    /// False while a task uses it in the other mode.
    fn unmount_to_switch(&mut self) -> Result<bool, String> {
        let volume = &self.volume;
        if self.original.has_other_mode() {
            volume.place.set_gate(Err(SWITCHING.to_owned()));
            if !volume.place.users().is_empty() {
                let cause = format!("volume {}: {SWITCHING}", volume.name);
                self.switching.get_or_insert_with(|| {
                    volume.context.status.degrade_after(SWITCH_TIMEOUT, cause)
                });
                return Ok(false);
            }
            self.original.rest()?;
        }
        self.switching = None;
        Ok(true)
    }

    /// A file system that has shut down, for example on a full host disk, stays down until it is remounted.
    fn has_failed(&self) -> bool {
        let data = self.volume.place.data();
        let is_read_only = |it: rustix::fs::StatVfs| it.f_flag.contains(StatVfsMountFlags::RDONLY);
        self.original.resting().is_none()
            && (self.original.sync().is_err() || rustix::fs::statvfs(&data).is_ok_and(is_read_only))
    }

    /// Whether the file system has failed under a task that keeps running, and the host's disk has space again.
    fn can_recover_by_remount(&self) -> bool {
        let volume = &self.volume;
        let is_suspect = std::mem::take(&mut volume.facts.lock().has_disk_error);
        // A stream does not notice it.
        (is_suspect || self.original.mirror().is_some())
            && volume.has_space_for_changes(0)
            && self.has_failed()
    }

    fn unmount_if_failed(&self) -> Result<(), String> {
        let place = &self.volume.place;
        let has_failed = place.users().is_empty() && self.has_failed();
        if has_failed {
            place.set_gate(Err("it is being remounted".to_owned()));
            if place.users().is_empty() {
                self.original.rest()?;
            }
        }
        Ok(())
    }

    /// Whether the daemon can stop safely: there is no standby, or the replicas have everything.
    pub fn is_ready_to_end(&self) -> bool {
        let Some(at) = self.original.resting() else {
            return self
                .volume
                .state
                .lock()
                .lease_state
                .writing(watchdog::now())
                == Writing::Allowed;
        };
        let replicas = self.volume.replicas();
        let mut replicas = replicas.values();
        replicas.all(|replica| replica.snapshot_time == Some(at) || replica.failure.is_some())
            && self.is_noted(at)
    }

    /// Whether the image's own snapshot time is on disk, as far as any replica has it.
    fn is_noted(&self, at: u64) -> bool {
        let own = ReplicaImage::at(&self.volume.place.dir()).snapshot();
        let replicas = self.volume.replicas();
        own.is_some_and(|own| own.at == at)
            || replicas
                .values()
                .all(|replica| replica.snapshot_time != Some(at))
    }

    fn send_to_members(&mut self, assignment: &VolumeAssignment) -> Result<(), String> {
        let (volume, replica_set) = (&self.volume, &assignment.replica_set);
        self.senders.retain(|node, stop| {
            if !replica_set.has(node) {
                stop.cancel();
                volume.facts.lock().replicas.remove(node);
            }
            replica_set.has(node)
        });
        for node in replica_set.members.iter().map(|member| &member.node) {
            if replica_set.has(node)
                && *node != volume.context.node
                && !self.senders.contains_key(node)
            {
                let stop = volume.stop.child_token();
                volume
                    .facts
                    .lock()
                    .replicas
                    .entry(node.clone())
                    .or_default();
                let link = Link::new(volume, node, self.original.follow(node), stop.clone());
                self.all_senders.start(link)?;
                self.senders.insert(node.clone(), stop);
            }
        }
        Ok(())
    }

    fn mount(&self) -> Result<(), String> {
        let volume = &self.volume;
        volume.become_original()?;
        // A replica has holes where the image had zeros. Without the space it is still of use.
        let _ = volume.place.reserve(volume.options().size);
        release_watchdog(volume)?;
        let name = volume.name.clone();
        let failed = move |status| {
            error!(volume.name = %name, %status, "fencing process of a replicated volume failed");
        };
        let watchdog = std::fs::create_dir_all(&volume.context.sockets).and_then(|()| {
            Watchdog::start(&volume.watchdog_socket(), &volume.place.data(), failed)
        });
        let watchdog = watchdog.map_err(|error| format!("cannot start its watchdog: {error}"))?;
        let mut state = volume.state.lock();
        state.watchdog = Some(watchdog);
        state.update_watchdog();
        if !state.may_write() {
            drop(state);
            return release_watchdog(volume);
        }
        drop(state);
        self.original.mount()?;
        info!(volume.name = %volume.name, "replicated volume mounted, this node is its primary");
        Ok(())
    }

    /// Unmounts, and gives the volume to a node as soon as that has all of it.
    fn hand_over(&mut self, to: Option<&str>) -> Result<(), String> {
        let volume = &self.volume;
        let Some(at) = self.original.resting() else {
            self.original.rest()?;
            volume.notify.notify_all();
            return release_watchdog(volume);
        };
        let epoch = volume
            .state
            .lock()
            .lease_state
            .lease()
            .map_or(0, |it| it.epoch);
        let replicas = volume.replicas();
        if !self.is_noted(at) {
            // From here on it is as good as that replica, and need not be compared or set aside.
            let noted = ReplicaImage::at(&volume.place.dir()).confirm(Snapshot { epoch, at });
            noted.map_err(|error| error.to_string())?;
        }
        let has_all = |node: &&str| {
            let replica = replicas.get(*node);
            replica.is_some_and(|it| {
                it.snapshot_time == Some(at) && it.failure.is_none() && it.is_fresh
            })
        };
        if let Some(to) = to.filter(has_all).filter(|_| self.passed != Some(epoch)) {
            let mut state = volume.state.lock();
            let message = state.lease_state.hand_over(to);
            volume.save(&mut state)?;
            drop(state);
            // The lease's thread repeats it until the managers have received it.
            self.passed = Some(epoch);
            if let Some(Message::Change(request)) = message {
                volume.request(request);
            }
        }
        Ok(())
    }
}

impl Drop for Primary {
    fn drop(&mut self) {
        self.senders.values().for_each(CancellationToken::cancel);
        let mut facts = self.volume.facts.lock();
        // Without them the standby would be cleared, just when it has to take over.
        if !facts.disk.has_error() {
            facts.replicas.clear();
        }
        drop(facts);
        self.volume.notify.notify_all();
        self.original.close();
    }
}
