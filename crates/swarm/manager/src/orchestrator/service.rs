//! What orchestrators need to know about services, nodes and tasks.

use skep_objects::ids::new_id;
use skep_objects::jobs::CRONJOB_REPLICAS;
use skep_objects::swarmkit::{
    Endpoint, NetworkAttachment, Node, Service, ServiceSpec, Task, TaskSpec, TaskState, TaskStatus,
    node_spec::Availability, service_spec, task_spec,
};
use skep_objects::{Shared, Text};
use skep_store::View;

use super::slot::SlotKey;
use crate::clock::Moment;
use crate::data_location::data_move::DataMove;
use crate::named::{is_proxied, labels};
pub use crate::node_change::is_down;
use crate::scheduler::constraint::Constraint;
use crate::scheduler::filter::has_platform;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// A number of tasks on any nodes.
    Replicated {
        /// The number of tasks.
        replicas: u64,
    },
    Global,
    /// A number of tasks that run to completion.
    ReplicatedJob {
        /// How many may run at once.
        max_concurrent: u64,
        total: u64,
    },
    /// One task on each node that runs to completion.
    GlobalJob,
}

impl Mode {
    /// The service's mode. A service that sets none is replicated with one replica. One that runs by the labels of
    /// swarm-cronjob has a job status, and is a job whatever its spec says.
    #[must_use]
    pub fn of(service: &Service) -> Self {
        match service.spec.as_ref().and_then(|spec| spec.mode.as_ref()) {
            Some(service_spec::Mode::Global(_)) if service.job_status.is_some() => Self::GlobalJob,
            Some(service_spec::Mode::Replicated(_)) if service.job_status.is_some() => {
                let replicas =
                    labels(service).and_then(|it| it.get(CRONJOB_REPLICAS)?.parse().ok());
                Self::ReplicatedJob {
                    max_concurrent: 0,
                    total: replicas.unwrap_or(1),
                }
            }
            Some(service_spec::Mode::Replicated(replicated)) => Self::Replicated {
                replicas: replicated.replicas,
            },
            Some(service_spec::Mode::Global(_)) => Self::Global,
            Some(service_spec::Mode::ReplicatedJob(job)) => Self::ReplicatedJob {
                max_concurrent: job.max_concurrent,
                total: job.total_completions,
            },
            Some(service_spec::Mode::GlobalJob(_)) => Self::GlobalJob,
            None => Self::Replicated { replicas: 1 },
        }
    }

    /// Whether each node is a slot.
    #[must_use]
    pub fn is_global(self) -> bool {
        matches!(self, Self::Global | Self::GlobalJob)
    }

    /// Whether the tasks run to completion.
    #[must_use]
    pub fn is_job(self) -> bool {
        matches!(self, Self::ReplicatedJob { .. } | Self::GlobalJob)
    }

    /// The desired state of the service's tasks.
    #[must_use]
    pub fn goal(self) -> TaskState {
        if self.is_job() {
            TaskState::Complete
        } else {
            TaskState::Running
        }
    }
}

/// The service's spec. Empty if it has none.
#[must_use]
pub fn spec(service: &Service) -> ServiceSpec {
    service.spec.clone().unwrap_or_default()
}

#[must_use]
pub fn task_spec(service: &Service) -> Shared<TaskSpec> {
    service
        .spec
        .as_ref()
        .and_then(|spec| spec.task.clone())
        .unwrap_or_default()
}

/// Creates a task of the service in this slot.
#[must_use]
pub fn new_task(
    service: &Service,
    slot: &SlotKey,
    desired: TaskState,
    view: &View,
    now: Moment,
) -> Task {
    let spec = task_spec(service);
    let defaults = view.the_cluster().and_then(|cluster| {
        cluster
            .spec
            .as_ref()?
            .task_defaults
            .as_ref()?
            .log_driver
            .clone()
    });
    let (slot, node_id) = match slot {
        SlotKey::Number(number) => (*number, Text::default()),
        SlotKey::Node(node) => (0, node.clone()),
    };
    let endpoint = service.spec.as_ref().and_then(|spec| spec.endpoint.clone());
    Task {
        id: new_id(),
        service_id: service.id.as_str().into(),
        slot,
        node_id,
        annotations: Some(Default::default()),
        service_annotations: Some(
            service
                .spec
                .as_ref()
                .and_then(|spec| spec.annotations.clone())
                .unwrap_or_default()
                .into(),
        ),
        log_driver: spec.log_driver.clone().or(defaults).map(Shared::from),
        spec: Some(spec),
        spec_version: service.spec_version,
        status: Some(TaskStatus {
            timestamp: Some(now.timestamp()),
            state: TaskState::New.into(),
            message: "created".into(),
            ..Default::default()
        }),
        desired_state: desired.into(),
        endpoint: Some(
            Endpoint {
                spec: endpoint,
                ..Default::default()
            }
            .into(),
        ),
        job_iteration: service
            .job_status
            .as_ref()
            .and_then(|status| status.job_iteration),
        ..Default::default()
    }
}

