//! The thread that reconciles a volume's image with the replica set, and reports its state.

mod report;

use std::sync::Arc;
use std::time::Duration;

use skep_blocks::ReplicaImage;
use skep_engine::volume::{AsideReason, Gate};
use skep_lease::messages::VolumeAssignment;
use skep_lease::replica_set::has_changes_of_its_own;
use skep_lease::{Conversion, ConversionKind, ConversionProgress, ReplicaSet, STANDBY_TIMEOUT};
use skep_runtime::image_disk::watchdog;
use skep_supervisor::Degradation;
use tracing::warn;

use self::report::whereabouts;
use super::converter::Converter;
use super::growth::{GROWING, Growth};
use super::primary::Primary;
use super::receiver;
use super::sender::Senders;
use super::unmounting;
use super::volume::{AllVolumes, Volume};

/// Replicas grow old without an event, and what has failed is tried again.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);

/// The end of a local volume's last user is no event here, and the next task waits meanwhile.
const CONVERSION_INTERVAL: Duration = Duration::from_millis(100);

/// This node's role for a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Role {
    Primary,
    Replica,
    /// Its replica is not needed any more.
    Leaving,
    /// The volume is removed, with all that is in it.
    Removed,
    /// The swarm does not know of it, or this node has left the swarm.
    Stranger,
}

struct Reconciler<'a> {
    volume: &'a Arc<Volume>,
    senders: &'a Senders,
    primary: Option<Primary>,
    converter: Option<Converter>,
    growth: Growth,
    /// The role whose work is done, as long as nothing changes.
    settled: Option<Role>,
    /// Replicas that have been logged as lagging.
    behind: Vec<String>,
    /// Set while the volume fails on this node.
    failure: Option<Degradation>,
}

/// Runs until the volume is stopped, or no longer belongs to this node.
pub(super) fn run(volume: &Arc<Volume>, all: &AllVolumes, senders: &Senders) {
    let mut reconciler = Reconciler {
        volume,
        senders,
        primary: None,
        converter: None,
        growth: Growth::default(),
        settled: None,
        behind: Vec::new(),
        failure: None,
    };
    let (place, mut heard) = (&volume.place, 0);
    // Only a node that has written to an image has it without a snapshot time, regardless of the record.
    if place.is_placed()
        && place.image().exists()
        && ReplicaImage::at(&place.dir()).snapshot().is_none()
    {
        volume.state.lock().record.is_original = true;
    }
    while !volume.stop.is_cancelled() {
        let (role, assignment) = reconciler.role();
        let outcome = reconciler.step(role, &assignment);
        let problem = outcome.as_ref().err().cloned();
        place.set_gate(
            outcome.unwrap_or_else(|why| Err(format!("it is unavailable on this node: {why}"))),
        );
        reconciler.report(&assignment, problem);
        if volume.is_ending() && reconciler.is_ready_to_end() {
            volume.ready_to_end.cancel();
        }
        if reconciler.settled == Some(Role::Stranger) && retire(volume, all) {
            return;
        }
        let interval = match reconciler.converter {
            Some(_) => CONVERSION_INTERVAL,
            None => RECONCILE_INTERVAL,
        };
        volume.notify.wait(&mut heard, interval);
    }
    drop(reconciler);
    volume.state.lock().watchdog = None;
    place.forget();
}

/// Forgets a volume, unless the managers have listed it again.
fn retire(volume: &Volume, all: &AllVolumes) -> bool {
    let _turn = volume.context.listing.lock();
    let state = volume.state.lock();
    if state.is_listed {
        return false;
    }
    volume.stop.cancel();
    let _ = std::fs::remove_file(volume.record_file());
    drop(state);
    volume.place.forget();
    all.lock().remove(&volume.id);
    volume.ready_to_end.cancel();
    volume.notify.notify_all();
    true
}

