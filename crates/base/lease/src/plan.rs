//! The next replica set of a replicated volume. A pure function.

use std::net::SocketAddr;

use crate::messages::{Report, Reports};
use crate::{ConversionKind, Lease, Member, ReplicaSet, Request, status};

/// Members beyond the number of replicas. Where that many cannot have the volume, more would not help.
const MOST_SPARE: usize = 2;

/// A node's state, as far as it matters for replica placement.
#[derive(Debug, Clone, Default)]
pub struct NodeFacts {
    pub host: String,
    /// None if this leader has not heard of it.
    pub addr: Option<SocketAddr>,
    pub architecture: String,
    pub is_down: bool,
    pub is_drained: bool,
    /// It has been down or drained for long, or cannot have replicated volumes any more.
    pub is_spent: bool,
}

/// The swarm's state as it concerns a volume.
pub trait Surroundings {
    /// None for a node that was removed.
    fn node(&self, id: &str) -> Option<NodeFacts>;
    /// The best node for one more replica.
    fn spare(&self, replica_set: &ReplicaSet) -> Option<String>;
    /// Whether a node has the other volumes of the consistency group, from the same time as its replica of this one.
    /// None while it has not reported all of them.
    fn has_siblings(&self, replica_set: &ReplicaSet, node: &str, own: &Report) -> Option<bool>;
}

pub struct Situation<'a> {
    pub copies: usize,
    pub is_removed: bool,
    /// The task that is to run with the volume, and its node.
    pub task: Option<(&'a str, &'a str)>,
    pub reports: &'a Reports,
    /// Nodes with a replica of another volume of the consistency group. This volume's replicas go to the first of them.
    pub shared: &'a [String],
    pub swarm: &'a dyn Surroundings,
}

impl std::fmt::Debug for Situation<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Situation")
    }
}

