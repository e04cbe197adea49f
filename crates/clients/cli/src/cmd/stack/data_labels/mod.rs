//! Labels that keep the services of a Compose file with their data, as on the single host that the file was written for.
//!
//! They are labels of services, so setting them replaces no task. A label that the file sets is never changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};
use skep_client::escape;
use skep_objects::local_data::{NEVER, is_data_path};
use skep_objects::{
    AUTOSCALE_MAX_LABEL, COMPOSE_LABEL, DATA_LABEL, LOST_AFTER_LABEL, PORTS_LABEL, bound_ports,
    go_duration,
};

use crate::cmd::objects::text;
use crate::compose::Stack;
use crate::context::Context;
use crate::error::CliError;

/// Names of volumes, and absolute paths.
type Sources = BTreeSet<String>;
/// Volumes whose mounts do not show their driver, by name.
type Volumes = BTreeMap<String, Storage>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Storage {
    Local,
    /// A replicated or cluster volume, with which a task can fail over.
    Cluster,
    Other,
}

/// Sets the labels, and returns warnings. `running` has the stack's current services.
pub(super) async fn add(
    context: &Context,
    stack: &mut Stack,
    running: &[Value],
) -> Result<Vec<String>, CliError> {
    let mut volumes = Volumes::new();
    for body in &stack.volumes {
        volumes.insert(text(body, "/Name").to_owned(), Storage::Cluster);
    }
    for name in external_volumes(stack) {
        let storage = match context
            .client
            .get(&format!("/volumes/{}", escape(&name)))
            .await
        {
            Ok(it) if it["Scope"] == "global" => Storage::Cluster,
            Ok(it) => storage_of_driver(text(&it, "/Driver"), &it["Options"]),
            Err(error) if error.is_not_found() => continue,
            Err(error) => return Err(error),
        };
        volumes.insert(name, storage);
    }
    for spec in &mut stack.services {
        let current = running.iter().find(|it| it["Spec"]["Name"] == spec["Name"]);
        if waits_for_its_node(spec, current, &volumes) {
            set_default(spec, LOST_AFTER_LABEL, NEVER);
        }
    }
    Ok(list_sources(stack, &volumes))
}

/// Only the stack's own volumes have labels.
fn external_volumes(stack: &Stack) -> Sources {
    let all = stack.services.iter().flat_map(mounts);
    all.filter(|it| it["Type"] == "volume" && it["VolumeOptions"]["Labels"].is_null())
        .filter_map(|it| Some(it["Source"].as_str()?.to_owned()))
        .collect()
}

fn waits_for_its_node(spec: &Value, current: Option<&Value>, volumes: &Volumes) -> bool {
    let has = |wanted| mounts(spec).any(|it| storage(it, volumes) == wanted);
    current.is_none_or(|it| it["Spec"]["Labels"][LOST_AFTER_LABEL] == NEVER)
        && spec["Mode"]["Replicated"].is_object()
        && replicas(spec) <= 1
        && has(Storage::Local)
        && !has(Storage::Cluster)
}

/// Sets `skep.data`, and returns warnings.
fn list_sources(stack: &mut Stack, volumes: &Volumes) -> Vec<String> {
    let mut used = used_sources(stack, volumes);
    let mut warnings = Vec::new();
    let shared = shared_sources(&used);
    for (spec, sources) in stack.services.iter().zip(&mut used) {
        sources.retain(|it| it.starts_with('/') || shared.contains(it));
        if !sources.is_empty() && needs_several_nodes(spec) {
            warnings.push(warning(&[spec], sources, "the replicas need several nodes"));
            sources.clear();
        }
    }
    let shared = shared_sources(&used);
    for (members, mut common) in components(&used, &shared) {
        let specs: Vec<&Value> = members.iter().map(|it| &stack.services[*it]).collect();
        if let Some(why) = conflict(&specs) {
            warnings.push(warning(&specs, &common, why));
            common.clear();
        }
        for member in members {
            let own = used[member]
                .difference(&shared)
                .filter(|it| it.starts_with('/'));
            let all: BTreeSet<&String> = own.chain(&common).collect();
            if !all.is_empty() {
                set_default(
                    &mut stack.services[member],
                    DATA_LABEL,
                    &json!(all).to_string(),
                );
            }
        }
    }
    warnings
}

