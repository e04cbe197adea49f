//! Tests the paths to other nodes when the managers examine all nodes (`swarm doctor`).

mod exchange;
mod packet;

use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use futures::future::join_all;
use skep_agent::{IMAGE_PORT, Prober};
use skep_async_trait::async_trait;
use skep_objects::skep_v1::{ProbeManager, ProbeReport, ProbeRequest};
use skep_rpc::NodeIdentity;
use time::OffsetDateTime;
use tokio::net::TcpStream;

use crate::host_facts::HostFacts;
use exchange::{ProbeExchange, ProbeOutcome};

/// The most nodes and managers that one request may test, and the most nodes whose packets are recorded.
const MAX_PROBES: usize = 64;
/// How long connecting to another node may take.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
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
    pub(super) state_dir: PathBuf,
    pub(super) features: crate::features::Features,
}

#[async_trait]
impl Prober for NodeProber {
    async fn probe(&self, request: ProbeRequest) -> ProbeReport {
        let clock = OffsetDateTime::now_utc().unix_timestamp_nanos();
        let facts = HostFacts::read(&self.state_dir, self.data_path_addr);
        let exchange = self.exchange(&request, &facts);
        let packets = tokio::task::spawn_blocking(move || exchange.run());
        let targets = request.targets.iter().take(MAX_PROBES);
        let holders = targets.filter_map(|target| target.addr.parse::<IpAddr>().ok());
        let holders = holders.map(|addr| connect(SocketAddr::new(addr, IMAGE_PORT).to_string()));
        let managers = request.managers.into_iter().take(MAX_PROBES).map(connect);
        let (packets, managers, holders) =
            tokio::join!(packets, join_all(managers), join_all(holders));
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
            services: self.features.reports(),
        }
    }
}

impl NodeProber {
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

async fn connect(addr: String) -> ProbeManager {
    let error = match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(&addr)).await {
        Ok(Ok(_)) => String::new(),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "no answer in time".to_owned(),
    };
    ProbeManager { addr, error }
}
