//! Gives a migrated swarm Docker's rule for images: `service update --force` restarts a service and keeps its digest.

use skep_objects::KEEP_DIGESTS_LABEL;

use crate::error::Result;
use crate::finding::Finding;
use crate::host::Api;

/// Call it on a manager. A value that the operator has set stays.
pub(super) fn turn_on(skep: &Api) -> Option<Finding> {
    let error = set_label(skep).err()?;
    Some(Finding::warning(
        format!("`service update --force` may take a newer image, unlike in Docker: {error}."),
        "Run `skep swarm update --keep-digests true`.",
    ))
}

fn set_label(skep: &Api) -> Result<()> {
    let mut swarm = skep.get("/swarm")?;
    let path = format!("/swarm/update?version={}", swarm["Version"]["Index"]);
    let value = &mut swarm["Spec"]["Labels"][KEEP_DIGESTS_LABEL];
    if value.is_null() {
        *value = "true".into();
        skep.post(&path, &swarm["Spec"])?;
    }
    Ok(())
}
