//! Adds the references that a spec's `secret://` variables need.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::labels::STACK;
use skep_objects::secret_variables::{PREFIX, name_of, split};
use skep_objects::swarmkit::secret_reference::Target;
use skep_objects::swarmkit::{
    FileTarget, ListSecretsRequest, Secret, SecretReference, ServiceSpec,
};
use skep_objects::{SECRET_VARIABLES_LABEL, go_bool};
use skep_store::StoreObject as _;

use crate::ask;
use crate::control::Manager;
use crate::error::{ApiError, Result};

/// A reference that the client has sent back keeps its version, so that scaling replaces no task.
pub async fn resolve(
    manager: &Manager,
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<()> {
    let container = spec.task.as_ref().and_then(|it| it.container_spec());
    let mut secrets = Vec::new();
    if container.is_some_and(|it| it.env.iter().any(|it| split(it).is_some())) {
        // From the leader: this manager may not yet have a secret that was just created.
        secrets = ask!(manager, list_secrets, ListSecretsRequest::default())?.secrets;
    }
    resolve_among(&Vec::from_iter(&secrets), spec, current)
}

/// The same with secrets that the caller has.
pub fn resolve_among(
    secrets: &[&Secret],
    spec: &mut ServiceSpec,
    current: Option<&ServiceSpec>,
) -> Result<()> {
    let label = |name: &str| spec.annotations.as_ref()?.labels.get(name);
    let (setting, stack) = (
        label(SECRET_VARIABLES_LABEL).and_then(|it| go_bool::parse(it)),
        label(STACK),
    );
    let literals = literals(current.filter(|_| setting.is_none()));
    let Some(container) = spec.task.as_mut().and_then(|it| it.container_spec_mut()) else {
        return Ok(());
    };
    let given: Vec<_> = container
        .secrets
        .extract_if(.., |it| name_of(it).is_some())
        .collect();
    let variables = container.env.iter().filter_map(|it| split(it));
    let mut wanted: BTreeMap<&str, &str> =
        variables.map(|(variable, name)| (name, variable)).collect();
    wanted.retain(|name, _| setting != Some(false) && !literals.contains(name));
    for (name, variable) in wanted {
        if let Some(kept) = given.iter().find(|it| name_of(it) == Some(name)) {
            container.secrets.push(kept.clone());
            continue;
        }
        let newest =
            |name: &str| skep_manager::support::newest_secret_of(secrets.iter().copied(), name);
        let secret = stack
            .and_then(|stack| newest(&format!("{stack}_{name}")))
            .or_else(|| newest(name));
        let secret = secret.ok_or_else(|| {
            ApiError::invalid(format!("variable {variable}: secret not found: {name}"))
        })?;
        container.secrets.push(SecretReference {
            secret_id: secret.id.clone(),
            secret_name: secret.name().to_owned(),
            target: Some(Target::File(FileTarget {
                name: format!("{PREFIX}{name}"),
                uid: "0".to_owned(),
                gid: "0".to_owned(),
                mode: 0o400,
            })),
        });
    }
    Ok(())
}

/// The names in variables that dockerd or an older release has stored as plain text. They stay so.
fn literals(spec: Option<&ServiceSpec>) -> BTreeSet<&str> {
    let spec = spec.filter(|it| {
        it.annotations
            .iter()
            .all(|it| !it.labels.contains_key(SECRET_VARIABLES_LABEL))
    });
    let Some(container) = spec.and_then(|it| it.task.as_ref()?.container_spec()) else {
        return BTreeSet::new();
    };
    let names = container.env.iter().filter_map(|it| Some(split(it)?.1));
    names
        .filter(|name| container.secrets.iter().all(|it| name_of(it) != Some(name)))
        .collect()
}
