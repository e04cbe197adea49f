//! How a membership starts, and its state while it lasts.

use std::sync::Arc;

use skep_agent::SessionState;
use skep_objects::swarmkit::Peer;
use skep_rpc::{Credentials, Kek, NodeIdentity};

use crate::error::SwarmError;
use crate::supervise::FirstManagerOptions;

pub(super) enum MembershipStart {
    /// The node creates the swarm and its own certificate.
    CreateSwarm(Box<Credentials>, FirstManagerOptions),
    /// The node requests a certificate from a manager in the settings. `waits` says whether a client
    /// waits for the result.
    Join { waits: bool },
    /// The node continues an existing membership.
    Resume(Box<Credentials>, Option<Kek>, FirstManagerOptions),
}

/// The state of a member.
#[derive(Clone, Debug, Default)]
pub(super) struct MemberStatus {
    /// Whether the node has had a session with a manager since its start.
    pub(super) is_active: bool,
    pub(super) error: Option<String>,
    /// The error that ended the membership for good.
    pub(super) failure: Option<Arc<SwarmError>>,
    pub(super) identity: Option<NodeIdentity>,
    pub(super) remotes: Vec<Peer>,
    /// This node as the managers see it.
    pub(super) session: SessionState,
}
