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
        let endpoints = self.endpoints.values();
        endpoints.filter(move |endpoint| endpoint.spec.network_id == network_id)
    }

    pub fn sandboxes_on(&self, network_id: &str) -> BTreeSet<String> {
        let endpoints = self.endpoints_on(network_id);
        endpoints.map(|it| it.spec.netns.clone()).collect()
    }

    pub fn addresses_on(&self, network_id: &str) -> BTreeSet<IpAddr> {
        let addresses = self
            .endpoints_on(network_id)
            .flat_map(|it| &it.spec.addresses);
        addresses.map(|cidr| cidr.addr).collect()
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
        self.endpoints.insert(id.clone(), attached);
        let sandbox = self.sandbox(&netns)?;
        sandbox.endpoints.retain(|it| *it != id);
        sandbox.endpoints.push(id);
        self.set_default_routes(&netns)
    }

    /// Forgets an endpoint. Its interface is still in the kernel.
    pub fn remove(&mut self, endpoint_id: &str) -> Option<AttachedEndpoint> {
        let attached = self.endpoints.remove(endpoint_id)?;
        if let Some(sandbox) = self.sandboxes.get_mut(&attached.spec.netns) {
            sandbox.endpoints.retain(|it| it != endpoint_id);
        }
        Some(attached)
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
