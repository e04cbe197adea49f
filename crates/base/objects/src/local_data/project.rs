//! The labels that keep the services of a Compose project with their data, as on the single host that the file was
//! written for. A manager derives them for `POST /services/data-labels`.
//!
//! They are labels of services, so setting them replaces no task. A label that the file sets is never changed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::kind::{DataPolicy, MountFacts, is_system_path};
use super::storage::Storage;
use crate::convert::{ConvertError, service::to_spec};
use crate::labels::data::NEVER;
use crate::swarmkit::port_config::PublishMode;
use crate::swarmkit::service_spec::Mode;
use crate::swarmkit::{Mount, ServiceSpec};
use crate::{AUTOSCALE_MAX_LABEL, COMPOSE_LABEL, DATA_LABEL, LOST_AFTER_LABEL, api, bound_ports};

/// Names of volumes, and absolute paths.
type Sources = BTreeSet<String>;

/// What a client knows about a project.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Project {
    pub services: Vec<api::service::ServiceSpec>,
    /// The mounted paths that belong to the project.
    pub paths: BTreeSet<String>,
    /// The cluster volumes that the deployment creates.
    pub cluster_volumes: BTreeSet<String>,
    /// The services that run without `skep.lost-after=never`, and so do not get it.
    pub running_without_never: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ProjectLabels {
    /// The labels to add to each service, in the order of the request.
    pub labels: Vec<BTreeMap<String, String>>,
    pub warnings: Vec<String>,
}

/// One service of the project.
struct Member {
    name: String,
    labels: BTreeMap<String, String>,
    /// The most tasks that it can have.
    replicas: u64,
    is_replicated: bool,
    /// It is global or a cache, or has an empty `skep.data`.
    is_exempt: bool,
    mounts: Vec<MemberMount>,
    constraints: BTreeSet<String>,
    /// Protocols and port numbers.
    host_ports: BTreeSet<(i32, u32)>,
    needs_several_nodes: bool,
}

struct MemberMount {
    source: String,
    storage: Storage,
    /// It is data if its service never starts without its data.
    can_be_data: bool,
}

impl Project {
    /// `storage_of` says what the swarm knows about a named volume.
    ///
    /// # Errors
    /// A service's spec is not valid.
    pub fn labels(
        &self,
        storage_of: &dyn Fn(&str) -> Storage,
    ) -> Result<ProjectLabels, ConvertError> {
        let storage_of = |volume: &str| {
            if self.cluster_volumes.contains(volume) {
                Storage::Replicated
            } else {
                storage_of(volume)
            }
        };
        let mut members = Vec::new();
        for spec in &self.services {
            members.push(Member::of(&to_spec(spec.clone())?, &storage_of));
        }
        let mut result = ProjectLabels::default();
        let listed = listed_sources(&members, &self.paths, &mut result.warnings);
        for (member, sources) in members.iter().zip(listed) {
            let mut labels = BTreeMap::new();
            if member.waits_for_its_node() && !self.running_without_never.contains(&member.name) {
                labels.insert(LOST_AFTER_LABEL.to_owned(), NEVER.to_owned());
            }
            if !sources.is_empty() {
                let value = serde_json::json!(sources).to_string();
                labels.insert(DATA_LABEL.to_owned(), value);
            }
            labels.retain(|name, _| !member.labels.contains_key(name));
            result.labels.push(labels);
        }
        Ok(result)
    }
}

impl Member {
    fn of(spec: &ServiceSpec, storage_of: &dyn Fn(&str) -> Storage) -> Self {
        let annotations = spec.annotations.clone().unwrap_or_default();
        let task = spec.task.clone().unwrap_or_default();
        let placement = task.placement.clone().unwrap_or_default();
        let policy = DataPolicy::of(spec);
        let is_replicated = matches!(spec.mode, Some(Mode::Replicated(_)));
        let autoscale_max = annotations.labels.get(AUTOSCALE_MAX_LABEL);
        let replicas = autoscale_max
            .and_then(|max| max.parse().ok())
            .or(policy.replicas.filter(|_| is_replicated))
            .unwrap_or(1);
        let published = spec.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
        let bound = bound_ports::of(Some(&task));
        let host_ports: BTreeSet<_> = published
            .cloned()
            .chain(bound.iter().map(|port| port.config()))
            .filter(|port| port.publish_mode() == PublishMode::Host && port.published_port != 0)
            .map(|port| (port.protocol, port.published_port))
            .collect();
        let uses_host_network = task.networks.iter().any(|network| network.target == "host");
        let one_per_node = uses_host_network || !host_ports.is_empty();
        let is_limited = (1..replicas).contains(&placement.max_replicas);
        let container = task.container_spec();
        let mounts = container.iter().flat_map(|container| &container.mounts);
        let constraints = placement.constraints.iter();
        Self {
            name: annotations.name,
            labels: annotations.labels,
            replicas,
            is_replicated,
            is_exempt: policy.is_exempt() || policy.lists_nothing(),
            mounts: mounts
                .map(|mount| MemberMount::of(mount, storage_of))
                .collect(),
            constraints: constraints.map(|text| text.replace(' ', "")).collect(),
            host_ports,
            needs_several_nodes: is_limited || (one_per_node && replicas > 1),
        }
    }

    /// With a replicated or cluster volume, a task can fail over.
    fn waits_for_its_node(&self) -> bool {
        let can_fail_over = |mount: &MemberMount| mount.storage == Storage::Replicated;
        self.is_replicated
            && self.replicas <= 1
            && self.mounts.iter().any(|mount| mount.can_be_data)
            && !self.mounts.iter().any(can_fail_over)
    }