/// For each service, its local volumes, and the paths that it uses and some service writes to.
fn used_sources(stack: &Stack, volumes: &Volumes) -> Vec<Sources> {
    let all = stack.services.iter().filter(|it| !is_exempt(it));
    let mut data: BTreeSet<&str> = all
        .clone()
        .flat_map(|spec| mounts(spec).map(move |it| (spec, it)))
        .filter(|(_, it)| storage(it, volumes) == Storage::Local)
        .filter_map(|(spec, it)| {
            let source = text(it, "/Source");
            // Several replicas with an absolute path suggest shared storage.
            let is_single = spec["Labels"][COMPOSE_LABEL] == "true" && replicas(spec) <= 1;
            (is_single || !source.starts_with('/') || stack.project_paths.contains(source))
                .then_some(source)
        })
        // A template gives each task its own source.
        .filter(|it| !it.contains("{{"))
        .collect();
    // A backup service may mount only their parent, read-only.
    let parents = all.flat_map(mounts).map(|it| text(it, "/Source"));
    let has_data = |parent: &&str| {
        is_data_path(parent) && data.iter().any(|it| Path::new(it).starts_with(parent))
    };
    let parents = Vec::from_iter(parents.filter(has_data));
    data.extend(parents);
    let of_service = |spec: &Value| {
        mounts(spec)
            .filter(|_| !is_exempt(spec))
            .flat_map(|it| Path::new(text(it, "/Source")).ancestors())
            .filter_map(|it| it.to_str().filter(|it| data.contains(it)))
            .map(str::to_owned)
            .collect()
    };
    stack.services.iter().map(of_service).collect()
}

fn shared_sources(used: &[Sources]) -> Sources {
    let mut seen = BTreeSet::new();
    used.iter()
        .flatten()
        .filter(|it| !seen.insert(*it))
        .cloned()
        .collect()
}

/// The indices of services that shared sources connect, with these sources.
fn components(used: &[Sources], shared: &Sources) -> Vec<(Vec<usize>, Sources)> {
    let mut all: Vec<(Vec<usize>, Sources)> = Vec::new();
    for (index, own) in used.iter().enumerate().filter(|it| !it.1.is_empty()) {
        let (mut members, mut sources) = (vec![index], own & shared);
        for other in all.extract_if(.., |it| !it.1.is_disjoint(own)) {
            members.extend(other.0);
            sources.extend(other.1);
        }
        members.sort_unstable();
        all.push((members, sources));
    }
    all
}

/// Global services, caches, and services with an empty `skep.data`.
fn is_exempt(spec: &Value) -> bool {
    let lost_after = spec["Labels"][LOST_AFTER_LABEL]
        .as_str()
        .and_then(go_duration::parse_length);
    spec["Mode"]["Global"].is_object()
        || spec["Mode"]["GlobalJob"].is_object()
        || spec["Labels"][DATA_LABEL] == ""
        || lost_after.is_some_and(|it| it.is_zero())
}

fn needs_several_nodes(spec: &Value) -> bool {
    let limit = spec["TaskTemplate"]["Placement"]["MaxReplicas"].as_u64();
    let uses_host = !host_ports(spec).is_empty()
        || items(spec, "/TaskTemplate/Networks").any(|it| it["Target"] == "host");
    (uses_host && replicas(spec) > 1) || limit.is_some_and(|it| it > 0 && it < replicas(spec))
}

