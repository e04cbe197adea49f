//! The input and the result of a service's admission.

use skep_objects::swarmkit::{Service, ServiceSpec};

use crate::error::ApiError;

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
    /// A creation or an update through Docker's API, which does not wait for a slow registry.
    Apply,
    /// The same as part of a release, which is checked as a whole and therefore waits.
    Release,
    /// The leader restores the previous spec, whatever the client has sent.
    Rollback,
    /// Viewers may ask for it, so it changes nothing, and contacts neither a registry nor a worker.
    DryRun,
    /// An operator's dry run, before a release. It may ask the nodes for their volumes.
    Check,
}

impl ServiceChange {
    /// The error for the client, if the leader will not apply this update.
    pub fn refusal(&self) -> Option<ApiError> {
        if !self.spec.has_unresolved_image() {
            return None;
        }
        let name = &self.spec.annotations.as_ref()?.name;
        let why = self.warnings.join("; ");
        Some(ApiError::invalid(format!(
            "service {name} was not updated: {why}"
        )))
    }
}

impl ChangeKind {
    pub fn is_dry(self) -> bool {
        matches!(self, Self::DryRun | Self::Check)
    }
}
