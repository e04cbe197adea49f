//! Reads and compares specs of services.

use std::collections::BTreeSet;
use std::sync::Arc;

use skep_objects::jobs::CRONJOB_SCHEDULE;
use skep_objects::labels::STACK;
use skep_objects::project_files::mount_target;
use skep_objects::project_snapshot::set_restored;
use skep_objects::swarmkit::{SecretReference, Service, ServiceSpec, service_spec::Mode};
use skep_objects::{BUILD_INPUTS_LABEL, SCHEDULE_LABEL};
use skep_store::View;

use crate::restored_files::unmarked;

pub fn name(spec: &ServiceSpec) -> &str {
    spec.annotations.as_ref().map_or("", |it| &it.name)
}

pub fn label<'a>(spec: &'a ServiceSpec, name: &str) -> Option<&'a str> {
    Some(spec.annotations.as_ref()?.labels.get(name)?)
}

pub fn stack(spec: Option<&ServiceSpec>) -> Option<&str> {
    label(spec?, STACK)
}

pub fn services_of<'a>(view: &'a View, name: &str) -> impl Iterator<Item = &'a Arc<Service>> {
    view.services()
        .filter(move |it| stack(it.spec.as_ref()) == Some(name))
}

/// Its digest if it has one, because a build gives each service a name of its own.
pub fn image(spec: &ServiceSpec) -> Option<&str> {
    spec.container_spec()
        .map(|it| it.image_digest().unwrap_or(&it.image))
}

pub fn is_job(spec: &ServiceSpec) -> bool {
    matches!(spec.mode, Some(Mode::ReplicatedJob(_) | Mode::GlobalJob(_)))
}

pub fn has_schedule(spec: &ServiceSpec) -> bool {
    label(spec, SCHEDULE_LABEL)
        .or(label(spec, CRONJOB_SCHEDULE))
        .is_some()
}

/// Every update of such a job runs it.
pub fn runs_on_update(spec: &ServiceSpec) -> bool {
    is_job(spec) && !has_schedule(spec)
}

/// The spec without what differs between two deployments of one file.
pub fn normalized(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = spec.clone();
    set_restored(&mut spec, false);
    if let Some(annotations) = &mut spec.annotations {
        annotations.labels.remove(BUILD_INPUTS_LABEL);
    }
    let task = spec.task.get_or_insert_default();
    task.force_update = 0;
    if let Some(container) = task.container_spec_mut() {
        (container.pull_options, container.image_resolution) = (None, None);
        for secret in &mut container.secrets {
            *secret = unmarked(secret);
        }
    }
    spec
}

/// Whether the service has the spec's image, command, variables and files. It may have been scaled or restarted.
pub fn runs(service: &Service, spec: &ServiceSpec) -> bool {
    let both = service
        .spec
        .as_ref()
        .and_then(ServiceSpec::container_spec)
        .zip(spec.container_spec());
    both.is_none_or(|both| {
        let [has, wanted] = [both.0, both.1].map(|it| {
            (
                &it.image,
                &it.command,
                &it.args,
                &it.env,
                &it.secrets,
                &it.configs,
            )
        });
        has == wanted
    })
}

/// The published ports and writable mounts, which a renamed service takes from its predecessor.
pub fn exclusive_resources(spec: Option<&ServiceSpec>) -> BTreeSet<String> {
    let ports = spec
        .iter()
        .flat_map(|it| &it.endpoint)
        .flat_map(|it| &it.ports);
    let ports = ports
        .filter(|it| it.published_port != 0)
        .map(|it| format!("port {}", it.published_port));
    let mounts = spec
        .and_then(ServiceSpec::container_spec)
        .into_iter()
        .flat_map(|it| &it.mounts);
    let mounts = mounts.filter(|it| !it.readonly && !it.source.is_empty());
    ports.chain(mounts.map(|it| it.source.clone())).collect()
}

/// The references of both specs that have the same target and another secret.
pub fn changed_secrets<'a>(
    old: &'a ServiceSpec,
    new: &'a ServiceSpec,
) -> impl Iterator<Item = (&'a SecretReference, &'a SecretReference)> {
    let secrets =
        |spec: &'a ServiceSpec| spec.container_spec().into_iter().flat_map(|it| &it.secrets);
    secrets(new).filter_map(move |after| {
        let before = secrets(old).find(|it| match mount_target(after) {
            None => it.target == after.target,
            path => mount_target(it) == path,
        })?;
        (before.secret_id != after.secret_id).then_some((before, after))
    })
}

/// Gives the spec the other one's secrets for the same targets, except project files.
pub fn take_secrets(spec: &mut ServiceSpec, other: &ServiceSpec) {
    let theirs = other
        .container_spec()
        .into_iter()
        .flat_map(|it| &it.secrets);
    let own = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    for secret in own.into_iter().flat_map(|it| &mut it.secrets) {
        let same = theirs.clone().find(|it| it.target == secret.target);
        if let Some(same) = same.filter(|it| mount_target(it).is_none()) {
            secret.clone_from(same);
        }
    }
}

/// The ids of the secrets that hold project files.
pub fn project_secrets<'a>(specs: impl Iterator<Item = &'a ServiceSpec>) -> BTreeSet<String> {
    let containers = specs.filter_map(ServiceSpec::container_spec);
    let references = containers.flat_map(|container| &container.secrets);
    references
        .filter(|reference| mount_target(reference).is_some())
        .map(|reference| reference.secret_id.clone())
        .collect()
}

/// A line for a changed image, and for each secret that has another version.
pub fn notable_changes(old: &ServiceSpec, new: &ServiceSpec) -> Vec<String> {
    let service = name(new);
    let images = old
        .container_spec()
        .zip(new.container_spec())
        .filter(|it| it.0.image != it.1.image);
    let image = images.map(|it| format!("Image of {service}: {} -> {}", it.0.image, it.1.image));
    let secrets = changed_secrets(old, new).map(|(before, after)| match mount_target(after) {
        Some(path) => format!("Project files of {service}: {path}"),
        None => format!(
            "Secret of {service}: {} -> {}",
            before.secret_name, after.secret_name
        ),
    });
    image.into_iter().chain(secrets).collect()
}
