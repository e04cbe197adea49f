//! The namespace of an overlay network as the load balancer of its containers on this node.
//!
//! The bridges have the service addresses, so they answer ARP for them. The namespace translates a connection's
//! destination to a task, and routes it back onto the bridge with the client's address as its source.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use sha2::{Digest as _, Sha256};
use skep_netlink::nft::{NftSocket, Transaction};
use skep_netlink::route::{Route, RouteSocket};
use skep_netlink::{Cidr, Mac, NetlinkError, Netns, sysctl};

use super::{Place, ServiceChanges, Services, VipTables, steering};
use crate::error::NetError;
use crate::overflow;
use crate::stale_connections::StaleConnections;

/// The dummy address of RFC 7600. A link loses its routes with its last address. It is also the containers'
/// gateway to the other links of their network.
pub(crate) const PERMANENT_V4: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);
/// The source of neighbour solicitations.
const PERMANENT_V6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);

const SYSCTLS: [(&str, &str); 8] = [
    ("ipv4/ip_forward", "1"),
    ("ipv4/conf/all/rp_filter", "0"),
    ("ipv4/conf/all/send_redirects", "0"),
    // A namespace inherits these from the host, where they would keep service addresses from being resolved.
    ("ipv4/conf/all/arp_ignore", "0"),
    ("ipv4/conf/all/arp_filter", "0"),
    // Every packet to a service without tasks is refused.
    ("ipv4/icmp_ratemask", "0"),
    ("ipv6/icmp/ratelimit", "0"),
    // An answer outside the window would reach the client untranslated, and the client would reset the connection.
    ("netfilter/nf_conntrack_tcp_be_liberal", "1"),
];
const BRIDGE_SYSCTLS: [&str; 4] = ["rp_filter", "send_redirects", "arp_ignore", "arp_filter"];

/// A subnet of the network, and its bridge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RoutedSubnet {
    pub subnet: Cidr,
    pub bridge: u32,
    pub bridge_name: String,
}

#[derive(Debug)]
pub(crate) struct ServiceRouter {
    netns: Netns,
    nft: NftSocket,
    mac: Mac,
    subnets: Vec<RoutedSubnet>,
    tables: VipTables,
    /// Whether the bridges and the steering rules have the addresses of `tables`.
    is_synced: bool,
}

impl ServiceRouter {
    /// Returns `None` if the kernel lacks the bridge family of nftables. `is_fresh` says that the namespace is new.
    pub fn open(netns: &Netns, node_id: &str, is_fresh: bool) -> Result<Option<Self>, NetError> {
        let failed = || NetError::netlink("set up the load balancer of an overlay network");
        let mut nft = netns.run(NftSocket::open)?.map_err(failed())?;
        // Bridges on other nodes see it as a source, so it has to be unique.
        let hash = Sha256::digest(node_id);
        let mac = Mac([0x06, hash[0], hash[1], hash[2], hash[3], hash[4]]);
        let mut tx = Transaction::new();
        steering::write_rules(&mut tx, mac);
        match nft.commit(tx) {
            Ok(()) => {}
            Err(error) if lacks_bridge_family(&error) => {
                tracing::info!(%error, "the kernel lacks CONFIG_NF_TABLES_BRIDGE: each container gets its own load balancing rules");
                return Ok(None);
            }
            Err(error) => return Err(failed()(error)),
        }
        Ok(Some(ServiceRouter {
            netns: netns.clone(),
            nft,
            mac,
            subnets: Vec::new(),
            tables: VipTables::new(netns.clone(), Place::Network, is_fresh),
            is_synced: false,
        }))
    }

    /// Whether it needs [`ServiceRouter::set`].
    pub fn is_unknown(&self) -> bool {
        !self.is_synced
    }

    /// Whether the set of address pairs was full in the last hour.
    pub fn has_overflowed(&mut self) -> bool {
        overflow::is_recorded(&mut self.nft, &steering::table())
    }

    /// Routes to these subnets too.
    pub fn add_subnets(
        &mut self,
        route: &mut RouteSocket,
        mut subnets: Vec<RoutedSubnet>,
    ) -> Result<(), NetError> {
        subnets.retain(|it| !self.subnets.contains(it));
        if subnets.is_empty() {
            return Ok(());
        }
        self.netns.run(|| set_sysctls(&subnets))??;
        for routed in subnets {
            let attempt = format!("route {} in its overlay network", routed.subnet);
            add_subnet(route, &routed, self.mac).map_err(NetError::netlink(attempt))?;
            self.subnets.push(routed);
        }
        Ok(())
    }

