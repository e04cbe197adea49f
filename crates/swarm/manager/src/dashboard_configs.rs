//! The configs in which the dashboard keeps its users and its signing key. They are not shown among other configs,
//! and no service can refer to them.

pub use skep_objects::DASHBOARD_LABEL as LABEL;
use skep_objects::swarmkit::{Config, ConfigSpec};

/// Whether a config with this spec is one of the dashboard's.
pub fn is_dashboard_spec(spec: &ConfigSpec) -> bool {
    let annotations = spec.annotations.as_ref();
    annotations.is_some_and(|annotations| annotations.labels.contains_key(LABEL))
}

/// Whether a stored config is one of the dashboard's.
pub fn is_dashboard_config(config: &Config) -> bool {
    config.spec.as_ref().is_some_and(is_dashboard_spec)
}
