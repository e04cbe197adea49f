//! Which ports are exposed, opened and published.

use super::*;

#[test]
fn ports_are_a_number_and_a_protocol() {
    assert_eq!(parse("80").unwrap(), (80, Protocol::Tcp));
    assert_eq!(parse("53/UDP").unwrap(), (53, Protocol::Udp));
    for bad in ["", "x/tcp", "70000/tcp", "80/icmp"] {
        assert!(parse(bad).is_err(), "{bad}");
    }
}

#[test]
fn a_range_is_exposed_port_by_port() {
    let check = |text: &str, expect: &[&str]| {
        assert_eq!(each(text).unwrap_or_default(), expect, "{text}");
    };
    check("80/tcp", &["80/tcp"]);
    check("9091-9092", &["9091/tcp", "9092/tcp"]);
    check("7000-7001/udp", &["7000/udp", "7001/udp"]);
    for bad in ["9-8", "1-x", "1-2/icmp", "1-", "-1", "1-2-3"] {
        check(bad, &[]);
    }
}

#[test]
fn named_ports_of_the_host_are_taken_before_free_ones() {
    let bind = |port: &str, host_port: &str| {
        let binding = PortBinding {
            host_port: host_port.to_owned(),
            ..PortBinding::default()
        };
        (port.to_owned(), Some(vec![binding]))
    };
    let bound = [
        bind("1/tcp", ""),
        bind("2/tcp", "8000-8010"),
        bind("3/tcp", "8001"),
    ];
    let host = HostConfig {
        port_bindings: Some(bound.into()),
        ..HostConfig::default()
    };
    let ip = "172.17.0.2".parse().unwrap();
    let mappings = mappings(&Config::default(), &host, &[ip], &Publishing::default()).unwrap();
    let order: Vec<u16> = mappings.iter().map(|it| it.container_port).collect();
    assert_eq!(order, [3, 2, 1]);
}

#[test]
fn addresses_that_cannot_be_published_on_are_refused() {
    let check = |host_ip: &str| {
        let binding = PortBinding {
            host_ip: host_ip.to_owned(),
            ..PortBinding::default()
        };
        let host = HostConfig {
            port_bindings: Some([("80/tcp".to_owned(), Some(vec![binding]))].into()),
            ..HostConfig::default()
        };
        validate(&Config::default(), &host).map_err(|error| error.to_string())
    };
    assert_eq!(check("127.0.0.1"), Ok(()));
    assert_eq!(check("::"), Ok(()));
    assert_eq!(check("x").unwrap_err(), "invalid IP address x");
    assert_eq!(check("::1"), Ok(()));
}

#[test]
fn sctp_is_refused_where_only_a_relay_could_serve_it() {
    let check = |port: &str, host_ip: &str| {
        let binding = PortBinding {
            host_ip: host_ip.to_owned(),
            host_port: "1234".to_owned(),
        };
        let host = HostConfig {
            port_bindings: Some([(port.to_owned(), Some(vec![binding]))].into()),
            ..HostConfig::default()
        };
        let publishing = Publishing {
            relay: true,
            ..Publishing::default()
        };
        let ip = "172.17.0.2".parse().unwrap();
        mappings(&Config::default(), &host, &[ip], &publishing)
            .map(|mappings| mappings.len())
            .map_err(|error| error.to_string())
    };
    assert_eq!(check("1234/sctp", ""), Ok(1));
    assert_eq!(check("1234/sctp", "127.0.0.1"), Ok(1));
    assert_eq!(check("1234/tcp", "::"), Ok(1));
    let text = check("1234/sctp", "::").unwrap_err();
    assert!(
        text.starts_with("cannot publish port 1234/sctp on ::: the container has no IPv6 address"),
        "{text}"
    );
}

#[test]
fn publish_all_adds_the_exposed_ports_not_bound_yet() {
    let exposed = ["80/tcp", "81/tcp"].map(|port| (port.to_owned(), Nothing {}));
    let config = Config {
        exposed_ports: Some(exposed.into_iter().collect()),
        ..Config::default()
    };
    let bound = (
        "80/tcp".to_owned(),
        Some(vec![PortBinding {
            host_port: "8000-8010".into(),
            ..Default::default()
        }]),
    );
    let host = HostConfig {
        port_bindings: Some([bound].into_iter().collect()),
        publish_all_ports: true,
        ..HostConfig::default()
    };
    let ip = "172.17.0.2".parse().unwrap();
    let mappings = mappings(&config, &host, &[ip], &Publishing::default()).unwrap();
    let ports: Vec<_> = mappings
        .iter()
        .map(|m| (m.container_port, m.host_port, m.host_port_end))
        .collect();
    assert_eq!(ports, [(80, 8000, 8010), (81, 0, 0)]);
    // Where containers are routed to, nothing of the host is bound.
    let routed = Publishing {
        routed: [true, false],
        ..Publishing::default()
    };
    assert_eq!(super::mappings(&config, &host, &[ip], &routed).unwrap(), []);
    let open = open(&config, &host, &[ip], &routed).unwrap();
    let open: Vec<_> = open.iter().map(|port| port.container_port).collect();
    assert_eq!(open, [80, 81]);
}