    /// Brings the network to these services, IPv4 and IPv6. Returns the connections to delete.
    pub fn set(
        &mut self,
        route: &mut RouteSocket,
        services: [Services; 2],
    ) -> Result<Vec<StaleConnections>, NetlinkError> {
        self.is_synced = false;
        let applied = self.tables.set(&mut self.nft, services)?;
        let wanted = self.tables.addresses();
        let mut tx = Transaction::new();
        let subnets: Vec<Cidr> = self.subnets.iter().map(|it| it.subnet).collect();
        steering::set_subnets(&mut tx, &subnets);
        steering::clear_services(&mut tx);
        steering::change_services(&mut tx, &BTreeSet::new(), &wanted);
        self.nft.commit(tx)?;
        let found = route.addresses()?.into_iter().map(|it| it.cidr.addr);
        let found: BTreeSet<IpAddr> = found.filter(|ip| self.bridge_of(*ip).is_some()).collect();
        self.change_addresses(route, &(&found - &wanted), &(&wanted - &found))?;
        self.is_synced = true;
        Ok(applied.stale)
    }

    /// The same where only these services may have changed, and the others are known.
    pub fn change(
        &mut self,
        route: &mut RouteSocket,
        changes: &[ServiceChanges; 2],
    ) -> Result<Vec<StaleConnections>, NetlinkError> {
        self.is_synced = false;
        let applied = self.tables.change(&mut self.nft, changes)?;
        let mut tx = Transaction::new();
        steering::change_services(&mut tx, &applied.removed, &applied.added);
        self.nft.commit(tx)?;
        self.change_addresses(route, &applied.removed, &applied.added)?;
        self.is_synced = true;
        Ok(applied.stale)
    }

    fn change_addresses(
        &self,
        route: &mut RouteSocket,
        removed: &BTreeSet<IpAddr>,
        added: &BTreeSet<IpAddr>,
    ) -> Result<(), NetlinkError> {
        let on_bridge = |ip: &IpAddr| Some((self.bridge_of(*ip)?, Cidr::host(*ip)));
        for (bridge, address) in removed.iter().filter_map(on_bridge) {
            route.delete_address(bridge, address)?;
        }
        for (bridge, address) in added.iter().filter_map(on_bridge) {
            route.add_address(bridge, address)?;
        }
        Ok(())
    }

    fn bridge_of(&self, ip: IpAddr) -> Option<u32> {
        let routed = self.subnets.iter().find(|it| it.subnet.contains(ip));
        routed.map(|it| it.bridge)
    }
}

fn lacks_bridge_family(error: &NetlinkError) -> bool {
    error.is_unknown_kind() || error.is(libc::EAFNOSUPPORT) || error.is(libc::ENOENT)
}

fn set_sysctls(subnets: &[RoutedSubnet]) -> Result<(), NetError> {
    for (name, value) in SYSCTLS {
        sysctl(name, value)?;
    }
    for routed in subnets {
        let bridge = &routed.bridge_name;
        if routed.subnet.is_ipv4() {
            for name in BRIDGE_SYSCTLS {
                sysctl(&format!("ipv4/conf/{bridge}/{name}"), "0")?;
            }
        } else {
            sysctl(&format!("ipv6/conf/{bridge}/disable_ipv6"), "0")?;
            sysctl("ipv6/conf/all/forwarding", "1")?;
        }
    }
    Ok(())
}

fn add_subnet(
    route: &mut RouteSocket,
    routed: &RoutedSubnet,
    mac: Mac,
) -> Result<(), NetlinkError> {
    let bridge = routed.bridge;
    if route.link(&routed.bridge_name)?.and_then(|link| link.mac) != Some(mac) {
        route.set_mac(bridge, mac)?;
    }
    match routed.subnet.is_ipv4() {
        true => route.add_host_scope_address(bridge, Cidr::host(PERMANENT_V4.into()))?,
        false => route.add_address(bridge, Cidr::new(PERMANENT_V6.into(), 64))?,
    }
    route.set_route(&Route::on_link(routed.subnet, bridge))
}
