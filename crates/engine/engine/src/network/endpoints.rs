//! Counts the endpoints of containers on their networks, restores them and removes them.

use std::net::IpAddr;
use std::sync::Arc;

use skep_net::{Cidr, EndpointSpec};
use skep_objects::api::network::{EndpointResource, EndpointSettings};

use super::Networks;
use super::endpoint_settings::{link_local, names, shape};
use super::lease::Member;
use super::record::NetworkRecord;
use crate::error::Result;

impl Networks {
    /// Counts a container as a member, which `inspect` shows.
    pub(crate) fn count(
        &self,
        network: &NetworkRecord,
        member: &Member,
        settings: &EndpointSettings,
    ) {
        let with_prefix = |ip: &str, prefix: u32| {
            if ip.is_empty() {
                String::new()
            } else {
                format!("{ip}/{prefix}")
            }
        };
        let resource = EndpointResource {
            name: member.name.clone(),
            endpoint_id: settings.endpoint_id.clone(),
            mac_address: settings.mac_address.clone(),
            ipv4_address: with_prefix(&settings.ip_address, settings.ip_prefix_len),
            ipv6_address: with_prefix(
                &settings.global_ipv6_address,
                settings.global_ipv6_prefix_len,
            ),
        };
        self.state()
            .members
            .entry(network.id.clone())
            .or_default()
            .insert(member.id.clone(), resource);
    }

    /// Link-local addresses.
    pub(crate) fn hold(&self, network: &NetworkRecord, settings: &EndpointSettings) {
        if network.swarm {
            return;
        }
        let mut state = self.state();
        for ip in [&settings.ip_address, &settings.global_ipv6_address] {
            if let Ok(ip) = ip.parse() {
                state.addresses.hold(&network.id, ip);
            }
        }
    }

    /// Keeps the addresses that a container's user has chosen for it, until it starts.
    pub(crate) fn await_owner(&self, network: &NetworkRecord, wanted: &EndpointSettings) {
        let Some(ipam) = &wanted.ipam_config else {
            return;
        };
        for ip in [&ipam.ipv4_address, &ipam.ipv6_address] {
            if let Ok(ip) = ip.parse() {
                self.state().addresses.await_owner(&network.id, ip);
            }
        }
    }

    /// Takes a running container up again after a restart of the daemon, interface and all.
    pub(crate) async fn adopt(
        &self,
        network: Arc<NetworkRecord>,
        member: &Member,
        settings: &EndpointSettings,
        leads: [bool; 2],
    ) -> Result<()> {
        if matches!(network.driver.as_str(), "null" | "host") {
            self.count(&network, member, settings);
            return Ok(());
        }
        let cidr =
            |ip: &str, prefix: u32| Some(Cidr::new(ip.parse().ok()?, u8::try_from(prefix).ok()?));
        let mut spec = EndpointSpec::new(&settings.endpoint_id, &network.id, &member.netns);
        spec.addresses
            .extend(cidr(&settings.ip_address, settings.ip_prefix_len));
        spec.addresses.extend(cidr(
            &settings.global_ipv6_address,
            settings.global_ipv6_prefix_len,
        ));
        spec.mac = settings.mac_address.parse().ok();
        spec.names = names(&network, member, settings);
        spec.link_local = link_local(&settings.ipam_config.clone().unwrap_or_default())?;
        shape(&mut spec, &network, settings)?;
        for (gateway, leads) in [&settings.gateway, &settings.ipv6_gateway]
            .into_iter()
            .zip(leads)
        {
            let gateway = gateway.parse::<IpAddr>().ok();
            spec.default_gateways.extend(gateway.filter(|_| leads));
        }
        spec.default_link = leads.contains(&true) && network.has_link_route();
        spec.given = network.is_by_plugin().then(String::new);
        self.count(&network, member, settings);
        self.kernel(&format!("join network {}", network.name), move |net| {
            net.attach(&spec)
        })
        .await
        .map(|_| ())
    }

    /// Takes a container off a network: interface, addresses, membership.
    pub(crate) async fn leave(
        &self,
        network: &NetworkRecord,
        container: &str,
        settings: &EndpointSettings,
    ) -> Result<()> {
        let result = if settings.endpoint_id.is_empty()
            || matches!(network.driver.as_str(), "null" | "host")
        {
            Ok(())
        } else {
            let endpoint = settings.endpoint_id.clone();
            self.kernel(&format!("leave network {}", network.name), move |net| {
                net.detach(&endpoint)
            })
            .await
        };
        self.forget(network, container, settings);
        result
    }

    /// The same without the kernel, where the whole namespace goes.
    pub(crate) fn forget(
        &self,
        network: &NetworkRecord,
        container: &str,
        settings: &EndpointSettings,
    ) {
        {
            let mut state = self.state();
            if let Some(members) = state.members.get_mut(&network.id) {
                members.remove(container);
            }
            for ip in [&settings.ip_address, &settings.global_ipv6_address] {
                if let (false, Ok(ip)) = (network.swarm, ip.parse()) {
                    state.addresses.release(&network.id, ip);
                }
            }
        }
        self.leave_plugin(network, &settings.endpoint_id);
        self.release_behind(network);
        self.publish("disconnect", network, Some(container));
    }
}
