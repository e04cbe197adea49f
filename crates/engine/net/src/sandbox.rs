//! A container's network namespace, with netlink sockets into it that any thread can use.

use std::os::fd::OwnedFd;
use std::path::Path;

use skep_netlink::nft::NftSocket;
use skep_netlink::route::RouteSocket;
use skep_netlink::{NetlinkError, Netns};

use crate::dns::DnsServer;
use crate::error::NetError;
use crate::ingress::TaskRules;
use crate::stale_connections::{FlowFilter, StaleConnections};
use crate::vip::{ServiceChanges, Services, VipTable};

/// The loopback has this index in every namespace.
const LOOPBACK: u32 = 1;

#[derive(Debug)]
pub(crate) struct Sandbox {
    pub netns: Netns,
    pub route: RouteSocket,
    pub nft: NftSocket,
    /// Ids of its endpoints, in the order in which they were attached.
    pub endpoints: Vec<String>,
    /// Service addresses, IPv4 and IPv6.
    pub vips: [VipTable; 2],
    /// For tasks that are on the routing mesh.
    pub mesh: TaskRules,
    pub dns: Option<DnsServer>,
    /// The sockets of an earlier daemon's name server, until this one starts its own.
    pub inherited_dns: Option<[OwnedFd; 2]>,
}

fn open_sockets() -> Result<(RouteSocket, NftSocket), NetError> {
    let route = RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"))?;
    let nft = NftSocket::open().map_err(NetError::netlink("open nf_tables socket"))?;
    Ok((route, nft))
}

impl Sandbox {
    /// Opens the namespace pinned here, or makes it, with its loopback up.
    pub fn open_or_create(pin: &Path) -> Result<Sandbox, NetError> {
        let (netns, (mut route, nft), is_fresh) = match Netns::open(pin)? {
            Some(netns) => {
                let sockets = netns.run(open_sockets)??;
                (netns, sockets, false)
            }
            None => {
                let (netns, sockets) = Netns::create(pin, open_sockets)?;
                (netns, sockets, true)
            }
        };
        let up = route.set_up(LOOPBACK, true);
        up.map_err(NetError::netlink("set loopback up"))?;
        Ok(Sandbox {
            netns,
            route,
            nft,
            endpoints: Vec::new(),
            vips: [true, false].map(|v4| VipTable::new(v4, is_fresh)),
            mesh: TaskRules::default(),
            dns: None,
            inherited_dns: None,
        })
    }

    /// Brings the service addresses to these, IPv4 and IPv6. Returns the connections to delete.
    pub fn set_services(
        &mut self,
        services: [Services; 2],
    ) -> Result<Vec<StaleConnections>, NetlinkError> {
        let tables = self.vips.iter_mut().zip(services);
        let filters = tables.map(|(table, services)| table.apply(&mut self.nft, services));
        let filters = filters.collect::<Result<Vec<_>, _>>()?;
        Ok(self.stale(filters))
    }

    /// The same where only these services may have changed, and the others are known.
    pub fn change_services(
        &mut self,
        changes: [&ServiceChanges; 2],
    ) -> Result<Vec<StaleConnections>, NetlinkError> {
        let tables = self.vips.iter_mut().zip(changes);
        let filters = tables.map(|(table, changes)| table.update(&mut self.nft, changes.clone()));
        let filters = filters.collect::<Result<Vec<_>, _>>()?;
        Ok(self.stale(filters))
    }

    fn stale(&self, filters: Vec<Option<FlowFilter>>) -> Vec<StaleConnections> {
        let filters = [true, false].into_iter().zip(filters);
        let connections = filters.filter_map(|(v4, is_stale)| {
            Some(StaleConnections {
                netns: self.netns.clone(),
                v4,
                is_stale: is_stale?,
            })
        });
        connections.collect()
    }
}
