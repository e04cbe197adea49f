//! Gives services the behaviour that they have under Compose, if they have the label `skep.compose`.
//!
//! Only new services get the label. The changes would replace the tasks of a running one, and lose its anonymous volumes.

mod local_services;
mod project_files;
mod project_paths;

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use skep_objects::api::node::Node;
use skep_objects::capabilities::Capability;
use skep_objects::{COMPOSE_LABEL, HTTP_LABEL, IMAGE_VOLUME_LABEL, go_bool};

use super::data_labels::mounts;
use crate::cmd::objects::text;
use crate::cmd::typed::get;
use crate::compose::{Dialect, NAMESPACE_LABEL, Stack};
use crate::context::Context;
use crate::error::CliError;
use crate::json::elements;

/// Returns warnings. `running` has the stack's current services.
pub(super) async fn add(
    context: &Context,
    name: &str,
    dialect: Dialect,
    stack: &mut Stack,
    running: &[Value],
) -> Result<Vec<String>, CliError> {
    let nodes: Vec<Node> = get(&context.client, "/nodes").await?;
    let local = local_services::find(context, name, stack, running, nodes.len()).await?;
    let warnings = apply(name, dialect, stack, running, &nodes, &local)?;
    refuse_shared_data(context, name, stack, running).await?;
    Ok(warnings)
}

/// Refuses a new service that would write to another stack's data, if one of the two is part of a Compose project.
pub(super) async fn refuse_shared_data(
    context: &Context,
    name: &str,
    stack: &Stack,
    running: &[Value],
) -> Result<(), CliError> {
    if !project_paths::adds_writer(stack, running) {
        return Ok(());
    }
    let all = super::remove::list(context, "/services", "{}").await?;
    project_paths::refuse_second_stack(name, stack, running, &all)
}

fn apply(
    name: &str,
    dialect: Dialect,
    stack: &mut Stack,
    running: &[Value],
    nodes: &[Node],
    local: &BTreeSet<String>,
) -> Result<Vec<String>, CliError> {
    let older = nodes.iter().find(|it| it.lacks(Capability::Compose));
    let mut left_out = Vec::new();
    let stateful = Vec::from_iter(
        stack
            .services
            .iter()
            .map(|it| has_own_data(it, &stack.services)),
    );
    for (spec, is_stateful) in stack.services.iter_mut().zip(stateful) {
        if spec["Labels"][COMPOSE_LABEL].is_null() {
            let is_affected =
                |it: &Value| is_anonymous(it) || stack.project_paths.contains(text(it, "/Source"));
            if current(spec, running).map_or(older.is_none(), is_enabled) {
                spec["Labels"][COMPOSE_LABEL] = "true".into();
            } else if drop_new_aliases(spec, running, &stack.added_aliases)
                || mounts(spec).any(is_affected)
            {
                left_out.push(text(spec, "/Name").to_owned());
            }
        }
        let is_job = spec["Mode"]["Replicated"].is_null() && spec["Mode"]["Global"].is_null();
        if is_enabled(spec) && !is_job {
            name_anonymous_volumes(name, spec);
            keep_image_volumes(spec, running);
            if dialect == Dialect::Compose && !is_stateful && may_be_one_shot(spec) {
                spec["TaskTemplate"]["RestartPolicy"] =
                    json!({"Condition": "on-failure", "MaxAttempts": 0});
            }
        }
    }
    project_paths::refuse_moved(stack, running)?;
    if dialect != Dialect::Compose {
        project_paths::create_missing(stack);
    }
    project_paths::add_absolute(stack);
    let mut warnings = project_files::add(name, dialect, stack, running, nodes.len(), local)?;
    if !left_out.is_empty() {
        let upgrade = older.map(|it| format!("upgrade node {} and ", it.description.hostname));
        warnings.push(format!(
            "WARNING: project files are not copied, anonymous volumes do not survive updates, \
             and container_name and links are ignored, for {}. \
             To change that, {}set {COMPOSE_LABEL}=true in deploy.labels, which replaces the tasks.",
            left_out.join(", "),
            upgrade.unwrap_or_default()
        ));
    }
    Ok(warnings)
}

