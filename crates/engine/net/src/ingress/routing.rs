//! Policy routing into the ingress network, for IPv4.
//!
//! The ingress subnet may be in use behind the host's default route, where no node can see it. So the host has no
//! address in it and no route to it in the main table. A separate table has the route, for two kinds of traffic:
//! connections to published ports, which get a packet mark, and those of the reverse proxy, which has its own user id.
//! Both are translated to the node's ingress address where they need one.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use skep_netlink::nft::{Chain, Element, Field, Hook, Set, Table, Transaction};
use skep_netlink::route::{Route, RouteSocket, Rule, Selector};
use skep_netlink::{Cidr, NetlinkError};

use super::mesh_port::MeshPort;

/// The user and group id of the reverse proxy. Distributions do not assign it to any other account.
pub const PROXY_UID: u32 = 65_529;
/// The address of the host's interface: the IPv4 dummy address of RFC 7600. Reverse path filtering is strict on an
/// interface without any.
const INTERFACE_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 0, 8);
/// The bit of the packet mark that selects the table.
const MARK: u32 = 0x2000_0000;
const RULE_PRIORITY: u32 = 100;
const PUBLISHED: &str = "published";

/// The routing table of a daemon. Several daemons can share a network namespace.
fn table_of(instance: &str) -> u32 {
    let fold = |sum: u16, byte| sum.wrapping_mul(31).wrapping_add(u16::from(byte));
    0x736b_0000 | u32::from(instance.bytes().fold(0, fold))
}

/// Sets the address, the route and the policy rules of the interface `index`. `own` is the node's ingress address.
pub(super) fn ensure(
    route: &mut RouteSocket,
    instance: &str,
    index: u32,
    own: Cidr,
    mtu: u32,
) -> Result<(), NetlinkError> {
    let (table, dummy) = (table_of(instance), Cidr::host(INTERFACE_ADDRESS.into()));
    let selectors = [
        Selector::Mark {
            value: MARK,
            mask: MARK,
        },
        Selector::User(PROXY_UID),
        // A socket in TIME-WAIT belongs to no user.
        Selector::Source(INTERFACE_ADDRESS),
    ];
    for address in route.addresses()? {
        match address.cidr.addr {
            _ if address.index != index || address.cidr == dummy => {}
            IpAddr::V4(_) => route.delete_address(index, address.cidr)?,
            IpAddr::V6(_) => {}
        }
    }
    route.add_address(index, dummy)?;
    route.set_route(&Route {
        table,
        mtu,
        ..Route::on_link(own.network(), index)
    })?;
    selectors.into_iter().try_for_each(|selector| {
        route.add_rule(&Rule {
            priority: RULE_PRIORITY,
            selector,
            table,
            v4: true,
        })
    })
}

/// Adds the routes to all subnets of a network that has grown.
pub(super) fn add_subnets(
    route: &mut RouteSocket,
    instance: &str,
    interface: &str,
    subnets: &BTreeSet<Cidr>,
    mtu: u32,
) -> Result<(), NetlinkError> {
    let Some(link) = route.link(interface)? else {
        return Ok(());
    };
    subnets.iter().try_for_each(|subnet| {
        route.set_route(&Route {
            table: table_of(instance),
            mtu,
            ..Route::on_link(*subnet, link.index)
        })
    })
}

/// Removes the policy rules. The route goes with the interface.
pub(crate) fn remove_policy_rules(
    route: &mut RouteSocket,
    instance: &str,
) -> Result<(), NetlinkError> {
    route.delete_rules_to(table_of(instance))
}

/// Writes the chains that mark the packets of published ports, with no port yet.
pub(super) fn write_marks(
    tx: &mut Transaction,
    t: &Table,
    interface: &str,
    subnets: impl Iterator<Item = Cidr>,
) {
    tx.add_set(t, &Set::plain(PUBLISHED, &[Field::Proto, Field::Port]));
    let translated = t.rule().ct_dnat().add_mark(MARK).ret();
    let first = t.rule().daddr_is_local().add_mark(MARK);
    tx.set_chain(t, &Chain::regular("mark-published"), [translated, first]);
    // By port, not by a connection mark: other programs compare the whole connection mark.
    let published = || t.rule().ct_reply(false).ct_service_in(PUBLISHED);
    for (name, hook) in [("mark-in", Hook::MANGLE), ("mark-out", Hook::ROUTE_OUTPUT)] {
        let jumps = published().map(|rule| rule.jump("mark-published"));
        tx.set_chain(t, &Chain::base(name, hook), jumps);
    }
    // Reverse path filtering needs a route back to the task, and a host may have no default route. The mark would send
    // the answer for a client in the ingress subnet back into the ingress network.
    let answer = t.rule().iifname(true, interface).mark(true, 0);
    let answer = subnets.fold(answer, |rule, subnet| rule.daddr(false, subnet));
    let answer = answer.add_mark(MARK);
    tx.set_chain(t, &Chain::base("mark-answers", Hook::PREROUTING), [answer]);
}

/// Updates the ports whose packets are marked.
pub(super) fn change_ports<'a>(
    tx: &mut Transaction,
    t: &Table,
    removed: impl Iterator<Item = &'a MeshPort>,
    added: impl Iterator<Item = &'a MeshPort>,
) {
    let key = |port: &MeshPort| Element::key(port.key());
    let removed: Vec<Element> = removed.map(key).collect();
    let added: Vec<Element> = added.map(key).collect();
    tx.delete_elements(t, PUBLISHED, &removed);
    tx.add_elements(t, PUBLISHED, &added);
}
