//! Cluster volumes with the loops, a storage system and nodes that mount.

mod random;
mod storage;

use std::time::Duration;

use skep_manager::parts::{volume_calls as calls, volume_reports as reports};
use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::update_volume_status_request::VolumeStatusUpdate;
use skep_objects::swarmkit::volume_access_mode::{Scope, Sharing};
use skep_objects::swarmkit::volume_spec::VolumeAvailability;
use skep_objects::swarmkit::{
    Driver, Mount, Node, NodeCsiInfo, Service, Task, TaskState, Topology, Volume, VolumeAccessMode,
    VolumeInfo, VolumeSpec, mount, node_status,
};

use self::storage::{Mounts, Storage};
use crate::loops::sim::{Sim, annotations, node, service};

struct Swarm {
    sim: Sim,
    storage: Storage,
    mounts: Mounts,
}

fn with_driver(id: &str) -> Node {
    let mut node = node(id);
    let description = node.description.get_or_insert_default();
    description.csi_info = vec![NodeCsiInfo {
        plugin_name: "disks".into(),
        node_id: format!("machine of {id}"),
        ..Default::default()
    }];
    node
}

fn volume(id: &str, group: &str, scope: Scope, sharing: Sharing) -> Volume {
    Volume {
        id: id.into(),
        spec: Some(VolumeSpec {
            annotations: annotations(id),
            group: group.into(),
            driver: Some(Driver::named("disks")),
            access_mode: Some(VolumeAccessMode {
                scope: scope.into(),
                sharing: sharing.into(),
                access_type: None,
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn with_volume(name: &str, replicas: u64, source: &str) -> Service {
    let mut service = service(name, "db", replicas);
    let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
    if let Some(Runtime::Container(container)) = &mut task.runtime {
        container.mounts.push(Mount {
            r#type: mount::Type::Cluster.into(),
            source: source.into(),
            target: "/data".into(),
            ..Default::default()
        });
    }
    service
}

impl Swarm {
    fn new(nodes: usize) -> Self {
        let sim = Sim::new(0);
        for number in 1..=nodes {
            sim.write(|tx| tx.create_node(with_driver(&format!("n{number}"))));
        }
        Self {
            sim,
            storage: Storage::default(),
            mounts: Mounts::default(),
        }
    }

    /// Has the driver do one thing that is due. The answer gets lost with the leader if `is_lost`.
    fn call(&mut self, is_lost: bool) -> bool {
        let view = self.sim.view();
        let mut volumes = view.volumes();
        let Some((volume, call)) = volumes
            .find_map(|volume| Some((volume.clone(), calls::due(volume).into_iter().next()?)))
        else {
            return false;
        };
        let node = match &call {
            calls::VolumeCall::Attach(node) => Some(node.clone()),
            _ => None,
        };
        let begin = |tx: &mut skep_store::Tx| calls::begin(tx, &volume.id, &call, node.as_deref());
        if !self.sim.write(begin) {
            return true;
        }
        let silent = &self.sim.silent;
        let answer = self.storage.make(&volume, &call, &self.mounts, silent);
        if is_lost {
            self.sim.change_leader();
        } else {
            self.sim.write(|tx| calls::record(tx, &volume.id, answer));
        }
        true
    }

    /// Has a node mount and unmount what it should.
    fn mount(&mut self, node: &str) {
        if self.sim.silent.contains(node) {
            return;
        }
        let view = self.sim.view();
        let given_up = self.mounts.apply(&view, node, &self.storage);
        let update = |id: String| VolumeStatusUpdate {
            id,
            unpublished: true,
            ..VolumeStatusUpdate::default()
        };
        let updates: Vec<_> = given_up.into_iter().map(update).collect();
        self.sim.write(|tx| reports::apply(tx, node, &updates));
    }

    fn hold_tasks(&mut self) {
        let view = self.sim.view();
        let waits = |task: &&std::sync::Arc<Task>| {
            let volumes = task.volumes.iter().map(|volume| &volume.id);
            !self.mounts.has(task.node_id.as_str(), volumes)
        };
        let waiting = view.tasks().filter(waits);
        self.sim.unmounted = waiting.map(|task| task.id.clone()).collect();
    }

    fn settle(&mut self) {
        for _ in 0..200 {
            self.hold_tasks();
            let before = self.sim.view().version();
            self.sim.settle();
            while self.call(false) {}
            let nodes: Vec<String> = self.sim.view().nodes().map(|n| n.id.clone()).collect();
            nodes.iter().for_each(|node| self.mount(node));
            self.hold_tasks();
            if self.sim.view().version() == before {
                return;
            }
        }
        panic!("does not settle: {:#?}", self.sim.summary());
    }

    fn create(&mut self, volume: Volume) {
        self.sim.write(|tx| tx.create_volume(volume));
    }

    fn error(&self, service: &str) -> String {
        let tasks = self.sim.live(service);
        let waiting = tasks
            .iter()
            .find(|t| t.observed_state() == TaskState::Pending);
        let status = waiting.and_then(|task| task.status.as_ref());
        status
            .map(|status| status.err.to_string())
            .unwrap_or_default()
    }
}

#[test]
fn a_task_waits_for_its_volume_and_says_so() {
    let mut swarm = Swarm::new(2);
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("db", 1, "data")));
    swarm.sim.settle();
    let start =
        "no suitable node (cannot fulfill requested CSI volume mounts on 2 nodes): volume data";
    assert_eq!(swarm.error("db"), format!("{start} not found"));
    swarm.create(volume("data", "", Scope::SingleNode, Sharing::None));
    swarm.sim.settle();
    assert_eq!(swarm.error("db"), format!("{start} is not created yet"));
    swarm.settle();
    assert_eq!(swarm.sim.count_running("db"), 1);
    swarm.sim.update_service("db", |spec| {
        spec.mode = with_volume("db", 2, "data").spec.unwrap().mode;
    });
    swarm.settle();
    let start = "no suitable node (cannot fulfill requested CSI volume mounts on 2 nodes)";
    assert_eq!(
        swarm.error("db"),
        format!("{start}: volume data is in use by another task")
    );
}

#[test]
fn each_task_gets_its_own_volume_of_a_group() {
    let mut swarm = Swarm::new(3);
    for id in ["a", "b", "c"] {
        swarm.create(volume(id, "shards", Scope::SingleNode, Sharing::None));
    }
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("db", 3, "group:shards")));
    swarm.settle();
    assert_eq!(swarm.sim.count_running("db"), 3);
    let mut used: Vec<String> = swarm
        .sim
        .live("db")
        .iter()
        .map(|task| task.volumes[0].id.clone())
        .collect();
    used.sort();
    assert_eq!(used, ["a", "b", "c"]);
}

#[test]
fn tasks_that_share_a_volume_of_one_node_run_there() {
    let mut swarm = Swarm::new(3);
    swarm.create(volume("data", "", Scope::SingleNode, Sharing::All));
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("web", 4, "data")));
    swarm.settle();
    assert_eq!(
        swarm.sim.running("web").into_values().collect::<Vec<_>>(),
        [4]
    );
}

