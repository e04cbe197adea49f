//! The task's side of the routing mesh: its routes, its open ports, and the marks of its connections.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::nft::{
    Chain, Element, Family, Field, FlowTimeouts, Hook, NftSocket, Rule, Set, Table, Transaction,
    UDP_FLOW_TIMEOUT, Value,
};
use skep_netlink::route::{Neighbour, Route, RouteSocket};
use skep_netlink::{Cidr, Mac, NetlinkError, Netns, Protocol, sysctl};

use super::dockerd::ForwardedPorts;
use super::return_path::{self, ROUTES};
use crate::error::NetError;
use crate::overflow;
use crate::overlay::Mtu;

const TABLE: &str = "skep-task";
const PORTS: &str = "ports";
const FLOWS: &str = "uflows";
/// Metric of a default route that is used only if there is no other.
pub(crate) const LAST_RESORT_METRIC: u32 = 65000;
const TCP: u8 = Protocol::Tcp.number();
const UDP: u8 = Protocol::Udp.number();
const SCTP: u8 = Protocol::Sctp.number();
const ICMPV6: u8 = 58;

/// The rules inside one task's namespace.
#[derive(Debug, Default)]
pub(crate) struct TaskRules {
    /// Ports that the mesh may reach; `None` until written.
    ports: Option<BTreeSet<(Protocol, u16)>>,
    /// What dockerd nodes forward; nothing as long as there are none.
    forwarded: ForwardedPorts,
    /// The subnets of the nodes that answers can return through.
    subnets: BTreeSet<Cidr>,
}

/// A task's interface on the ingress network.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TaskInterface<'a> {
    pub name: &'a str,
    pub addresses: &'a [Cidr],
    /// The IPv4 subnets of the network.
    pub subnets: &'a BTreeSet<Cidr>,
    /// The largest packet that fits the data path.
    pub mtu: u32,
}

/// The first address of a network, which no endpoint has.
fn gateway(address: Cidr) -> IpAddr {
    match address.network().addr {
        IpAddr::V4(a) => IpAddr::V4((u32::from(a) | 1).into()),
        IpAddr::V6(a) => IpAddr::V6((u128::from(a) | 1).into()),
    }
}

/// Sets the routes and switches of a task that has just been attached to the ingress network, by the interface of
/// this name and index.
pub(crate) fn prepare_task(
    netns: &Netns,
    route: &mut RouteSocket,
    (ifname, index): (&str, u32),
    addresses: &[Cidr],
    mtu: Mtu,
) -> Result<(), NetError> {
    let invalid = || NetError::Invalid {
        what: "ingress endpoint without IPv4 address",
        value: ifname.to_owned(),
    };
    if !addresses.iter().any(Cidr::is_ipv4) {
        return Err(invalid());
    }
    netns.run(|| {
        // The route to a client's address does not use the interface that its packets arrive on.
        sysctl("ipv4/conf/all/rp_filter", "0")?;
        // The higher of the two counts, so loose filtering also holds if the task asks for strict filtering.
        sysctl(&format!("ipv4/conf/{ifname}/rp_filter"), "2")
    })??;
    let failed = || NetError::netlink(format!("set ingress routes of {ifname}"));
    for address in addresses {
        let via = gateway(*address);
        let neighbour = Neighbour {
            ip: via,
            mac: Mac::from_ip(via),
        };
        route
            .set_neighbours(index, &[neighbour])
            .map_err(failed())?;
        let default = Route {
            table: ROUTES,
            mtu: mtu.of_routes(address.is_ipv4()),
            ..Route::default_via(via, index)
        };
        route.set_route(&default).map_err(failed())?;
        if !address.is_ipv4() {
            // An answer needs some route before its mark can choose the right one, and
            // docker_gwbridge has no IPv6 as a rule. `write_guard` refuses all other use of it.
            let last = Route {
                metric: LAST_RESORT_METRIC,
                ..Route::default_via(via, index)
            };
            route.set_route(&last).map_err(failed())?;
        }
    }
    Ok(())
}

