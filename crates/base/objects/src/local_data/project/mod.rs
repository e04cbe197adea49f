//! The labels that keep the services of a Compose project with their data, as on the single host that the file was
//! written for. A manager derives them for `POST /services/data-labels`.
//!
//! They are labels of services, so setting them replaces no task. A label that the file sets is never changed.

mod groups;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::kind::{DataPolicy, MountFacts};
use super::storage::Storage;
use crate::convert::service::to_spec;
use crate::joined_services::JoinedServices;
use crate::labels::STACK;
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
    /// The mounted paths that belong to the project, or the volumes that stand for them.
    pub paths: BTreeSet<String>,
    /// The cluster volumes that the deployment creates.
    pub cluster_volumes: BTreeSet<String>,
    /// The services that run without `skep.lost-after=never`, and so do not get it.
    pub running_without_never: BTreeSet<String>,
    /// The services that are kept on one node if they use its loopback. Running ones may have data on different nodes.
    pub may_share_loopback: BTreeSet<String>,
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
    stack: String,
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
    is_global: bool,
    /// It has the host's network, or publishes a port on the loopback.
    uses_loopback: bool,
    joined: JoinedServices,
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
    /// A service's spec is not valid, or services that share a namespace cannot run on one node.
    pub fn labels(&self, storage_of: &dyn Fn(&str) -> Storage) -> Result<ProjectLabels, String> {
        let storage_of = |volume: &str| {
            if self.cluster_volumes.contains(volume) {
                Storage::Replicated
            } else {
                storage_of(volume)
            }
        };
        let mut members = Vec::new();
        for spec in &self.services {
            let spec = to_spec(spec.clone()).map_err(|error| error.to_string())?;
            let mut member = Member::of(&spec, &storage_of);
            member.uses_loopback &= self.may_share_loopback.contains(&member.name);
            members.push(member);
        }
        let groups = groups::find(&members, &self.paths)?;
        let mut result = ProjectLabels {
            labels: Vec::new(),
            warnings: groups.warnings,
        };
        for (member, sources) in members.iter().zip(groups.sources) {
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
            stack: annotations.labels.get(STACK).cloned().unwrap_or_default(),
            is_global: policy.replicas.is_none(),
            uses_loopback: uses_host_network
                || bound.iter().any(|port| port.host.ip().is_loopback()),
            joined: container.map(JoinedServices::of).unwrap_or_default(),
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
