//! A task's requirements, and why a node does not meet them.

mod task_kind;

use std::collections::BTreeMap;
use std::sync::Arc;

use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::{PortConfig, TaskSpec, task_spec};
use skep_objects::{bound_ports, project_files, secret_variables};

pub use self::task_kind::{TaskKind, has_platform, is_ready};
use self::task_kind::{normalised, volume_driver};
use super::constraint::Constraint;
use super::generic;
use super::nodes::NodeState;
use super::volumes::VolumeChoices;

/// A host port: protocol number and port.
pub type HostPort = (i32, u32);

/// Why a node cannot run a task, in the order of the filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The node is down, drained or paused.
    NotReady,
    /// The reservations do not fit.
    Resources,
    /// A network, volume or log plugin is missing.
    Plugin,
    /// A placement constraint is not satisfied.
    Constraint,
    /// The node would pass `secret://NAME` to the container as the value.
    SecretVariables,
    /// The node would not publish a port that has a host address.
    BoundPorts,
    /// The node would mount an empty directory instead.
    ProjectFiles,
    /// The image does not support the node's platform.
    Platform,
    /// Another task uses the host port.
    HostPort,
    /// The node has `max_replicas` tasks of the service.
    MaxReplicas,
    /// The node cannot mount a cluster volume.
    Volumes,
}

impl Refusal {
    /// The text that Docker prints for `count` nodes.
    fn explain(self, count: usize) -> String {
        let on = |what: &str| match count {
            1 => format!("{what} on 1 node"),
            _ => format!("{what} on {count} nodes"),
        };
        match self {
            Self::NotReady if count == 1 => "1 node not available for new tasks".to_owned(),
            Self::NotReady => format!("{count} nodes not available for new tasks"),
            Self::Resources => on("insufficient resources"),
            Self::Plugin => on("missing plugin"),
            Self::Constraint => on("scheduling constraints not satisfied"),
            Self::SecretVariables => on("secret variables not supported"),
            Self::BoundPorts => on("ports with a host address not supported"),
            Self::ProjectFiles => on("project files not supported"),
            Self::Platform => on("unsupported platform"),
            Self::HostPort => on("host-mode port already in use"),
            Self::MaxReplicas => "max replicas per node limit exceed".to_owned(),
            Self::Volumes => on(NO_CSI_VOLUMES),
        }
    }
}

/// Docker's words for [`Refusal::Volumes`].
pub(super) const NO_CSI_VOLUMES: &str = "cannot fulfill requested CSI volume mounts";

/// The number of nodes for each reason.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Refusals {
    counts: BTreeMap<Refusal, usize>,
    /// The image's platforms, as far as they are known.
    platforms: Vec<(String, String)>,
}

impl Refusals {
    /// Creates empty counts for tasks with these requirements.
    #[must_use]
    pub fn of(requirements: &Requirements) -> Self {
        Self {
            counts: BTreeMap::new(),
            platforms: requirements.kind.platforms.clone(),
        }
    }

    /// Counts a node.
    pub fn add(&mut self, refusal: Refusal) {
        *self.counts.entry(refusal).or_default() += 1;
    }

    fn explain_one(&self, refusal: Refusal, count: usize) -> String {
        let text = refusal.explain(count);
        let platform = |(os, architecture): &(String, String)| match architecture.as_str() {
            "" => os.clone(),
            _ => format!("{os}/{architecture}"),
        };
        let all: Vec<String> = self.platforms.iter().map(platform).collect();
        match refusal == Refusal::Platform && !all.is_empty() {
            true => format!("{text}: the image is for {}", all.join(", ")),
            false => text,
        }
    }

    /// The reasons, most frequent first. Empty if there are no nodes.
    #[must_use]
    pub fn explain(&self) -> String {
        let mut reasons: Vec<_> = self
            .counts
            .iter()
            .map(|(refusal, count)| (*count, *refusal))
            .collect();
        reasons.sort_by_key(|(count, refusal)| (std::cmp::Reverse(*count), *refusal));
        let texts: Vec<_> = reasons
            .iter()
            .map(|(count, refusal)| self.explain_one(*refusal, *count))
            .collect();
        texts.join("; ")
    }

    /// The text that `docker service ps` shows for a task without a node.
    #[must_use]
    pub fn no_suitable_node(&self) -> String {
        match self.explain() {
            reasons if reasons.is_empty() => "no suitable node".to_owned(),
            reasons => format!("no suitable node ({reasons})"),
        }
    }
}

/// Resources that a task occupies on its node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Demand {
    /// Reserved CPU in 10⁻⁹.
    pub nano_cpus: i64,
    /// Reserved memory.
    pub memory_bytes: i64,
    /// Reserved generic resources.
    pub generic: Vec<generic::GenericRequest>,
    /// Published host ports.
    pub host_ports: Vec<HostPort>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requirements {
    /// The part that depends only on the node's object.
    pub kind: TaskKind,
    /// The part that also depends on other tasks.
    pub demand: Demand,
    /// The most tasks of the service on one node. 0 means no limit.
    pub max_replicas: u64,
    /// The cluster volumes that the task can have. None if it wants none.
    pub volumes: Option<Arc<VolumeChoices>>,
}