#[test]
fn a_drained_volume_loses_its_tasks_and_its_nodes() {
    let mut swarm = Swarm::new(2);
    swarm.create(volume("data", "", Scope::MultiNode, Sharing::All));
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("web", 2, "data")));
    swarm.settle();
    assert_eq!(swarm.storage.volumes["data"].len(), 2);
    swarm.sim.write(|tx| {
        tx.edit_volume("data", |volume| {
            let spec = volume.spec.get_or_insert_default();
            spec.set_availability(VolumeAvailability::Drain);
        })
    });
    swarm.settle();
    swarm.sim.advance(Duration::from_secs(10));
    swarm.settle();
    assert_eq!(swarm.sim.count_running("web"), 0);
    assert_eq!(swarm.storage.volumes["data"].len(), 0);
    assert!(swarm.error("web").ends_with(": volume data is drained"));
}

#[test]
fn a_lost_node_keeps_a_volume_for_a_minute() {
    let mut swarm = Swarm::new(2);
    swarm.create(volume("data", "", Scope::SingleNode, Sharing::None));
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("db", 1, "data")));
    swarm.settle();
    let first = swarm.sim.running("db").into_keys().next().unwrap();
    swarm.sim.set_node_state(&first, node_status::State::Down);
    swarm.settle();
    swarm.sim.advance(Duration::from_secs(50));
    swarm.settle();
    assert!(swarm.storage.volumes["data"].contains_key(&first));
    swarm.sim.advance(Duration::from_secs(15));
    swarm.settle();
    assert!(!swarm.storage.volumes["data"].contains_key(&first));
    assert_eq!(swarm.storage.volumes["data"].len(), 1);
    // It comes back, and finds that what it has mounted is not its own.
    swarm.sim.set_node_state(&first, node_status::State::Ready);
    swarm.settle();
    assert!(swarm.mounts.0[&first].is_empty());
    let status = &swarm
        .sim
        .view()
        .volume("data")
        .unwrap()
        .publish_status
        .clone();
    assert_eq!(status.len(), 1);
    assert_ne!(status[0].node_id, first);
}

#[test]
fn a_lost_node_may_write_until_its_volume_is_taken_away() {
    let mut swarm = Swarm::new(2);
    swarm.create(volume("data", "", Scope::MultiNode, Sharing::OneWriter));
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("db", 1, "data")));
    swarm.settle();
    let first = swarm.sim.running("db").into_keys().next().unwrap();
    swarm.sim.set_node_state(&first, node_status::State::Down);
    swarm.settle();
    swarm.sim.advance(Duration::from_secs(50));
    swarm.settle();
    assert_eq!(swarm.storage.volumes["data"].len(), 1);
    assert!(swarm.storage.volumes["data"].contains_key(&first));
    swarm.sim.advance(Duration::from_secs(15));
    swarm.settle();
    assert_eq!(swarm.storage.volumes["data"].len(), 1);
    assert!(!swarm.storage.volumes["data"].contains_key(&first));
}

#[test]
fn nodes_take_what_they_reach_and_no_more_than_their_driver_can() {
    let mut swarm = Swarm::new(3);
    let topology = |zone: &str| Topology {
        segments: [("zone".to_owned(), zone.to_owned())].into(),
    };
    for (id, zone) in [("n1", "a"), ("n2", "b"), ("n3", "b")] {
        swarm.sim.write(|tx| {
            tx.edit_node(id, |node| {
                let info = &mut node.description.get_or_insert_default().csi_info[0];
                info.accessible_topology = Some(topology(zone));
                info.max_volumes_per_node = 1;
            })
        });
    }
    for id in ["x", "y", "z"] {
        let mut volume = volume(id, "disks", Scope::SingleNode, Sharing::None);
        volume.volume_info = Some(VolumeInfo {
            volume_id: id.into(),
            accessible_topology: vec![topology("b")],
            ..Default::default()
        });
        swarm.storage.volumes.insert(id.into(), Default::default());
        swarm.create(volume);
    }
    swarm
        .sim
        .write(|tx| tx.create_service(with_volume("db", 3, "group:disks")));
    swarm.settle();
    let nodes: Vec<_> = swarm.sim.running("db").into_keys().collect();
    assert_eq!(nodes, ["n2", "n3"]);
}
