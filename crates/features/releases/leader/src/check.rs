//! Tries a whole release in a transaction that is never committed.

use skep_api::secret_variables;
use skep_manager::LeaderServices;
use skep_manager::support::{
    ControlError, create_config, create_network, create_secret, newest_config, newest_secret,
};
use skep_objects::ids::new_id;
use skep_objects::swarmkit::config_reference::Target;
use skep_objects::swarmkit::{
    Annotations, CreateConfigRequest, CreateNetworkRequest, CreateSecretRequest, Network,
    ServiceSpec,
};
use skep_objects::{VERSION_LABEL, VERSION_OF_LABEL};
use skep_store::records::Protobuf;
use skep_store::{StoreObject as _, Tx, View};

use crate::apply::Applier;
use crate::messages::NewObjects;
use crate::records::{Progress, Result, Specs, Stage};
use crate::specs;

/// Returns the first error that a step would have.
pub fn try_steps(
    tx: &Tx,
    features: &LeaderServices,
    progress: &Progress,
    all: &Specs,
) -> Result<()> {
    let mut applier = Applier {
        tx: &mut tx.dry_run(),
        features,
        progress: &mut progress.clone(),
    };
    progress
        .removals
        .iter()
        .try_for_each(|it| applier.remove(it))?;
    for step in &progress.steps {
        let spec = all.of(&step.service)?;
        let mut networks = spec.task.iter().flat_map(|it| &it.networks);
        if let Some(missing) = networks.find(|it| tx.network(&it.target).is_none()) {
            return Err(ControlError::Invalid(format!(
                "service {}: network {} not found",
                step.service, missing.target
            )));
        }
        if step.stage == Stage::NeedsHook {
            applier.start_hook(spec)?;
        }
        applier.apply(spec)?;
        // The allocator would free the ports that the spec no longer has.
        if let Some(id) = applier
            .tx
            .service_by_name(&step.service)
            .map(|it| it.id.clone())
        {
            applier.tx.edit_service(&id, |it| it.endpoint = None)?;
        }
    }
    Ok(())
}

/// Creates what the client would. `tx` is a dry run.
pub fn add_objects(tx: &mut Tx, objects: NewObjects) -> Result<()> {
    let name_in =
        |it: &Option<Annotations>| it.as_ref().map(|it| it.name.clone()).unwrap_or_default();
    let failed = |kind: &str, name: &str, error| {
        ControlError::Invalid(format!("failed to create {kind} {name}: {error}"))
    };
    for Protobuf(spec) in objects.networks {
        let name = name_in(&spec.annotations);
        if tx.by_name::<Network>(&name).next().is_none() {
            create_network(tx, CreateNetworkRequest { spec: Some(spec) })
                .map_err(|it| failed("network", &name, it))?;
        }
    }
    for Protobuf(mut spec) in objects.secrets {
        let name = name_in(&spec.annotations);
        match newest_secret(tx, &name).and_then(|it| it.spec.as_ref()) {
            // As in an update of the secret, no data means the same data.
            Some(stored) if stored.data == spec.data || spec.data.is_empty() => continue,
            Some(_) => {
                let version = spec.annotations.get_or_insert_default();
                version.name = new_id();
                version
                    .labels
                    .insert(VERSION_OF_LABEL.to_owned(), name.clone());
                version
                    .labels
                    .insert(VERSION_LABEL.to_owned(), u64::MAX.to_string());
            }
            None => {}
        }
        create_secret(tx, CreateSecretRequest { spec: Some(spec) })
            .map_err(|it| failed("secret", &name, it))?;
    }
    for Protobuf(mut spec) in objects.configs {
        let name = name_in(&spec.annotations);
        if newest_config(tx, &name).is_some() {
            spec.annotations.get_or_insert_default().name = new_id();
        }
        create_config(tx, CreateConfigRequest { spec: Some(spec) })
            .map_err(|it| failed("config", &name, it))?;
    }
    Ok(())
}

/// Resolves the names of networks, secrets and configs, which the client could not do before they exist.
pub fn resolve_names(view: &View, spec: &mut ServiceSpec) -> Result<()> {
    let name = specs::name(spec).to_owned();
    let refused = |why: String| ControlError::Invalid(format!("service {name}: {why}"));
    let task = spec.task.get_or_insert_default();
    for attachment in &mut task.networks {
        if let Some(network) = view.by_name::<Network>(&attachment.target).next() {
            attachment.target.clone_from(&network.id);
        }
    }
    if let Some(container) = task.container_spec_mut() {
        // A credential spec names its config by id.
        container
            .privileges
            .iter_mut()
            .for_each(|it| it.credential_spec = None);
        container
            .configs
            .retain(|it| !matches!(it.target, Some(Target::Runtime(_))));
        for it in &mut container.secrets {
            let found = newest_secret(view, &it.secret_name);
            let found =
                found.ok_or_else(|| refused(format!("secret not found: {}", it.secret_name)))?;
            (it.secret_id, it.secret_name) = (found.id.clone(), found.name().to_owned());
        }
        for it in &mut container.configs {
            let found = newest_config(view, &it.config_name);
            let found =
                found.ok_or_else(|| refused(format!("config not found: {}", it.config_name)))?;
            (it.config_id, it.config_name) = (found.id.clone(), found.name().to_owned());
        }
    }
    let secrets = Vec::from_iter(view.secrets().map(|it| &**it));
    let current = view.service_by_name(&name).and_then(|it| it.spec.as_ref());
    secret_variables::resolve_among(&secrets, spec, current).map_err(|it| refused(it.message))
}
