//! Where endpoints on other nodes are.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use skep_netlink::Mac;
use skep_netlink::route::{FdbEntry, Neighbour};

use super::{AddressLocations, IsLocal, NetworkTable, Peers, mac_for, parse_ips};

impl NetworkTable {
    /// The endpoints on other nodes: node, addresses, and the node's outer address.
    fn remote_endpoints<'a>(
        &'a self,
        own_node: &'a str,
        local: IsLocal<'a>,
    ) -> impl Iterator<Item = (&'a str, Vec<IpAddr>, IpAddr)> + 'a {
        let tasks = self
            .tasks
            .values()
            .map(|t| (&t.node_id, &t.addresses, &t.node_addr));
        let nodes = self
            .nodes
            .values()
            .map(|n| (&n.node_id, &n.addresses, &n.node_addr));
        tasks
            .chain(nodes)
            .filter(move |(node, ..)| *node != own_node)
            .filter_map(move |(node, addresses, outer)| {
                let outer = outer.parse().ok()?;
                let addresses: Vec<IpAddr> = parse_ips(addresses).collect();
                // An entry for a local endpoint would silently divert its traffic.
                let is_remote = !addresses.iter().any(|a| local(*a));
                is_remote.then_some((node.as_str(), addresses, outer))
            })
    }

    /// The nodes that have endpoints: id, data path address, and whether they run dockerd.
    pub fn places(&self) -> impl Iterator<Item = (&str, &str, bool)> {
        let tasks = self.tasks.values();
        let tasks = tasks.map(|it| (&*it.node_id, &*it.node_addr, it.is_dockerd));
        let nodes = self.nodes.values();
        tasks.chain(nodes.map(|it| (&*it.node_id, &*it.node_addr, it.is_dockerd)))
    }

    /// The neighbours and forwarding entries that lead to other nodes. `outer` maps a node and its
    /// data path address to the outer address of its tunnel; `None` leaves it unreachable.
    pub fn peers(
        &self,
        own_node: &str,
        local: IsLocal<'_>,
        outer: impl Fn(&str, IpAddr) -> Option<IpAddr>,
    ) -> Peers {
        let (mut neighbours, mut fdb) = (BTreeMap::new(), BTreeMap::new());
        for (node, addresses, node_addr) in self.remote_endpoints(own_node, local) {
            let mac = mac_for(addresses.iter().copied());
            let (Some(mac), Some(outer)) = (mac, outer(node, node_addr)) else {
                continue;
            };
            fdb.insert(mac, FdbEntry { mac, node: outer });
            neighbours.extend(addresses.into_iter().map(|ip| (ip, Neighbour { ip, mac })));
        }
        Peers {
            neighbours: neighbours.into_values().collect(),
            fdb: fdb.into_values().collect(),
        }
    }

    /// Where these addresses are, and the other addresses of the same endpoints. `outer` is as for
    /// [`NetworkTable::peers`].
    pub fn locations(
        &self,
        own_node: &str,
        local: IsLocal<'_>,
        addresses: &BTreeSet<IpAddr>,
        outer: impl Fn(&str, IpAddr) -> Option<IpAddr>,
    ) -> AddressLocations {
        let mut all = addresses.clone();
        let owners = addresses.iter().filter_map(|ip| self.task_at(*ip));
        all.extend(owners.flat_map(|task| parse_ips(&task.addresses)));
        let at = |ip: IpAddr| (ip, self.location(own_node, local, ip, &outer));
        all.into_iter().map(at).collect()
    }

    fn location(
        &self,
        own_node: &str,
        local: IsLocal<'_>,
        ip: IpAddr,
        outer: impl Fn(&str, IpAddr) -> Option<IpAddr>,
    ) -> Option<(Mac, IpAddr)> {
        let node = self
            .node_by_address
            .get(&ip)
            .and_then(|id| self.nodes.get(id));
        let node = node.map(|n| (&n.node_id, &n.addresses, &n.node_addr));
        let task = || {
            let task = self.task_at(ip)?;
            Some((&task.node_id, &task.addresses, &task.node_addr))
        };
        let (id, addresses, node_addr) = node.or_else(task)?;
        let is_here = id == own_node || parse_ips(addresses).any(local);
        if is_here {
            return None;
        }
        Some((
            mac_for(parse_ips(addresses))?,
            outer(id, node_addr.parse().ok()?)?,
        ))
    }
}
