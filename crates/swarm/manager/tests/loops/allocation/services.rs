//! Addresses and ports of services.

use std::time::Duration;

use skep_objects::swarmkit::endpoint_spec::ResolutionMode;
use skep_objects::swarmkit::{EndpointSpec, NetworkAttachmentConfig, PortConfig};

use super::{addresses, attached, network};
use crate::loops::sim::{Sim, service};

#[test]
fn round_robin_services_have_no_address_of_their_own() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("back", "")));
    let mut web = attached("a", 1, "back");
    let endpoint = EndpointSpec {
        mode: ResolutionMode::Dnsrr.into(),
        ..Default::default()
    };
    web.spec.as_mut().unwrap().endpoint = Some(endpoint);
    sim.write(|tx| tx.create_service(web));
    sim.settle();
    // As in dockerd, whose clients show an endpoint without content otherwise.
    assert_eq!(sim.view().service("a").unwrap().endpoint, None);
    assert_eq!(sim.count_running("a"), 1);
    sim.update_service("a", |spec| spec.endpoint = None);
    sim.settle();
    assert_eq!(
        sim.view()
            .service("a")
            .unwrap()
            .endpoint
            .as_ref()
            .unwrap()
            .virtual_ips
            .len(),
        1
    );
}

#[test]
fn a_service_waits_for_its_network() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_service(attached("a", 1, "later")));
    sim.settle();
    assert_eq!(sim.count_running("a"), 0);
    sim.write(|tx| tx.create_network(network("later", "")));
    sim.settle();
    assert_eq!(sim.count_running("a"), 1);
}

#[test]
fn a_service_that_waits_for_a_network_may_do_without() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_service(attached("a", 1, "never")));
    sim.settle();
    assert_eq!(sim.count_running("a"), 0);
    sim.update_service("a", |spec| {
        spec.task.get_or_insert_default().networks.clear();
    });
    sim.settle();
    assert_eq!(sim.count_running("a"), 1, "{:#?}", sim.summary());
}

#[test]
fn a_service_keeps_its_addresses_until_it_has_the_others() {
    let mut sim = Sim::new(1);
    sim.write(|tx| tx.create_network(network("old", "10.10.19.0/24")));
    sim.write(|tx| tx.create_service(attached("a", 1, "old")));
    sim.settle();
    let vip = |sim: &Sim| {
        let service = sim.view().service("a").cloned().unwrap();
        service.endpoint.as_ref().unwrap().virtual_ips[0]
            .addr
            .clone()
    };
    let before = vip(&sim);
    let networks = |target: &str| vec![NetworkAttachmentConfig::with_target(target)];
    sim.update_service("a", |spec| {
        spec.task.get_or_insert_default().networks = networks("later");
    });
    sim.settle();
    assert_eq!(vip(&sim), before);
    // These rounds use more addresses than the range has.
    for round in 0..3 {
        let name = format!("b{round}");
        sim.write(|tx| tx.create_service(attached(&name, 100, "old")));
        sim.settle();
        assert!(
            !addresses(&sim, "old")[1..].contains(&before),
            "it is the service's"
        );
        sim.write(|tx| tx.remove_service(&name));
        sim.advance(Duration::from_secs(10));
    }
    sim.write(|tx| tx.create_network(network("later", "10.10.20.0/24")));
    sim.settle();
    assert!(vip(&sim).starts_with("10.10.20."));
}

#[test]
fn open_ports_are_chosen_and_kept() {
    let mut sim = Sim::new(1);
    let mut web = service("a", "nginx", 1);
    let port = PortConfig {
        target_port: 80,
        ..Default::default()
    };
    web.spec.as_mut().unwrap().endpoint = Some(EndpointSpec {
        ports: vec![port],
        ..Default::default()
    });
    sim.write(|tx| tx.create_service(web));
    sim.settle();
    let published = |sim: &Sim| {
        sim.view()
            .service("a")
            .unwrap()
            .endpoint
            .as_ref()
            .unwrap()
            .ports[0]
            .published_port
    };
    assert_eq!(published(&sim), 30_000);
    sim.update_service("a", |spec| {
        spec.task.get_or_insert_default().force_update = 1
    });
    sim.advance(Duration::from_secs(10));
    sim.change_leader();
    sim.settle();
    assert_eq!(published(&sim), 30_000);
}
