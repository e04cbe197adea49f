//! Evaluates the reports of all examined nodes about the network paths between them.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::skep_v1::{ExamineResponse, ExaminedNode, ProbeReport};
use time::OffsetDateTime;

use super::finding::Finding;
use super::node_facts::{
    TRANSLATE, certificate, clock, disk, down_bridge, failed_mount, foreign_address, no_forwarding,
    no_interface_has, no_memory_limits,
};

/// Individual paths that are reported, before the rest is only counted.
const MAX_LISTED_PATHS: usize = 12;

/// Fewer lost packets are not reported.
const MIN_LOST_PACKETS: u32 = 3;

const OPEN_PORT: &str = "a firewall or the network drops these packets: overlay networks between these nodes do \
    not work. Open the port in both directions between all nodes, and only for their addresses";
const RAISE_MTU: &str = "full-size overlay packets are lost on this path, so connections hang \
     once they carry data. Raise the MTU of the network between the hosts, or create networks with --opt \
     com.docker.network.driver.mtu=1400 or less";

/// Everything in the reports; `name` gives a node's host name.
pub(super) fn examine(answer: &ExamineResponse, name: &dyn Fn(&str) -> String) -> Vec<Finding> {
    let mut found = Vec::new();
    // Then no port is tested here, and the nodes find their addresses and the MTU themselves.
    let is_encrypted = answer.ports.is_empty();
    let behind_nat = behind_nat(answer);
    for (id, source) in &behind_nat {
        let text = format!(
            "its packets arrive from {source}, and none reach the address that it advertises"
        );
        let advice = format!(
            "it is behind NAT: run skep swarm update --encrypt, or forward its ports and run skep swarm move --advertise-addr {source} there"
        );
        found.push(Finding::problem("addresses", &name(id), text, &advice));
    }
    for node in &answer.nodes {
        match (&node.report, node.attends) {
            (Some(report), _) => {
                found.extend(examine_node(&name(&node.node_id), node, report));
                found.extend(
                    translated(&name(&node.node_id), node, answer).filter(|_| !is_encrypted),
                );
                found.extend(loss(&name(&node.node_id), report, name));
                // Its advice to open a port would be wrong.
                if behind_nat.is_empty() {
                    found.extend(holders(&name(&node.node_id), report));
                }
            }
            (None, true) => found.push(Finding::problem(
                "path",
                &name(&node.node_id),
                "its agent does not answer",
                "its daemon hangs, or it has just lost its connection to the managers: see its log",
            )),
            // A node that runs dockerd is only checked from this node.
            (None, false) => {}
        }
    }
    if !is_encrypted {
        found.extend(interfaces(answer, name));
    }
    let mut has_dead_paths = false;
    for port in &answer.ports {
        let mut paths = ProbedPaths::of(answer, *port);
        has_dead_paths |= !paths.dead.is_empty();
        for set in [&mut paths.tried, &mut paths.dead] {
            set.retain(|(from, to)| !behind_nat.contains_key(from) && !behind_nat.contains_key(to));
        }
        found.extend(paths.findings(answer, *port, name));
    }
    // A dead path also breaks the published ports of healthy nodes.
    if !has_dead_paths {
        found.extend(super::mesh::examine(answer, name));
    }
    found
}

/// The nodes that receive nothing and whose packets arrive from another address than theirs, with that address.
fn behind_nat(answer: &ExamineResponse) -> BTreeMap<&str, &str> {
    let reports = answer.nodes.iter().filter_map(|node| node.report.as_ref());
    let heard = reports.flat_map(|report| &report.heard);
    let sources: BTreeMap<&str, &str> = heard
        .filter(|it| !it.source.is_empty())
        .map(|it| (it.node_id.as_str(), it.source.as_str()))
        .collect();
    let found = answer.nodes.iter().filter_map(|node| {
        let (id, report) = (node.node_id.as_str(), node.report.as_ref()?);
        let source = *sources.get(id)?;
        let is_translated = !report.interface.is_empty() && source != report.addr;
        (is_translated && report.heard.is_empty()).then_some((id, source))
    });
    found.collect()
}

/// Reports the paths to a node on which only a part of the packets arrive.
fn loss(node: &str, report: &ProbeReport, name: &dyn Fn(&str) -> String) -> Option<Finding> {
    let (mut sent, mut lost, mut senders) = (0_u32, 0_u32, BTreeSet::new());
    for heard in report.heard.iter().filter(|it| it.lost > 0) {
        sent = sent.saturating_add(heard.sent);
        lost = lost.saturating_add(heard.lost);
        senders.insert(name(&heard.node_id));
    }
    let senders = Vec::from_iter(senders).join(", ");
    let text = format!("{lost} of {sent} packets from {senders} were lost");
    let advice = "the port is open, but the network or a host is overloaded or faulty, which slows connections";
    (lost >= MIN_LOST_PACKETS).then(|| Finding::warning("loss", node, text, advice))
}

