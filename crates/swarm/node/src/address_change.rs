//! Finds out whether the host's addresses have changed, and which ones replace them.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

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
}

/// Updates the settings of a restarted node, whose host may have new addresses. If the new address to
/// advertise is ambiguous, the old one stays, because another device may translate it. The addresses
/// for listening and for the data path must exist.
pub(super) fn follow(config: &SwarmConfig, settings: &Settings) -> Result<Settings, SwarmError> {
    let addresses = match current_addresses(config) {
        Ok(addresses) => addresses,
        Err(error) => {
            warn!(%error, "reading this host's addresses failed");
            return Ok(settings.clone());
        }
    };
    let now = moved(
        settings,
        &addresses,
        config.default_advertise_addr.as_deref(),
    )?;
    if now != *settings {
        info!(before = %settings.advertise_addr, now = %now.advertise_addr, "address of this host has changed");
    }
    Ok(now)
}

pub(super) fn moved(
    settings: &Settings,
    addresses: &Addresses,
    default: Option<&str>,
) -> Result<Settings, SwarmError> {
    let mut now = settings.clone();
    let before = settings.advertise_addr;
    if let Some(interface) = settings.advertise_interface.as_deref() {
        match addresses.moved(before, interface, default) {
            Ok(addr) => now.advertise_addr = addr,
            Err(error) => {
                warn!(%before, %error, "this host no longer has its address, and the new one cannot be determined: run 'skep swarm move --advertise-addr ADDR'");
            }
        }
    }
    // An address that equalled the advertised one changes with it.
    let instead = |ip: IpAddr, interface: &str| {
        let goes_along = ip == before.ip() && addresses.interface_of(ip).is_none();
        let along = goes_along.then(|| now.advertise_addr.ip());
        along
            .filter(|new| *new != ip)
            .or_else(|| addresses.replacement_address(ip, interface))
    };
    let listen = settings.listen_addr;
    if let Some(interface) = settings.listen_interface.as_deref() {
        let found = instead(listen.ip(), interface);
        let found = found.ok_or_else(|| lost(listen.ip(), "listens on", "--listen-addr"))?;
        now.listen_addr = SocketAddr::new(found, listen.port());
    }
    if let (Some(ip), Some(interface)) = (
        settings.data_path_addr,
        settings.data_path_interface.as_deref(),
    ) {
        let found = instead(ip, interface);
        let found =
            found.ok_or_else(|| lost(ip, "receives overlay traffic on", "--data-path-addr"))?;
        now.data_path_addr = Some(found);
    }
    Ok(now)
}

fn lost(addr: IpAddr, what: &'static str, flag: &'static str) -> SwarmError {
    SwarmError::AddressLost { addr, what, flag }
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
        let said = match moved(before, &host(now), None) {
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
    fn an_address_that_is_lost_is_reported_with_its_remedy() {
        check(
            &settings("10.0.0.1:2377", Some("10.1.0.1")),
            &[("eth0", "10.0.0.1"), ("eth2", "10.2.0.1")],
            "this host has lost the address 10.1.0.1, which it receives overlay traffic on, and cannot \
             determine the new one: restore it, or run `skep swarm move --data-path-addr ADDR`",
        );
        check(
            &settings("10.1.0.1:2377", None),
            &[("eth0", "10.0.0.1")],
            "this host has lost the address 10.1.0.1, which it listens on, and cannot determine the new one: \
             restore it, or run `skep swarm move --listen-addr ADDR`",
        );
    }
}
