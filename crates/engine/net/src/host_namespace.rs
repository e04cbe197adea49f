//! The host's network namespace, as one daemon uses it.

use std::path::Path;

use skep_netlink::nft::NftSocket;
use skep_netlink::route::{Keep, RouteSocket};
use skep_netlink::{Cidr, Netns};

use crate::error::NetError;
use crate::stale_connections::{FlowFilter, StaleConnections};

#[derive(Debug)]
pub(crate) struct HostNamespace {
    pub netns: Netns,
    /// The daemon's name, which is part of all names that it gives in the kernel.
    pub instance: String,
    pub has_ipv6: bool,
    pub route: RouteSocket,
    pub nft: NftSocket,
    /// Connections, also of containers' namespaces, to delete once the state's lock is released.
    pub stale: Vec<StaleConnections>,
}

impl HostNamespace {
    /// Opens the calling thread's namespace.
    pub fn open(instance: &str) -> Result<Self, NetError> {
        let mut route = RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"))?;
        route.keep(Keep::AllRouting);
        Ok(Self {
            netns: Netns::current()?,
            instance: instance.to_owned(),
            has_ipv6: Path::new("/proc/sys/net/ipv6").exists(),
            route,
            nft: NftSocket::open_checked().map_err(NetError::netlink("open nf_tables socket"))?,
            stale: Vec::new(),
        })
    }

    /// Has the host's connections deleted that the filter selects.
    pub fn delete_connections(&mut self, v4: bool, is_stale: FlowFilter) {
        self.stale.push(StaleConnections {
            netns: self.netns.clone(),
            v4,
            is_stale,
        });
    }

    /// The addresses that this kernel can have: networks span hosts with and without IPv6.
    pub fn usable(&self, addresses: &[Cidr]) -> Vec<Cidr> {
        let has_v4 = addresses.iter().any(Cidr::is_ipv4);
        let can = |address: &&Cidr| address.is_ipv4() || self.has_ipv6 || !has_v4;
        addresses.iter().filter(can).copied().collect()
    }
}
