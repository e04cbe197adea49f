//! Specs of networks, and the ports of services.

use skep_objects::swarmkit::{
    Annotations, Driver, EndpointSpec, IpamConfig, IpamOptions, NetworkSpec, PortConfig,
    ServiceSpec,
};

use super::check;
use crate::control::validate::*;

#[test]
fn ports_do_not_collide_and_ingress_needs_a_vip() {
    let port = |published_port, publish_mode| PortConfig {
        published_port,
        publish_mode,
        target_port: 80,
        ..Default::default()
    };
    let endpoint = |mode, ports: Vec<PortConfig>| {
        move |spec: &mut ServiceSpec| spec.endpoint = Some(EndpointSpec { mode, ports })
    };
    check(
        "",
        endpoint(0, vec![port(80, 0), port(81, 0), port(0, 0), port(0, 0)]),
    );
    check("", endpoint(1, vec![port(80, 1)]));
    check(
        "EndpointSpec: duplicate published ports provided",
        endpoint(0, vec![port(80, 0), port(80, 1)]),
    );
    check(
        "EndpointSpec: port published with ingress mode can't be used with dnsrr mode",
        endpoint(1, vec![port(80, 0)]),
    );
    check(
        "EndpointSpec: invalid port 65536: Must be at most 65535",
        endpoint(0, vec![port(65_536, 0)]),
    );
    let udp = PortConfig {
        protocol: 1,
        ..port(80, 0)
    };
    check("", endpoint(0, vec![port(80, 0), udp]));
}

#[test]
fn a_network_s_pool_holds_its_range_and_gateway() {
    let check = |pool: (&str, &str, &str), expect: &str| {
        let (subnet, range, gateway) = pool;
        let config = IpamConfig {
            subnet: subnet.to_owned(),
            range: range.to_owned(),
            gateway: gateway.to_owned(),
            ..Default::default()
        };
        let spec = NetworkSpec {
            annotations: Some(Annotations::named("net")),
            ipam: Some(IpamOptions {
                driver: None,
                configs: vec![config],
            }),
            ..Default::default()
        };
        let answer = validate_network_spec(&spec)
            .err()
            .map(|error| error.to_string());
        assert_eq!(answer.unwrap_or_default(), expect);
    };
    check(("10.1.0.0/16", "10.1.5.0/24", "10.1.0.1"), "");
    check(("fd00::/64", "", "fd00::1"), "");
    check(("0.0.0.0/0", "10.1.5.0/24", "10.1.0.1"), "");
    check(("", "", ""), "ipam configuration: invalid subnet ");
    check(
        ("10.1.0.0/33", "", ""),
        "ipam configuration: invalid subnet 10.1.0.0/33",
    );
    check(
        ("10.1.0.0/16", "x", ""),
        "ipam configuration: invalid range x",
    );
    check(
        ("10.1.0.0/16", "10.2.0.0/24", ""),
        "ipam configuration: subnet 10.1.0.0/16 does not contain range 10.2.0.0/24",
    );
    check(
        ("10.1.0.0/16", "", "x"),
        "ipam configuration: invalid gateway x",
    );
    check(
        ("10.1.0.0/16", "", "10.2.0.1"),
        "ipam configuration: subnet 10.1.0.0/16 does not contain gateway 10.2.0.1",
    );
}

#[test]
fn drivers_that_do_not_go_together_are_refused() {
    let driver = |name: &str| Some(Driver::named(name));
    let check = |ingress: bool, of_network: &str, of_ipam: &str, expect: &str| {
        let ipam = IpamOptions {
            driver: driver(of_ipam),
            ..Default::default()
        };
        let spec = NetworkSpec {
            annotations: Some(Annotations::named("net")),
            ingress,
            driver_config: driver(of_network),
            ipam: Some(ipam),
            ..Default::default()
        };
        let answer = validate_network_spec(&spec).map_err(|error| error.to_string());
        assert_eq!(
            answer.err().unwrap_or_default(),
            expect,
            "{of_network} {of_ipam}"
        );
    };
    check(false, "overlay", "default", "");
    check(false, "macvlan", "", "");
    check(true, "overlay", "", "");
    let mesh = "only overlay driver is currently supported for ingress network";
    check(true, "bridge", "", mesh);
    check(false, "weave", "null", "");
    check(false, "overlay", "infoblox", "");
    let why = "IPAM driver null needs a network plugin that assigns the addresses";
    check(false, "overlay", "null", why);
}

#[test]
fn an_ingress_network_is_not_attachable() {
    let spec = NetworkSpec {
        ingress: true,
        attachable: true,
        ..Default::default()
    };
    let answer = validate_network_spec(&spec).unwrap_err().to_string();
    assert_eq!(answer, "ingress network cannot be attachable");
}