    fn is_single_compose_replica(&self) -> bool {
        let label = self.labels.get(COMPOSE_LABEL);
        self.replicas <= 1 && label.is_some_and(|value| value == "true")
    }
}

impl MemberMount {
    fn of(mount: &Mount, storage_of: &dyn Fn(&str) -> Storage) -> Self {
        let (storage, source) = match Storage::of_mount(mount) {
            (Storage::Volume, name) => (storage_of(name), name),
            declared => declared,
        };
        let never = DataPolicy {
            replicas: Some(1),
            lost_after: Some(Duration::MAX),
            listed: None,
        };
        let kind = never.kind(&MountFacts {
            source,
            storage,
            is_written: !mount.readonly,
            is_listed: false,
            is_claimed: false,
            is_only_copy: false,
        });
        Self {
            source: source.to_owned(),
            storage,
            can_be_data: kind.is_data(),
        }
    }
}

/// The value of `skep.data` for each service: its paths, and the volumes that connect it with other services.
fn listed_sources(
    members: &[Member],
    paths: &BTreeSet<String>,
    warnings: &mut Vec<String>,
) -> Vec<Sources> {
    let mut used = used_sources(members, paths);
    let shared = shared_sources(&used);
    for (member, sources) in members.iter().zip(&mut used) {
        sources.retain(|source| source.starts_with('/') || shared.contains(source));
        if !sources.is_empty() && member.needs_several_nodes {
            warnings.push(warning(
                &[member],
                sources,
                "the replicas need several nodes",
            ));
            sources.clear();
        }
    }
    let shared = shared_sources(&used);
    for (indices, mut common) in components(&used, &shared) {
        let connected = Vec::from_iter(indices.iter().map(|index| &members[*index]));
        if let Some(why) = conflict(&connected) {
            warnings.push(warning(&connected, &common, why));
            common.clear();
        }
        for index in indices {
            used[index].retain(|source| source.starts_with('/') && !shared.contains(source));
            used[index].extend(common.iter().cloned());
        }
    }
    used
}

/// For each service, its local volumes, and the paths that it uses and some service writes to.
fn used_sources(members: &[Member], paths: &BTreeSet<String>) -> Vec<Sources> {
    let mounts = members
        .iter()
        .filter(|member| !member.is_exempt)
        .flat_map(|member| member.mounts.iter().map(move |mount| (member, mount)));
    let mut data = BTreeSet::new();
    for (member, mount) in mounts.clone() {
        // Several replicas with an absolute path suggest shared storage.
        let is_own = !mount.source.starts_with('/')
            || paths.contains(&mount.source)
            || member.is_single_compose_replica();
        // A template gives each task its own source.
        if mount.can_be_data && is_own && !mount.source.contains("{{") {
            data.insert(mount.source.as_str());
        }
    }
    // A backup service may mount only their parent, read-only.
    let has_data = |parent: &&str| {
        parent.starts_with('/')
            && !is_system_path(parent)
            && data.iter().any(|path| Path::new(path).starts_with(parent))
    };
    let sources = mounts.map(|(_, mount)| mount.source.as_str());
    let parents = Vec::from_iter(sources.filter(has_data));
    data.extend(parents);
    let of_member = |member: &Member| {
        let mounts = member.mounts.iter().filter(|_| !member.is_exempt);
        mounts
            .flat_map(|mount| Path::new(&mount.source).ancestors())
            .filter_map(|path| path.to_str().filter(|path| data.contains(path)))
            .map(str::to_owned)
            .collect()
    };
    members.iter().map(of_member).collect()
}

fn shared_sources(used: &[Sources]) -> Sources {
    let mut seen = BTreeSet::new();
    let repeated = used.iter().flatten().filter(|source| !seen.insert(*source));
    repeated.cloned().collect()
}

/// The indices of services that shared sources connect, with these sources.
fn components(used: &[Sources], shared: &Sources) -> Vec<(Vec<usize>, Sources)> {
    let mut all: Vec<(Vec<usize>, Sources)> = Vec::new();
    for (index, own) in used.iter().enumerate() {
        let mut indices = vec![index];
        let mut sources = own & shared;
        for (others, theirs) in all.extract_if(.., |(_, theirs)| !theirs.is_disjoint(own)) {
            indices.extend(others);
            sources.extend(theirs);
        }
        indices.sort_unstable();
        all.push((indices, sources));
    }
    all
}

/// Why these services may be unable to run on one node.
fn conflict(members: &[&Member]) -> Option<&'static str> {
    let constraints = members.iter().map(|member| &member.constraints);
    if BTreeSet::from_iter(constraints.filter(|set| !set.is_empty())).len() > 1 {
        return Some("their placement constraints differ");
    }
    let mut seen = BTreeSet::new();
    let mut ports = members.iter().flat_map(|member| &member.host_ports);
    ports
        .any(|port| !seen.insert(port))
        .then_some("they publish the same host port")
}

fn warning(members: &[&Member], sources: &Sources, why: &str) -> String {
    let names = Vec::from_iter(members.iter().map(|member| member.name.as_str())).join(", ");
    let sources = Vec::from_iter(sources.iter().map(String::as_str)).join(", ");
    format!(
        "WARNING: the tasks of {names} are not kept on one node, because {why}. Each node has its own {sources}."
    )
}
