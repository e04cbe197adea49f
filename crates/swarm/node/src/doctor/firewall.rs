//! Checks whether this host's firewall permits the traffic between nodes.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_agent::IMAGE_PORT;
use skep_objects::encryption::SPARE_PORT;
use skep_objects::swarmkit::Peer;

use super::finding::{Finding, Level};
use super::host;
use crate::address::host_addresses;

/// The default ports. A swarm may be created with others.
const DATA_PATH_PORT: u32 = 4789;
const MANAGERS_PORT: u16 = 2377;

/// The ports on which the nodes of this swarm reach each other.
#[derive(Debug, Default)]
pub(super) struct SwarmPorts {
    /// Ports of the managers.
    pub(super) managers: BTreeSet<u16>,
    /// The port of overlay networks; 0 if not specified.
    pub(super) data_path: u32,
    /// The address at which this host receives overlay packets.
    pub(super) addr: Option<IpAddr>,
    pub(super) is_encrypted: bool,
}

impl SwarmPorts {
    /// The managers' ports, by their addresses.
    pub(super) fn ports_of(managers: &[Peer]) -> BTreeSet<u16> {
        let port = |peer: &Peer| peer.addr.rsplit_once(':')?.1.parse().ok();
        managers.iter().filter_map(port).collect()
    }

    fn of_managers(&self) -> BTreeSet<u16> {
        match self.managers.is_empty() {
            true => BTreeSet::from([MANAGERS_PORT]),
            false => self.managers.clone(),
        }
    }

    /// The port of unencrypted overlay networks, and the next port for encrypted ones.
    fn of_overlays(&self) -> [u32; 2] {
        match self.data_path {
            0 => [DATA_PATH_PORT, DATA_PATH_PORT + 1],
            told => [told, told + 1],
        }
    }

    fn advice(&self) -> String {
        let managers = self.of_managers();
        let managers = managers.iter().map(|port| format!("{port}/tcp"));
        let managers = managers.collect::<Vec<_>>().join(" and ");
        let [open, encrypted] = self.of_overlays();
        if self.is_encrypted {
            return format!(
                "open {managers} on managers, and {encrypted}/udp or {SPARE_PORT}/udp on all nodes that are not behind NAT. \
                 `skep swarm doctor` on a manager tests the connections"
            );
        }
        format!(
            "open these ports between all nodes: {managers} to managers, {open}/udp, {encrypted}/udp where \
             networks are encrypted, {IMAGE_PORT}/tcp for images, and {IMAGE_PORT}/udp where nodes run \
             dockerd. Allow {open}/udp only from the other nodes' addresses, because its packets are not \
             authenticated. `skep swarm doctor` on a manager tests the connections"
        )
    }

    /// The commands that open the ports, if the firewall has such commands.
    fn commands(&self, is_firewalld: bool, is_ufw: bool) -> Option<String> {
        let mut ports = self.of_managers();
        let [open, encrypted] = self.of_overlays();
        if self.is_encrypted {
            let ports = ports
                .iter()
                .map(|port| format!("{port}/tcp"))
                .chain([format!("{encrypted}/udp")]);
            if is_firewalld {
                let options: String = ports.map(|port| format!(" --add-port={port}")).collect();
                return Some(format!(
                    "With firewalld: firewall-cmd --permanent{options} && firewall-cmd --reload"
                ));
            }
            let commands = Vec::from_iter(ports.map(|port| format!("ufw allow {port}")));
            return is_ufw.then(|| format!("With ufw: {}", commands.join(" && ")));
        }
        ports.insert(IMAGE_PORT);
        if is_firewalld {
            let tcp = ports.iter().map(|port| format!(" --add-port={port}/tcp"));
            let family = match self.addr {
                Some(IpAddr::V6(_)) => "ipv6",
                Some(IpAddr::V4(_)) | None => "ipv4",
            };
            return Some(format!(
                "With firewalld, for each other node: firewall-cmd --permanent{} --add-port={encrypted}/udp && \
                 firewall-cmd --permanent --add-rich-rule='rule family={family} source address=NODE_IP \
                 port port={open} protocol=udp accept' && firewall-cmd --reload",
                tcp.collect::<String>()
            ));
        }
        let tcp = ports.iter().map(|port| format!("ufw allow {port}/tcp && "));
        is_ufw.then(|| {
            let tcp = tcp.collect::<String>();
            format!(
                "With ufw, for each other node: {tcp}ufw allow {encrypted}/udp && \
                 ufw allow from NODE_IP to any port {open} proto udp"
            )
        })
    }