impl TaskRules {
    /// Brings the namespace to these target ports.
    pub fn apply(
        &mut self,
        nft: &mut NftSocket,
        route: &mut RouteSocket,
        interface: TaskInterface<'_>,
        wanted: BTreeSet<(Protocol, u16)>,
        forwarded: ForwardedPorts,
    ) -> Result<(), NetlinkError> {
        if self.subnets != *interface.subnets {
            return_path::write(
                nft,
                route,
                interface.name,
                interface.addresses,
                interface.subnets,
            )?;
            self.subnets.clone_from(interface.subnets);
        }
        self.open(nft, interface, wanted)?;
        let own = interface.addresses.iter().find(|address| address.is_ipv4());
        if let Some(own) = own.filter(|_| self.forwarded != forwarded) {
            let mut tx = Transaction::new();
            forwarded.write(&mut tx, &table(*own), interface.name, own.addr);
            nft.commit(tx)?;
            self.forwarded = forwarded;
        }
        Ok(())
    }

    /// Whether a set of UDP flows was full in the last hour.
    pub fn has_overflowed(&self, nft: &mut NftSocket) -> bool {
        let has_udp = self.ports.iter().flatten().any(|it| it.0 == Protocol::Udp);
        let tables = [Family::Ip, Family::Ip6].map(|family| Table::new(family, TABLE));
        has_udp && tables.iter().any(|t| overflow::is_recorded(nft, t))
    }

    fn open(
        &mut self,
        nft: &mut NftSocket,
        interface: TaskInterface<'_>,
        wanted: BTreeSet<(Protocol, u16)>,
    ) -> Result<(), NetlinkError> {
        if self.ports.as_ref() == Some(&wanted) {
            return Ok(());
        }
        let timeouts = FlowTimeouts::probe(nft);
        let outcome = nft.commit(self.change(interface, &wanted, timeouts, true));
        if self.ports.is_none() && outcome.is_err() {
            // Without conntrack zones, two identical-looking connections are treated as one, as usual.
            nft.commit(self.change(interface, &wanted, timeouts, false))?;
        } else {
            outcome?;
        }
        self.ports = Some(wanted);
        Ok(())
    }

    fn change(
        &self,
        interface: TaskInterface<'_>,
        wanted: &BTreeSet<(Protocol, u16)>,
        timeouts: FlowTimeouts,
        zones: bool,
    ) -> Transaction {
        let (ifname, addresses) = (interface.name, interface.addresses);
        let mut tx = Transaction::new();
        for address in addresses {
            let t = table(*address);
            if self.ports.is_none() {
                write_frame(&mut tx, &t, interface, *address, timeouts);
                write_filter(&mut tx, &t, ifname, *address);
                write_guard(&mut tx, &t, interface, *address);
                if zones {
                    write_zones(&mut tx, &t, ifname);
                }
            }
            tx.flush_set(&t, PORTS);
            let key = |(protocol, port): &(Protocol, u16)| {
                Element::key(Value::proto(protocol.number()).and_port(*port))
            };
            let elements: Vec<Element> = wanted.iter().map(key).collect();
            tx.add_elements(&t, PORTS, &elements);
        }
        tx
    }
}

fn table(address: Cidr) -> Table {
    let family = if address.is_ipv4() {
        Family::Ip
    } else {
        Family::Ip6
    };
    Table::new(family, TABLE)
}

fn write_frame(
    tx: &mut Transaction,
    t: &Table,
    interface: TaskInterface<'_>,
    own: Cidr,
    timeouts: FlowTimeouts,
) {
    let ifname = interface.name;
    let addr = Field::address(own.is_ipv4());
    tx.reset_table(t);
    tx.add_set(t, &Set::plain(PORTS, &[Field::Proto, Field::Port]));
    tx.add_set(
        t,
        &Set::dynamic(
            FLOWS,
            &[addr, Field::Port, Field::Port],
            u64::from(UDP_FLOW_TIMEOUT) * 1000,
        ),
    );
    // A client's next connection may arrive through another node; each packet identifies its node.
    let mut arrival = vec![
        t.rule().ct_reply(false).ct_mark_from_source_mac(),
        t.rule().clamp_mss(interface.mtu),
    ];
    arrival.extend(timeouts.write(tx, t, &t.rule()));
    tx.set_chain(t, &Chain::regular("from-ingress"), arrival);
    let jump = t.rule().iifname(true, ifname).jump("from-ingress");
    let answers = || t.rule().ct_reply(true).ct_marked();
    // The task may pass a connection on. Others that it forwards may have marks of its own.
    let forwarded = answers()
        .ct_daddr(own.addr)
        .mark_from_ct()
        .clamp_mss(interface.mtu);
    tx.set_chain(t, &Chain::base("pre", Hook::MANGLE), [jump, forwarded]);
    // A UDP server on the wildcard address answers from the address of the default route.
    let own_only = Cidr::host(own.addr);
    let answer = t
        .rule()
        .l4proto(UDP)
        .saddr(false, own_only)
        .answers_flow(FLOWS)
        .remember_flow(FLOWS, true);
    tx.set_chain(
        t,
        &Chain::base("rawout", Hook::RAW_OUTPUT),
        [answer.set_saddr(own.addr)],
    );
    let marked = answers().mark_from_ct().clamp_mss(interface.mtu);
    tx.set_chain(t, &Chain::base("out", Hook::ROUTE_OUTPUT), [marked]);
}

