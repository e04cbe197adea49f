//! Tests of networks, addresses and ports.

mod exhaustion;
mod growth;
mod services;

use std::collections::BTreeSet;
use std::time::Duration;

use skep_objects::swarmkit::task_spec::Runtime;
use skep_objects::swarmkit::{
    Driver, IpamConfig, IpamOptions, Network, NetworkAttachmentConfig, NetworkAttachmentSpec,
    NetworkSpec, Service, Task, TaskSpec, TaskState,
};

use crate::loops::sim::{Sim, annotations, service};

fn network(id: &str, subnet: &str) -> Network {
    let config = IpamConfig {
        subnet: subnet.into(),
        ..Default::default()
    };
    let configs = if subnet.is_empty() {
        vec![]
    } else {
        vec![config]
    };
    Network {
        id: id.into(),
        spec: Some(NetworkSpec {
            annotations: annotations(id),
            ipam: Some(IpamOptions {
                configs,
                ..Default::default()
            }),
            ..Default::default()
        }),
        ..Default::default()
    }
}

fn attached(name: &str, replicas: u64, network: &str) -> Service {
    let mut service = service(name, "nginx", replicas);
    let task = service.spec.as_mut().unwrap().task.as_mut().unwrap();
    task.networks = vec![NetworkAttachmentConfig::with_target(network)];
    service
}

fn addresses(sim: &Sim, network: &str) -> Vec<String> {
    let view = sim.view();
    let of_services = view.services().flat_map(|service| {
        let vips = service
            .endpoint
            .iter()
            .flat_map(|endpoint| &endpoint.virtual_ips);
        vips.filter(|vip| vip.network_id == network)
            .map(|vip| vip.addr.clone())
    });
    let on = |attachments: &[skep_objects::swarmkit::NetworkAttachment]| {
        attachments
            .iter()
            .filter(|a| a.network.as_ref().unwrap().id == network)
            .flat_map(|a| a.addresses.clone())
            .collect::<Vec<_>>()
    };
    let of_tasks = view
        .tasks()
        .filter(|task| !task.has_stopped())
        .flat_map(|t| on(&t.networks));
    let of_nodes = view.nodes().flat_map(|node| on(&node.attachments));
    of_services.chain(of_tasks).chain(of_nodes).collect()
}

#[test]
fn nobody_shares_an_address_even_after_a_change_of_leader() {
    let mut sim = Sim::new(3);
    sim.write(|tx| tx.create_network(network("back", "10.10.19.0/24")));
    sim.write(|tx| tx.create_service(attached("a", 10, "back")));
    sim.settle();
    let before = addresses(&sim, "back");
    assert_eq!(before.len(), 1 + 10 + 3);
    sim.change_leader();
    sim.write(|tx| tx.create_service(attached("b", 10, "back")));
    sim.settle();
    let after = addresses(&sim, "back");
    assert_eq!(after.len(), 2 + 20 + 3);
    assert!(before.iter().all(|address| after.contains(address)));
    assert_eq!(after.iter().collect::<BTreeSet<_>>().len(), after.len());
    let networks = sim.view();
    let state = networks
        .network("back")
        .unwrap()
        .driver_state
        .clone()
        .unwrap();
    let option = "com.docker.network.driver.overlay.vxlanid_list";
    assert_eq!(state.options[option], "4097");
    assert_eq!(
        networks
            .network("ingress")
            .unwrap()
            .driver_state
            .clone()
            .unwrap()
            .options[option],
        "4096"
    );
}

#[test]
fn addresses_of_stopped_tasks_are_given_back_but_not_at_once() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("back", "10.10.19.0/28")));
    sim.write(|tx| tx.create_service(attached("a", 3, "back")));
    sim.settle();
    for round in 0..6 {
        let before = addresses(&sim, "back");
        sim.update_service("a", |spec| {
            spec.task.get_or_insert_default().force_update = round + 1
        });
        sim.advance(Duration::from_secs(10));
        assert_eq!(sim.count_running("a"), 3, "{:#?}", sim.summary());
        assert_ne!(before, addresses(&sim, "back"));
    }
}

