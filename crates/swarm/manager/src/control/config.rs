//! Configs.

use std::sync::Arc;

use skep_objects::{
    api::error::IMMUTABLE,
    ids::new_id,
    swarmkit::{
        Config, ConfigSpec, CreateConfigRequest, CreateConfigResponse, GetConfigRequest,
        GetConfigResponse, ListConfigsRequest, ListConfigsResponse, RemoveConfigRequest,
        RemoveConfigResponse, UpdateConfigRequest, UpdateConfigResponse,
    },
};
use skep_store::{StoreObject, Tx, TxError, View};

use super::{
    error::ControlError, filter::name_filter, in_use::refuse_used, validate::validate_object_name,
};
use crate::service::LeaderServices;

/// Content must be smaller than this many bytes.
const MAX_CONFIG_BYTES: usize = 1000 * 1024;

type Answer<T> = Result<T, ControlError>;

pub fn create(tx: &mut Tx, request: CreateConfigRequest) -> Answer<CreateConfigResponse> {
    let mut spec = request.spec.ok_or_else(ControlError::missing_argument)?;
    validate_object_name(spec.annotations.as_ref())?;
    if spec.data.is_empty() || spec.data.len() >= MAX_CONFIG_BYTES {
        return Err(ControlError::Invalid(format!(
            "config data must be larger than 0 and less than {MAX_CONFIG_BYTES} bytes"
        )));
    }
    let existing = tx.configs().filter_map(|it| it.annotations());
    crate::versions::supersede(spec.annotations.as_mut(), existing);
    match tx.create_config(Config {
        id: new_id(),
        spec: Some(spec),
        ..Config::default()
    }) {
        Ok(config) => Ok(CreateConfigResponse {
            config: Some(Config::clone(&config)),
        }),
        Err(TxError::NameConflict { name, .. }) => Err(ControlError::Exists(format!(
            "config {name} already exists"
        ))),
        Err(error) => Err(error.into()),
    }
}

/// Returns a config by id.
pub fn get(view: &View, request: &GetConfigRequest) -> Answer<GetConfigResponse> {
    let config = find(view, &request.config_id)?;
    Ok(GetConfigResponse {
        config: Some(Config::clone(config)),
    })
}

/// Returns the configs that pass the filters.
pub fn list(view: &View, request: ListConfigsRequest) -> Answer<ListConfigsResponse> {
    let filters = request.filters.unwrap_or_default();
    let passing = view
        .configs()
        .filter(|config| name_filter!(filters).passes(&config.id, config.name(), config.labels()));
    Ok(ListConfigsResponse {
        configs: passing.map(|config| Config::clone(config)).collect(),
    })
}

/// Changes a config's labels. The content cannot change, since tasks that have it would not notice.
pub fn update(tx: &mut Tx, request: UpdateConfigRequest) -> Answer<UpdateConfigResponse> {
    let (Some(version), Some(spec)) = (request.config_version, request.spec) else {
        return Err(ControlError::missing_argument());
    };
    if request.config_id.is_empty() {
        return Err(ControlError::missing_argument());
    }
    let config = find(tx, &request.config_id)?.clone();
    let stored = config.spec.clone().unwrap_or_default();
    let name = |spec: &ConfigSpec| {
        spec.annotations
            .as_ref()
            .map(|annotations| annotations.name.clone())
    };
    let other_data = !spec.data.is_empty() && spec.data != stored.data;
    if name(&spec) != name(&stored) || other_data {
        return Err(ControlError::Invalid(IMMUTABLE.to_owned()));
    }
    let mut changed = Config::clone(&config);
    changed.meta.get_or_insert_default().version = Some(version);
    changed.spec = Some(ConfigSpec {
        annotations: crate::versions::keeping_number(spec.annotations, stored.annotations.as_ref()),
        ..stored
    });
    let config = tx.update_config(changed)?;
    Ok(UpdateConfigResponse {
        config: Some(Config::clone(&config)),
    })
}

/// Removes a config, unless something refers to it.
pub fn remove(
    tx: &mut Tx,
    features: &LeaderServices,
    request: &RemoveConfigRequest,
) -> Answer<RemoveConfigResponse> {
    let config = find(tx, &request.config_id)?.clone();
    refuse_used(
        "config",
        (&config.id, config.name()),
        tx.services_by_config(&config.id),
        &features.references(tx),
    )?;
    tx.remove_config(&config.id)?;
    Ok(RemoveConfigResponse {})
}

fn find<'a>(view: &'a View, id: &str) -> Answer<&'a Arc<Config>> {
    if id.is_empty() {
        return Err(ControlError::Invalid(
            "config ID must be provided".to_owned(),
        ));
    }
    view.config(id)
        .ok_or_else(|| ControlError::not_found("config", id))
}
