//! One-off jobs: a single task with the settings of another service, for `service run` and for hooks.

use skep_lease::replica_set::{asks_for_replication, driver_of};
use skep_manager::local_data::DataSlot;
use skep_manager::support::{Hold, is_live, meets_constraints};
use skep_manager::volumes::replicated::named;
use skep_objects::extras::Extra;
use skep_objects::labels::STACK;
use skep_objects::swarmkit::restart_policy::RestartCondition;
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::volume_access_mode::Sharing;
use skep_objects::swarmkit::{
    Annotations, HealthConfig, Mount, ReplicatedJob, RestartPolicy, Service, ServiceSpec, TaskSpec,
    Volume, mount,
};
use skep_objects::{COPIED_FILES_LABEL, JOINS_LABEL};
use skep_objects::{LOST_AFTER_LABEL, ONE_OFF_ATTACHED_LABEL, ONE_OFF_LABEL, capabilities, ids};
use skep_store::{Tx, TxError, View};

use crate::settings::{Labels, labels_of};
use crate::step::{Result, Step};
use crate::tasks::has_ended;

/// Leaves room for the suffix within the 63 characters of a service's name.
const MAX_NAME_PREFIX: usize = 44;
/// How long the client of `service run` has to reconnect and read the result.
const RESULT_RETENTION_SECONDS: i64 = 10 * 60;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// With the rows and columns of the client's terminal.
    Run([u16; 2]),
    Hook,
}

/// Whether the job runs on the node with its service's local data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Data {
    Followed,
    /// The client has chosen a node, or new constraints send the service away from data that does not move.
    Ignored,
    /// No node is recorded for the service.
    Unknown,
}

/// The spec of the job, which still has the service's command, and the names of the volumes that it cannot have.
/// It has no ports, aliases or routes, so it gets none of the service's traffic.
#[must_use]
pub fn spec(
    view: &View,
    service_id: &str,
    of: &ServiceSpec,
    purpose: Purpose,
    node: Option<String>,
) -> (ServiceSpec, Vec<String>) {
    let mut task = of.task.as_deref().cloned().unwrap_or_default();
    task.restart = Some(RestartPolicy {
        condition: RestartCondition::None.into(),
        ..RestartPolicy::default()
    });
    #[allow(deprecated)] // where clients before API 1.25 list them
    if task.networks.is_empty() {
        task.networks.clone_from(&of.networks);
    }
    for network in &mut task.networks {
        network.aliases.clear();
        network.addresses.clear();
    }
    let mut left_out = Vec::new();
    if let Some(container) = task.container_spec_mut() {
        container.healthcheck = Some(HealthConfig {
            test: vec!["NONE".to_owned()],
            ..HealthConfig::default()
        });
        let of_stack = [STACK, COPIED_FILES_LABEL, JOINS_LABEL];
        container
            .labels
            .retain(|key, _| of_stack.contains(&key.as_str()) || is_container_option(key));
        // The host name of a task is also a name in DNS.
        container.hostname.clear();
        left_out.extend(
            container
                .mounts
                .extract_if(.., |it| is_exclusive(view, it))
                .map(|it| it.source),
        );
    }
    let data = match node {
        Some(_) => Data::Ignored,
        None => follow_data(view, service_id, &mut task),
    };
    let node = node
        .or_else(|| node_with_volumes(view, service_id, &task).filter(|_| data != Data::Followed));
    let ignores_data = node.is_some() || data == Data::Ignored;
    let constraints = &mut task.placement.get_or_insert_default().constraints;
    constraints.extend(node.map(|id| format!("node.id=={id}")));

    let mut labels: Labels = labels_of(Some(of)).clone();
    labels.retain(|key, _| is_container_option(key));
    labels.insert(ONE_OFF_LABEL.to_owned(), service_id.to_owned());
    if ignores_data {
        labels.insert(LOST_AFTER_LABEL.to_owned(), "0s".to_owned());
    }
    if let Purpose::Run([rows, columns]) = purpose {
        labels.insert(
            ONE_OFF_ATTACHED_LABEL.to_owned(),
            format!("{rows}x{columns}"),
        );
        constraints.push(capabilities::operations_constraint());
    }
    let name = of.annotations.as_ref().map_or("", |it| &it.name);
    let name = format!("{}{:.6}", name_prefix(name, purpose), ids::new_id());
    let spec = ServiceSpec {
        annotations: Some(Annotations {
            name,
            labels,
            ..Annotations::default()
        }),
        task: Some(task.into()),
        mode: Some(Mode::ReplicatedJob(ReplicatedJob {
            max_concurrent: 1,
            total_completions: 1,
        })),
        ..ServiceSpec::default()
    };
    (spec, left_out)
}

fn name_prefix(service: &str, purpose: Purpose) -> String {
    let word = match purpose {
        Purpose::Run(_) => "run",
        Purpose::Hook => "pre-deploy",
    };
    format!("{service:.MAX_NAME_PREFIX$}-{word}-")
}

