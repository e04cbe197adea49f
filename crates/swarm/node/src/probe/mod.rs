//! Tests the paths to other nodes when the managers examine all nodes (`swarm doctor`).

mod connect;
mod exchange;
mod packet;

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use skep_agent::{IMAGE_PORT, Prober};
use skep_async_trait::async_trait;
use skep_objects::skep_v1::{ProbeManager, ProbeMesh, ProbeReport, ProbeRequest};
use skep_rpc::NodeIdentity;
use time::OffsetDateTime;

use crate::config::SwarmConfig;
use crate::host_facts::{HostFacts, down_bridges};
pub(crate) use connect::hedged;
use exchange::{ProbeExchange, ProbeOutcome};

/// The most nodes and managers that one request may test, and the most nodes whose packets are recorded.
const MAX_PROBES: usize = 64;
/// How many targets' published ports a node tests. With two, a broken client does not make a target look broken.
const MESH_TARGETS: usize = 2;
/// How long a busy engine may take to list its warnings.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(2);
/// The longest time for which a request may make this node listen.
const ANSWER_WINDOW: Duration = Duration::from_secs(10);
const ETHERNET_MTU: u32 = 1500;
/// The largest MTU to test: the read buffer of the raw sockets holds no more.
const MAX_MTU: u32 = 9216;

/// Tests paths from this node.
#[derive(Debug)]
pub(super) struct NodeProber {
    pub(super) identity: NodeIdentity,
    pub(super) data_path_addr: IpAddr,
    pub(super) translated_addr: Option<String>,
    pub(super) config: Arc<SwarmConfig>,
}

#[async_trait]
impl Prober for NodeProber {
    async fn probe(&self, request: ProbeRequest) -> ProbeReport {
        let clock = OffsetDateTime::now_utc().unix_timestamp_nanos();
        let facts = HostFacts::read(&self.config.state_dir, self.data_path_addr);
        let exchange = self.exchange(&request, &facts);
        let packets = skep_async::spawn_blocking(move || exchange.run());
        let targets = request.targets.iter().take(MAX_PROBES);
        let holders = targets.filter_map(|target| target.addr.parse::<IpAddr>().ok());
        let holders = holders.map(|addr| self.reach(SocketAddr::new(addr, IMAGE_PORT).to_string()));
        let holders = join_all(holders);
        let managers = request.managers.iter().take(MAX_PROBES);
        let managers = join_all(managers.map(|addr| self.reach(addr.clone())));
        let warnings = tokio::time::timeout(WARNINGS_TIMEOUT, self.config.host.network_warnings());
        let mounts = self.config.host.failed_mounts();
        let mesh = probe_mesh(&request);
        let differences = self.config.host.migration_differences();
        let (packets, managers, holders, mesh, warnings, failed_mounts, migration_differences) = tokio::join!(
            packets,
            managers,
            holders,
            mesh,
            warnings,
            mounts,
            differences
        );
        let outcome = match packets {
            Ok(Ok(outcome)) => outcome,
            Ok(Err(error)) => refused(&error.to_string()),
            Err(error) => refused(&error.to_string()),
        };
        let credentials = self.identity.current();
        let certificate = credentials.certificate();
        ProbeReport {
            id: request.id,
            clock_nanos: i64::try_from(clock).unwrap_or_default(),
            heard: outcome.heard,
            managers,
            holders,
            disk_free_bytes: facts.disk_free_bytes.unwrap_or_default(),
            disk_path: facts.disk_path,
            interface: facts.interface.unwrap_or_default(),
            mtu: facts.mtu,
            addr: self.data_path_addr.to_string(),
            certificate_from: certificate.not_before().unix_timestamp(),
            certificate_until: certificate.not_after().unix_timestamp(),
            failures: outcome.failures,
            lacks_memory_limits: !skep_engine::limits_memory(),
            services: self.config.features.reports(),
            mesh,
            lacks_forwarding: facts.lacks_forwarding,
            network_warnings: warnings.unwrap_or_default(),
            down_bridges: down_bridges(&*self.config.host),
            failed_mounts,
            migration_differences,
        }
    }
}

impl NodeProber {
    async fn reach(&self, addr: String) -> ProbeManager {
        let mut error = String::new();
        if self.translated_addr.as_ref() != Some(&addr)
            && let Err(cause) = connect::connect(&addr).await
        {
            error = cause.to_string();
        }
        ProbeManager { addr, error }
    }

    fn exchange(&self, request: &ProbeRequest, facts: &HostFacts) -> ProbeExchange {
        let targets = request.targets.iter().take(MAX_PROBES);
        let targets = targets.filter_map(|target| target.addr.parse::<IpAddr>().ok());
        let bytes = match request.packet_bytes {
            0 if facts.mtu == 0 => ETHERNET_MTU,
            0 => facts.mtu.min(ETHERNET_MTU),
            bytes => bytes.min(MAX_MTU),
        };
        ProbeExchange {
            id: request.id.clone(),
            node_id: self.identity.node_id().to_owned(),
            from: self.data_path_addr,
            is_here: facts.interface.is_some(),
            targets: targets
                .filter(|to| to.is_ipv4() == self.data_path_addr.is_ipv4())
                .collect(),
            ports: request
                .ports
                .iter()
                .take(4)
                .filter_map(|port| u16::try_from(*port).ok())
                .collect(),
            packet_bytes: bytes as usize,
            window: Duration::from_millis(request.window_millis.into()).min(ANSWER_WINDOW),
        }
    }
}

fn refused(error: &str) -> ProbeOutcome {
    ProbeOutcome {
        failures: vec![format!("raw sockets: {error}")],
        ..ProbeOutcome::default()
    }
}

/// Connects to published ports of other nodes, as a client does. A node's own connections are not forwarded, so
/// they would miss most faults.
async fn probe_mesh(request: &ProbeRequest) -> Vec<ProbeMesh> {
    let mut probes = Vec::new();
    for target in request.targets.iter().take(MESH_TARGETS) {
        for port in request.published_ports.iter().take(MAX_PROBES) {
            let (Ok(ip), Ok(port)) = (target.addr.parse::<IpAddr>(), u16::try_from(*port)) else {
                continue;
            };
            let (node_id, addr) = (
                target.node_id.clone(),
                SocketAddr::new(ip, port).to_string(),
            );
            probes.push(async move {
                let result = connect::connect(&addr).await;
                ProbeMesh {
                    node_id,
                    port: port.into(),
                    connected: result.is_ok(),
                    refused: result.is_err_and(|it| it.kind() == ErrorKind::ConnectionRefused),
                }
            });
        }
    }
    join_all(probes).await
}