impl Demand {
    /// The resources that a task of this spec occupies.
    #[must_use]
    pub fn of<'a>(spec: &TaskSpec, ports: impl Iterator<Item = &'a PortConfig>) -> Self {
        let reserved = spec
            .resources
            .as_ref()
            .and_then(|resources| resources.reservations.as_ref());
        let bound = bound_ports::of(Some(spec));
        let mut host_ports: Vec<HostPort> = ports
            .cloned()
            .chain(bound.iter().map(|it| it.config()))
            .filter(|port| port.publish_mode() == PublishMode::Host && port.published_port != 0)
            .map(|port| (port.protocol, port.published_port))
            .collect();
        host_ports.sort_unstable();
        host_ports.dedup();
        Self {
            nano_cpus: reserved.map_or(0, |reserved| reserved.nano_cpus),
            memory_bytes: reserved.map_or(0, |reserved| reserved.memory_bytes),
            generic: reserved.map_or(Vec::new(), |reserved| {
                generic::requests_of(&reserved.generic)
            }),
            host_ports,
        }
    }
}

impl Requirements {
    /// Reads a task's requirements. `network_drivers` are the drivers of its networks.
    #[must_use]
    pub fn of<'a>(
        spec: &TaskSpec,
        ports: impl Iterator<Item = &'a PortConfig>,
        network_drivers: impl Iterator<Item = &'a str>,
    ) -> Self {
        let placement = spec.placement.as_ref();
        let constraints = placement
            .and_then(|placement| Constraint::parse_all(&placement.constraints).ok())
            .unwrap_or_default();
        let platforms = placement.map_or(Vec::new(), |placement| {
            placement.platforms.iter().map(normalised).collect()
        });
        let mut plugins: Vec<_> = network_drivers
            .map(|driver| ("Network".to_owned(), driver.to_owned()))
            .collect();
        if let Some(task_spec::Runtime::Container(container)) = &spec.runtime {
            plugins.extend(
                container
                    .mounts
                    .iter()
                    .filter_map(volume_driver)
                    .map(|driver| ("Volume".to_owned(), driver.to_owned())),
            );
        }
        if let Some(driver) = &spec.log_driver
            && !matches!(driver.name.as_str(), "" | "none")
        {
            plugins.push(("Log".to_owned(), driver.name.clone()));
        }
        plugins.sort();
        plugins.dedup();
        let mut secrets = spec.container_spec().into_iter().flat_map(|it| &it.secrets);
        Self {
            kind: TaskKind {
                plugins,
                constraints,
                platforms,
                has_bound_ports: !bound_ports::of(Some(spec)).is_empty(),
                has_project_files: secrets
                    .clone()
                    .any(|it| project_files::mount_target(it).is_some())
                    || spec.container_spec().is_some_and(|container| {
                        container
                            .labels
                            .contains_key(skep_objects::COPIED_FILES_LABEL)
                            || container.labels.contains_key(skep_objects::JOINS_LABEL)
                    }),
                has_secret_variables: secrets.any(|it| secret_variables::name_of(it).is_some()),
            },
            demand: Demand::of(spec, ports),
            max_replicas: placement.map_or(0, |placement| placement.max_replicas),
            volumes: None,
        }
    }

    /// The first reason why the node cannot run the task. `here` is the number of the service's
    /// active tasks on it.
    pub fn refusal(&self, state: &NodeState, here: u32) -> Option<Refusal> {
        if !is_ready(&state.node) {
            return Some(Refusal::NotReady);
        }
        if !self.resources_fit(state) {
            return Some(Refusal::Resources);
        }
        if let Some(refusal) = self.kind.refusal(&state.node) {
            return Some(refusal);
        }
        self.crowded(state, here)
    }

    /// As [`Self::refusal`], for a node that is known to be eligible for this kind of task.
    pub fn refusal_by_others(&self, state: &NodeState, here: u32) -> Option<Refusal> {
        if !self.resources_fit(state) {
            return Some(Refusal::Resources);
        }
        self.crowded(state, here)
    }

    fn resources_fit(&self, state: &NodeState) -> bool {
        let demand = &self.demand;
        (demand.nano_cpus == 0 || demand.nano_cpus <= state.nano_cpus)
            && (demand.memory_bytes == 0 || demand.memory_bytes <= state.memory_bytes)
            && (demand.generic.is_empty() || state.generic.covers(&demand.generic))
    }

    fn crowded(&self, state: &NodeState, here: u32) -> Option<Refusal> {
        if self
            .demand
            .host_ports
            .iter()
            .any(|port| state.host_ports.contains_key(port))
        {
            return Some(Refusal::HostPort);
        }
        if self.max_replicas > 0 && u64::from(here) >= self.max_replicas {
            return Some(Refusal::MaxReplicas);
        }
        let volumes = self.volumes.as_ref();
        volumes
            .is_some_and(|volumes| volumes.on(&state.node).is_none())
            .then_some(Refusal::Volumes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn explain(refusals: &[Refusal]) -> String {
        let mut counted = Refusals::default();
        refusals.iter().for_each(|refusal| counted.add(*refusal));
        counted.no_suitable_node()
    }

    #[test]
    fn refusals_are_explained_commonest_first() {
        assert_eq!(explain(&[]), "no suitable node");
        assert_eq!(
            explain(&[Refusal::Constraint; 3]),
            "no suitable node (scheduling constraints not satisfied on 3 nodes)"
        );
        assert_eq!(
            explain(&[Refusal::NotReady, Refusal::Resources, Refusal::Resources]),
            "no suitable node (insufficient resources on 2 nodes; \
             1 node not available for new tasks)"
        );
        assert_eq!(
            explain(&[Refusal::MaxReplicas, Refusal::MaxReplicas]),
            "no suitable node (max replicas per node limit exceed)"
        );
    }
}