impl Situation<'_> {
    /// None when the volume is removed, and no node has anything of it.
    pub fn next(&self, mut replica_set: ReplicaSet) -> Option<ReplicaSet> {
        self.catch_up(&mut replica_set);
        self.follow_nodes(&mut replica_set);
        if self.is_removed {
            let is_now_local = replica_set.converting().is_some_and(|it| it.is_committed);
            let members = &mut replica_set.members;
            members.retain(|it| self.swarm.node(&it.node).is_some() && !self.is_gone(it));
            // The task waits for this removal. Such a node sets its replica aside later.
            members.retain(|it| !(is_now_local && (it.is_down || it.failure.is_some())));
            return (!replica_set.members.is_empty()).then_some(replica_set);
        }
        if !self.follow_conversion(&mut replica_set) {
            self.follow_task(&mut replica_set);
        }
        self.replace_removed_primary(&mut replica_set);
        let primary = replica_set
            .primary()
            .and_then(|primary| replica_set.member(primary));
        if replica_set.is_made && primary.is_some_and(|it| !it.is_down && !it.is_leaving) {
            self.keep_count(&mut replica_set);
        }
        if replica_set
            .standby()
            .is_some_and(|standby| !replica_set.has(standby))
        {
            bump_epoch(&mut replica_set);
        }
        let task = self
            .task
            .filter(|(_, node)| replica_set.primary() == Some(node));
        if let (Some(failover), Some((task, _))) = (&mut replica_set.failover, task) {
            failover.task.get_or_insert_with(|| task.to_owned());
        }
        Some(replica_set)
    }

    fn is_gone(&self, member: &Member) -> bool {
        self.reports.get(&member.node).is_some_and(|it| it.is_gone)
    }

    /// Adopts a lease that is newer than the backup from which the managers were restored.
    fn catch_up(&self, replica_set: &mut ReplicaSet) {
        let mut known = self.reports.values().filter_map(|it| it.lease.as_ref());
        let epoch = replica_set.lease.as_ref().map_or(0, |lease| lease.epoch);
        let newest = known.clone().max_by_key(|lease| lease.epoch);
        if let Some(lease) = newest.filter(|lease| lease.epoch > epoch) {
            self.add(replica_set, &lease.primary);
            replica_set.lease = Some(lease.clone());
            replica_set.is_made = true;
        }
        // The old managers and the restored ones may have used the same epoch, and nodes accept only a higher one.
        let stored = replica_set.lease.as_ref();
        if stored.is_some_and(|stored| known.any(|it| it.epoch == stored.epoch && it != stored)) {
            bump_epoch(replica_set);
        }
    }

    fn follow_nodes(&self, replica_set: &mut ReplicaSet) {
        let primary = replica_set.primary().map(str::to_owned);
        replica_set.members.retain_mut(|member| {
            let is_primary = primary.as_ref() == Some(&member.node);
            let Some(node) = self.swarm.node(&member.node) else {
                (member.is_down, member.is_leaving) = (true, true);
                return is_primary;
            };
            (member.host, member.is_down) = (node.host, node.is_down);
            member.addr = node.addr.or(member.addr);
            // A new leader has no reports yet.
            if let Some(report) = self.reports.get(&member.node) {
                if is_primary && report.image_bytes.is_some() {
                    replica_set.image_bytes = report.image_bytes;
                }
                let problem = report.problem.clone();
                member.failure = problem.map(|why| member.failure.take().unwrap_or(why));
            }
            !(member.is_leaving && self.is_gone(member))
        });
    }

    fn add(&self, replica_set: &mut ReplicaSet, id: &str) {
        let Some(node) = self.swarm.node(id) else {
            return;
        };
        match replica_set.members.iter_mut().find(|it| it.node == id) {
            Some(member) => member.is_leaving = false,
            None => replica_set.members.push(Member {
                node: id.to_owned(),
                host: node.host,
                addr: node.addr,
                is_down: node.is_down,
                ..Member::default()
            }),
        }
    }

    /// Returns whether a conversion, and not the task, decides on the primary.
    fn follow_conversion(&self, replica_set: &mut ReplicaSet) -> bool {
        let Some(conversion) = replica_set.converting().cloned() else {
            // The data of a failed conversion is still in the local volume, so no node may begin with an empty one.
            let failed = replica_set.conversion.as_ref();
            return failed.is_some_and(|it| it.kind == ConversionKind::ToReplicated);
        };
        let node = conversion.node.as_str();
        self.add(replica_set, node);
        if replica_set.is_made && !conversion.is_committed {
            return false;
        }
        replica_set.wanted = Some(node.to_owned());
        match &replica_set.lease {
            None => replica_set.lease = Some(Lease::first(node)),
            Some(lease) if lease.primary == node => {}
            Some(lease) if !replica_set.is_made || self.swarm.node(&lease.primary).is_none() => {
                let (before, next) = (lease.primary.clone(), lease.given_up(node));
                replica_set.lease = Some(next);
                let is_kept = self.swarm.node(&before).is_some();
                let members = &mut replica_set.members;
                members.retain(|it| is_kept || it.node != before);
            }
            // The primary hands it over.
            Some(_) => {}
        }
        true
    }

    fn follow_task(&self, replica_set: &mut ReplicaSet) {
        let task = self.task.map(|(_, node)| node);
        let task = task.and_then(|id| Some((id, self.swarm.node(id)?)));
        let Some((id, node)) = task else {
            replica_set.wanted = self.refuge(replica_set);
            return;
        };
        self.add(replica_set, id);
        replica_set.wanted = Some(id.to_owned());
        if !replica_set.is_made && replica_set.primary() != Some(id) {
            // Nothing has been written yet, so any node can be the first primary.
            let epoch = replica_set.lease.as_ref().map_or(0, |lease| lease.epoch) + 1;
            replica_set.lease = Some(Lease {
                epoch,
                ..Lease::first(id)
            });
        }
        if !replica_set.is_made && self.reports.get(id).is_some_and(|it| it.has_image) {
            (replica_set.is_made, replica_set.architecture) = (true, node.architecture);
        }
    }

    /// The next primary of a volume without a task, when its node is drained and may soon be shut down.
    fn refuge(&self, replica_set: &ReplicaSet) -> Option<String> {
        let is_drained = |id: &str| self.swarm.node(id).is_none_or(|node| node.is_drained);
        replica_set
            .primary()
            .filter(|primary| is_drained(primary))?;
        let mut members = replica_set.members.iter();
        let refuge = members.find(|it| self.is_good(replica_set, it) && !is_drained(&it.node));
        refuge.map(|member| member.node.clone())
    }

    /// Removing the primary from the swarm declares it permanently lost: fails over to the newest replica, however old.
    fn replace_removed_primary(&self, replica_set: &mut ReplicaSet) {
        let lease = replica_set.lease.clone();
        let Some(lease) = lease.filter(|lease| self.swarm.node(&lease.primary).is_none()) else {
            return;
        };
        let up = replica_set.members.iter().filter(|member| !member.is_down);
        // A node that has not reported yet may have the newest.
        let reports: Option<Vec<_>> = up
            .filter(|member| !member.is_leaving)
            .map(|Member { node, .. }| {
                let report = self.reports.get(node)?;
                let is_usable = self.swarm.has_siblings(replica_set, node, report)?;
                Some((node, report.snapshot_time.filter(|_| is_usable)))
            })
            .collect();
        let copies = reports.into_iter().flatten();
        let copies = copies.filter_map(|(node, at)| Some((node, at?)));
        // Only the standby knows how long the primary may still write.
        let best = copies.max_by_key(|(node, at)| (lease.standby.as_ref() == Some(node), *at));
        if let Some((next, at)) = best.map(|(node, at)| (lease.given_up(node), at)) {
            replica_set.set_lease(next, Some(at));
            replica_set
                .members
                .retain(|member| member.node != lease.primary);
        }
    }

    /// Whether a member is worth waiting for.
    fn is_fit(&self, member: &Member) -> bool {
        let report = self.reports.get(&member.node);
        let mut replicas = self
            .reports
            .values()
            .filter_map(|report| report.replicas.get(&member.node));
        !member.is_leaving
            && !replicas.any(|replica| replica.is_relayed)
            && report.is_none_or(|report| report.problem.is_none())
            && self.swarm.node(&member.node).is_some_and(|it| !it.is_spent)
    }

    /// Whether a member has a replica that the volume can rely on.
    fn is_good(&self, replica_set: &ReplicaSet, member: &Member) -> bool {
        let has_replica = self
            .reports
            .get(&member.node)
            .is_some_and(|it| it.snapshot_time.is_some());
        let is_fresh = status::is_fresh(replica_set, &member.node, self.reports);
        self.is_fit(member) && !member.is_down && has_replica && is_fresh
    }

    /// Adds missing replicas. A replica is removed only when enough others are up to date.
    fn keep_count(&self, replica_set: &mut ReplicaSet) {
        let primary = replica_set.primary().unwrap_or_default().to_owned();
        let shared = self.shared.iter().filter(|node| **node != primary);
        let shared: Vec<&String> = shared.take(self.copies - 1).collect();
        for node in &shared {
            if replica_set.member(node).is_none() {
                self.add(replica_set, node);
            }
        }
        loop {
            let staying = replica_set.members.iter().filter(|it| !it.is_leaving);
            let fit = staying
                .clone()
                .filter(|it| it.node == primary || self.is_fit(it));
            if fit.count() >= self.copies || staying.count() >= self.copies + MOST_SPARE {
                break;
            }
            let Some(spare) = self.swarm.spare(replica_set) else {
                break;
            };
            self.add(replica_set, &spare);
        }
        let good = replica_set
            .members
            .iter()
            .filter(|it| self.is_good(replica_set, it));
        let mut good: Vec<String> = good.map(|member| member.node.clone()).collect();
        good.retain(|node| *node != primary);
        let is_moving = replica_set
            .wanted
            .as_ref()
            .is_some_and(|node| *node != primary);
        let awaits_shared = shared.iter().any(|node| !good.contains(node));
        let is_converting = replica_set.converting().is_some();
        if is_moving || is_converting || awaits_shared || good.len() + 1 < self.copies {
            return;
        }
        good.sort_by_key(|node| {
            let is_drained = self.swarm.node(node).is_none_or(|it| it.is_drained);
            (
                !shared.contains(&node),
                is_drained,
                replica_set.standby() != Some(node),
            )
        });
        good.truncate(self.copies - 1);
        let mut has_dropped = false;
        for member in replica_set.members.iter_mut().filter(|it| !it.is_leaving) {
            // The scheduler knows only of members that have failed, and would choose that node again.
            let is_remembered = self.task.is_none() && member.failure.is_some();
            member.is_leaving =
                member.node != primary && !good.contains(&member.node) && !is_remembered;
            has_dropped |= member.is_leaving;
        }
        if has_dropped {
            // A request to hand the volume over to such a node may be in flight.
            bump_epoch(replica_set);
        }
    }
}

/// Clears the standby and increments the epoch, which invalidates all requests in flight.
pub fn bump_epoch(replica_set: &mut ReplicaSet) {
    let lease = replica_set.lease.as_ref();
    replica_set.lease = lease.and_then(|lease| lease.after(&lease.primary, &Request::ClearStandby));
}
