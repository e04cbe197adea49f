//! Finds out whether the host's addresses have changed, and which ones replace them.

use std::net::IpAddr;
use std::sync::Arc;

use skep_objects::api::swarm::InitRequest;
use tracing::{info, warn};

use crate::SwarmConfig;
use crate::address::{Addresses, host_addresses};
use crate::error::SwarmError;
use crate::state::Settings;

/// The host's addresses now.
pub(super) fn current_addresses(config: &SwarmConfig) -> Result<Addresses, SwarmError> {
    let host = Arc::clone(&config.host);
    let all = host_addresses(|name| host.is_own_interface(name))
        .map_err(|e| SwarmError::Invalid(format!("list network interfaces: {e}")))?;
    Ok(Addresses::new(all))
}

/// Stores which interfaces have the node's addresses. If an interface has another address later, the
/// host has moved.
pub(super) fn note_interfaces(settings: &mut Settings, addresses: &Addresses) {
    settings.advertise_interface = addresses.interface_of(settings.advertise_addr.ip());
    let listen = settings.listen_addr.ip();
    settings.listen_interface = addresses.interface_of(listen);
    settings.data_path_interface = settings
        .data_path_addr
        .and_then(|ip| addresses.interface_of(ip));
    let interfaces = [
        &settings.advertise_interface,
        &settings.listen_interface,
        &settings.data_path_interface,
    ];
    let interfaces = interfaces.into_iter().flatten();
    settings.known_addresses = interfaces.flat_map(|it| addresses.all_of(it)).collect();
}

/// Applies the addresses of a request; empty ones are unchanged. One that the host has lost still counts as lost.
pub(super) fn with_requested(
    settings: &Settings,
    asked: &InitRequest,
    addresses: &Addresses,
) -> Result<Settings, SwarmError> {
    let mut new = settings.clone();
    if !asked.listen_addr.is_empty() {
        new.listen_addr = addresses.listen(&asked.listen_addr)?;
    }
    if !asked.advertise_addr.is_empty() {
        new.advertise_addr = addresses.advertise(&asked.advertise_addr, None, new.listen_addr)?;
    }
    if !asked.data_path_addr.is_empty() {
        new.data_path_addr = addresses.data_path(&asked.data_path_addr)?;
    }
    note_interfaces(&mut new, addresses);
    new.known_addresses.clone_from(&settings.known_addresses);
    // Without its interface, a lost address would count as one that a router translates.
    let keep = |new: &mut Option<String>, old: &Option<String>| *new = new.take().or(old.clone());
    if asked.advertise_addr.is_empty() {
        keep(&mut new.advertise_interface, &settings.advertise_interface);
    }
    if !new.listen_addr.ip().is_unspecified() {
        keep(&mut new.listen_interface, &settings.listen_interface);
    }
    keep(&mut new.data_path_interface, &settings.data_path_interface);
    Ok(new)
}

/// Updates the settings of a starting node, whose host may have new addresses.
pub(super) fn follow(config: &SwarmConfig, settings: &Settings) -> Result<Settings, SwarmError> {
    let addresses = match current_addresses(config) {
        Ok(addresses) => addresses,
        Err(error) => {
            warn!(%error, "reading this host's addresses failed");
            return Ok(settings.clone());
        }
    };
    let mut now = moved(settings, &addresses)?;
    if now != *settings {
        info!(before = %settings.advertise_addr, now = %now.advertise_addr, "address of this host has changed");
    }
    note_interfaces(&mut now, &addresses);
    Ok(now)
}

/// Replaces each address that the host has lost by a new one of the same interface. Any other address may
/// be on another network, such as the public one while a VPN is not up yet.
pub(super) fn moved(settings: &Settings, addresses: &Addresses) -> Result<Settings, SwarmError> {
    let current =
        |addr: IpAddr, interface: Option<&str>, what: &'static str, flag: &'static str| {
            let Some(interface) = interface else {
                return Ok(addr);
            };
            addresses
                .replacement_address(addr, interface)
                .filter(|new| *new == addr || !settings.known_addresses.contains(new))
                .ok_or(SwarmError::AddressLost { addr, what, flag })
        };
    let mut now = settings.clone();
    let (ip, interface) = (now.advertise_addr.ip(), now.advertise_interface.as_deref());
    let ip = current(ip, interface, "advertises", "--advertise-addr")?;
    now.advertise_addr.set_ip(ip);
    let (ip, interface) = (now.listen_addr.ip(), now.listen_interface.as_deref());
    let ip = current(ip, interface, "listens on", "--listen-addr")?;
    now.listen_addr.set_ip(ip);
    if let Some(ip) = now.data_path_addr {
        let (interface, what) = (
            now.data_path_interface.as_deref(),
            "receives overlay traffic on",
        );
        now.data_path_addr = Some(current(ip, interface, what, "--data-path-addr")?);
    }
    Ok(now)
}

