//! What the reconciler says about a volume: to the managers, in the log, and to tasks that wait.

use std::path::Path;

use rustix::fs::{Mode, OFlags};
use skep_lease::messages::{Report, Reports, VolumeAssignment};
use skep_lease::{ReplicaSet, status};
use tracing::{error, info, warn};

use super::{Reconciler, Role};
use crate::context::wall_clock;
use crate::primary::Primary;

impl Reconciler<'_> {
    /// Reports the state to the managers, the log, and `volume inspect` on this node.
    pub(super) fn report(&mut self, assignment: &VolumeAssignment, problem: Option<String>) {
        let volume = self.volume;
        let (mut replicas, set_aside) = (volume.replicas(), volume.place.all_set_aside());
        for (node, replica) in &mut replicas {
            replica.scrub = volume
                .state
                .lock()
                .record
                .scrubs
                .get(node)
                .copied()
                .unwrap_or_default();
        }
        let lease = volume.state.lock().lease_state.lease().cloned();
        let grows = self.primary.is_some() && volume.options().size.is_none();
        let full =
            || (grows && !volume.has_space_for_changes(0)).then(|| "its disk is full".to_owned());
        let disk_failure = volume.disk_failure();
        let problem = disk_failure.clone().or(problem).or_else(full);
        let problem = problem.or_else(|| self.growth.problem.clone());
        let converter = self.converter.as_mut();
        let conversion = converter.map(|it| (it.id().to_owned(), it.progress()));
        let used_percent = self.primary.as_ref().and_then(Primary::used_percent);
        let dialer = volume.context.identity.dialer();
        let is_cut_off =
            !replicas.is_empty() && replicas.keys().all(|node| dialer.is_relayed(node));
        let can_be_synchronous = volume.options().leaves_sync_open
            && !is_cut_off
            && takes_direct_io(&volume.place.image());
        let facts = volume.facts.lock();
        let report = Report {
            lease,
            used_percent,
            has_image: facts.has_image && disk_failure.is_none(),
            image_bytes: self.primary.as_ref().map(Primary::image_bytes),
            snapshot_time: facts.snapshot_time,
            snapshot_id: facts.group_snapshot.or(facts.snapshot_time),
            problem: problem.or_else(|| facts.refusal.clone()),
            is_gone: matches!(self.settled, Some(Role::Leaving | Role::Removed)),
            can_be_synchronous,
            set_aside,
            replicas,
            conversion,
        };
        drop(facts);
        let reports = Reports::from([(volume.context.node.clone(), report.clone())]);
        let (replica_set, name) = (&assignment.replica_set, &volume.name);
        let mut shown = status::of(replica_set, volume.options().copies, &reports, wall_clock());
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
        self.log_lag(&report);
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

    fn log_lag(&mut self, report: &Report) {
        let name = &self.volume.name;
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
    }
}

/// Why a task cannot mount the volume on a node that is not its primary.
pub(super) fn whereabouts(replica_set: &ReplicaSet, snapshot_time: Option<u64>) -> String {
    let primary = replica_set
        .primary()
        .and_then(|primary| replica_set.member(primary));
    let Some(primary) = primary.filter(|primary| !primary.is_leaving) else {
        return "its primary has left the swarm, and no replica has replaced it: see `skep volume promote`".to_owned();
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
         Bring {host} back, or make sure that it is off and continue with the newest replica: docker node rm {host}",
        own.unwrap_or_default()
    )
}

fn takes_direct_io(image: &Path) -> bool {
    rustix::fs::open(image, OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty()).is_ok()
}
