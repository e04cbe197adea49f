//! How ports of containers on a network are published.

use std::net::IpAddr;

use skep_net::GatewayMode;

use super::NetworkRecord;
use super::options::{BridgeOptions, host_binding};
use crate::error::Result;

/// How ports of containers on a network are published.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Publishing {
    /// The host's address where `--publish` names none.
    pub host_ip: Option<IpAddr>,
    /// Families, IPv4 and IPv6, in which containers are reached by their own addresses only.
    pub routed: [bool; 2],
    /// Containers are reached by their own addresses too.
    pub direct: bool,
    /// The same by some of the host's interfaces.
    pub trusts: bool,
    /// What the kernel cannot translate is relayed by the daemon.
    pub relay: bool,
}

impl Publishing {
    pub(super) fn of(record: &NetworkRecord) -> Result<Self> {
        let options = BridgeOptions::parse(record)?;
        let modes = options.gateway_modes;
        Ok(Self {
            host_ip: host_binding(record)?.map(IpAddr::V4),
            routed: modes.map(|mode| mode == GatewayMode::Routed),
            trusts: !options.trusted_interfaces.is_empty(),
            ..Self::default()
        })
    }

    /// Applies the settings of the network that is the container's gateway for these address families.
    pub(crate) fn take(&mut self, network: &Self, leads: [bool; 2]) {
        for family in [0, 1].into_iter().filter(|family| leads[*family]) {
            self.routed[family] = network.routed[family];
        }
        if leads[0] || self.host_ip.is_none() {
            self.host_ip = network.host_ip;
        }
        (self.direct, self.relay) = (network.direct, network.relay);
        self.trusts |= network.trusts;
    }

    /// Whether an address is reached as it is, and not by the host's.
    pub(crate) fn is_routed(&self, ip: IpAddr) -> bool {
        self.routed[usize::from(ip.is_ipv6())]
    }
}
