//! Gives services the behaviour that they have under Compose, if they have the label `skep.compose`.
//!
//! Only new services get the label. The changes would replace the tasks of a running one, and lose its anonymous volumes.

use std::collections::BTreeSet;
use std::path::Path;

use skep_objects::api::container::Mount;
use skep_objects::api::node::Node;
use skep_objects::api::service::{RestartPolicy, ServiceSpec};
use skep_objects::joined_services::JoinedServices;
use skep_objects::stack::Dialect;
use skep_objects::{COMPOSE_LABEL, HTTP_LABEL, IMAGE_VOLUME_LABEL, JOINS_LABEL, PORTS_LABEL};

use super::draft::Draft;
use super::specs::{Spec as _, current, short_hash};
use crate::compose::NAMESPACE_LABEL;
use crate::error::CliError;

/// `aliases` are those that come from `container_name` and `links`.
pub(super) fn apply(
    draft: &mut Draft,
    aliases: &BTreeSet<String>,
    nodes: &[Node],
) -> Result<(), CliError> {
    enable(draft, aliases, nodes);
    check_joins(draft, nodes)?;
    let stateful = Vec::from_iter(
        draft
            .specs
            .iter()
            .map(|spec| has_own_data(spec, &draft.specs)),
    );
    for (spec, is_stateful) in draft.specs.iter_mut().zip(stateful) {
        if !spec.is_enabled() || spec.mode.is_job() {
            continue;
        }
        name_anonymous_volumes(&draft.name, spec);
        if let Some(old) = current(&draft.running, &spec.name) {
            keep_image_volumes(spec, old);
        }
        if draft.dialect == Dialect::Compose && !is_stateful && may_be_one_shot(spec) {
            spec.task_template.restart_policy = Some(RestartPolicy {
                condition: "on-failure".to_owned(),
                max_attempts: Some(0),
                ..RestartPolicy::default()
            });
        }
    }
    if draft.dialect != Dialect::Compose {
        create_missing(draft);
    }
    Ok(())
}

fn enable(draft: &mut Draft, aliases: &BTreeSet<String>, nodes: &[Node]) {
    let dockerd = nodes.iter().find(|node| node.runs_dockerd());
    let mut left_out = Vec::new();
    for spec in &mut draft.specs {
        if spec.label(COMPOSE_LABEL).is_some() {
            continue;
        }
        let old = current(&draft.running, &spec.name);
        let is_affected =
            |mount: &Mount| is_anonymous(mount) || draft.paths.contains(&mount.source);
        if old.map_or(dockerd.is_none(), ServiceSpec::is_enabled) {
            spec.set_label(COMPOSE_LABEL, "true");
        } else if old.is_some_and(|old| drop_new_aliases(spec, old, aliases))
            || spec.mounts().iter().any(is_affected)
        {
            left_out.push(spec.name.clone());
        }
    }
    if !left_out.is_empty() {
        let migrate = dockerd.map(|node| {
            format!(
                "migrate node {} from dockerd, and ",
                node.description.hostname
            )
        });
        draft.warnings.push(format!(
            "WARNING: project files are not copied, anonymous volumes do not survive updates, \
             and container_name and links are ignored, for {}. \
             To change that, {}set {COMPOSE_LABEL}=true in deploy.labels, which replaces the tasks.",
            left_out.join(", "),
            migrate.unwrap_or_default()
        ));
    }
}

/// A dockerd would start the container without what it joins.
fn check_joins(draft: &mut Draft, nodes: &[Node]) -> Result<(), CliError> {
    let Some(dockerd) = nodes.iter().find(|node| node.runs_dockerd()) else {
        return Ok(());
    };
    let advice = format!("migrate node {} from dockerd", dockerd.description.hostname);
    for spec in &mut draft.specs {
        let Some(label) = spec.container_mut().labels.remove(JOINS_LABEL) else {
            continue;
        };
        let joined: JoinedServices = serde_json::from_str(&label).unwrap_or_default();
        if let Some(other) = joined.namespaces().next() {
            return Err(CliError::new(format!(
                "service {} cannot share a namespace with {other}: {advice}",
                spec.name
            )));
        }
        draft.warnings.push(format!(
            "WARNING: volumes_from gives {} only the mounts that have a source. For the others, {advice}.",
            spec.name
        ));
    }
    Ok(())
}

