use skep_objects::swarmkit::endpoint::VirtualIp;
use skep_objects::swarmkit::{
    Annotations, Driver, Endpoint, NetworkAttachmentSpec, NetworkSpec, PortConfig, TaskSpec,
};

use super::*;

fn attachment(id: &str, address: &str) -> NetworkAttachment {
    let spec = NetworkSpec {
        ingress: id == "ingress",
        ..Default::default()
    };
    let network = Network {
        id: id.into(),
        spec: Some(spec),
        ..Default::default()
    };
    NetworkAttachment {
        network: Some(network.into()),
        addresses: vec![address.into()],
        aliases: vec!["shop".into()],
        ..Default::default()
    }
}

fn task() -> Task {
    let vip = |network: &str, addr: &str| VirtualIp {
        network_id: network.into(),
        addr: addr.into(),
    };
    let endpoint = Endpoint {
        virtual_ips: vec![vip("net", "10.0.1.2/24"), vip("ingress", "10.0.0.3/24")],
        ports: vec![PortConfig {
            published_port: 8080,
            target_port: 80,
            ..Default::default()
        }],
        ..Default::default()
    };
    let service = Annotations::named("web");
    Task {
        id: "t".into(),
        slot: 1,
        service_id: "s".into(),
        service_annotations: Some(service.into()),
        endpoint: Some(endpoint.into()),
        networks: vec![
            attachment("net", "10.0.1.7/24"),
            attachment("ingress", "10.0.0.9/24"),
        ],
        ..Default::default()
    }
}

fn announced(task: &Task, presence: Presence) -> Announcements {
    let presences = [("t".to_owned(), presence)].into();
    let address = [192, 0, 2, 1].into();
    Announcements::new(None, [task], &presences, address, false)
}

#[test]
fn a_task_is_announced_with_its_service_on_each_network() {
    let all = announced(&task(), Presence::Serving);
    assert_eq!(
        all.networks,
        ["ingress".to_owned(), "net".to_owned()].into()
    );
    let [net, ingress] = &all.endpoints[..] else {
        panic!("{all:?}");
    };
    assert_eq!(net.peer.address, "10.0.1.7/24");
    assert_eq!(net.peer.mac, "02:42:0a:00:01:07");
    assert_eq!(net.peer.node_address, "192.0.2.1");
    let record = net.record.as_ref().unwrap();
    assert_eq!(record.name, "web.1.t");
    assert_eq!((&*record.service_name, &*record.service_id), ("web", "s"));
    assert_eq!(
        (&*record.virtual_ip, &*record.address),
        ("10.0.1.2", "10.0.1.7")
    );
    assert_eq!(
        (&record.aliases, &record.ports),
        (&vec!["shop".to_owned()], &vec![])
    );
    let record = ingress.record.as_ref().unwrap();
    assert_eq!(record.virtual_ip, "10.0.0.3");
    assert_eq!(
        (record.ports[0].published, record.ports[0].target),
        (8080, 80)
    );
}

#[test]
fn nobody_is_there_before_a_task_runs_and_nobody_new_comes_when_it_leaves() {
    let prepared = announced(&task(), Presence::Prepared);
    assert!(prepared.endpoints.iter().all(|it| it.record.is_none()));
    let leaving = announced(&task(), Presence::Leaving);
    let mut records = leaving.endpoints.iter().flat_map(|it| &it.record);
    assert!(records.all(|record| record.is_disabled));
    let gone = Announcements::new(
        None,
        [&task()],
        &BTreeMap::new(),
        [192, 0, 2, 1].into(),
        false,
    );
    assert_eq!(gone, Announcements::default());
}

#[test]
fn a_container_outside_of_services_has_its_own_names() {
    let container = NetworkAttachmentSpec {
        container_id: "0123456789abcdef".into(),
    };
    let spec = TaskSpec {
        runtime: Some(Runtime::Attachment(container)),
        ..Default::default()
    };
    let task = Task {
        id: "t".into(),
        spec: Some(spec.into()),
        networks: vec![attachment("net", "10.0.1.7/24")],
        ..Default::default()
    };
    let all = announced(&task, Presence::Serving);
    let record = all.endpoints[0].record.as_ref().unwrap();
    assert_eq!(
        (&*record.name, &*record.own_aliases[0]),
        ("shop", "0123456789ab")
    );
    assert_eq!(record.service_id, "");
}

#[test]
fn the_node_s_own_address_is_announced_on_the_mesh_alone() {
    let node = Node {
        attachments: vec![
            attachment("net", "10.0.1.8/24"),
            attachment("ingress", "10.0.0.2/24"),
        ],
        ..Default::default()
    };
    let all = Announcements::new(
        Some(&node),
        [],
        &BTreeMap::new(),
        [192, 0, 2, 1].into(),
        false,
    );
    assert_eq!(all.endpoints.len(), 1);
    assert_eq!(all.endpoints[0].peer.address, "10.0.0.2/24");
    assert_eq!(all.endpoints[0].record, None);
}

#[test]
fn encrypted_networks_are_shared_by_ipsec_alone() {
    let mut task = task();
    let driver = Driver {
        name: "overlay".into(),
        options: [("encrypted".to_owned(), String::new())].into(),
    };
    let mut network = (**task.networks[0].network.as_ref().unwrap()).clone();
    network.driver_state = Some(driver);
    task.networks[0].network = Some(network.into());
    let all = announced(&task, Presence::Serving);
    assert_eq!(all.networks, ["ingress".to_owned()].into());
    assert!(has_encrypted([&task]));
    let presences = [("t".to_owned(), Presence::Serving)].into();
    let all = Announcements::new(None, [&task], &presences, [192, 0, 2, 1].into(), true);
    assert_eq!(all.networks.len(), 2);
}