impl Reconciler<'_> {
    fn role(&self) -> (Role, VolumeAssignment) {
        let state = self.volume.state.lock();
        let assignment = state.record.assignment.clone();
        let role = match () {
            () if !state.is_listed => Role::Stranger,
            () if assignment.is_removed => Role::Removed,
            () if state.lease_state.is_primary() => Role::Primary,
            () if assignment.replica_set.has(&self.volume.context.node) => Role::Replica,
            () if assignment
                .replica_set
                .member(&self.volume.context.node)
                .is_some() =>
            {
                Role::Leaving
            }
            () => Role::Stranger,
        };
        (role, assignment)
    }

    /// An error says why this node cannot have the volume.
    fn step(&mut self, role: Role, assignment: &VolumeAssignment) -> Result<Gate, String> {
        let volume = self.volume;
        if self.settled != Some(role) {
            self.settled = None;
            let round = volume.state.lock().round.take();
            round.inspect(|round| round.cancel());
        }
        let is_member = matches!(role, Role::Primary | Role::Replica);
        let conversion = assignment.replica_set.conversion.as_ref();
        let conversion = conversion.filter(|it| is_member && it.node == volume.context.node);
        if is_member && let Err(why) = place(volume, assignment, conversion) {
            if let Some(conversion) = conversion.filter(|it| !it.is_committed) {
                self.converter = Some(Converter::refused(conversion, why.clone()));
            }
            return Err(why);
        }
        if let Some(gate) = self.convert(role, assignment, conversion)? {
            return Ok(gate);
        }
        if role == Role::Primary {
            // Starting again would discard what is known of the replicas, and the standby would be cleared.
            if volume.facts.lock().disk.has_error() {
                return Ok(Err("its disk has failed".to_owned()));
            }
            let must_grow = self.growth.step(volume, &mut self.primary)?;
            let gate = self.hold(assignment)?;
            return Ok(if must_grow {
                Err(GROWING.to_owned())
            } else {
                gate
            });
        }
        self.growth = Growth::default();
        let facts = volume.facts.lock();
        let refusal = facts
            .refusal
            .as_ref()
            .map(|why| format!("; this node cannot receive it: {why}"));
        let gate = Err(whereabouts(&assignment.replica_set, facts.snapshot_time)
            + &refusal.unwrap_or_default());
        drop(facts);
        if self.settled.is_some() {
            return Ok(gate);
        }
        volume.place.set_gate(gate.clone());
        if volume.place.is_placed() {
            // No other node writes, so the task may shut down gracefully. In strict mode it could wait for a flush forever.
            let is_strict = super::flushing::mode(volume) == skep_lease::SyncMode::Strict;
            if !is_strict
                && volume.state.lock().lease_state.is_primary()
                && !volume.place.users().is_empty()
            {
                return Ok(gate);
            }
            self.primary = None;
            volume.facts.lock().replicas.clear();
            unmounting::unmount(volume)?;
            self.give_up(role, assignment)?;
        }
        if role == Role::Replica {
            volume.state.lock().round = Some(volume.stop.child_token());
        }
        self.settled = Some(role);
        Ok(gate)
    }

    /// Returns the gate if the conversion leaves nothing else to do.
    fn convert(
        &mut self,
        role: Role,
        assignment: &VolumeAssignment,
        conversion: Option<&Conversion>,
    ) -> Result<Option<Gate>, String> {
        let volume = self.volume;
        let closed = Err("it is being converted".to_owned());
        let active = conversion.filter(|it| it.failure.is_none());
        self.converter
            .take_if(|it| active.is_none_or(|active| active.id != it.id()));
        if let Some(conversion) = active {
            let start = || Converter::start(volume, conversion);
            let converter = self.converter.get_or_insert_with(start);
            if conversion.is_committed && role == Role::Primary {
                volume.place.set_gate(closed.clone());
                if !volume.place.users().is_empty() {
                    // The task that is stopping still needs its lease.
                    if self.primary.is_some() {
                        drop(self.hold(assignment)?);
                    }
                } else if converter.progress() == ConversionProgress::Copied {
                    (self.primary, self.growth) = Default::default();
                    unmounting::take_offline(volume)?;
                    converter.finish(volume, assignment)?;
                }
                return Ok(Some(closed));
            }
        }
        let is_idle = conversion.is_some() && !volume.place.is_placed()
            || active.is_some() && !assignment.replica_set.is_made;
        Ok(is_idle.then_some(closed))
    }

    fn hold(&mut self, assignment: &VolumeAssignment) -> Result<Gate, String> {
        let volume = self.volume;
        let mut primary = match self.primary.take() {
            Some(primary) => primary,
            None => {
                // An interrupted round has finished once the files are unlocked.
                drop(volume.files.lock());
                if !volume.place.image().exists() {
                    volume.facts.lock().has_image = false;
                    if assignment.replica_set.is_made {
                        return Err("its image is missing".to_owned());
                    }
                    let made = volume.place.make_image(volume.options().size);
                    made.map_err(|error| error.to_string())?;
                }
                volume.facts.lock().has_image = true;
                if !assignment.replica_set.is_made {
                    return Ok(Err("it is being created".to_owned()));
                }
                Primary::begin(volume, self.senders)?
            }
        };
        let gate = primary.step(assignment).inspect_err(|_| {
            // The disk may have failed since the last probe.
            volume.probe_disk();
            // Dropping `Primary` notifies this thread, and the next attempt would begin at once.
            std::thread::sleep(RECONCILE_INTERVAL);
        })?;
        self.primary = Some(primary);
        Ok(gate)
    }

    /// Turns the unmounted image into a replica or a local volume, or deletes it.
    fn give_up(&self, role: Role, assignment: &VolumeAssignment) -> Result<(), String> {
        let volume = self.volume;
        let _files = volume.files.lock();
        let replica = ReplicaImage::at(&volume.place.dir());
        let member = assignment.replica_set.member(&volume.context.node);
        let taken_at = member.and_then(|member| member.taken_at);
        let record = volume.state.lock().record.clone();
        let own = replica.snapshot().map(|snapshot| snapshot.at);
        let is_set_aside = match role {
            Role::Removed => false,
            Role::Stranger => {
                receiver::open(volume).map_err(|error| error.to_string())?;
                true
            }
            _ => record.is_original && has_changes_of_its_own(own, taken_at),
        };
        if is_set_aside && replica.image().exists() {
            let reason = if role == Role::Stranger {
                AsideReason::Left
            } else if record.is_synchronous && taken_at.is_some() {
                // A forced failover removes the old primary from the members, so this one went to the standby.
                AsideReason::LosslessFailover
            } else {
                AsideReason::LossyFailover
            };
            let name = volume.place.set_aside(volume.options().size, reason);
            let name = name.map_err(|error| error.to_string())?;
            warn!(volume.name = %name, "data of a replicated volume kept as a local volume: it may have unreplicated changes");
        }
        if is_set_aside || role != Role::Replica {
            replica.delete().map_err(|error| error.to_string())?;
        }
        if role == Role::Removed {
            let kept = volume
                .place
                .dir()
                .join(skep_lease::messages::OVERWRITTEN_DIR);
            skep_files::ignore_not_found(std::fs::remove_dir_all(kept))
                .map_err(|error| error.to_string())?;
        }
        let mut state = volume.state.lock();
        state.record.is_original = false;
        // A full disk must not keep a replica from being deleted.
        volume.save(&mut state).or_else(|why| match role {
            Role::Replica => Err(why),
            _ => Ok(()),
        })?;
        drop(state);
        receiver::open(volume).map_err(|error| error.to_string())?;
        let mut facts = volume.facts.lock();
        (facts.has_image, facts.refusal) = (replica.image().exists(), None);
        Ok(())
    }

    fn is_ready_to_end(&self) -> bool {
        if let Some(primary) = &self.primary {
            return primary.is_ready_to_end();
        }
        let state = self.volume.state.lock();
        let is_relied_on = state
            .heard
            .is_some_and(|at| watchdog::now() < at + STANDBY_TIMEOUT);
        state.record.assignment.replica_set.standby() != Some(&self.volume.context.node)
            || !is_relied_on
    }
}

