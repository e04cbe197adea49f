//! Limits and reservations. As in dockerd, generic resources may be requested in any number and by
//! name.

use skep_objects::swarmkit::{ResourceRequirements, Resources};

use super::{Validation, refuse};

const MIN_NANO_CPUS: i64 = 1_000_000;
const MIN_MEMORY_BYTES: i64 = 4 << 20;

/// Checks the limits and the reservations, each by itself.
pub fn validate_resource_requirements(requirements: Option<&ResourceRequirements>) -> Validation {
    let Some(requirements) = requirements else {
        return Ok(());
    };
    for resources in [&requirements.limits, &requirements.reservations]
        .into_iter()
        .flatten()
    {
        validate_resources(resources)?;
    }
    Ok(())
}

#[allow(clippy::cast_precision_loss, reason = "only printed")]
fn validate_resources(resources: &Resources) -> Validation {
    if resources.nano_cpus != 0 && resources.nano_cpus < MIN_NANO_CPUS {
        let cpus = resources.nano_cpus as f64 / 1e9;
        return refuse(format!("invalid cpu value {cpus}: Must be at least 0.001"));
    }
    if resources.memory_bytes != 0 && resources.memory_bytes < MIN_MEMORY_BYTES {
        let bytes = resources.memory_bytes;
        return refuse(format!(
            "invalid memory value {bytes}: Must be at least 4MiB"
        ));
    }
    Ok(())
}
