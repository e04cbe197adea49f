//! Tests of what networks are given.

use skep_objects::swarmkit::NetworkSpec;

use super::*;

fn network(id: &str, spec: NetworkSpec) -> Network {
    Network {
        id: id.into(),
        spec: Some(spec),
        ..Default::default()
    }
}

fn networks() -> Networks {
    Networks::new(Pools::new(&[], 0))
}

fn config(subnet: &str) -> IpamConfig {
    IpamConfig {
        subnet: subnet.into(),
        ..Default::default()
    }
}

fn with_configs(id: &str, configs: Vec<IpamConfig>) -> Network {
    let ipam = Some(IpamOptions {
        configs,
        ..Default::default()
    });
    network(
        id,
        NetworkSpec {
            ipam,
            ..Default::default()
        },
    )
}

#[test]
fn first_network_gets_10_0_0_0_and_vni_4096() {
    let mut networks = networks();
    let mut ingress = network(
        "i",
        NetworkSpec {
            ingress: true,
            ..Default::default()
        },
    );
    networks.allocate(&mut ingress).unwrap();
    let ipam = ingress.ipam.as_ref().unwrap();
    assert_eq!(ipam.driver.as_ref().unwrap().name, "default");
    assert_eq!(ipam.configs[0].subnet, "10.0.0.0/24");
    assert_eq!(ipam.configs[0].gateway, "10.0.0.1");
    assert_eq!(ipam.configs[0].family(), AddressFamily::Ipv4);
    let state = ingress.driver_state.as_ref().unwrap();
    assert_eq!(
        (state.name.as_str(), state.options[VXLAN_IDS].as_str()),
        ("overlay", "4096")
    );
    assert_eq!(networks.take_addresses("i", &[]).unwrap(), ["10.0.0.2/24"]);
}

#[test]
fn node_local_networks_get_a_driver_state_only() {
    let driver_config = Some(Driver::named("host"));
    let mut host = network(
        "h",
        NetworkSpec {
            driver_config,
            ..Default::default()
        },
    );
    networks().allocate(&mut host).unwrap();
    assert_eq!(host.driver_state.unwrap().name, "host");
    assert!(host.ipam.unwrap().configs.is_empty());
}

#[test]
fn a_restored_network_goes_on_where_the_old_leader_stopped() {
    let mut before = networks();
    let mut web = with_configs("w", vec![config("10.10.19.0/24"), config("10.10.20.0/24")]);
    before.allocate(&mut web).unwrap();
    let options = &web.driver_state.as_ref().unwrap().options;
    assert_eq!(options[VXLAN_IDS], "4096,4097");
    let taken = before.take_addresses("w", &[]).unwrap();

    let mut after = networks();
    after.restore(&web);
    after.restore_address("w", &taken[0]);
    assert_eq!(after.take_addresses("w", &[]).unwrap(), ["10.10.19.3/24"]);
    let mut other = network("o", NetworkSpec::default());
    after.allocate(&mut other).unwrap();
    assert_eq!(other.driver_state.unwrap().options[VXLAN_IDS], "4098");
}

#[test]
fn overlapping_subnets_are_refused_and_leave_nothing_behind() {
    let mut networks = networks();
    networks
        .allocate(&mut with_configs("a", vec![config("10.9.0.0/16")]))
        .unwrap();
    let mut b = with_configs("b", vec![config("10.8.0.0/24"), config("10.9.5.0/24")]);
    assert!(matches!(
        networks.allocate(&mut b),
        Err(NetworkError::Overlap(_))
    ));
    networks
        .allocate(&mut with_configs("c", vec![config("10.8.0.0/24")]))
        .unwrap();
}

#[test]
fn no_two_networks_have_the_same_vni() {
    let mut networks = networks();
    let asking = |id: &str, vnis: &str| {
        let driver_config = Some(Driver {
            options: [(VXLAN_IDS.to_owned(), vnis.to_owned())].into(),
            ..Default::default()
        });
        let spec = NetworkSpec {
            driver_config,
            ..Default::default()
        };
        network(id, spec)
    };
    let mut of = |id: &str, vnis: &str| {
        let mut network = asking(id, vnis);
        let allocated = networks.allocate(&mut network);
        allocated.map(|()| network.driver_state.unwrap().options[VXLAN_IDS].clone())
    };
    assert_eq!(of("a", "").unwrap(), "4096");
    assert_eq!(of("b", "4096"), Err(NetworkError::VniTaken(4096)));
    assert_eq!(of("c", "4100").unwrap(), "4100");
    assert_eq!(of("d", "4100"), Err(NetworkError::VniTaken(4100)));
    assert_eq!(of("e", "").unwrap(), "4101");
    // A refused request takes nothing.
    assert_eq!(of("f", "4097").unwrap(), "4097");
}

#[test]
fn options_of_address_drivers_say_how_addresses_are_given_out() {
    let ipam = |options: &[(&str, &str)]| {
        let options = options
            .iter()
            .map(|(k, v)| ((*k).to_owned(), (*v).to_owned()));
        let driver = Some(Driver {
            options: options.collect(),
            ..Default::default()
        });
        let ipam = Some(IpamOptions {
            driver,
            ..Default::default()
        });
        let spec = NetworkSpec {
            ipam,
            ..Default::default()
        };
        let mut network = network("n", spec);
        networks().allocate(&mut network).unwrap();
        network.ipam.unwrap().driver.unwrap().options
    };
    assert!(ipam(&[]).is_empty());
    let options = ipam(&[("foo", "bar")]);
    assert_eq!(
        (
            options["foo"].as_str(),
            options[SERIAL_ADDRESSES_OPTION].as_str()
        ),
        ("bar", "true")
    );
    assert_eq!(
        ipam(&[(SERIAL_ADDRESSES_OPTION, "false")])[SERIAL_ADDRESSES_OPTION],
        "false"
    );
}

#[test]
fn requested_addresses_are_taken_once() {
    let mut networks = networks();
    networks
        .allocate(&mut with_configs("a", vec![config("10.9.0.0/24")]))
        .unwrap();
    let requested = ["10.9.0.77".to_owned()];
    assert_eq!(
        networks.take_addresses("a", &requested).unwrap(),
        ["10.9.0.77/24"]
    );
    assert!(networks.take_addresses("a", &requested).is_err());
    networks.release_address("a", "10.9.0.77/24");
    assert!(networks.take_addresses("a", &requested).is_ok());
}

#[test]
fn a_network_that_wants_ipv6_gets_a_local_subnet_of_its_own() {
    let wanting = |id: &str| {
        let ipv6_enabled = true;
        let spec = NetworkSpec {
            ipv6_enabled,
            ..Default::default()
        };
        let mut network = network(id, spec);
        networks().allocate(&mut network).unwrap();
        network.ipam.unwrap().configs[1].subnet.clone()
    };
    let (a, b) = (wanting("a"), wanting("b"));
    assert!(a.starts_with("fd") && a.ends_with("::/64"), "{a}");
    assert_eq!(a, wanting("a"));
    assert_ne!(a, b);
}

#[test]
fn both_families_give_an_address_each() {
    let mut networks = networks();
    let mut dual = with_configs("d", vec![config("fd00:1::/64")]);
    networks.allocate(&mut dual).unwrap();
    let addresses = networks.take_addresses("d", &[]).unwrap();
    assert_eq!(addresses, ["10.0.0.2/24", "fd00:1::2/64"]);
}