    /// The interfaces on which packets arrive; if not specified, all that lead to other hosts.
    fn interfaces(&self) -> Vec<String> {
        // It may be an address that a router translates.
        let own = self
            .addr
            .and_then(|addr| skep_net::source_towards(addr).ok());
        let all = host_addresses(|_| false).unwrap_or_default().into_iter();
        let those = all.filter(|address| match own {
            Some(own) => address.ip == own,
            None => !address.ip.is_loopback(),
        });
        those.map(|address| address.interface).collect()
    }
}

/// The finding for this host's firewall; none without a firewall.
pub(super) fn examine(ports: &SwarmPorts) -> Option<Finding> {
    let chain = skep_net::refusing_chain(&ports.interfaces()).ok()??;
    let text = format!(
        "a firewall blocks incoming traffic by default (table {}, chain {})",
        chain.table, chain.name
    );
    let commands = ports.commands(chain.table == "firewalld", ufw_is_on());
    let advice = [Some(ports.advice()), commands];
    let advice = advice.into_iter().flatten().collect::<Vec<_>>().join(". ");
    Some(Finding::warning("firewall", &host::name(), text, &advice))
}

/// Whether a finding is about a connection that a firewall may have blocked.
pub(super) fn may_explain(finding: &Finding) -> bool {
    finding.level != Level::Ok && matches!(finding.check, "path" | "ports")
}

fn ufw_is_on() -> bool {
    let settings = std::fs::read_to_string("/etc/ufw/ufw.conf").unwrap_or_default();
    settings.lines().any(|line| line.trim() == "ENABLED=yes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn firewall_commands_open_vxlan_only_to_a_node() {
        let ports = SwarmPorts::default();
        assert_eq!(ports.commands(false, false), None);
        let ufw = "With ufw, for each other node: ufw allow 2377/tcp && ufw allow 7946/tcp && \
                   ufw allow 4790/udp && ufw allow from NODE_IP to any port 4789 proto udp";
        assert_eq!(ports.commands(false, true).as_deref(), Some(ufw));
        let firewalld = "With firewalld, for each other node: firewall-cmd --permanent --add-port=2377/tcp \
                         --add-port=7946/tcp --add-port=4790/udp && firewall-cmd --permanent \
                         --add-rich-rule='rule family=ipv4 source address=NODE_IP port port=4789 \
                         protocol=udp accept' && firewall-cmd --reload";
        assert_eq!(ports.commands(true, false).as_deref(), Some(firewalld));
        assert!(
            ports
                .advice()
                .contains("4789/udp only from the other nodes")
        );
        let ports = SwarmPorts {
            addr: "fd00::1".parse().ok(),
            ..ports
        };
        assert_eq!(
            ports.commands(true, false),
            Some(firewalld.replace("ipv4", "ipv6"))
        );
    }

    #[test]
    fn an_encrypted_swarm_needs_two_ports() {
        let ports = SwarmPorts {
            is_encrypted: true,
            ..SwarmPorts::default()
        };
        let ufw = "With ufw: ufw allow 2377/tcp && ufw allow 4790/udp";
        assert_eq!(ports.commands(false, true).as_deref(), Some(ufw));
        assert!(!ports.advice().contains("4789"));
    }

    #[test]
    fn the_swarm_s_own_ports_are_named() {
        let usual = SwarmPorts::default().advice();
        let begin =
            "open these ports between all nodes: 2377/tcp to managers, 4789/udp, 4790/udp where";
        assert!(usual.starts_with(begin), "{usual}");
        let peer = |addr: &str| Peer {
            node_id: String::new(),
            addr: addr.to_owned(),
        };
        let ports = SwarmPorts {
            managers: SwarmPorts::ports_of(&[peer("10.0.0.1:2399"), peer("[fd00::2]:2399")]),
            data_path: 5789,
            ..SwarmPorts::default()
        };
        let begin =
            "open these ports between all nodes: 2399/tcp to managers, 5789/udp, 5790/udp where";
        assert!(ports.advice().starts_with(begin), "{}", ports.advice());
    }
}