/// An unchanged file must not replace the tasks of a running service. Returns whether it has dropped any.
fn drop_new_aliases(spec: &mut ServiceSpec, old: &ServiceSpec, added: &BTreeSet<String>) -> bool {
    let known = Vec::from_iter(
        old.task_template
            .networks
            .iter()
            .flat_map(|network| &network.aliases),
    );
    let is_new = |alias: &String| added.contains(alias) && !known.contains(&alias);
    let mut has_dropped = false;
    for network in &mut spec.task_template.networks {
        has_dropped |= network.aliases.iter().any(is_new);
        network.aliases.retain(|alias| !is_new(alias));
    }
    has_dropped
}

/// A server that exits with 0 has to be restarted, and has to fail its update.
fn may_be_one_shot(spec: &ServiceSpec) -> bool {
    let task = &spec.task_template;
    let check = task
        .container_spec
        .as_ref()
        .and_then(|container| container.healthcheck.as_ref());
    let is_disabled = |test: &[String]| test.first().is_some_and(|word| word == "NONE");
    task.restart_policy.is_none()
        && check.is_none_or(|check| check.test.as_deref().is_some_and(is_disabled))
        && spec
            .endpoint_spec
            .as_ref()
            .is_none_or(|endpoint| endpoint.ports.is_empty())
        && spec.container_label(PORTS_LABEL).is_none()
        && spec.label(HTTP_LABEL).is_none()
        && spec.update_config.is_none()
}

/// A database has a volume or directory of its own, whereas a one-shot service prepares that of another service.
fn has_own_data(spec: &ServiceSpec, all: &[ServiceSpec]) -> bool {
    spec.mounts().iter().any(|own| {
        let others = all.iter().filter(|other| other.name != spec.name);
        let is_shared = others
            .flat_map(|other| other.mounts())
            .any(|other| other.source == own.source);
        let is_file =
            !crate::caller::is_hidden() && own.kind == "bind" && Path::new(&own.source).is_file();
        !own.read_only && !own.source.is_empty() && !is_file && !is_shared
    })
}

fn is_anonymous(mount: &Mount) -> bool {
    mount.kind == "volume" && mount.source.is_empty()
}

/// With a name for each slot, they are local data, which stays or moves with its task.
fn name_anonymous_volumes(stack: &str, spec: &mut ServiceSpec) {
    let service = spec.name.clone();
    let mounts = spec.container_mut().mounts.iter_mut();
    for mount in mounts.filter(|mount| is_anonymous(mount)) {
        let hash = short_hash(mount.target.trim_end_matches('/'));
        mount.source = format!("{service}_{hash}-{{{{.Task.Slot}}}}");
        let labels = mount
            .volume_options
            .get_or_insert_default()
            .labels
            .get_or_insert_default();
        labels.insert(NAMESPACE_LABEL.to_owned(), stack.to_owned());
    }
}

/// The manager adds these mounts. The dry run and the labels for local data have to count them.
fn keep_image_volumes(spec: &mut ServiceSpec, old: &ServiceSpec) {
    for mount in old.mounts() {
        let labels = mount
            .volume_options
            .as_ref()
            .and_then(|options| options.labels.as_ref());
        let is_of_image = labels.is_some_and(|labels| labels.contains_key(IMAGE_VOLUME_LABEL));
        let mut own = spec.mounts().iter();
        if is_of_image && own.all(|own| Path::new(&own.target) != Path::new(&mount.target)) {
            spec.container_mut().mounts.push(mount.clone());
        }
    }
}

/// Docker's format creates no source. Only one that is written to may start empty.
fn create_missing(draft: &mut Draft) {
    let all = draft.specs.iter().flat_map(|spec| spec.mounts());
    let written = all.filter(|mount| !mount.read_only && draft.paths.contains(&mount.source));
    let sources = BTreeSet::from_iter(written.map(|mount| mount.source.clone()));
    for spec in draft.specs.iter_mut().filter(|spec| spec.is_enabled()) {
        let mounts = spec.container_mut().mounts.iter_mut();
        for mount in mounts.filter(|mount| sources.contains(&mount.source)) {
            mount.bind_options.get_or_insert_default().create_mountpoint = true;
        }
    }
}
