//! The rules of one of the host's tables.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::Cidr;
use skep_netlink::nft::{Chain, Element, Field, Hook, Rule, Set, Table, Transaction, Value};

use super::rules::{LINKED, OPEN, PUBLISH, PUBLISH_ANY, TRUSTED};
use super::ufw::{self, Ufw};
use crate::bridge::{BridgeSpec, GatewayMode};

/// Numbers of protocols.
const ICMP: u8 = 1;
const ICMPV6: u8 = 58;

pub(super) struct TableRules<'a> {
    table: &'a Table,
    v4: bool,
    bridges: &'a [&'a BridgeSpec],
    /// The host's interface to the ingress network, and the node's IPv4 address there.
    ingress: Option<&'a (String, IpAddr)>,
}

impl<'a> TableRules<'a> {
    pub fn new(table: &'a Table, v4: bool, bridges: &'a [&'a BridgeSpec]) -> Self {
        Self {
            table,
            v4,
            bridges,
            ingress: None,
        }
    }

    /// Containers that use a published port of this node get its ingress address, which the interface does not have.
    pub fn with_ingress(self, ingress: Option<&'a (String, IpAddr)>) -> Self {
        Self { ingress, ..self }
    }

    fn rule(&self) -> Rule {
        self.table.rule()
    }

    pub fn bridge_chains(&self) -> BTreeSet<String> {
        let names = self.bridges.iter().map(|b| &b.bridge);
        names
            .flat_map(|b| [format!("from-{b}"), format!("to-{b}")])
            .collect()
    }

    pub fn write(&self, tx: &mut Transaction, old_chains: &BTreeSet<String>, ufw: &Ufw) {
        let t = self.table;
        self.add_maps(tx);
        self.add_translation(tx);
        ufw.write(tx, t, self.v4);
        self.add_isolation(tx, ufw);
        for stale in old_chains.difference(&self.bridge_chains()) {
            tx.delete_chain(t, stale);
        }
    }

    pub fn add_maps(&self, tx: &mut Transaction) {
        let (addr, t) = (Field::address(self.v4), self.table);
        let to = [addr, Field::Port];
        tx.add_set(
            t,
            &Set::map(PUBLISH, &[Field::Proto, addr, Field::Port], &to),
        );
        tx.add_set(t, &Set::map(PUBLISH_ANY, &[Field::Proto, Field::Port], &to));
        for name in [OPEN, TRUSTED] {
            tx.add_set(t, &Set::plain(name, &[Field::Proto, addr, Field::Port]));
        }
        let link = [Field::Proto, addr, addr, Field::Port];
        tx.add_set(t, &Set::plain(LINKED, &link));
        for name in ["from", "to"] {
            tx.add_set(t, &Set::vmap(name, &[Field::Ifname]))
                .flush_set(t, name);
        }
    }

    fn loopback(&self) -> Cidr {
        match self.v4 {
            true => Cidr::new([127, 0, 0, 0].into(), 8),
            false => Cidr::host([0, 0, 0, 0, 0, 0, 0, 1].into()),
        }
    }

    fn add_translation(&self, tx: &mut Transaction) {
        let t = self.table;
        if self.v4 {
            let guard = self
                .rule()
                .iifname(false, "lo")
                .daddr(true, self.loopback())
                .drop();
            tx.set_chain(t, &Chain::base("raw", Hook::RAW), [guard]);
        }
        for (name, hook) in [("prerouting", Hook::DNAT), ("output", Hook::DNAT_OUTPUT)] {
            let mut rules = vec![
                self.rule().dnat_to_mapped(true, PUBLISH),
                self.rule()
                    .daddr_is_local()
                    .dnat_to_mapped(false, PUBLISH_ANY),
            ];
            if !self.v4 {
                // Answers to ::1 do not pass a bridge whose frames are filtered: the daemon itself
                // serves it.
                rules.insert(0, self.rule().daddr(true, self.loopback()).ret());
            }
            tx.set_chain(t, &Chain::base(name, hook), rules);
        }
        tx.set_chain(
            t,
            &Chain::base("postrouting", Hook::SNAT),
            self.source_rules(),
        );
    }

    /// Which packets get another source address on their way out.
    fn source_rules(&self) -> Vec<Rule> {
        let mut rules = Vec::new();
        for spec in self.bridges {
            let bridge = spec.bridge.as_str();
            // A container could not reply to the host's loopback address.
            rules.push(
                self.rule()
                    .oifname(true, bridge)
                    .saddr(true, self.loopback())
                    .masquerade(),
            );
            for subnet in spec
                .subnets
                .iter()
                .filter(|s| s.gateway.is_ipv4() == self.v4)
            {
                let net = subnet.gateway.network();
                // Containers that reach their own network by a published port. (Where bridged
                // frames pass these hooks the frame is bridged and has no input interface here.)
                let hairpin = self.rule().oifname(true, bridge).saddr(true, net);
                rules.push(hairpin.ct_dnat().masquerade());
                let routed = spec.gateway_mode(self.v4) == GatewayMode::Routed;
                if spec.masquerade && !spec.internal && !routed {
                    if let Some((interface, own)) = self.ingress.filter(|_| self.v4) {
                        let to_mesh = self.rule().saddr(true, net).oifname(true, interface);
                        rules.push(to_mesh.snat_to(*own));
                    }
                    let leaves = self.rule().saddr(true, net).oifname(false, bridge);
                    rules.push(match spec.source(self.v4) {
                        Some(ip) => leaves.snat_to(ip),
                        None => leaves.masquerade(),
                    });
                }
            }
        }
        rules
    }

    /// What may pass between bridges and the outside. An accept here only ends this table's part.
    fn add_isolation(&self, tx: &mut Transaction, ufw: &Ufw) {
        let t = self.table;
        for spec in self.bridges {
            let bridge = spec.bridge.as_str();
            let (from, to) = (format!("from-{bridge}"), format!("to-{bridge}"));
            tx.set_chain(t, &Chain::regular(&from), self.leaving(spec));
            tx.set_chain(t, &Chain::regular(&to), self.entering(spec));
            let key = Value::ifname(bridge);
            tx.add_elements(t, "from", &[Element::jump(key.clone(), &from)]);
            tx.add_elements(t, "to", &[Element::jump(key, &to)]);
        }
        let bridges = self.bridges.iter().map(|spec| &spec.bridge);
        let own = bridges.chain(self.ingress.map(|(interface, _)| interface));
        let by_ufw = own.filter(|_| ufw.names_a_port()).map(|interface| {
            let published = self.rule().ct_dnat().oifname(true, interface);
            published.jump(ufw::PORTS_CHAIN)
        });
        let rules = by_ufw.chain([
            self.rule().iifname_vmap("from"),
            self.rule().oifname_vmap("to"),
        ]);
        tx.set_chain(t, &Chain::base("forward", Hook::FORWARD), rules);
    }

    fn leaving(&self, spec: &BridgeSpec) -> Vec<Rule> {
        let within = || self.rule().oifname(true, &spec.bridge);
        let mut rules = Vec::new();
        if spec.icc {
            rules.push(within().ret());
        } else {
            rules.extend([
                within().ct_dnat().ret(),
                within().ct_known().ret(),
                within().linked_in(LINKED).ret(),
                within().drop(),
            ]);
        }
        if spec.internal {
            rules.push(self.rule().drop());
        }
        rules
    }

    fn entering(&self, spec: &BridgeSpec) -> Vec<Rule> {
        let mut rules = vec![self.rule().iifname(true, &spec.bridge).ret()];
        if !spec.internal && spec.gateway_mode(self.v4) == GatewayMode::NatUnprotected {
            return rules;
        }
        if !spec.internal {
            // Published ports only, and answers.
            rules.extend([self.rule().ct_known().ret(), self.rule().ct_dnat().ret()]);
            rules.push(self.rule().service_at(OPEN).ret());
            for interface in &spec.trusted_interfaces {
                let trusted = self.rule().iifname(true, interface);
                rules.push(trusted.service_at(TRUSTED).ret());
            }
            if spec.gateway_mode(self.v4) == GatewayMode::Routed {
                // Directly routed containers also answer ping.
                let icmp = if self.v4 { ICMP } else { ICMPV6 };
                rules.push(self.rule().l4proto(icmp).ret());
            }
        }
        rules.push(self.rule().drop());
        rules
    }
}
