//! Applies the scheduler's filters to a service's next task, without placing it.

use std::sync::Arc;

use skep_objects::swarmkit::{Node, Service, Task, TaskSpec, node_status::State};
use skep_store::View;

use super::filter::{Refusal, Refusals, Requirements};
use super::groups::with_problem;
use super::nodes::Cluster;
use super::volumes::{VolumeChoices, cluster_mounts};
use crate::volumes::VolumeUsers;

/// Where a task could run that replaces all tasks of a service.
#[derive(Debug)]
pub struct Feasibility<'a> {
    view: &'a View,
    service: &'a str,
    requirements: Requirements,
}

impl<'a> Feasibility<'a> {
    #[must_use]
    pub fn of(view: &'a View, service: &'a Service) -> Self {
        let task = Task {
            spec: service.spec.as_ref().and_then(|it| it.task.clone()),
            ..Task::default()
        };
        let default = TaskSpec::default();
        let spec = task.spec.as_deref().unwrap_or(&default);
        let endpoint = service.spec.iter().flat_map(|it| &it.endpoint);
        let networks = spec
            .networks
            .iter()
            .filter_map(|it| view.network(&it.target));
        let drivers = networks.filter_map(|it| Some(it.driver_state.as_ref()?.name.as_str()));
        let mut requirements = Requirements::of(spec, endpoint.flat_map(|it| &it.ports), drivers);
        let volumes =
            VolumeChoices::of(view, &cluster_mounts(&task, view), &VolumeUsers::default());
        requirements.volumes = Some(Arc::new(volumes));
        Self {
            view,
            service: &service.id,
            requirements,
        }
    }

    /// Reads the tasks of this node only.
    #[must_use]
    pub fn accepts(&self, node: &Arc<Node>) -> bool {
        self.refusal(node).is_none()
    }

    /// Why none of these nodes can run the task, as `service ps` would say it. None if one can.
    pub fn obstacle<'n>(&self, nodes: impl Iterator<Item = &'n Arc<Node>>) -> Option<String> {
        let mut refusals = Refusals::of(&self.requirements);
        for node in nodes {
            refusals.add(self.refusal(node)?);
        }
        Some(with_problem(
            refusals.no_suitable_node(),
            self.requirements.volumes.as_deref(),
        ))
    }

    fn refusal(&self, node: &Arc<Node>) -> Option<Refusal> {
        let (mut cluster, mut assumed) = (Cluster::default(), Arc::clone(node));
        // After an election all nodes are unknown until they reconnect.
        if node
            .status
            .as_ref()
            .is_some_and(|it| it.state() == State::Unknown)
        {
            Arc::make_mut(&mut assumed)
                .status
                .get_or_insert_default()
                .set_state(State::Ready);
        }
        let index = cluster.set_node(assumed);
        let tasks = self.view.tasks_by_node(&node.id);
        for task in tasks.filter(|it| it.service_id.as_str() != self.service) {
            cluster.apply_task(task);
        }
        self.requirements.refusal(cluster.node(index)?, 0)
    }
}
