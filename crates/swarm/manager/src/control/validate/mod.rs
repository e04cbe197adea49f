//! Validation of specs. It depends on the spec alone, not on the store.

mod annotations;
mod container;
mod endpoint;
mod health;
mod network;
mod policy;
mod references;
mod resources;
mod service;

#[cfg(test)]
mod tests;

pub use annotations::validate_object_name;
pub use network::validate_network_spec;
pub use service::{validate_service_spec, validate_strategy};

use super::error::ControlError;

/// The result of a validation.
pub type Validation = Result<(), ControlError>;

/// Refuses an invalid spec with this text.
fn refuse<T>(text: impl Into<String>) -> Result<T, ControlError> {
    Err(ControlError::Invalid(text.into()))
}
