//! The errors of a node's swarm operations. Texts are Docker's: scripts and the CLI look for parts of them.

use skep_agent::disk::DiskError;
use skep_manager::ManagerError;
use skep_objects::ErrorKind;
use skep_rpc::{BootstrapError, FilesError};

use super::address::AddressError;
use super::state::StateError;

/// Why an operation on this node's membership failed.
#[derive(Debug, thiserror::Error)]
pub enum SwarmError {
    #[error("This node is not part of a swarm")]
    NotMember,
    #[error("This node is already part of a swarm. Run \"docker swarm leave\" first.")]
    AlreadyMember,
    /// The join continues in the background.
    #[error(
        "Timeout was reached before node joined. The node keeps trying, and \"docker info\" shows its state."
    )]
    JoinTimeout,
    /// Autolock is on, and the daemon was restarted.
    #[error(
        "Swarm is encrypted and needs to be unlocked before it can be used. Run \"docker swarm unlock\"."
    )]
    Locked,
    #[error("Swarm is encrypted and locked. Unlock it, or leave with `--force`.")]
    LeaveLocked,
    #[error("swarm is not locked")]
    NotLocked,
    /// The unlock key is wrong.
    #[error("swarm could not be unlocked: invalid key provided")]
    InvalidUnlockKey,
    /// The node's certificate expired while the node was offline.
    #[error(
        "Swarm certificates have expired. `docker swarm join` with a token gets new ones; where the certificates of all managers have \
         expired, run `docker swarm init --force-new-cluster` on one of them first."
    )]
    CertificatesExpired,
    /// The host lacks an address of the node, and its interface has no new one.
    #[error(
        "this host has lost the address {addr}, which it {what}, and waits for it: restore it, \
         or run `skep swarm move {flag} ADDR`"
    )]
    AddressLost {
        /// The address it had.
        addr: std::net::IpAddr,
        what: &'static str,
        flag: &'static str,
    },
    /// A request for a manager was sent to a node outside any swarm.
    #[error(
        "This node is not a swarm manager. Create a swarm with \"docker swarm init\", or enter one with \"docker swarm join\"."
    )]
    NoSwarm,
    /// A request for a manager was sent to a worker.
    #[error("This node is not a swarm manager. It is a worker: run the command on a manager.")]
    Worker,
    /// A request for a manager was sent to one that is not ready.
    #[error(
        "This node is not a swarm manager. Its manager is still starting, or cannot reach the others."
    )]
    ManagerNotReady,
    /// Leaving would cost the quorum, or may.
    #[error("{0}")]
    LeaveRefused(String),
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// An address cannot be used.
    #[error(transparent)]
    Address(#[from] AddressError),
    #[error(transparent)]
    Bootstrap(#[from] BootstrapError),
    /// The node's key or certificates cannot be read or written.
    #[error(transparent)]
    Files(#[from] FilesError),
    /// The node's settings cannot be read or written.
    #[error(transparent)]
    State(#[from] StateError),
    /// The tasks cannot be read.
    #[error(transparent)]
    Tasks(#[from] DiskError),
    /// The manager cannot run.
    #[error(transparent)]
    Manager(#[from] ManagerError),
    /// The host's networks cannot be set up for a swarm.
    #[error(transparent)]
    Engine(#[from] skep_engine::EngineError),
    /// The node stopped while a caller was waiting for it.
    #[error("{0}")]
    Ended(String),
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] skep_manager::backup::BackupError),
    /// The backup can be read, but a swarm cannot be restored from it.
    #[error(transparent)]
    Restore(#[from] skep_manager::backup::RestoreError),
    /// An error that is shared between several callers.
    #[error("{0}")]
    Shared(std::sync::Arc<SwarmError>),
}

impl SwarmError {
    /// The kind of this error, for status codes.
    pub fn kind(&self) -> ErrorKind {
        match self {
            Self::NotMember
            | Self::AlreadyMember
            | Self::JoinTimeout
            | Self::Locked
            | Self::LeaveLocked
            | Self::CertificatesExpired
            | Self::AddressLost { .. }
            | Self::NoSwarm
            | Self::Worker
            | Self::ManagerNotReady
            | Self::LeaveRefused(_) => ErrorKind::Unavailable,
            Self::NotLocked => ErrorKind::Conflict,
            Self::InvalidUnlockKey => ErrorKind::Unauthenticated,
            Self::Invalid(_) | Self::Address(_) => ErrorKind::InvalidArgument,
            Self::Bootstrap(error) => error.kind(),
            Self::Files(error) => error.kind(),
            Self::Manager(error) => error.kind(),
            Self::Engine(error) => error.kind(),
            Self::Shared(error) => error.kind(),
            Self::Backup(error) => error.kind(),
            Self::Restore(error) => error.kind(),
            Self::State(_) | Self::Tasks(_) | Self::Ended(_) => ErrorKind::Internal,
        }
    }
}
