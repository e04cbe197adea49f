//! The input and the result of a service's admission.

use skep_objects::swarmkit::{Service, ServiceSpec};

/// A service's spec on its way to the leader.
#[derive(Debug)]
pub struct ServiceChange {
    pub kind: ChangeKind,
    pub spec: ServiceSpec,
    /// The stored service, unless the spec creates one.
    pub current: Option<Service>,
    /// For the client.
    pub warnings: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ChangeKind {
    Apply,
    /// The leader restores the previous spec, whatever the client has sent.
    Rollback,
    /// Viewers may ask for it, so it changes nothing, and contacts neither a registry nor a worker.
    DryRun,
    /// An operator's dry run, before a release. It may ask the nodes for their volumes.
    Check,
}

impl ChangeKind {
    pub fn is_dry(self) -> bool {
        matches!(self, Self::DryRun | Self::Check)
    }
}