/// Whether the task's spec differs from the service's current one in a way that matters.
#[must_use]
pub fn is_dirty(view: &View, service: &Service, task: &Task) -> bool {
    // The swarm may have begun to read the service's labels since it was changed.
    if !is_reached_by_name(view, service, task) {
        return true;
    }
    if task.spec_version.is_some() && task.spec_version == service.spec_version {
        return false;
    }
    let node = view.node(&task.node_id);
    let mut wanted = task_spec(service);
    let mut has = task.spec.clone().unwrap_or_default();
    if wanted == has && endpoint_is_same(service, task) {
        return false;
    }
    // Only the digest counts, not how it was found.
    for spec in [&mut wanted, &mut has] {
        if let Some(container) = spec.container_spec_mut() {
            container.image_resolution = None;
        }
    }
    if differs_in_node_filters_only(&wanted, &has)
        && endpoint_is_same(service, task)
        && node.is_some_and(|node| meets_constraints(node, &wanted) && has_platform(node, &wanted))
    {
        return false;
    }
    // New registry credentials are no reason to replace a running task.
    if task.wanted_state() <= TaskState::Running
        && (TaskState::Ready..=TaskState::Running).contains(&task.observed_state())
    {
        for spec in [&mut wanted, &mut has] {
            if let Some(task_spec::Runtime::Container(container)) = &mut spec.runtime {
                container.pull_options = None;
            }
        }
    }
    wanted != has || !endpoint_is_same(service, task)
}

/// Whether a task is where the nodes' reverse proxies reach it. One that ran before its service got a route is not.
fn is_reached_by_name(view: &View, service: &Service, task: &Task) -> bool {
    let is_mesh = |attachment: &NetworkAttachment| {
        let spec = attachment
            .network
            .as_ref()
            .and_then(|network| network.spec.as_ref());
        spec.is_some_and(|spec| spec.ingress)
    };
    task.observed_state() < TaskState::Pending
        || !is_proxied(service, view)
        || task.networks.iter().any(is_mesh)
}

fn endpoint_is_same(service: &Service, task: &Task) -> bool {
    let wanted = service
        .spec
        .as_ref()
        .and_then(|spec| spec.endpoint.as_ref());
    task.endpoint
        .as_ref()
        .is_none_or(|endpoint| endpoint.spec.as_ref() == wanted)
}

/// Clients take the platforms from their lookup of the image, whose result depends on who answers it.
fn differs_in_node_filters_only(wanted: &TaskSpec, has: &TaskSpec) -> bool {
    let without = |spec: &TaskSpec| {
        let mut spec = spec.clone();
        let placement = spec.placement.get_or_insert_default();
        placement.constraints.clear();
        placement.platforms.clear();
        spec
    };
    without(wanted) == without(has)
}

/// Whether the node satisfies the spec's constraints. Invalid constraints are never satisfied.
#[must_use]
pub fn meets_constraints(node: &Node, spec: &TaskSpec) -> bool {
    let Some(placement) = &spec.placement else {
        return true;
    };
    Constraint::parse_all(&placement.constraints).is_ok_and(|constraints| {
        constraints
            .iter()
            .all(|constraint| constraint.matches(node))
    })
}

#[must_use]
pub fn availability(node: &Node) -> Availability {
    node.spec
        .as_ref()
        .map_or(Availability::Active, |spec| spec.availability())
}

/// Whether tasks must leave the node, because it was removed, is down or is being drained.
#[must_use]
pub fn is_invalid(node: Option<&Node>) -> bool {
    node.is_none_or(|node| is_down(node) || availability(node) == Availability::Drain)
}

/// Whether the task must leave its node now. One whose data is to be moved stays until then.
#[must_use]
pub fn has_lost_node(view: &View, task: &Task) -> bool {
    !task.node_id.is_empty()
        && is_invalid(view.node(&task.node_id).map(|it| &**it))
        && !DataMove::keeps(view, task)
}
