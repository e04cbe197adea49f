//! The swarm that is measured: services of an overlay network whose tasks all run.

use std::time::{Duration, SystemTime};

use skep_manager::parts::{Clock, Moment, Stages, UsageBook};
use skep_objects::ids::new_id;
use skep_objects::swarmkit::{
    Annotations, Cluster, ContainerSpec, ContainerStatus, IpamConfig, IpamOptions, Network,
    NetworkAttachmentConfig, NetworkSpec, Node, NodeDescription, NodeSpec, NodeStatus, Platform,
    ReplicatedService, Resources, Service, ServiceSpec, TaskSpec, TaskState, Version,
    node_spec::Membership, node_status, service_spec::Mode, task_spec::Runtime,
    task_status::RuntimeStatus,
};
use skep_store::{Store, Tx, TxError};

const NODES: usize = 1_000;

fn named(name: &str) -> Option<Annotations> {
    Some(Annotations::named(name))
}

pub fn node(number: usize) -> Node {
    Node {
        id: new_id(),
        spec: Some(NodeSpec {
            membership: Membership::Accepted.into(),
            ..Default::default()
        }),
        status: Some(NodeStatus {
            state: node_status::State::Ready.into(),
            addr: "192.0.2.1".to_owned(),
            ..Default::default()
        }),
        description: Some(NodeDescription {
            hostname: format!("node-{number}"),
            platform: Some(Platform {
                architecture: "x86_64".into(),
                os: "linux".into(),
            }),
            resources: Some(Resources {
                nano_cpus: 64_000_000_000,
                memory_bytes: 1 << 40,
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub fn network() -> Network {
    Network {
        id: "back".into(),
        spec: Some(NetworkSpec {
            annotations: named("back"),
            ipam: Some(IpamOptions {
                configs: vec![IpamConfig {
                    subnet: "172.16.0.0/12".into(),
                    ..Default::default()
                }],
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

pub fn service(number: usize, replicas: u64) -> Service {
    let container = ContainerSpec {
        image: "registry.example.com/team/web:1.27.3@sha256:\
                0a399eb16751829e1af26fea27b20c3ec28d7ab1fb72182879dcae1cca21206a"
            .to_owned(),
        env: vec!["LOG_LEVEL=info".into(), "DATABASE=db.internal:5432".into()],
        ..Default::default()
    };
    let task = TaskSpec {
        runtime: Some(Runtime::Container(container)),
        networks: vec![NetworkAttachmentConfig::with_target("back")],
        ..Default::default()
    };
    Service {
        id: new_id(),
        spec_version: Some(Version::default()),
        spec: Some(ServiceSpec {
            annotations: named(&format!("service-{number}")),
            mode: Some(Mode::Replicated(ReplicatedService { replicas })),
            task: Some(task.into()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A swarm whose services all run, and the loops that made it.
pub fn filled(
    runtime: &tokio::runtime::Runtime,
    services: usize,
    replicas: u64,
) -> (Store, Stages) {
    let store = Store::in_memory();
    write(runtime, &store, |tx| {
        tx.create_cluster(Cluster {
            id: new_id(),
            ..Default::default()
        })?;
        tx.create_network(network())?;
        for number in 0..NODES {
            tx.create_node(node(number))?;
        }
        for number in 0..services {
            tx.create_service(service(number, replicas))?;
        }
        Ok(())
    });
    let mut stages = Stages::new(1, UsageBook::new(Clock::system()));
    let now = Moment::new(SystemTime::UNIX_EPOCH, Duration::ZERO);
    stages.load(&store.view(), now);
    let mut pass = || {
        let done = runtime.block_on(store.update(|tx| stages.pass(tx, &[], now, 10_000)));
        done.expect("a pass")
    };
    while pass() == Some(now.monotonic) {}
    let ids: Vec<String> = store.view().tasks().map(|task| task.id.clone()).collect();
    for ids in ids.chunks(1_000) {
        write(runtime, &store, |tx| {
            ids.iter().try_for_each(|id| run(tx, id))
        });
    }
    (store, stages)
}

pub fn run(tx: &mut Tx, task: &str) -> Result<(), TxError> {
    let now = tx.now();
    // The leader is a node of the swarm.
    let leader = tx.nodes().next().map(|node| node.id.as_str().into());
    tx.edit_task(task, |task| {
        let status = task.status.get_or_insert_default();
        status.set_state(TaskState::Running);
        status.message = "started".into();
        status.timestamp = Some(now);
        status.applied_at = Some(now);
        status.applied_by = leader.unwrap_or_default();
        status.runtime_status = Some(RuntimeStatus::Container(ContainerStatus {
            container_id: "c".repeat(64),
            pid: 4711,
            ..ContainerStatus::default()
        }));
    })?;
    Ok(())
}

pub fn write(
    runtime: &tokio::runtime::Runtime,
    store: &Store,
    change: impl FnOnce(&mut Tx) -> Result<(), TxError>,
) {
    runtime
        .block_on(store.update(change))
        .expect("the store takes it");
}
