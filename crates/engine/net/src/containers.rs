//! The network namespaces of containers, and their endpoints on networks of all kinds.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_netlink::route::InterfaceStats;

use crate::endpoint::{AttachedEndpoint, remove_addresses, set_default_routes};
use crate::error::NetError;
use crate::sandbox::Sandbox;

#[derive(Debug, Default)]
pub(crate) struct Containers {
    pub sandboxes: BTreeMap<String, Sandbox>,
    /// Ids of namespaces that are being created, which a sweep must not remove.
    pub being_created: BTreeSet<String>,
    pub endpoints: BTreeMap<String, AttachedEndpoint>,
    by_network: BTreeMap<String, Members>,
}

/// The endpoints of one network.
#[derive(Debug, Default)]
struct Members {
    ids: BTreeSet<String>,
    /// Endpoint ids.
    by_address: BTreeMap<IpAddr, String>,
}

impl Containers {
    pub fn sandbox(&mut self, id: &str) -> Result<&mut Sandbox, NetError> {
        let sandbox = self.sandboxes.get_mut(id);
        sandbox.ok_or_else(|| NetError::UnknownNetns(id.to_owned()))
    }

    pub fn endpoints_on<'a>(
        &'a self,
        network_id: &'a str,
    ) -> impl Iterator<Item = &'a AttachedEndpoint> {
        let members = self.by_network.get(network_id).into_iter();
        members
            .flat_map(|it| &it.ids)
            .filter_map(|id| self.endpoints.get(id))
    }

    /// The id of the endpoint with this address.
    pub fn endpoint_at(&self, network_id: &str, ip: IpAddr) -> Option<&String> {
        self.by_network.get(network_id)?.by_address.get(&ip)
    }

    pub fn sandboxes_on(&self, network_id: &str) -> BTreeSet<String> {
        let endpoints = self.endpoints_on(network_id);
        endpoints.map(|it| it.spec.netns.clone()).collect()
    }

    /// The networks of a namespace, in the order in which it was attached to them.
    pub fn networks_of<'a>(&'a self, netns: &str) -> impl Iterator<Item = &'a str> {
        let sandbox = self.sandboxes.get(netns);
        let endpoints = sandbox.into_iter().flat_map(|it| &it.endpoints);
        let endpoints = endpoints.filter_map(move |id| self.endpoints.get(id));
        endpoints.map(|it| it.spec.network_id.as_str())
    }

    /// Adds an endpoint that is in the kernel, with the default routes that follow from it.
    pub fn add(&mut self, attached: AttachedEndpoint) -> Result<(), NetError> {
        let (id, netns) = (
            attached.spec.endpoint_id.clone(),
            attached.spec.netns.clone(),
        );
        self.unlist(&id);
        let members = self
            .by_network
            .entry(attached.spec.network_id.clone())
            .or_default();
        members.ids.insert(id.clone());
        let addresses = attached.spec.addresses.iter();
        members
            .by_address
            .extend(addresses.map(|it| (it.addr, id.clone())));
        self.endpoints.insert(id.clone(), attached);
        let sandbox = self.sandbox(&netns)?;
        sandbox.endpoints.retain(|it| *it != id);
        sandbox.endpoints.push(id);
        self.set_default_routes(&netns)
    }

    /// Forgets an endpoint. Its interface is still in the kernel.
    pub fn remove(&mut self, endpoint_id: &str) -> Option<AttachedEndpoint> {
        self.unlist(endpoint_id);
        let attached = self.endpoints.remove(endpoint_id)?;
        if let Some(sandbox) = self.sandboxes.get_mut(&attached.spec.netns) {
            sandbox.endpoints.retain(|it| it != endpoint_id);
        }
        Some(attached)
    }

    fn unlist(&mut self, endpoint_id: &str) {
        let Some(spec) = self.endpoints.get(endpoint_id).map(|it| &it.spec) else {
            return;
        };
        let Some(members) = self.by_network.get_mut(&spec.network_id) else {
            return;
        };
        members.ids.remove(endpoint_id);
        for address in &spec.addresses {
            // The next task with this address may be here already.
            if members
                .by_address
                .get(&address.addr)
                .is_some_and(|id| id == endpoint_id)
            {
                members.by_address.remove(&address.addr);
            }
        }
        if members.ids.is_empty() {
            self.by_network.remove(&spec.network_id);
        }
    }

    pub fn set_default_routes(&mut self, netns: &str) -> Result<(), NetError> {
        let Some(sandbox) = self.sandboxes.get_mut(netns) else {
            return Ok(());
        };
        let ids = sandbox.endpoints.iter();
        let attached: Vec<_> = ids.filter_map(|id| self.endpoints.get(id)).collect();
        set_default_routes(sandbox, &attached)
    }

    /// Removes the addresses of an endpoint whose interface disappears with its namespace.
    pub fn remove_addresses(&mut self, attached: &AttachedEndpoint) -> Result<(), NetError> {
        remove_addresses(self.sandbox(&attached.spec.netns)?, attached)
    }

    /// Counters of each interface but the loopback in a namespace, by interface name.
    pub fn statistics(
        &mut self,
        netns: &str,
    ) -> Result<BTreeMap<String, InterfaceStats>, NetError> {
        let links = self.sandbox(netns)?.route.links();
        let links = links.map_err(NetError::netlink("read interface counters"))?;
        let kinds = ["veth", "macvlan", "ipvlan"];
        let counted = links
            .into_iter()
            .filter(|link| kinds.contains(&link.kind.as_str()));
        Ok(counted.map(|link| (link.name, link.stats)).collect())
    }
}
