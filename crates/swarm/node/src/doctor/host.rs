//! Collects what this host reports about itself.

use std::net::IpAddr;
use std::path::Path;

use skep_rpc::NodeIdentity;

use super::finding::Finding;
use super::node_facts;
use crate::host::SwarmHost;
use crate::host_facts::{HostFacts, down_bridges};

pub(super) fn name() -> String {
    let name = rustix::system::uname();
    name.nodename().to_string_lossy().into_owned()
}

pub(super) fn examine(name: &str, state_dir: &Path, addr: IpAddr) -> Vec<Finding> {
    let facts = HostFacts::read(state_dir, addr);
    let disk = match facts.disk_free_bytes {
        Some(free) => node_facts::disk(name, &facts.disk_path, free),
        None => Finding::problem(
            "disk",
            name,
            format!("cannot read the free space of {}", facts.disk_path),
            "the data root cannot be used",
        ),
    };
    let mut found = vec![disk];
    found.extend((!skep_engine::limits_memory()).then(|| node_facts::no_memory_limits(name)));
    found.extend(
        facts
            .lacks_forwarding
            .then(|| node_facts::no_forwarding(name)),
    );
    found.push(match &facts.interface {
        None => node_facts::foreign_address(name, &addr.to_string()),
        Some(interface) => Finding::ok("mtu", name, format!("{interface} has MTU {}", facts.mtu)),
    });
    found
}

/// Checks the networks and mounts of this host's containers.
pub(super) async fn examine_engine(name: &str, host: &dyn SwarmHost) -> Vec<Finding> {
    let mut found = Vec::new();
    for text in host.network_warnings().await {
        found.push(network(name, text));
    }
    for bridge in down_bridges(host) {
        found.push(node_facts::down_bridge(name, &bridge));
    }
    for failure in host.failed_mounts().await {
        found.push(node_facts::failed_mount(name, &failure));
    }
    found.extend(examine_migration(name, host).await);
    found
}

pub(super) async fn examine_migration(name: &str, host: &dyn SwarmHost) -> Vec<Finding> {
    let differences = host.migration_differences().await;
    let findings = differences
        .iter()
        .map(|text| node_facts::migration_difference(name, text));
    findings.collect()
}

/// The limitations of this node's networks.
pub(super) fn network(name: &str, text: String) -> Finding {
    Finding::warning(
        "networks",
        name,
        text,
        "`docker info` shows this warning on each affected node",
    )
}

/// Checks a worker's own certificate. A worker does not know those of other nodes.
pub(super) fn certificate(identity: &NodeIdentity) -> Finding {
    let credentials = identity.current();
    let certificate = credentials.certificate();
    node_facts::certificate(&name(), certificate.not_before(), certificate.not_after())
}