/// An unchanged file must not replace the tasks of a running service. Returns whether it has dropped any.
fn drop_new_aliases(spec: &mut Value, running: &[Value], added: &BTreeSet<String>) -> bool {
    let Some(old) = current(spec, running) else {
        return false;
    };
    let known = Vec::from_iter(
        elements(&old["TaskTemplate"]["Networks"]).flat_map(|it| elements(&it["Aliases"])),
    );
    let is_new = |alias: &Value| {
        alias.as_str().is_some_and(|it| added.contains(it)) && !known.contains(&alias)
    };
    let networks = spec
        .pointer_mut("/TaskTemplate/Networks")
        .and_then(Value::as_array_mut);
    let mut has_dropped = false;
    for aliases in networks
        .into_iter()
        .flatten()
        .filter_map(|it| it.get_mut("Aliases")?.as_array_mut())
    {
        has_dropped |= aliases.iter().any(is_new);
        aliases.retain(|it| !is_new(it));
    }
    has_dropped
}

/// The spec with which this service runs.
fn current<'a>(spec: &Value, running: &'a [Value]) -> Option<&'a Value> {
    running
        .iter()
        .map(|it| &it["Spec"])
        .find(|it| it["Name"] == spec["Name"])
}

fn is_enabled(spec: &Value) -> bool {
    spec["Labels"][COMPOSE_LABEL]
        .as_str()
        .and_then(go_bool::parse)
        == Some(true)
}

/// A server that exits with 0 has to be restarted, and has to fail its update.
fn may_be_one_shot(spec: &Value) -> bool {
    let task = &spec["TaskTemplate"];
    let check = &task["ContainerSpec"]["Healthcheck"];
    task["RestartPolicy"].is_null()
        && (check.is_null() || check["Test"][0] == "NONE")
        && spec["EndpointSpec"]["Ports"].is_null()
        && task["ContainerSpec"]["Labels"][skep_objects::PORTS_LABEL].is_null()
        && spec["Labels"][HTTP_LABEL].is_null()
        && spec["UpdateConfig"].is_null()
}

/// A database has a volume or directory of its own, whereas a one-shot service prepares that of another service.
fn has_own_data(spec: &Value, all: &[Value]) -> bool {
    mounts(spec).any(|own| {
        let source = text(own, "/Source");
        let mut others = all
            .iter()
            .filter(|it| it["Name"] != spec["Name"])
            .flat_map(mounts);
        let is_file =
            !crate::caller::is_hidden() && own["Type"] == "bind" && Path::new(source).is_file();
        own["ReadOnly"] != true
            && !source.is_empty()
            && !is_file
            && others.all(|it| it["Source"] != source)
    })
}

fn is_anonymous(mount: &Value) -> bool {
    mount["Type"] == "volume" && mount["Source"].is_null()
}

/// With a name for each slot, they are local data, which stays or moves with its task.
fn name_anonymous_volumes(stack: &str, spec: &mut Value) {
    let service = text(spec, "/Name").to_owned();
    let all = spec
        .pointer_mut("/TaskTemplate/ContainerSpec/Mounts")
        .and_then(Value::as_array_mut);
    for mount in all.into_iter().flatten().filter(|it| is_anonymous(it)) {
        let hash = short_hash(text(mount, "/Target").trim_end_matches('/'));
        mount["Source"] = format!("{service}_{hash}-{{{{.Task.Slot}}}}").into();
        mount["VolumeOptions"]["Labels"][NAMESPACE_LABEL] = stack.into();
    }
}

/// The manager adds these mounts. The dry run and the labels for local data have to count them.
fn keep_image_volumes(spec: &mut Value, running: &[Value]) {
    for old in current(spec, running).into_iter().flat_map(mounts) {
        let target = Path::new(text(old, "/Target"));
        if old["VolumeOptions"]["Labels"][IMAGE_VOLUME_LABEL].is_string()
            && mounts(spec).all(|it| Path::new(text(it, "/Target")) != target)
        {
            let all = Vec::from_iter(mounts(spec).chain([old]).cloned());
            spec["TaskTemplate"]["ContainerSpec"]["Mounts"] = all.into();
        }
    }
}

fn short_hash(text: &str) -> String {
    let digest = Sha256::digest(text);
    let number = digest
        .iter()
        .take(6)
        .fold(0, |all: u64, it| (all << 8) | u64::from(*it));
    format!("{number:012x}")
}

#[cfg(test)]
mod tests;
