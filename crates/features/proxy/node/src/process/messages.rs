//! The input and the output of the thread that manages the proxy process.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use skep_middleware::table::{Certificate, Table};
use tokio::sync::oneshot;

#[derive(Debug)]
pub(crate) enum Update {
    Table(Box<Table>),
    /// A service's tasks have changed.
    Tasks {
        service: String,
        tasks: BTreeSet<SocketAddr>,
    },
    /// The tasks that are out of rotation and have open requests on any node.
    Draining(BTreeSet<IpAddr>),
    /// The ids of the services behind each backend.
    Services(BTreeMap<String, Vec<String>>),
    Certificates(Vec<Certificate>),
    /// HTTP-01 challenge responses, by token. With everything before, it is this version of the
    /// managers' state.
    Challenges {
        challenges: BTreeMap<String, String>,
        version: u64,
    },
    /// This node leaves the swarm: the process exits, and its ports are free.
    Close(oneshot::Sender<()>),
    /// The process may have exited.
    Check,
}

/// Updates that the process has not received yet.
#[derive(Debug, Default)]
pub(super) struct Pending {
    pub table: bool,
    pub certificates: bool,
    pub tasks: BTreeMap<String, BTreeSet<SocketAddr>>,
    pub draining: Option<BTreeSet<IpAddr>>,
}

/// The result of applying the managers' state to the reverse proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Served {
    pub version: u64,
    /// Ports that cannot be listened on.
    pub closed_ports: Vec<u32>,
    /// The addresses of tasks that are out of rotation and have open requests.
    pub busy_tasks: Vec<String>,
}