/// What a node reports about itself.
fn examine_node(name: &str, node: &ExaminedNode, report: &ProbeReport) -> Vec<Finding> {
    let mut found = vec![
        disk(name, &report.disk_path, report.disk_free_bytes),
        clock(name, report.clock_nanos - node.asked_nanos),
        managers(name, report),
    ];
    found.extend(report.lacks_forwarding.then(|| no_forwarding(name)));
    let warnings = report.network_warnings.iter();
    found.extend(warnings.map(|text| super::host::network(name, text.clone())));
    let bridges = report.down_bridges.iter();
    found.extend(bridges.map(|bridge| down_bridge(name, bridge)));
    let mounts = report.failed_mounts.iter();
    found.extend(mounts.map(|failure| failed_mount(name, failure)));
    let differences = report.migration_differences.iter();
    found.extend(differences.map(|text| super::node_facts::migration_difference(name, text)));
    found.extend(report.lacks_memory_limits.then(|| no_memory_limits(name)));
    found.extend(super::features::examine(name, &report.services));
    let time = |seconds| OffsetDateTime::from_unix_timestamp(seconds).ok();
    if let (Some(from), Some(until)) = (
        time(report.certificate_from),
        time(report.certificate_until),
    ) {
        found.push(certificate(name, from, until));
    }
    if let Some(first) = report.failures.first() {
        found.push(Finding::warning(
            "path",
            name,
            format!("sending test packets failed: {first}"),
            "see the paths from this node below",
        ));
    }
    found
}

fn managers(name: &str, report: &ProbeReport) -> Finding {
    let lost = report.managers.iter().filter(|way| !way.error.is_empty());
    let lost: Vec<String> = lost
        .map(|way| format!("{} ({})", way.addr, way.error))
        .collect();
    if lost.is_empty() {
        let text = format!(
            "reaches the ports of all {} managers",
            report.managers.len()
        );
        return Finding::ok("ports", name, text);
    }
    Finding::problem(
        "ports",
        name,
        format!("does not reach the manager at {}", lost.join(", ")),
        "the manager's daemon is not running, or a firewall drops its port (2377/tcp unless another \
         was given with --listen-addr): the node goes down if the managers that it can reach fail",
    )
}

/// The port on which nodes exchange images and volumes.
fn holders(name: &str, report: &ProbeReport) -> Option<Finding> {
    let lost = report.holders.iter().filter(|way| !way.error.is_empty());
    let lost: Vec<String> = lost
        .map(|way| format!("{} ({})", way.addr, way.error))
        .collect();
    (!lost.is_empty()).then(|| {
        Finding::problem(
            "ports",
            name,
            format!("cannot exchange images and volumes with {}", lost.join(", ")),
            "a firewall drops 7946/tcp, or another program uses the port there. Volumes cannot be moved or \
             replicated to that node, and images that only it has are unavailable here",
        )
    })
}

/// Reports an address that no interface has. It is either translated to this host or wrong.
fn translated(name: &str, node: &ExaminedNode, answer: &ExamineResponse) -> Option<Finding> {
    let report = node.report.as_ref()?;
    if !report.interface.is_empty() {
        return None;
    }
    let others = answer.nodes.iter().filter(|other| other.report.is_some());
    let is_tried = others
        .flat_map(|other| &other.targets)
        .any(|id| *id == node.node_id);
    Some(match (is_tried, report.heard.is_empty()) {
        (true, true) => Finding::problem(
            "ports",
            name,
            format!(
                "{}, and packets sent to it do not arrive",
                no_interface_has(&report.addr)
            ),
            TRANSLATE,
        ),
        (_, false) => Finding::ok(
            "ports",
            name,
            format!(
                "{}: it is translated (NAT), and packets arrive",
                no_interface_has(&report.addr)
            ),
        ),
        (false, true) => foreign_address(name, &report.addr),
    })
}

/// Each host sends packets that fit its own interface.
fn interfaces(answer: &ExamineResponse, name: &dyn Fn(&str) -> String) -> Vec<Finding> {
    let reports = answer.nodes.iter().filter_map(|node| {
        let report = node.report.as_ref().filter(|report| report.mtu > 0)?;
        Some((name(&node.node_id), report))
    });
    let reports: Vec<_> = reports.collect();
    let most = reports.iter().map(|(_, r)| r.mtu).max().unwrap_or(0);
    let found = reports.iter().map(|(name, report)| {
        let text = format!("{} has MTU {}", report.interface, report.mtu);
        if report.mtu == most {
            return Finding::ok("mtu", name, text);
        }
        Finding::warning(
            "mtu",
            name,
            format!("{text}, others have {most}"),
            "TCP adapts. Large UDP datagrams reach its tasks only if a router fragments them; otherwise give all \
             hosts the same MTU, or create networks with --opt com.docker.network.driver.mtu set for the smallest",
        )
    });
    found.collect()
}

