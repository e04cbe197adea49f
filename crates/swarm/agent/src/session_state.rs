//! What is known of the session with the managers.

use skep_objects::swarmkit::{EncryptionKey, Node};

/// The state of the session, with what the manager last sent.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SessionState {
    /// A session is open.
    pub is_ready: bool,
    /// The id of the last session.
    pub id: String,
    /// The last leader that this node has heard from runs skep, and not dockerd.
    pub has_skep_leader: bool,
    /// Why the last session failed. Kept until the next one is open.
    pub error: Option<String>,
    /// Whether the last session failed because this node and the manager belong to different
    /// swarms.
    pub is_certificate_error: bool,
    /// This node as the managers see it.
    pub node: Option<Node>,
    /// The root bundle that the managers trust.
    pub root_ca: Vec<u8>,
    /// Keys of the gossip and encryption of dockerd's data path.
    pub network_keys: Vec<EncryptionKey>,
}

impl SessionState {
    /// Whether the managers say that the ingress network has no address for this node.
    #[must_use]
    pub fn lacks_ingress_address(&self) -> bool {
        let status = self.node.as_ref().and_then(|node| node.status.as_ref());
        status.is_some_and(|it| it.message == skep_objects::problems::NO_INGRESS_ADDRESS)
    }
}
