//! Chooses the networks that provide external connectivity, separately for IPv4 and IPv6. The
//! container's default routes use these networks, and its ports are published at its addresses there.

use std::collections::BTreeMap;
use std::net::IpAddr;

use skep_objects::api::network::EndpointSettings;

use crate::container::networking::Networking;
use crate::network::{Lease, NetworkRecord};

/// The names of the chosen networks, one for each address family.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::container) struct GatewayNetworks([Option<String>; 2]);

/// A network that a container is on.
#[derive(Debug)]
struct Candidate {
    name: String,
    priority: i64,
    /// Whether it leads outside, in IPv4 and in IPv6.
    leads: [bool; 2],
}

impl Candidate {
    /// The highest priority first, then networks with a route in both families, then by name.
    fn rank(&self) -> (i64, bool, &str) {
        (-self.priority, self.leads != [true; 2], &self.name)
    }
}

impl GatewayNetworks {
    fn choose(mut candidates: Vec<Candidate>) -> Self {
        candidates.sort_by(|a, b| a.rank().cmp(&b.rank()));
        Self([0, 1].map(|family| {
            let best = candidates.iter().find(|it| it.leads[family]);
            best.map(|it| it.name.clone())
        }))
    }

    /// Among networks that are about to be joined.
    pub(in crate::container) fn of_leases(leases: &[(String, Lease)]) -> Self {
        let candidate = |(name, lease): &(String, Lease)| {
            let by_gateway = |v4| lease.gateways.iter().any(|ip| ip.is_ipv4() == v4);
            let by_link = |v4| lease.addresses.iter().any(|cidr| cidr.is_ipv4() == v4);
            let is_link = lease.network.has_link_route();
            Candidate {
                name: name.clone(),
                priority: lease.wanted.gw_priority,
                leads: [true, false].map(|v4| by_gateway(v4) || (is_link && by_link(v4))),
            }
        };
        Self::choose(leases.iter().map(candidate).collect())
    }

    /// Whether IPv4 and IPv6 go by this network.
    pub(in crate::container) fn by(&self, network: &str) -> [bool; 2] {
        [0, 1].map(|family| self.0[family].as_deref() == Some(network))
    }
}

/// Returns the container's addresses on a network in the families that use this network.
pub(in crate::container) fn published_at(
    network: &NetworkRecord,
    leads: [bool; 2],
    addresses: impl Iterator<Item = IpAddr>,
) -> Vec<IpAddr> {
    // Ports are published only on bridge networks; on others, containers are reached directly.
    let is_bridge = network.driver == "bridge";
    let leads = |ip: &IpAddr| is_bridge && leads[usize::from(ip.is_ipv6())];
    addresses.filter(leads).collect()
}

/// The addresses that a joined endpoint has.
pub(in crate::container) fn addresses(
    settings: &EndpointSettings,
) -> impl Iterator<Item = IpAddr> + '_ {
    let texts = [&settings.ip_address, &settings.global_ipv6_address];
    texts.into_iter().filter_map(|ip| ip.parse().ok())
}

impl Networking {
    /// Among networks that were joined.
    pub(in crate::container) fn gateway_networks(
        &self,
        endpoints: &BTreeMap<String, EndpointSettings>,
    ) -> GatewayNetworks {
        let candidate = |(name, settings): (&String, &EndpointSettings)| {
            let network = self.network_of(name, settings);
            let is_link = network.is_ok_and(|network| network.has_link_route());
            let leads = [
                (&settings.gateway, &settings.ip_address),
                (&settings.ipv6_gateway, &settings.global_ipv6_address),
            ]
            .map(|(gateway, ip)| !gateway.is_empty() || (is_link && !ip.is_empty()));
            Candidate {
                name: name.clone(),
                priority: settings.gw_priority,
                leads,
            }
        };
        GatewayNetworks::choose(endpoints.iter().map(candidate).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `name priority families`, and what goes by which.
    fn check(networks: &[(&str, i64, [bool; 2])], v4: Option<&str>, v6: Option<&str>) {
        let candidate = |(name, priority, leads): &(&str, i64, [bool; 2])| Candidate {
            name: (*name).to_owned(),
            priority: *priority,
            leads: *leads,
        };
        let expect = GatewayNetworks([v4, v6].map(|name| name.map(str::to_owned)));
        let chosen = GatewayNetworks::choose(networks.iter().map(candidate).collect());
        assert_eq!(chosen, expect, "{networks:?}");
    }

    #[test]
    fn each_family_goes_by_the_first_network_that_leads_out_in_it() {
        let (both, v4, v6) = ([true, true], [true, false], [false, true]);
        check(&[], None, None);
        check(&[("a", 0, v4), ("b", 0, v6)], Some("a"), Some("b"));
        check(&[("a", 0, v4), ("b", 0, both)], Some("b"), Some("b"));
        check(&[("a", 1, v4), ("b", 0, both)], Some("a"), Some("b"));
        check(&[("b", 0, v4), ("a", 0, v4)], Some("a"), None);
    }
}
