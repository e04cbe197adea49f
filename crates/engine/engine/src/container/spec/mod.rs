//! What a container is to be: requests are checked, completed and turned into a runtime specification.

pub(super) mod cdi;
pub(super) mod cgroup_parent;
pub(super) mod conflicts;
pub(super) mod defaults;
pub(super) mod merge;
mod missing_controllers;
pub(super) mod name;
pub(super) mod oci;
pub(super) mod remap;
pub(crate) mod resource_limits;
pub(super) mod validate;