/// Whether a node sends larger packets than the interface of the other takes.
fn is_wider(from: &ExaminedNode, to: &ProbeReport) -> bool {
    let own = from.report.as_ref().map_or(0, |report| report.mtu);
    to.mtu > 0 && own.min(1500) > to.mtu
}

/// A path from one node to another.
type NodePath<'a> = (&'a str, &'a str);
/// Selects one end of a path.
type PathEnd<'a> = fn(&NodePath<'a>) -> &'a str;

/// The paths that were tested on one port.
#[derive(Debug, Default)]
struct ProbedPaths<'a> {
    tried: BTreeSet<NodePath<'a>>,
    /// Paths on which no packet arrived.
    dead: BTreeSet<NodePath<'a>>,
    /// Paths on which small packets arrived and full ones did not.
    narrow: BTreeSet<NodePath<'a>>,
}

impl<'a> ProbedPaths<'a> {
    /// Only between nodes that both reported: the others are reported separately.
    fn of(answer: &'a ExamineResponse, port: u32) -> Self {
        let reports: BTreeMap<&str, &ProbeReport> = answer
            .nodes
            .iter()
            .filter_map(|node| Some((node.node_id.as_str(), node.report.as_ref()?)))
            .collect();
        let mut ways = Self::default();
        for node in answer.nodes.iter().filter(|node| node.report.is_some()) {
            for target in &node.targets {
                let Some(report) = reports.get(target.as_str()) else {
                    continue;
                };
                let way = (node.node_id.as_str(), target.as_str());
                let mut heard = report.heard.iter();
                let heard = heard.find(|h| h.node_id == node.node_id && h.port == port);
                ways.tried.insert(way);
                match heard {
                    Some(heard) if heard.full => {}
                    // `interfaces` reports that, and the other direction tests the smaller size.
                    Some(_) if answer.packet_bytes == 0 && is_wider(node, report) => {}
                    Some(_) => _ = ways.narrow.insert(way),
                    None => _ = ways.dead.insert(way),
                }
            }
        }
        ways
    }

    fn findings(
        &self,
        answer: &ExamineResponse,
        port: u32,
        name: &dyn Fn(&str) -> String,
    ) -> Vec<Finding> {
        let mut found = Vec::new();
        found.extend(self.grouped(&self.dead, "path", name, |way| {
            (format!("{way} {port}/udp"), OPEN_PORT)
        }));
        let size = match answer.packet_bytes {
            0 => "full packets".to_owned(),
            bytes => format!("packets of {bytes} bytes"),
        };
        found.extend(self.grouped(&self.narrow, "mtu", name, |way| {
            (
                format!("{way} {port}/udp in {size}, small ones pass"),
                RAISE_MTU,
            )
        }));
        let whole = answer.nodes.iter().filter(|node| {
            let is_of = |(from, to): &&(&str, &str)| *from == node.node_id || *to == node.node_id;
            self.tried.iter().any(|way| is_of(&way))
                && !self.dead.iter().chain(&self.narrow).any(|way| is_of(&way))
        });
        found.extend(whole.map(|node| {
            let ways = self.tried.iter().filter(|(from, _)| *from == node.node_id);
            let text = format!(
                "{port}/udp passes to and from {} nodes, {size} too",
                ways.count()
            );
            Finding::ok("path", &name(&node.node_id), text)
        }));
        found
    }

    /// Groups the findings. If no path of a node works in one direction, the node is reported once;
    /// otherwise each path is.
    fn grouped(
        &self,
        broken: &BTreeSet<NodePath<'a>>,
        check: &'static str,
        name: &dyn Fn(&str) -> String,
        text: impl Fn(&str) -> (String, &'static str),
    ) -> Vec<Finding> {
        let mut left = broken.clone();
        let mut found = Vec::new();
        let problem = |node: &str, way: &str| {
            let (text, advice) = text(way);
            Finding::problem(check, &name(node), text, advice)
        };
        let ends: [(PathEnd<'a>, &str); 2] = [
            (|way| way.1, "no packets arrive from other nodes on"),
            (|way| way.0, "no packets reach other nodes on"),
        ];
        for (end, words) in ends {
            let nodes: BTreeSet<&str> = left.iter().map(end).collect();
            for node in nodes {
                let of = |way: &&NodePath<'a>| end(way) == node;
                let tried = self.tried.iter().filter(of).count();
                if tried > 1 && tried == broken.iter().filter(of).count() {
                    left.retain(|way| end(way) != node);
                    found.push(problem(node, words));
                }
            }
        }
        for (from, to) in left.iter().take(MAX_LISTED_PATHS) {
            let words = format!("no packets reach {} on", name(to));
            found.push(problem(from, &words));
        }
        if left.len() > MAX_LISTED_PATHS {
            let words = format!(
                "and {} more paths are broken on",
                left.len() - MAX_LISTED_PATHS
            );
            found.push(problem("swarm", &words));
        }
        found
    }
}

#[cfg(test)]
mod tests;