#[cfg(test)]
mod tests {
    use super::super::address::HostAddress;
    use super::*;

    fn host(all: &[(&str, &str)]) -> Addresses {
        let all = all.iter().map(|(interface, ip)| HostAddress {
            interface: (*interface).to_owned(),
            ip: ip.parse().unwrap(),
            is_up: true,
            is_ours: false,
        });
        Addresses::new(all.collect())
    }

    fn settings(listen: &str, data_path: Option<&str>) -> Settings {
        let advertise = "10.0.0.1:2377".parse().unwrap();
        let mut settings = Settings::new(listen.parse().unwrap(), advertise);
        settings.data_path_addr = data_path.map(|ip| ip.parse().unwrap());
        let before = host(&[("eth0", "10.0.0.1"), ("eth1", "10.1.0.1")]);
        note_interfaces(&mut settings, &before);
        settings
    }

    #[track_caller]
    fn check(before: &Settings, now: &[(&str, &str)], expect: &str) {
        let said = match moved(before, &host(now)) {
            Ok(now) => format!(
                "{} {} {:?}",
                now.listen_addr, now.advertise_addr, now.data_path_addr
            ),
            Err(error) => error.to_string(),
        };
        assert_eq!(said, expect);
    }

    #[test]
    fn addresses_follow_their_interfaces() {
        let same = [("eth0", "10.0.0.1"), ("eth1", "10.1.0.1")];
        let moved = [("eth0", "10.0.0.9"), ("eth1", "10.1.0.9")];
        let any = settings("0.0.0.0:2377", None);
        check(&any, &same, "0.0.0.0:2377 10.0.0.1:2377 None");
        check(&any, &moved, "0.0.0.0:2377 10.0.0.9:2377 None");
        let fixed = settings("10.0.0.1:2377", Some("10.1.0.1"));
        check(&fixed, &same, "10.0.0.1:2377 10.0.0.1:2377 Some(10.1.0.1)");
        check(&fixed, &moved, "10.0.0.9:2377 10.0.0.9:2377 Some(10.1.0.9)");
        // Only the data path's interface.
        check(
            &fixed,
            &[("eth0", "10.0.0.1"), ("eth1", "10.1.0.9")],
            "10.0.0.1:2377 10.0.0.1:2377 Some(10.1.0.9)",
        );
    }

    #[test]
    fn a_node_never_moves_to_another_network() {
        let waits = "this host has lost the address 10.0.0.1, which it advertises, and waits for it: \
                     restore it, or run `skep swarm move --advertise-addr ADDR`";
        let mut before = settings("0.0.0.0:2377", None);
        check(&before, &[("eth2", "203.0.113.1")], waits);
        check(&before, &[("eth0", "2001:db8::1")], waits);
        let renamed = [("ens3", "10.0.0.1")];
        check(&before, &renamed, "0.0.0.0:2377 10.0.0.1:2377 None");
        let both = [("eth0", "203.0.113.1"), ("eth0", "10.0.0.1")];
        note_interfaces(&mut before, &host(&both));
        check(&before, &both[..1], waits);
    }

    #[test]
    fn a_request_must_replace_a_lost_address() {
        let (before, now) = (
            settings("10.0.0.1:2377", None),
            host(&[("ens3", "10.0.0.9")]),
        );
        let with = |advertise: &str| {
            let asked = InitRequest {
                listen_addr: "0.0.0.0:2377".to_owned(),
                advertise_addr: advertise.to_owned(),
                ..InitRequest::default()
            };
            moved(&with_requested(&before, &asked, &now)?, &now).map(|it| it.advertise_interface)
        };
        assert!(matches!(with(""), Err(SwarmError::AddressLost { .. })));
        assert_eq!(with("10.0.0.9").unwrap().as_deref(), Some("ens3"));
        assert_eq!(with("203.0.113.1").unwrap(), None);
    }

    #[test]
    fn an_address_that_is_lost_is_reported_with_its_remedy() {
        check(
            &settings("10.0.0.1:2377", Some("10.1.0.1")),
            &[("eth0", "10.0.0.1"), ("eth2", "10.2.0.1")],
            "this host has lost the address 10.1.0.1, which it receives overlay traffic on, and waits \
             for it: restore it, or run `skep swarm move --data-path-addr ADDR`",
        );
        check(
            &settings("10.1.0.1:2377", None),
            &[("eth0", "10.0.0.1")],
            "this host has lost the address 10.1.0.1, which it listens on, and waits for it: \
             restore it, or run `skep swarm move --listen-addr ADDR`",
        );
    }
}
