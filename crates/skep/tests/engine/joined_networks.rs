//! Networks that a running container joins and leaves later: its links, ports and way out go with them.

use std::net::Ipv4Addr;
use std::time::Duration;

use skep_objects::api::container::{HostConfig, PortBinding};
use skep_objects::api::network::{
    EndpointSettings, NetworkConnect, NetworkCreate, NetworkDisconnect,
};

use crate::engine::bench::{Bench, on};
use crate::engine::namespace::in_own_network;
use crate::engine::network::{CONNECT_TIMEOUT, SERVER, fetch, fetch_soon};

#[tokio::test(flavor = "multi_thread")]
async fn links_and_ports_come_with_a_network_that_is_joined_later() {
    if !in_own_network("joined_networks::links_and_ports_come_with_a_network_that_is_joined_later")
    {
        return;
    }
    let bench = Bench::with_bridge().await;
    let networks = bench.engine.networks();
    for (name, internal) in [("hive", false), ("inner", true)] {
        let request = NetworkCreate {
            name: name.to_owned(),
            internal,
            ..NetworkCreate::default()
        };
        networks.create(request).await.unwrap();
    }
    bench.start("web", SERVER, on("hive")).await;
    let binding = PortBinding {
        host_ip: String::new(),
        host_port: "8225".to_owned(),
    };
    let host = HostConfig {
        port_bindings: Some([("80/tcp".to_owned(), Some(vec![binding]))].into()),
        ..on("inner")
    };
    let command = "until wget -qO- http://wax/page; do :; done; sleep 1000";
    let late = bench.start("late", command, host).await;
    let ports = async || {
        let shown = bench.engine.inspect(&late, false).await.unwrap();
        let ports = shown.network_settings.ports.unwrap();
        ports["80/tcp"].as_ref().map_or(0, Vec::len)
    };
    // Nothing leads out of an internal network, and nothing in.
    assert_eq!(ports().await, 0);
    let link = EndpointSettings {
        links: Some(vec!["web:wax".to_owned()]),
        ..EndpointSettings::default()
    };
    let connect = NetworkConnect {
        container: late.clone(),
        endpoint_config: Some(link),
    };
    networks.connect("hive", connect).await.unwrap();
    assert_ne!(ports().await, 0);
    let begun = std::time::Instant::now();
    while !bench.output(&late).await.ends_with("honey\n") {
        assert!(begun.elapsed() < CONNECT_TIMEOUT);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_out_and_the_ports_move_with_the_networks() {
    if !in_own_network("joined_networks::the_way_out_and_the_ports_move_with_the_networks") {
        return;
    }
    let bench = Bench::with_bridge().await;
    let networks = bench.engine.networks();
    for name in ["after", "before"] {
        let request = NetworkCreate {
            name: name.to_owned(),
            ..NetworkCreate::default()
        };
        networks.create(request).await.unwrap();
    }
    let binding = PortBinding {
        host_ip: String::new(),
        host_port: "8223".to_owned(),
    };
    let host = HostConfig {
        port_bindings: Some([("80/tcp".to_owned(), Some(vec![binding]))].into()),
        ..on("after")
    };
    let id = bench.start("web", SERVER, host).await;
    assert!(fetch_soon(Ipv4Addr::LOCALHOST, 8223).ends_with("honey\n"));
    let connect = NetworkConnect {
        container: id.clone(),
        endpoint_config: None,
    };
    networks.connect("before", connect).await.unwrap();
    assert!(fetch_soon(Ipv4Addr::LOCALHOST, 8223).ends_with("honey\n"));
    // What the ports and the default route went by is gone; another network takes its place.
    let disconnect = NetworkDisconnect {
        container: id.clone(),
        force: false,
    };
    networks.disconnect("after", disconnect).await.unwrap();
    assert!(fetch_soon(Ipv4Addr::LOCALHOST, 8223).ends_with("honey\n"));
    bench.end().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restart_of_the_daemon_keeps_ports_and_addresses() {
    if !in_own_network("joined_networks::a_restart_of_the_daemon_keeps_ports_and_addresses") {
        return;
    }
    let bench = Bench::with_bridge().await;
    let binding = PortBinding {
        host_ip: String::new(),
        host_port: "8222".to_owned(),
    };
    let host = HostConfig {
        port_bindings: Some([("80/tcp".to_owned(), Some(vec![binding]))].into()),
        ..on("bridge")
    };
    let id = bench.start("web", SERVER, host).await;
    let before = bench
        .engine
        .inspect(&id, false)
        .await
        .unwrap()
        .network_settings
        .ip_address;
    let gone = bench.gone().await;
    assert!(fetch_soon(Ipv4Addr::LOCALHOST, 8222).ends_with("honey\n"));
    let bench = gone.back().await;
    assert!(
        fetch(Ipv4Addr::LOCALHOST, 8222)
            .unwrap()
            .ends_with("honey\n")
    );
    let after = bench
        .engine
        .inspect(&id, false)
        .await
        .unwrap()
        .network_settings
        .ip_address;
    assert_eq!(before, after);
    let other = bench.start("", "sleep 100", on("bridge")).await;
    let other = bench
        .engine
        .inspect(&other, false)
        .await
        .unwrap()
        .network_settings
        .ip_address;
    assert_ne!(before, other);
    bench.end().await;
}
