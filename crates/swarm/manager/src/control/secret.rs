//! Secrets. The API accepts their content and never returns it.

use std::sync::Arc;

use skep_objects::labels::STACK;
use skep_objects::{
    api::error::IMMUTABLE,
    ids::new_id,
    swarmkit::{
        CreateSecretRequest, CreateSecretResponse, GetSecretRequest, GetSecretResponse,
        ListSecretsRequest, ListSecretsResponse, RemoveSecretRequest, RemoveSecretResponse, Secret,
        SecretSpec, UpdateSecretRequest, UpdateSecretResponse,
    },
};
use skep_store::{StoreObject, Tx, TxError, View};

use crate::registries::REGISTRY_LABEL;

use super::{
    error::ControlError, filter::name_filter, in_use::refuse_used, validate::validate_object_name,
};
use crate::service::LeaderServices;

/// Content must be smaller than this many bytes.
const MAX_SECRET_BYTES: usize = 500 * 1024;

type Answer<T> = Result<T, ControlError>;

pub fn create(tx: &mut Tx, request: CreateSecretRequest) -> Answer<CreateSecretResponse> {
    let mut spec = request.spec.ok_or_else(ControlError::missing_argument)?;
    validate(&spec)?;
    let existing = tx.secrets().filter_map(|it| it.annotations());
    crate::versions::supersede(spec.annotations.as_mut(), existing);
    let secret = Secret {
        id: new_id(),
        spec: Some(spec),
        ..Secret::default()
    };
    match tx.create_secret(secret) {
        Ok(secret) => Ok(CreateSecretResponse {
            secret: Some(without_data(&secret)),
        }),
        Err(TxError::NameConflict { name, .. }) => Err(ControlError::Exists(format!(
            "secret {name} already exists"
        ))),
        Err(error) => Err(error.into()),
    }
}

/// Returns a secret by id.
pub fn get(view: &View, request: &GetSecretRequest) -> Answer<GetSecretResponse> {
    let secret = find(view, &request.secret_id)?;
    Ok(GetSecretResponse {
        secret: Some(without_data(secret)),
    })
}

/// Returns the secrets that pass the filters, without the swarm's internal ones.
pub fn list(view: &View, request: ListSecretsRequest) -> Answer<ListSecretsResponse> {
    let filters = request.filters.unwrap_or_default();
    let passing = view.secrets().filter(|secret| {
        !secret.internal && name_filter!(filters).passes(&secret.id, secret.name(), secret.labels())
    });
    Ok(ListSecretsResponse {
        secrets: passing.map(|secret| without_data(secret)).collect(),
    })
}

/// Changes a secret's labels. The content cannot change, since tasks that have it would not notice.
pub fn update(tx: &mut Tx, request: UpdateSecretRequest) -> Answer<UpdateSecretResponse> {
    let (Some(version), Some(spec)) = (request.secret_version, request.spec) else {
        return Err(ControlError::missing_argument());
    };
    if request.secret_id.is_empty() {
        return Err(ControlError::missing_argument());
    }
    let secret = find(tx, &request.secret_id)?.clone();
    let stored = secret.spec.clone().unwrap_or_default();
    let name = |spec: &SecretSpec| {
        spec.annotations
            .as_ref()
            .map(|annotations| annotations.name.clone())
    };
    let other_data = !spec.data.is_empty() && spec.data != stored.data;
    let registry = |spec: &SecretSpec| {
        let annotations = spec.annotations.as_ref()?;
        annotations.labels.get(REGISTRY_LABEL).cloned()
    };
    if registry(&spec) != registry(&stored) {
        return Err(ControlError::Invalid(format!(
            "the label {REGISTRY_LABEL} cannot be changed: it prevents services from reading the credentials"
        )));
    }
    // `docker stack deploy` knows only the first version.
    let stack = spec
        .annotations
        .as_ref()
        .and_then(|it| it.labels.get(STACK));
    // A client compares its content with a staged version's in this way, which must not activate that.
    let is_staged = secret.annotations().is_some_and(crate::versions::is_staged);
    let deployed_stack = stack
        .filter(|_| !spec.data.is_empty() && !is_staged)
        .cloned();
    if deployed_stack.is_some()
        && let Some(newest) = crate::versions::newest_secret(tx, &name(&stored).unwrap_or_default())
        && newest.id != secret.id
        && other_data
    {
        return Err(ControlError::Invalid(format!(
            "{IMMUTABLE}: this secret has a newer version, which only `skep stack deploy` can use"
        )));
    }
    if name(&spec) != name(&stored) || other_data || spec.driver != stored.driver {
        return Err(ControlError::Invalid(IMMUTABLE.to_owned()));
    }
    let mut changed = Secret::clone(&secret);
    changed.meta.get_or_insert_default().version = Some(version);
    changed.spec = Some(SecretSpec {
        annotations: crate::versions::keeping_number(spec.annotations, stored.annotations.as_ref()),
        ..stored
    });
    tx.update_secret(changed)?;
    // The deployment mounts this version, so `secret://` variables have to get it too.
    if let Some(stack) = deployed_stack {
        crate::versions::make_newest(tx, &stack, &secret.id)?;
    }
    let secret = find(tx, &secret.id)?.clone();
    Ok(UpdateSecretResponse {
        secret: Some(without_data(&secret)),
    })
}

/// Removes a secret, unless something refers to it.
pub fn remove(
    tx: &mut Tx,
    features: &LeaderServices,
    request: &RemoveSecretRequest,
) -> Answer<RemoveSecretResponse> {
    let secret = find(tx, &request.secret_id)?.clone();
    refuse_used(
        "secret",
        (&secret.id, secret.name()),
        tx.services_by_secret(&secret.id),
        &features.references(tx),
    )?;
    tx.remove_secret(&secret.id)?;
    Ok(RemoveSecretResponse {})
}

fn validate(spec: &SecretSpec) -> Answer<()> {
    validate_object_name(spec.annotations.as_ref())?;
    let refuse = |text: String| Err(ControlError::Invalid(text));
    if let Some(driver) = &spec.driver {
        if driver.name.is_empty() {
            return refuse("secret driver must have a name".to_owned());
        }
        if !spec.data.is_empty() {
            return refuse("secret driver and data cannot both be set".to_owned());
        }
        // The plugin is asked when a task needs the secret: it may come later.
        return Ok(());
    }
    if spec.data.is_empty() || spec.data.len() >= MAX_SECRET_BYTES {
        return refuse(format!(
            "secret data must be larger than 0 and less than {MAX_SECRET_BYTES} bytes"
        ));
    }
    Ok(())
}

fn find<'a>(view: &'a View, id: &str) -> Answer<&'a Arc<Secret>> {
    if id.is_empty() {
        return Err(ControlError::Invalid(
            "secret ID must be provided".to_owned(),
        ));
    }
    view.secret(id)
        .ok_or_else(|| ControlError::not_found("secret", id))
}

fn without_data(secret: &Secret) -> Secret {
    let mut secret = secret.clone();
    if let Some(spec) = &mut secret.spec {
        spec.data.clear();
    }
    secret
}
