//! What the rules need to know of services and nodes, out of the store or out of answers of the API.

use crate::api::node::Node as ApiNode;
use crate::api::service::Service as ApiService;
use crate::convert;
use crate::swarmkit::{Node, Service, service_spec::Mode};

/// A service, without its tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceFacts {
    pub id: String,
    pub name: String,
    /// The desired number of tasks; `None` if each node has one.
    pub replicas: Option<u64>,
    /// Whether its tasks run to completion.
    pub is_job: bool,
    /// The current run of a job.
    pub iteration: u64,
    /// The state of its last update, in the API's words.
    pub update: String,
    pub update_message: String,
}

/// A node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeFacts {
    pub id: String,
    pub name: String,
    /// In the API's words: `ready`, `down`.
    pub state: String,
    pub message: String,
    /// For managers: whether the other managers can reach it.
    pub is_reachable: Option<bool>,
    /// Usage of the disk with the engine's data, in per cent, if the node reports it.
    pub disk_used_percent: u64,
    /// What takes the most space there, with its size. Empty if unknown.
    pub largest_disk_user: String,
}

impl ServiceFacts {
    /// A service of the store.
    pub fn of(service: &Service) -> Self {
        let spec = service.spec.as_ref();
        let name = spec.and_then(|spec| spec.annotations.as_ref());
        let (replicas, is_job) = match spec.and_then(|spec| spec.mode.as_ref()) {
            Some(Mode::Replicated(replicated)) => (Some(replicated.replicas), false),
            Some(Mode::ReplicatedJob(job)) => (Some(job.total_completions), true),
            Some(Mode::Global(_)) => (None, false),
            Some(Mode::GlobalJob(_)) => (None, true),
            None => (Some(1), false),
        };
        let run = service.job_status.as_ref().and_then(|it| it.job_iteration);
        let update = service.update_status.as_ref();
        let update = update
            .map(convert::service::from_update_status)
            .unwrap_or_default();
        Self {
            id: service.id.clone(),
            name: name.map(|name| name.name.clone()).unwrap_or_default(),
            replicas,
            is_job,
            iteration: run.map_or(0, |it| it.index),
            update: update.state,
            update_message: update.message,
        }
    }

    /// A service from the API response of any engine.
    pub fn of_api(service: &ApiService) -> Self {
        let mode = &service.spec.mode;
        let (replicas, is_job) = if let Some(job) = &mode.replicated_job {
            (
                Some(job.total_completions.or(job.max_concurrent).unwrap_or(1)),
                true,
            )
        } else if mode.global.is_some() || mode.global_job.is_some() {
            (None, mode.global_job.is_some())
        } else {
            let replicated = mode.replicated.as_ref();
            (
                Some(replicated.and_then(|mode| mode.replicas).unwrap_or(1)),
                false,
            )
        };
        let update = service.update_status.clone().unwrap_or_default();
        Self {
            id: service.id.clone(),
            name: service.spec.name.clone(),
            replicas,
            is_job,
            iteration: service
                .job_status
                .as_ref()
                .map_or(0, |it| it.job_iteration.index),
            update: update.state,
            update_message: update.message,
        }
    }
}

impl NodeFacts {
    /// A node of the store.
    pub fn of(node: &Node) -> Self {
        Self::of_api(&convert::node::from_node(node))
    }

    /// A node from the API response of any engine.
    pub fn of_api(node: &ApiNode) -> Self {
        let names = [&node.spec.name, &node.description.hostname, &node.id];
        let name = names.into_iter().find(|name| !name.is_empty());
        let manager = node.manager_status.as_ref();
        Self {
            id: node.id.clone(),
            name: name.cloned().unwrap_or_default(),
            state: node.status.state.clone(),
            message: node.status.message.clone(),
            is_reachable: manager.map(|manager| manager.reachability == "reachable"),
            disk_used_percent: 0,
            largest_disk_user: String::new(),
        }
    }
}