#[test]
fn a_full_network_says_so_and_goes_on_when_there_is_room() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("small", "10.10.19.0/29")));
    sim.write(|tx| tx.create_service(attached("a", 5, "small")));
    sim.settle();
    let waiting: Vec<_> = sim
        .tasks("a")
        .into_iter()
        .filter(|task| task.observed_state() == TaskState::New)
        .collect();
    assert_eq!(waiting.len(), 1, "{:#?}", sim.summary());
    assert_eq!(
        waiting[0].status.as_ref().unwrap().err,
        "network small is full: no available IP addresses on this pool: 10.10.19.0/29"
    );
    sim.update_service("a", |spec| {
        spec.mode = Some(skep_objects::swarmkit::service_spec::Mode::Replicated(
            skep_objects::swarmkit::ReplicatedService { replicas: 3 },
        ));
    });
    sim.advance(Duration::from_secs(1));
    assert_eq!(sim.tasks("a").len(), 3);
}

#[test]
fn node_local_networks_are_attached_without_addresses() {
    let mut sim = Sim::new(1);
    let mut host = network("host", "");
    host.spec.as_mut().unwrap().driver_config = Some(Driver::named("host"));
    sim.write(|tx| tx.create_network(host));
    sim.write(|tx| tx.create_service(attached("a", 1, "host")));
    sim.settle();
    let task = sim.live("a").remove(0);
    assert_eq!(task.observed_state(), TaskState::Running);
    assert_eq!(
        task.networks[0]
            .network
            .as_ref()
            .unwrap()
            .driver_state
            .as_ref()
            .unwrap()
            .name,
        "host"
    );
    assert!(task.networks[0].addresses.is_empty());
}

#[test]
fn addresses_that_are_given_back_go_to_those_that_wait() {
    let mut sim = Sim::new(1);
    sim.write(|tx| {
        tx.create_network(network("back", "10.10.19.0/28"))?;
        tx.create_service(attached("b", 2, "back"))
    });
    sim.settle();
    sim.write(|tx| tx.create_service(attached("a", 20, "back")));
    sim.settle();
    let running = sim.count_running("a");
    assert!((1..20).contains(&running), "{running}");
    sim.write(|tx| tx.remove_service("b"));
    sim.advance(Duration::from_secs(10));
    assert_eq!(sim.count_running("b"), 0);
    // The ports of two tasks and of their service.
    assert_eq!(sim.count_running("a"), running + 3);
}

#[test]
fn containers_attached_by_hand_get_an_address_too() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("back", "10.10.19.0/24")));
    sim.settle();
    sim.write(|tx| {
        tx.create_task(Task {
            id: "attachment".into(),
            node_id: "n1".into(),
            desired_state: TaskState::Running.into(),
            spec: Some(
                TaskSpec {
                    runtime: Some(Runtime::Attachment(NetworkAttachmentSpec::default())),
                    networks: vec![NetworkAttachmentConfig {
                        target: "back".into(),
                        addresses: vec!["10.10.19.99".into()],
                        ..Default::default()
                    }],
                    ..Default::default()
                }
                .into(),
            ),
            ..Default::default()
        })
    });
    sim.settle();
    let task = sim.view().task("attachment").cloned().unwrap();
    assert_eq!(task.observed_state(), TaskState::Running);
    assert_eq!(task.networks[0].addresses, ["10.10.19.99/24"]);
    // The task's container has left the network.
    sim.write(|tx| {
        tx.edit_task("attachment", |task| {
            task.status.get_or_insert_default().state = TaskState::Complete.into();
        })
    });
    sim.settle();
    assert!(sim.view().task("attachment").is_none());
}
