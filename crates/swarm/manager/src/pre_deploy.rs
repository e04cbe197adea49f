//! How a release runs pre-deploy hooks apart from the updates that they precede.

use skep_objects::swarmkit::{Service, ServiceSpec};
use skep_store::{Tx, View};

use crate::control_error::ControlError;

/// Implemented by the feature that runs hooks.
pub trait PreDeploy {
    /// Whether the spec's hook has to succeed before the spec is applied. `stored` is `None` for a new service.
    fn is_needed(
        &self,
        view: &View,
        stored: Option<&Service>,
        spec: &ServiceSpec,
    ) -> Result<bool, ControlError>;

    /// Starts the spec's hook. Its success does not apply the spec.
    fn start(&self, tx: &mut Tx, service: &str, spec: &ServiceSpec) -> Result<(), ControlError>;

    fn status(&self, view: &View, service: &str) -> Result<HookStatus, ControlError>;

    /// Lets the stored spec run without another hook, and drops any spec that waits for one.
    fn finish(&self, tx: &mut Tx, service: &str) -> Result<(), ControlError>;
}

#[derive(Debug, PartialEq, Eq)]
pub enum HookStatus {
    /// Also for the hook of a client's own update.
    Running,
    /// Only for the last [`PreDeploy::start`].
    Succeeded,
    /// The cause, and then the hook's last lines.
    Failed(String),
}