/// Why these services may be unable to run on one node.
fn conflict(specs: &[&Value]) -> Option<&'static str> {
    let constraints = specs.iter().map(|spec| {
        let all = items(spec, "/TaskTemplate/Placement/Constraints");
        BTreeSet::from_iter(all.map(|it| it.to_string().replace(' ', "")))
    });
    if BTreeSet::from_iter(constraints.filter(|it| !it.is_empty())).len() > 1 {
        return Some("their placement constraints differ");
    }
    let mut seen = BTreeSet::new();
    let mut ports = specs.iter().flat_map(|it| host_ports(it));
    ports
        .any(|it| !seen.insert(it))
        .then_some("they publish the same host port")
}

fn warning(specs: &[&Value], sources: &Sources, why: &str) -> String {
    let names = Vec::from_iter(specs.iter().map(|it| text(it, "/Name"))).join(", ");
    let sources = Vec::from_iter(sources.iter().map(String::as_str)).join(", ");
    format!(
        "WARNING: the tasks of {names} are not kept on one node, because {why}. Each node has its own {sources}."
    )
}

fn storage(mount: &Value, volumes: &Volumes) -> Storage {
    let (source, driver) = (
        text(mount, "/Source"),
        &mount["VolumeOptions"]["DriverConfig"],
    );
    match text(mount, "/Type") {
        "cluster" => Storage::Cluster,
        "bind" if mount["ReadOnly"] != true && is_data_path(source) => Storage::Local,
        "volume" if !source.is_empty() => {
            let declared = storage_of_driver(text(driver, "/Name"), &driver["Options"]);
            volumes.get(source).copied().unwrap_or(declared)
        }
        _ => Storage::Other,
    }
}

/// With options, the local driver mounts other storage, such as NFS.
fn storage_of_driver(name: &str, options: &Value) -> Storage {
    match name {
        "" | "local" if options.as_object().is_none_or(|it| it.is_empty()) => Storage::Local,
        "skep" if options.get("copies").is_some_and(|it| it != "1") => Storage::Cluster,
        "skep" => Storage::Local,
        _ => Storage::Other,
    }
}

/// The most tasks that a replicated service can have.
fn replicas(spec: &Value) -> u64 {
    let autoscaled = spec["Labels"][AUTOSCALE_MAX_LABEL]
        .as_str()
        .and_then(|it| it.parse().ok());
    autoscaled
        .or(spec["Mode"]["Replicated"]["Replicas"].as_u64())
        .unwrap_or(1)
}

fn host_ports(spec: &Value) -> BTreeSet<(u64, String)> {
    let label = spec["TaskTemplate"]["ContainerSpec"]["Labels"][PORTS_LABEL].as_str();
    let bound = label
        .and_then(|it| bound_ports::parse(it).ok())
        .unwrap_or_default();
    let bound = bound
        .into_iter()
        .map(|it| (u64::from(it.host.port()), it.protocol_name()));
    items(spec, "/EndpointSpec/Ports")
        .filter(|it| it["PublishMode"] == "host" && it["PublishedPort"] != 0)
        .filter_map(|it| {
            Some((
                it["PublishedPort"].as_u64()?,
                it["Protocol"].as_str().unwrap_or("tcp").to_owned(),
            ))
        })
        .chain(bound.filter(|it| it.0 != 0))
        .collect()
}

pub(super) fn mounts(spec: &Value) -> std::slice::Iter<'_, Value> {
    items(spec, "/TaskTemplate/ContainerSpec/Mounts")
}

pub(super) fn items<'a>(spec: &'a Value, pointer: &str) -> std::slice::Iter<'a, Value> {
    let list = spec.pointer(pointer).and_then(Value::as_array);
    list.map(|it| it.iter()).unwrap_or_default()
}

fn set_default(spec: &mut Value, label: &str, value: &str) {
    if spec["Labels"][label].is_null() {
        spec["Labels"][label] = value.into();
    }
}

#[cfg(test)]
mod tests;