fn has_lost_primary(replica_set: &ReplicaSet) -> bool {
    replica_set.primary().is_some_and(|it| !replica_set.has(it))
}

/// Gives the volume a record on this node, except where that of a local volume is needed for a conversion.
fn place(
    volume: &Volume,
    assignment: &VolumeAssignment,
    conversion: Option<&Conversion>,
) -> Result<(), String> {
    let (place, superseded) = (&volume.place, &assignment.replica_set.superseded);
    let placed = match place.has_local_namesake() {
        _ if conversion.is_some_and(Conversion::changes_driver) => Ok(()),
        true if conversion
            .is_some_and(|it| it.kind == ConversionKind::Promote(volume.name.clone())) =>
        {
            Ok(())
        }
        true if superseded.contains(&volume.context.node) => place.displace_local(assignment),
        true if has_lost_primary(&assignment.replica_set) => {
            return Err(
                "it has a local volume with this name: `skep volume promote` continues with that"
                    .to_owned(),
            );
        }
        true if assignment.replica_set.is_made
            && assignment.replica_set.primary() == Some(&volume.context.node) =>
        {
            return Err("it has a local volume with this name: if that was converted after the swarm's backup, deploy \
                        with the driver local again".to_owned());
        }
        _ => place.place(assignment),
    };
    placed.map_err(|error| error.to_string())
}