/// The ingress network is shared by all services, so only published ports are reachable over it.
fn write_filter(tx: &mut Transaction, t: &Table, ifname: &str, own: Cidr) {
    let from = || t.rule().iifname(true, ifname);
    // The task's own rules may translate a published port to another port or host.
    let translated = || from().ct_dnat().ct_service_in(PORTS).map(Rule::ret);
    let mut forward = vec![from().ct_known().ret()];
    forward.extend(translated());
    forward.push(from().drop());
    tx.set_chain(t, &Chain::base("forward", Hook::FORWARD), forward);
    let update = t.rule().l4proto(UDP).remember_flow(FLOWS, false);
    overflow::write_chain(tx, t, "remember-flow", update);
    let mut input = vec![
        // Here a flow has the port that the server answers from.
        from().l4proto(UDP).jump("remember-flow"),
        from().ct_known().ret(),
        from().service_in(PORTS).ret(),
    ];
    input.extend(translated());
    // Errors have no conntrack zone, so they are not related to their connection.
    input.push(match own.is_ipv4() {
        true => from().icmp_unreachable().ret(),
        false => from().l4proto(ICMPV6).ret(),
    });
    input.push(from().drop());
    tx.set_chain(t, &Chain::base("input", Hook::INPUT), input);
}

/// Stops the packets that could never be answered.
fn write_guard(tx: &mut Transaction, t: &Table, interface: TaskInterface<'_>, own: Cidr) {
    if own.is_ipv4() {
        // An answer for a client that has been forgotten would leave the host from the ingress address.
        let stray = t.rule().saddr(true, Cidr::host(own.addr));
        let stray = stray.oifname(false, interface.name).oifname(false, "lo");
        tx.set_chain(t, &Chain::base("guard", Hook::POSTROUTING), [stray.drop()]);
    } else {
        // The default route over the ingress network is only for answers. Programs try IPv4 once they are refused.
        let outward = || {
            let leaves = t.rule().oifname(true, interface.name);
            leaves.ct_reply(false).daddr(false, own)
        };
        let refusals = [outward().reset_tcp(), outward().unreachable()];
        tx.set_chain(t, &Chain::base("guard", Hook::OUTPUT), refusals);
    }
}

/// Puts connections through different nodes into separate conntrack zones. A client may use one source
/// port for connections to two nodes, and the task would take them for one connection. If two
/// connections look the same, the later one gets another source port.
fn write_zones(tx: &mut Transaction, t: &Table, ifname: &str) {
    let by_node = |protocol| {
        let arrives = t.rule().iifname(true, ifname).l4proto(protocol);
        arrives.ct_zone_from_source_mac()
    };
    tx.set_chain(t, &Chain::base("raw", Hook::RAW), [TCP, SCTP].map(by_node));
    // Empty: it is there for its hook, which tells them apart.
    tx.set_chain(t, &Chain::base("alike", Hook::SNAT_INPUT), []);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gateway_is_the_network_s_first_address() {
        assert_eq!(
            gateway("10.0.0.77/24".parse().unwrap()),
            IpAddr::from([10, 0, 0, 1])
        );
        assert_eq!(
            gateway("fd00::77/64".parse().unwrap()).to_string(),
            "fd00::1"
        );
    }
}
