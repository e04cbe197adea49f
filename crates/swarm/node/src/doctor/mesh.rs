//! Judges each node's routing mesh by the connections that other nodes made to its published ports.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::skep_v1::{ExamineResponse, ProbeMesh};

use super::finding::Finding;

const CHECK_HOST: &str = "look for a firewall that blocks the port or drops forwarded packets, and for a \
    VPN's rules before skep's in `ip rule`";

/// A port counts only if it answers on some node. Otherwise its service may be the cause.
pub(super) fn examine(answer: &ExamineResponse, name: &dyn Fn(&str) -> String) -> Vec<Finding> {
    let reports = answer.nodes.iter().filter_map(|node| node.report.as_ref());
    let probes: Vec<&ProbeMesh> = reports.flat_map(|report| &report.mesh).collect();
    if !probes.iter().any(|it| it.connected || it.refused) {
        return Vec::from_iter(probes.first().map(|probe| {
            let text = format!(
                "no node reaches the published port {} of another",
                probe.port
            );
            let advice = format!(
                "this is harmless if only clients may use the port. Otherwise {CHECK_HOST}"
            );
            Finding::warning("mesh", "swarm", text, &advice)
        }));
    }
    let connected = probes.iter().filter(|it| it.connected);
    let open: BTreeSet<u32> = connected.map(|it| it.port).collect();
    let mut best: BTreeMap<&str, &ProbeMesh> = BTreeMap::new();
    for probe in probes.into_iter().filter(|it| open.contains(&it.port)) {
        let known = best.entry(probe.node_id.as_str()).or_insert(probe);
        if probe.connected {
            *known = probe;
        }
    }
    let judge = |probe: &ProbeMesh| {
        let (node, port) = (name(&probe.node_id), probe.port);
        if probe.connected {
            return Finding::ok("mesh", &node, format!("published port {port} answers"));
        }
        let text = format!("published port {port} answers only on other nodes");
        Finding::problem("mesh", &node, text, CHECK_HOST)
    };
    best.into_values().map(judge).collect()
}
