//! A worker's replicated volumes. The lease state machine is the real one; replication takes one step.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_lease::messages::{Assignments, NodeMessage, ReplicaReport, Report};
use skep_lease::{LeaseState, Message, ReplicaSet, Saved, Writing};
use skep_objects::swarmkit::Task;

/// All complete replicas report this time, so none is preferred for being newer.
const SNAPSHOT_TIME: Option<u64> = Some(1);

pub struct Replicas {
    node: &'static str,
    volumes: BTreeMap<String, Replica>,
}

struct Replica {
    set: ReplicaSet,
    lease: LeaseState,
    has_data: bool,
    /// On the primary: the nodes that it has replicated to in the last step.
    fresh: Vec<&'static str>,
    /// The node that it asks for a grant in this step, and the epoch.
    ask: Option<(String, u64)>,
    reported: Option<Report>,
}

impl Replicas {
    pub fn new(node: &'static str) -> Self {
        let volumes = BTreeMap::new();
        Self { node, volumes }
    }

    pub fn assign(&mut self, all: Assignments, now: Duration) {
        self.volumes
            .retain(|id, _| all.volumes.iter().any(|it| it.id == *id));
        for volume in all.volumes {
            let replica = self.volumes.entry(volume.id).or_insert_with(|| Replica {
                set: ReplicaSet::default(),
                lease: LeaseState::new(self.node, Saved::default(), now),
                has_data: false,
                fresh: Vec::new(),
                ask: None,
                reported: None,
            });
            replica.set = volume.replica_set;
            if let Some(lease) = &replica.set.lease {
                replica.lease.learn(lease);
            }
            replica.has_data |= replica.lease.is_primary() && !replica.set.is_made;
            replica.has_data &= replica.set.has(self.node);
        }
    }

    pub fn forget_reports(&mut self) {
        self.volumes.values_mut().for_each(|it| it.reported = None);
    }

    pub fn can_run(&self, task: &Task, now: Duration) -> bool {
        let mut replicas = task.volumes.iter().map(|it| self.volumes.get(&it.id));
        replicas.all(|it| it.is_some_and(|it| it.can_write(now)))
    }

    /// Returns the messages for the leader.
    pub fn step(&mut self, now: Duration) -> Vec<NodeMessage> {
        let mut messages = Vec::new();
        for (id, replica) in &mut self.volumes {
            let report = replica.report(self.node);
            let fresh = std::mem::take(&mut replica.fresh);
            let mut due = replica
                .lease
                .tick(fresh.first().copied(), replica.has_data, now);
            if let Some(to) = replica
                .set
                .wanted
                .as_deref()
                .filter(|it| fresh.contains(it))
            {
                due.extend(replica.lease.hand_over(to));
            }
            replica.ask = None;
            for message in due {
                match message {
                    Message::Ask { to, epoch } => replica.ask = Some((to, epoch)),
                    Message::Change(request) => messages.push(NodeMessage::Change {
                        volume: id.clone(),
                        request,
                        snapshot_time: report.snapshot_time,
                    }),
                }
            }
            if replica.reported.as_ref() != Some(&report) {
                replica.reported = Some(report.clone());
                let (volume, report) = (id.clone(), Box::new(report));
                messages.push(NodeMessage::Report { volume, report });
            }
        }
        messages
    }
}

impl Replica {
    fn can_write(&self, now: Duration) -> bool {
        self.set.is_made && self.lease.writing(now) != Writing::Forbidden
    }

    fn report(&self, node: &str) -> Report {
        let fresh = ReplicaReport {
            snapshot_time: SNAPSHOT_TIME,
            is_fresh: true,
            ..ReplicaReport::default()
        };
        Report {
            lease: self.lease.lease().cloned(),
            has_image: self.has_data,
            snapshot_time: SNAPSHOT_TIME.filter(|_| self.has_data),
            is_gone: !self.set.has(node),
            replicas: self
                .fresh
                .iter()
                .map(|it| (it.to_string(), fresh.clone()))
                .collect(),
            ..Report::default()
        }
    }
}

/// Passes data and grants between workers that reach each other.
pub fn exchange(mut workers: Vec<&mut Replicas>, now: Duration) {
    for _ in 0..workers.len() {
        workers.rotate_left(1);
        let (from, others) = workers.split_first_mut().unwrap();
        for (id, primary) in from.volumes.iter_mut().filter(|it| it.1.lease.is_primary()) {
            for to in others.iter_mut().filter(|it| primary.set.has(it.node)) {
                let Some(replica) = to.volumes.get_mut(id) else {
                    continue;
                };
                replica.has_data = true;
                primary.fresh.push(to.node);
                if let Some((_, epoch)) = primary.ask.take_if(|it| it.0 == to.node)
                    && replica.lease.grant(from.node, epoch, now)
                {
                    primary.lease.granted(to.node, epoch, now);
                }
            }
        }
    }
}

/// At most one worker may write to a volume, and that one has its data.
pub fn assert_one_writer<'a>(workers: impl Iterator<Item = &'a Replicas>, now: Duration) {
    let mut written = BTreeSet::new();
    for (id, replica) in workers.flat_map(|it| &it.volumes) {
        if replica.can_write(now) {
            assert!(written.insert(id), "two primaries: {:?}", replica.set);
            assert!(
                replica.has_data,
                "a primary without data: {:?}",
                replica.set
            );
        }
    }
}
