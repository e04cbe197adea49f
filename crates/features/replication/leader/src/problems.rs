//! The volumes whose replication has a problem, for the swarm's list of problems.

use std::time::Duration;

use skep_lease::messages::Reports;
use skep_lease::{ReplicaSet, SyncMode, VolumeRecord as _, replica_set, status};
use skep_objects::problems::{Level, Problem};
use skep_objects::swarmkit::Volume;
use tokio::time::Instant;

use crate::{ReplicatedVolumes, inventory, read, risks};

/// Replicas are behind for a moment after every handover, and unknown after an election.
const GRACE: Duration = Duration::from_secs(5);

/// The mode of a synchronous volume that is mounted and has no standby.
fn mode_without_standby(volume: &Volume, reports: &Reports) -> Option<SyncMode> {
    let (replica_set, _) = read(volume).filter(|(it, _)| it.standby().is_none())?;
    let primary = replica_set
        .member(replica_set.primary()?)
        .filter(|it| !it.is_down)?;
    reports.get(&primary.node)?.used_percent?;
    Some(replica_set::options_of(volume)?.sync).filter(|it| *it != SyncMode::Off)
}

/// The problem of a volume's replicas, with its effect on synchronous commits.
pub(crate) fn describe(volume: &Volume, reports: &Reports) -> Option<String> {
    let (replica_set, copies) = read(volume)?;
    let why = status::problem(&replica_set, copies, reports);
    let effect = match mode_without_standby(volume, reports) {
        None => return why,
        Some(SyncMode::Strict) => {
            "commits wait for a replica, unless sync=strict is changed to sync=true"
        }
        Some(_) => "commits are on one disk only",
    };
    let replicas = &reports.get(replica_set.primary()?)?.replicas;
    let mut members = replica_set.members.iter();
    let relayed = members.find(|member| {
        replicas
            .get(&member.node)
            .is_some_and(|replica| replica.is_relayed)
    });
    let relayed = relayed.map(|member| {
        format!(
            "the path to {} is relayed, and so it cannot be the standby",
            member.host
        )
    });
    let why = why.or(relayed);
    Some(format!(
        "{}; {effect}",
        why.as_deref().unwrap_or("no replica is the standby yet")
    ))
}

/// Everything else leaves such a volume as it is, so this is its only problem.
fn unreadable(volume: &Volume) -> Option<Problem> {
    let why = ReplicaSet::of(volume).err()?.to_string();
    Some(risks::about(
        volume,
        Level::Bad,
        "state",
        "cannot fail over",
        why,
    ))
}

impl ReplicatedVolumes {
    fn problem(&self, id: &str) -> Option<Problem> {
        let view = self.store.view();
        let volume = view.volume(id).filter(|volume| !volume.pending_delete)?;
        let ((replica_set, _), reports) = (read(volume)?, self.reports(id));
        let problem = describe(volume, &reports);
        let is_blocked = mode_without_standby(volume, &reports) == Some(SyncMode::Strict);
        let (what, why, level) = match (inventory::blocker(&view, id), problem) {
            (Some(why), _) => ("waits for a node", why, Level::Bad),
            (None, Some(why)) if is_blocked => ("accepts no commits", why, Level::Bad),
            (None, Some(why)) => match status::is_first_copy(&replica_set, &reports) {
                true => ("is not fully replicated", why, Level::Odd),
                false => ("is not fully replicated", why, Level::Bad),
            },
            (None, None) => return None,
        };
        Some(risks::about(volume, level, "", what, why))
    }

    /// Notes when a volume's problem has begun. To be called after each change of its state or reports.
    pub(crate) fn note_problem(&self, id: &str) {
        let has_problem = self.problem(id).is_some();
        let since = &mut self.heard.lock().problems_since;
        if has_problem {
            since.entry(id.to_owned()).or_insert_with(Instant::now);
        } else {
            since.remove(id);
        }
    }

    pub(crate) fn problems(&self) -> Vec<Problem> {
        let all = self.heard.lock().problems_since.clone();
        let lasting = all.iter().filter(|(_, since)| since.elapsed() >= GRACE);
        let mut found: Vec<_> = lasting.filter_map(|(id, _)| self.problem(id)).collect();
        let view = self.store.view();
        for volume in view.volumes().filter(|it| !it.pending_delete) {
            found.extend(unreadable(volume));
            let Some((replica_set, copies)) = read(volume) else {
                continue;
            };
            if let Some(report) = replica_set
                .primary()
                .and_then(|it| self.reports(&volume.id).remove(it))
            {
                found.extend(risks::nearly_full(volume, &report));
                found.extend(risks::damage(volume, &replica_set, &report));
            }
            found.extend(risks::awaited_sync(
                &view,
                volume,
                &replica_set,
                &self.reports(&volume.id),
            ));
            if copies > 1 && replica_set.is_made && !all.contains_key(&volume.id) {
                found.extend(risks::of_failover(&view, volume, &replica_set));
            }
        }
        let heard = self.heard.lock();
        let lost = heard.lost_writes.iter();
        found.extend(lost.filter_map(|(node, names)| risks::lost_writes(view.node(node)?, names)));
        found
    }
}

#[cfg(test)]
mod tests {
    use skep_manager::volumes::replicated::tests::undecodable_volume;

    use super::*;

    #[test]
    fn a_state_that_cannot_be_decoded_is_a_problem() {
        assert!(unreadable(&undecodable_volume()).unwrap().needs_operator());
    }
}
