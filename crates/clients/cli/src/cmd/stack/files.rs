//! Secrets and configs of a stack.

use std::collections::BTreeMap;

use serde_json::Value;
use skep_client::url;

use crate::cmd::objects::text;
use crate::cmd::versions::{self, Version};
use crate::context::Context;
use crate::error::CliError;

/// The versions that services will refer to, by name in the file.
pub(super) type ObjectVersions = BTreeMap<String, Version>;

/// Creates missing objects, and a new version if the content has changed. Otherwise it updates the labels. With `stages`, the
/// new versions wait for their release. `created` gets the ids of all that is new.
pub(super) async fn deploy(
    context: &Context,
    kind: &str,
    bodies: &[Value],
    stages: bool,
    created: &mut Vec<String>,
) -> Result<ObjectVersions, CliError> {
    let mut objects = ObjectVersions::new();
    for body in bodies {
        let name = text(body, "/Name").to_owned();
        let known = versions::versions(context, kind, &name).await?;
        let version = if known.is_empty() {
            create(context, kind, &name, body).await?
        } else {
            let updated = update(context, kind, &known, body, stages).await;
            updated.map_err(|error| {
                CliError::new(format!("failed to update {kind} {name}: {}", error.message))
            })?
        };
        if known.iter().all(|old| old.id() != version.id()) {
            created.push(version.id().to_owned());
        }
        objects.insert(name, version);
    }
    Ok(objects)
}

async fn create(
    context: &Context,
    kind: &str,
    name: &str,
    body: &Value,
) -> Result<Version, CliError> {
    context.report(&format!("Creating {kind} {name}"));
    let answer = context
        .client
        .post(&format!("/{kind}s/create"), body)
        .await
        .map_err(|error| {
            CliError::new(format!("failed to create {kind} {name}: {}", error.message))
        })?;
    let object = serde_json::json!({"ID": answer["ID"], "Spec": {"Name": name}});
    Ok(Version { number: 1, object })
}

async fn update(
    context: &Context,
    kind: &str,
    known: &[Version],
    body: &Value,
    stages: bool,
) -> Result<Version, CliError> {
    // After a failed hook, the database that it needed may have a staged version already.
    let staged = known
        .iter()
        .filter(|old| stages && old.number == versions::STAGED);
    for old in known.last().into_iter().chain(staged) {
        if has_content(context, kind, old, body).await? {
            return Ok(old.clone());
        }
    }
    let name = text(body, "/Name");
    let version = versions::create(context, kind, name, known, stages, body.clone()).await?;
    let number = version.name().rsplit('v').next().unwrap_or_default();
    context.report(&format!("Updating {kind} {name} (version {number})"));
    Ok(version)
}

/// Only the daemon knows whether the content of a secret has changed. It refuses the update of its labels then.
async fn has_content(
    context: &Context,
    kind: &str,
    known: &Version,
    body: &Value,
) -> Result<bool, CliError> {
    let mut same = body.clone();
    same["Name"] = known.name().into();
    for label in [versions::VERSION_OF_LABEL, versions::VERSION_LABEL] {
        if let Some(value) = known.object["Spec"]["Labels"].get(label) {
            same["Labels"][label] = value.clone();
        }
    }
    let index = known.object["Version"]["Index"].to_string();
    let path = url(
        &format!("/{kind}s/{}/update", known.id()),
        &[("version", &index)],
    );
    match context.client.post(&path, &same).await {
        Ok(_) => Ok(true),
        Err(error) if versions::is_change_of_content(&error) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Fills in the ids of secrets and configs.
pub(super) async fn fill_ids(
    context: &Context,
    spec: &mut Value,
    secrets: &ObjectVersions,
    configs: &ObjectVersions,
) -> Result<(), CliError> {
    let mut credential = None;
    for (kind, own) in [("secret", secrets), ("config", configs)] {
        let [list, id, name_field] = versions::fields(kind);
        let Some(references) = spec
            .pointer_mut(&format!("/TaskTemplate/ContainerSpec/{list}"))
            .and_then(Value::as_array_mut)
        else {
            continue;
        };
        for reference in references {
            let name = text(reference, &format!("/{name_field}")).to_owned();
            let version = match own.get(&name) {
                Some(version) => version.clone(),
                None => versions::newest(context, kind, &name)
                    .await?
                    .ok_or_else(|| CliError::new(format!("{kind} not found: {name}")))?,
            };
            reference[id] = version.id().into();
            reference[name_field] = version.name().into();
            if reference.get("Runtime").is_some() {
                credential = Some(version.id().to_owned());
            }
        }
    }
    if let Some(id) = credential {
        // A credential spec names its config by id.
        spec["TaskTemplate"]["ContainerSpec"]["Privileges"]["CredentialSpec"]["Config"] = id.into();
    }
    Ok(())
}
