//! A container's spec.

use std::collections::BTreeSet;

use skep_objects::{
    reference::Reference,
    swarmkit::{ContainerSpec, Mount},
};
use skep_template::task::{TaskContext, sample};

use super::{Validation, health::validate_health_check, references, refuse};

/// Checks the whole spec.
pub(super) fn validate_container(container: &ContainerSpec) -> Validation {
    validate_image(&container.image)?;
    validate_placeholders(container)?;
    validate_mounts(&container.mounts)?;
    validate_health_check(container.healthcheck.as_ref())?;
    references::validate_secret_references(&container.secrets)?;
    references::validate_config_references(&container.configs)?;
    references::validate_credential_spec(container)
}

fn validate_image(image: &str) -> Validation {
    if image.is_empty() {
        return refuse("ContainerSpec: image reference must be provided");
    }
    if Reference::parse(image).is_err() {
        return refuse(format!(
            "ContainerSpec: {image:?} is not a valid repository/tag"
        ));
    }
    Ok(())
}

/// Checks that placeholders expand. If they do not, every node refuses the task.
fn validate_placeholders(container: &ContainerSpec) -> Validation {
    let (task, node) = sample();
    let context = TaskContext {
        task: &task,
        node: &node,
        payload: None,
    };
    match context.expand_container(container) {
        Ok(_) => Ok(()),
        Err(why) => refuse(why),
    }
}

fn validate_mounts(mounts: &[Mount]) -> Validation {
    let mut targets = BTreeSet::new();
    for mount in mounts {
        if !targets.insert(&mount.target) {
            return refuse(format!(
                "ContainerSpec: duplicate mount point: {}",
                mount.target
            ));
        }
    }
    Ok(())
}
