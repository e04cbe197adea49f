//! Rules that hold at every moment.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rand::RngExt;
use skep_manager::parts::{
    CAPACITY, Orchestrator, OversizedObjects, Pass, Stage, rebalance, service as facts, slot,
};
use skep_objects::swarmkit::{
    Task, TaskState, generic_resource::Resource as Generic, port_config::PublishMode,
};
use skep_store::{Object, StoreObject, View};

use super::{Fixture, GPUS, NODES, SSDS, is_container};

impl Fixture {
    pub fn check_always(&mut self) {
        let view = self.sim.view();
        let node = format!("n{}", self.rng.random_range(1..=NODES));
        let reconnecting = self.rng.random_bool(0.1).then_some(node.as_str());
        self.assignments.check(&view, reconnecting);
        self.check_addresses(&view);
        for task in view.tasks() {
            self.check_place(task, &view);
        }
        for node in view.nodes() {
            self.check_node(&node.id, &view);
        }
    }

    /// Checks that a new leader finds nothing to do at rest. This leader handles events only, and
    /// so could have missed something.
    pub fn check_nothing_overlooked(&self) {
        let now = self.sim.now();
        let rebalances = |service: &str, view: &View| {
            let mut requests = view.resources_by_kind(
                <rebalance::RebalanceRequest as skep_store::records::Record>::KIND,
            );
            requests.any(|request| request.name() == service)
                || view
                    .service(service)
                    .is_some_and(|service| rebalance::is_automatic(service, view))
        };
        let found: Vec<String> = self.sim.dry_run(|tx| {
            let mut leader = Orchestrator::default();
            leader.load(tx, now);
            leader
                .plan(&mut Pass::new(
                    tx,
                    now,
                    CAPACITY,
                    &OversizedObjects::default(),
                ))
                .unwrap();
            let changes = tx.changes().iter();
            changes
                .filter(|change| match change.object() {
                    Some(Object::Task(task)) => !rebalances(&task.service_id, tx),
                    // An update that counts as complete, or that begins.
                    Some(Object::Service(service)) => !rebalances(&service.id, tx),
                    _ => false,
                })
                .map(|change| format!("{change:?}"))
                .collect()
        });
        assert!(found.is_empty(), "{found:#?} {:#?}", self.sim.summary());
    }

    fn check_addresses(&self, view: &View) {
        let mut taken = BTreeSet::new();
        let mut take = |network: &str, address: &str| {
            let own = taken.insert((network.to_owned(), address.to_owned()));
            assert!(own, "{address} on {network} is given out twice");
        };
        let of_tasks = view
            .tasks()
            .filter(|task| !task.has_stopped())
            .flat_map(|task| &task.networks);
        let of_nodes = view.nodes().flat_map(|node| &node.attachments);
        for attachment in of_tasks.chain(of_nodes) {
            let network = attachment.network.as_ref().unwrap();
            for address in &attachment.addresses {
                take(&network.id, address);
            }
        }
        for service in view.services() {
            for vip in service
                .endpoint
                .iter()
                .flat_map(|endpoint| &endpoint.virtual_ips)
            {
                take(&vip.network_id, &vip.addr);
            }
        }
    }

    /// Checks that a newly assigned task satisfies its constraints on its node.
    fn check_place(&self, task: &Task, view: &View) {
        let Some(node) = view.node(&task.node_id) else {
            return;
        };
        if task.observed_state() == TaskState::Assigned
            && task.wanted_state() <= TaskState::Complete
            && node.version() < task.version()
        {
            let spec = task.spec.as_ref().unwrap();
            assert!(is_container(spec.runtime.as_ref()));
            assert!(
                facts::meets_constraints(node, spec),
                "{:#?}",
                self.sim.summary()
            );
            let placement = spec.placement.as_ref();
            let platforms = placement.map_or(&[][..], |placement| &placement.platforms);
            assert!(
                platforms.iter().all(|platform| platform.os == "linux"),
                "{:#?}",
                self.sim.summary()
            );
        }
    }

    /// Checks that the resources of the tasks on a node exist, and that each is used once.
    fn check_node(&self, node: &str, view: &View) {
        let held: Vec<&Arc<Task>> = view
            .tasks_by_node(node)
            .filter(|task| {
                (TaskState::Assigned..=TaskState::Running).contains(&task.observed_state())
            })
            .collect();
        let what = || format!("on {node}: {:#?}", self.sim.summary());
        let (mut gpus, mut ssds) = (BTreeSet::new(), 0);
        let mut ports = BTreeSet::new();
        let mut of_spec: BTreeMap<_, u64> = BTreeMap::new();
        for task in held {
            for resource in &task.assigned_generic_resources {
                match resource.resource.as_ref().unwrap() {
                    Generic::NamedResourceSpec(named) => {
                        assert!(GPUS.contains(&named.value.as_str()), "{}", what());
                        assert!(gpus.insert(named.value.clone()), "gpu twice {}", what());
                    }
                    Generic::DiscreteResourceSpec(count) => ssds += count.value,
                }
            }
            let published = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
            for port in published.filter(|port| port.publish_mode() == PublishMode::Host) {
                let free = ports.insert((port.protocol, port.published_port));
                assert!(free, "port {} twice {}", port.published_port, what());
            }
            let placement = task.spec.as_ref().and_then(|spec| spec.placement.as_ref());
            let most = placement.map_or(0, |placement| placement.max_replicas);
            if most > 0 && slot::is_live(task) {
                let version = task.spec_version.map(|version| version.index);
                let count = of_spec.entry((&task.service_id, version)).or_default();
                *count += 1;
                assert!(*count <= most, "more than {most} {}", what());
            }
        }
        assert!(ssds <= SSDS, "{ssds} ssds {}", what());
    }
}
