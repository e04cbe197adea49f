//! The thread that reconciles a volume's image with the replica set, and reports its state.

use std::sync::Arc;
use std::time::Duration;

use skep_blocks::ReplicaImage;
use skep_engine::volume::Gate;
use skep_lease::messages::{Report, Reports, VolumeAssignment};
use skep_lease::replica_set::has_changes_of_its_own;
use skep_lease::{ReplicaSet, STANDBY_TIMEOUT, status};
use skep_runtime::image_disk::watchdog;
use skep_supervisor::Degradation;
use tracing::{error, info, warn};

use super::context::wall_clock;
use super::primary::{self, Primary};
use super::receiver;
use super::sender::Senders;
use super::volume::{AllVolumes, Volume};

/// Replicas grow old without an event, and what has failed is tried again.
const RECONCILE_INTERVAL: Duration = Duration::from_secs(1);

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
        volume.notify.wait(&mut heard, RECONCILE_INTERVAL);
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
        if matches!(role, Role::Primary | Role::Replica) {
            volume
                .place
                .place(assignment)
                .map_err(|it| it.to_string())?;
        }
        if role == Role::Primary {
            // Starting again would discard what is known of the replicas, and the standby would be cleared.
            if volume.facts.lock().disk.has_error() {
                return Ok(Err("its disk has failed".to_owned()));
            }
            return self.hold(assignment);
        }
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
            // No other node writes, so the task may shut down gracefully.
            if volume.state.lock().lease_state.is_primary() && !volume.place.users().is_empty() {
                return Ok(gate);
            }
            self.primary = None;
            primary::unmount(volume)?;
            self.give_up(role, assignment)?;
        }
        if role == Role::Replica {
            volume.state.lock().round = Some(volume.stop.child_token());
        }
        self.settled = Some(role);
        Ok(gate)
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
                    let made = volume.place.make_image(volume.options.size);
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
        let is_original = volume.state.lock().record.is_original;
        let own = replica.snapshot().map(|snapshot| snapshot.at);
        let is_set_aside = match role {
            Role::Removed => false,
            Role::Stranger => {
                receiver::open(volume).map_err(|error| error.to_string())?;
                true
            }
            _ => is_original && has_changes_of_its_own(own, taken_at),
        };
        if is_set_aside && replica.image().exists() {
            let name = volume.place.set_aside(volume.options.size);
            let name = name.map_err(|error| error.to_string())?;
            warn!(volume.name = %name, "data of a replicated volume kept as a local volume: it may have unreplicated changes");
        }
        if is_set_aside || role != Role::Replica {
            replica.delete().map_err(|error| error.to_string())?;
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

    /// Reports the state to the managers, the log, and `volume inspect` on this node.
    fn report(&mut self, assignment: &VolumeAssignment, problem: Option<String>) {
        let volume = self.volume;
        let (replicas, set_aside) = (volume.replicas(), volume.place.all_set_aside());
        let lease = volume.state.lock().lease_state.lease().cloned();
        let grows = self.primary.is_some() && volume.options.size.is_none();
        let full = || (grows && !volume.has_space(0)).then(|| "its disk is full".to_owned());
        let disk_failure = volume.disk_failure();
        let problem = disk_failure.clone().or(problem).or_else(full);
        let facts = volume.facts.lock();
        let report = Report {
            lease,
            has_image: facts.has_image && disk_failure.is_none(),
            snapshot_time: facts.snapshot_time,
            problem: problem.or_else(|| facts.refusal.clone()),
            is_gone: matches!(self.settled, Some(Role::Leaving | Role::Removed)),
            set_aside,
            replicas,
        };
        drop(facts);
        let reports = Reports::from([(volume.context.node.clone(), report.clone())]);
        let (replica_set, name) = (&assignment.replica_set, &volume.name);
        let mut shown = status::of(replica_set, volume.options.copies, &reports, wall_clock());
        if let Some(shown) = shown.as_object_mut().filter(|_| self.primary.is_none()) {
            // Only the primary and the managers know of all replicas.
            shown.remove("Problem");
        }
        // Backups read this.
        let siblings: Vec<String> = volume.siblings().iter().map(|it| it.name.clone()).collect();
        if !siblings.is_empty() {
            shown["Siblings"] = siblings.into();
        }
        volume.place.set_status(shown);
        for (node, replica) in report
            .replicas
            .iter()
            .filter(|(_, it)| it.snapshot_time.is_some())
        {
            let error = replica
                .failure
                .as_deref()
                .unwrap_or("replication is too slow");
            match (
                replica.is_fresh,
                self.behind.iter().position(|it| it == node),
            ) {
                (false, None) => {
                    warn!(volume.name = %name, node.id = %node, %error, "replica exceeds the maximum lag, the volume cannot fail over to it");
                    self.behind.push(node.clone());
                }
                (true, Some(at)) => {
                    info!(volume.name = %name, node.id = %node, "replica is up to date again");
                    self.behind.remove(at);
                }
                _ => {}
            }
        }
        let before = volume.report.lock().replace(report.clone());
        if before.as_ref() != Some(&report) {
            volume.context.news.notify_one();
        }
        let told = before.and_then(|before| before.problem);
        if report.problem != told || report.problem.is_some() != self.failure.is_some() {
            self.failure = report.problem.map(|error| {
                error!(volume.name = %name, %error, "volume replication failed on this node");
                volume
                    .context
                    .status
                    .degrade(format!("volume {name}: {error}"))
            });
        }
    }
}

/// Why a task cannot mount the volume on a node that is not its primary.
fn whereabouts(replica_set: &ReplicaSet, snapshot_time: Option<u64>) -> String {
    let primary = replica_set
        .primary()
        .and_then(|primary| replica_set.member(primary));
    let Some(primary) = primary.filter(|primary| !primary.is_leaving) else {
        return "its primary has left the swarm, and no replica has replaced it".to_owned();
    };
    let host = &primary.host;
    if !primary.is_down
        && replica_set
            .wanted
            .as_ref()
            .is_none_or(|it| *it == primary.node)
    {
        return format!("this node has a replica, and the primary is {host}");
    }
    if !primary.is_down {
        return format!("it is being handed over from {host}");
    }
    if let Some(standby) = replica_set.standby() {
        return format!(
            "primary {host} is down; waiting for the failover to {}",
            replica_set.host(standby)
        );
    }
    let own = snapshot_time
        .map(|snapshot_time| format!(" (this one is as of {})", status::time(snapshot_time)));
    format!(
        "primary {host} is down, and no replica is known to be within the maximum lag{}. \
         Bring {host} back, or continue with the newest replica: docker node rm {host}",
        own.unwrap_or_default()
    )
}