/// Whether the hook of a removed service with this name may still run.
pub(crate) fn has_orphaned_hook(view: &View, service: &str) -> bool {
    let prefix = name_prefix(service, Purpose::Hook);
    let mut hooks = view.tasks().filter(|it| {
        it.service_annotations
            .as_ref()
            .is_some_and(|it| it.name.starts_with(&prefix))
    });
    hooks.any(|it| view.service(&it.service_id).is_none() && !has_ended(view, it))
}

fn is_container_option(label: &str) -> bool {
    Extra::ALL.iter().any(|it| it.label() == label)
}

/// Whether the volume may be for one task at a time.
fn is_exclusive(view: &View, mount: &Mount) -> bool {
    let is_shared = || {
        let volume = view.by_name::<Volume>(&mount.source).next();
        let access = volume.and_then(|it| it.spec.as_ref()?.access_mode.as_ref());
        access.is_some_and(|it| match it.sharing() {
            Sharing::All | Sharing::ReadOnly => true,
            Sharing::OneWriter => mount.readonly,
            Sharing::None => false,
        })
    };
    mount.r#type() == mount::Type::Cluster && !is_shared()
        || named(view, &mount.source).is_some()
        || driver_of(mount).is_some_and(asks_for_replication)
}

/// Gives the task the volumes of one of the service's slots.
fn follow_data(view: &View, service_id: &str, task: &mut TaskSpec) -> Data {
    let Some(slot) = DataSlot::for_one_off(view, service_id, Some(task)) else {
        return Data::Unknown;
    };
    let first = slot.claims(view).into_iter().flatten().next();
    let node = first.as_ref().and_then(|(_, claim)| view.node(&claim.node));
    let is_excluded = node.is_some_and(|it| !meets_constraints(it, task));
    let data = match first {
        None => Data::Unknown,
        Some((data, _)) if is_excluded && !data.is_data() => Data::Ignored,
        Some(_) => Data::Followed,
    };
    // New constraints move the data only after the hook.
    if is_excluded && data == Data::Followed {
        task.placement.get_or_insert_default().constraints.clear();
    }
    for mount in task
        .container_spec_mut()
        .into_iter()
        .flat_map(|it| &mut it.mounts)
    {
        mount.source = slot.expand(&mount.source);
        // The service's tasks would take an empty directory for their data.
        if let Some(bind) = mount
            .bind_options
            .as_mut()
            .filter(|_| data == Data::Ignored)
        {
            bind.createmountpoint &= slot.use_of(&mount.source).is_none();
        }
    }
    data
}

/// For a global service or a cache: on a node without a task, a volume of the same name would be empty.
fn node_with_volumes(view: &View, service_id: &str, task: &TaskSpec) -> Option<String> {
    let mut mounts = task.container_spec()?.mounts.iter();
    mounts.find(|it| it.r#type() == mount::Type::Volume && !it.source.is_empty())?;
    let placed = view.tasks_by_service(service_id).filter(|it| {
        view.node(&it.node_id)
            .is_some_and(|node| meets_constraints(node, task))
    });
    let newest = placed.max_by_key(|it| {
        (
            is_live(it),
            it.meta.as_ref().and_then(|it| Some(it.created_at?.seconds)),
        )
    });
    newest.map(|it| it.node_id.to_string())
}

pub(crate) fn remove(tx: &mut Tx, id: &str) -> std::result::Result<(), TxError> {
    if tx.service(id).is_some() {
        Hold::clear(tx, id)?;
        tx.remove_service(id)?;
    }
    Ok(())
}

/// The ids of a service's one-off jobs.
pub(crate) fn of_service(view: &View, id: &str) -> Vec<String> {
    let is_own = |job: &Service| {
        labels_of(job.spec.as_ref())
            .get(ONE_OFF_LABEL)
            .is_some_and(|of| of == id)
    };
    view.services()
        .filter(|it| is_own(it))
        .map(|it| it.id.clone())
        .collect()
}

/// Removes the job of a `service run` that has ended or found no node. Such a job remains only while its client is
/// disconnected.
pub(crate) fn remove_if_abandoned(tx: &mut Tx, job: &Service, step: &mut Step) -> Result<()> {
    let task = tx.tasks_by_service(&job.id).next().cloned();
    if task
        .as_ref()
        .is_some_and(|it| !it.node_id.is_empty() && !has_ended(tx, it))
    {
        step.is_running = true;
        return Ok(());
    }
    let meta = task
        .as_ref()
        .map_or(job.meta.as_ref(), |it| it.meta.as_ref());
    let due =
        meta.and_then(|it| it.updated_at).map_or(0, |it| it.seconds) + RESULT_RETENTION_SECONDS;
    if tx.now().seconds < due {
        step.wake_at(due);
        return Ok(());
    }
    Ok(remove(tx, &job.id)?)
}
