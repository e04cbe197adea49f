//! The problems of the swarm, derived from a manager's store and the status of the features.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::TaskRow;
use skep_objects::labels::mistakes;
use skep_objects::problems::{Level, NodeFacts, Problem, ServiceFacts, Subject, problems};
use skep_objects::skep_v1::NodeLoad;
use skep_objects::swarmkit::{Node, Service, Task};
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, View};

use crate::address_problems;
use crate::data_location::data_move::DataMove;
use crate::data_location::slot::DataSlot;
use crate::data_location::waiting::way_out;
use crate::engines::Engines;
use crate::image_records::{HeldBackImages, KeptImages};
use crate::orchestrator::Hold;
use crate::orchestrator::rebalance::RebalanceRequest;
use crate::orchestrator::service::is_down;
use crate::pending_lookup::PendingLookup;
use crate::plugin_records::{Grant, Lease};
use crate::service::LeaderServices;

/// A longer stop is an outage.
const MOVE_GRACE_MS: i64 = 30_000;

impl LeaderServices {
    /// The worst first. `nodes` say which managers are reachable, and `loads` how full the disks are. `of_leader` is
    /// the result of [`Self::leader_problems`].
    #[must_use]
    pub fn problems(
        &self,
        view: &View,
        nodes: &[Node],
        loads: &[NodeLoad],
        of_leader: Vec<Problem>,
    ) -> Vec<Problem> {
        let nodes: Vec<NodeFacts> = nodes.iter().map(|node| facts(node, loads)).collect();
        // The feature that has put a service on hold reports its problems.
        let services = view.services().filter(|it| !Hold::is_on(view, &it.id));
        let services: Vec<_> = services.map(|it| ServiceFacts::of(it)).collect();
        let mut tasks: Vec<_> = view.tasks().map(|task| row_of(view, task)).collect();
        // During the stop of a move, a new task's error is only the progress.
        let stopping = DataMove::all(view).flatten().filter(DataMove::blocks_tasks);
        let moving: BTreeSet<_> = stopping.flat_map(|it| it.slots).map(|it| it.0).collect();
        for task in tasks
            .iter_mut()
            .filter(|it| it.node.is_empty() && moving.contains(&it.service))
        {
            if now() - task.created < MOVE_GRACE_MS {
                task.err.clear();
            }
        }
        let mut found = problems(&nodes, &services, &tasks, now());
        found.extend(self.iter().flat_map(|service| service.problems(view)));
        found.extend(address_problems::of(view, SystemTime::now()));
        found.extend(PendingLookup::problems(view));
        found.extend(view.services().filter_map(|service| label_problem(service)));
        found.extend(of_leader);
        found.sort_by_key(|problem| problem.level);
        found
    }

    /// The problems that are not in the store: what nodes have reported, and what features keep in memory.
    #[must_use]
    pub fn leader_problems(&self, view: &View, engines: &Engines) -> Vec<Problem> {
        let mut found = engines.problems(view);
        found.extend(self.iter().flat_map(|service| service.leader_problems()));
        found
    }

    /// The stored records that this version cannot decode, as `swarm doctor` prints them.
    #[must_use]
    pub fn unreadable_records(&self, view: &View) -> Vec<String> {
        let volumes = view.volumes().filter_map(|volume| {
            let error = ReplicaSet::of(volume).err()?;
            Some(format!("volume {}: {error}", volume.name()))
        });
        let own = [
            Grant::unreadable(view),
            Lease::unreadable(view),
            Hold::unreadable(view),
            HeldBackImages::unreadable(view),
            KeptImages::unreadable(view),
            PendingLookup::unreadable(view),
            RebalanceRequest::unreadable(view),
            crate::volumes::restored::RestoredNodes::unreadable(view),
        ];
        let records = own
            .into_iter()
            .chain(self.iter().map(|it| it.unreadable_records(view)));
        volumes
            .chain(records.flatten().map(|it| it.to_string()))
            .collect()
    }
}

/// An earlier release or dockerd may have accepted these labels.
fn label_problem(service: &Service) -> Option<Problem> {
    let found = mistakes::of_service(service.spec.as_ref()?);
    (!found.is_empty()).then(|| Problem {
        level: Level::Bad,
        check: "services".to_owned(),
        source: "labels".to_owned(),
        text: format!("{} has labels with mistakes", service.name()),
        why: found.join("; "),
        advice: "Correct or remove them.".to_owned(),
        about: vec![Subject::new("services", &service.id, service.name())],
        ..Problem::default()
    })
}

fn row_of(view: &View, task: &Task) -> TaskRow {
    let is_on_down_node = view.node(&task.node_id).is_some_and(|node| is_down(node));
    let slot = is_on_down_node
        .then(|| DataSlot::of_task(view, task))
        .flatten();
    TaskRow {
        way_out: slot.map(|slot| way_out(view, &slot)).unwrap_or_default(),
        ..TaskRow::of(task)
    }
}

fn facts(node: &Node, loads: &[NodeLoad]) -> NodeFacts {
    let load = loads.iter().find(|load| load.node_id == node.id);
    let load = load.and_then(|load| load.load.clone()).unwrap_or_default();
    let used = load.disk_used_bytes.saturating_mul(100);
    NodeFacts {
        disk_used_percent: used.checked_div(load.disk_bytes).unwrap_or(0),
        largest_disk_user: load.largest_disk_user,
        ..NodeFacts::of(node)
    }
}

/// Milliseconds since 1970.
fn now() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
    })
}
