//! The configuration of a manager, and how it ends.

use std::net::SocketAddr;
use std::path::PathBuf;

use skep_objects::ErrorKind;
use skep_objects::swarmkit::node_spec::Availability;
use skep_plugin::Plugins;
use skep_rpc::{Kek, NodeIdentity};
use tokio_util::sync::CancellationToken;

use super::{NewCluster, system_words};
use crate::raft::{QuorumError, keys};
use crate::service::LeaderServices;

/// The configuration of a manager.
#[derive(Debug, Clone)]
pub struct ManagerConfig {
    /// The swarm state directory. It has the certificates, and raft's files are created in it.
    pub state_dir: PathBuf,
    pub identity: NodeIdentity,
    /// The address to listen on.
    pub listen_addr: SocketAddr,
    /// `host:port` where others reach it.
    pub advertise_addr: String,
    /// Managers through which to join the quorum, in the order in which they are asked.
    pub join_addrs: Vec<String>,
    /// The quorum has removed this manager, so its log is useless. The manager joins again.
    pub lost_place: bool,
    /// Make this manager the only member and keep the state on disk.
    pub force_new_cluster: bool,
    /// The key that unlocks the raft keys, with autolock.
    pub kek: Option<Kek>,
    /// The swarm to create if there is none.
    pub new_cluster: Option<NewCluster>,
    /// Whether this node accepts tasks, if it has to be added to the store.
    pub availability: Availability,
    /// The plugins of the manager's host, including secret drivers.
    pub plugins: Plugins,
    /// The features.
    pub services: LeaderServices,
    /// Cancels the start, which may wait for other managers, and the manager itself.
    pub stop: CancellationToken,
}

/// Why a manager ended by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ManagerExit {
    /// The quorum removed it.
    Removed,
    Failed(String),
}

#[derive(Debug, thiserror::Error)]
pub enum ManagerError {
    /// The address is in use, or does not belong to this host. The text is Go's.
    #[error("listen tcp {addr}: bind: {}", system_words(source))]
    Listen {
        /// The requested address.
        addr: SocketAddr,
        /// The cause.
        source: std::io::Error,
    },
    /// The state directory cannot be written.
    #[error("record --force-new-cluster: {0}")]
    Forced(std::io::Error),
    /// The key of the raft log is not available.
    #[error(transparent)]
    Key(#[from] keys::DekError),
    /// The manager cannot join the quorum.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
}

impl ManagerError {
    /// The sort of failure.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::Listen { .. } | Self::Forced(_) | Self::Key(_) => ErrorKind::Internal,
            Self::Quorum(QuorumError::Join(_)) => ErrorKind::Unavailable,
            Self::Quorum(_) => ErrorKind::Internal,
        }
    }
}
