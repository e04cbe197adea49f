//! How long a node that is down keeps its tasks.
//!
//! A task that was told to stop cannot be taken back when its node returns. So it is not stopped while a
//! replacement would be useless, or would start without the task's data.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::{Mount, Node, Service, Task, TaskState, mount, task_spec::Runtime};
use skep_objects::{LOST_AFTER_LABEL, go_duration};
use skep_store::View;

use super::room::has_room;
use super::scheduled::is_scheduled;
use super::service::{self, Mode};
use super::slot;
use crate::clock::Moment;
use crate::named::{labels, labels_of_swarm};
use crate::scheduler::{cluster_mounts, requirements};

/// For a task with a local volume, and for that of a scheduled job.
const REBOOT_WAIT: Duration = Duration::from_secs(5 * 60);
/// How often other nodes are checked for room, which depends on all their tasks.
const ROOM_CHECK_PERIOD: Duration = Duration::from_secs(5);

/// How long a task stays on its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stay {
    /// For this time, although it could run elsewhere.
    For(Duration),
    /// No other node has room. That is checked again after this time.
    UntilRoomCheck(Duration),
    /// Until a node or the service changes.
    UntilChange,
}

/// None if the task's node is not down, or if the task is to be replaced now.
pub fn stay(service: &Service, task: &Task, view: &View, now: Moment) -> Option<Stay> {
    let node = view.node(&task.node_id)?;
    let is_kept = service::is_down(node)
        && service::availability(node) != Availability::Drain
        // These volumes leave a node that is down by themselves.
        && cluster_mounts(task, view).is_empty();
    if !is_kept {
        return None;
    }
    let since = node.meta.as_ref().and_then(|meta| meta.updated_at.as_ref());
    let waited = since.map_or(Duration::ZERO, |since| now.since(since));
    let left = lost_after(service, task, view).saturating_sub(waited);
    // It may have started, whatever its last status says. No other node can take it without running it twice.
    if is_scheduled(task, view) && !task.has_stopped() {
        return (!left.is_zero()).then_some(Stay::For(left));
    }
    let mode = Mode::of(service);
    let runs = matches!(
        task.observed_state(),
        TaskState::Starting | TaskState::Running
    );
    if mode.is_global() {
        return runs.then_some(Stay::UntilChange);
    }
    if !runs && !is_between_runs(task, mode, view) {
        return None;
    }
    match left {
        Duration::ZERO if runs => stay_for_lack_of_nodes(task, view),
        Duration::ZERO => None,
        left => Some(Stay::For(left)),
    }
}

/// Whether a task of the slot has left data on this task's node. An orderly reboot stops a task before its node is down.
fn is_between_runs(task: &Task, mode: Mode, view: &View) -> bool {
    let has_data = |it: &Arc<Task>| it.node_id == task.node_id && has_left_data(it);
    has_local_volume(task) && slot::slot_of(view, task, mode).iter().any(has_data)
}

/// Whether the task's program has run with a local volume, and has exited. One that could not start has written nothing,
/// and another node may do better.
pub fn has_left_data(task: &Task) -> bool {
    let error = task.status.as_ref().map_or("", |status| &status.err);
    let has_exited =
        task.observed_state() == TaskState::Complete || error.starts_with("task: non-zero exit");
    has_exited && task.volumes.is_empty() && has_local_volume(task)
}

fn stay_for_lack_of_nodes(task: &Task, view: &View) -> Option<Stay> {
    let requirements = requirements(task);
    let is_eligible = |node: &&Arc<Node>| requirements.kind.accepts(node);
    let mut eligible = view.nodes().filter(is_eligible).peekable();
    if eligible.peek().is_none() {
        return Some(Stay::UntilChange);
    }
    let fits = eligible.any(|node| has_room(node, task, &requirements, view));
    (!fits).then_some(Stay::UntilRoomCheck(ROOM_CHECK_PERIOD))
}

/// The service's label decides. The swarm's does not shorten the time of a task with a local volume.
fn lost_after(service: &Service, task: &Task, view: &View) -> Duration {
    let of_swarm = view.the_cluster().and_then(|it| labels_of_swarm(it));
    let [own, of_swarm] = [labels(service), of_swarm]
        .map(|labels| go_duration::parse_length(labels?.get(LOST_AFTER_LABEL)?));
    let of_task = (has_local_volume(task) || is_scheduled(task, view)).then_some(REBOOT_WAIT);
    own.or(of_swarm.max(of_task)).unwrap_or_default()
}

/// Whether the task has a named volume on its node's disk. With options, the local driver mounts other storage, such
/// as NFS.
#[must_use]
pub fn has_local_volume(task: &Task) -> bool {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let Some(Runtime::Container(container)) = runtime else {
        return false;
    };
    let is_local = |mount: &Mount| {
        let options = mount.volume_options.as_ref();
        let driver = options.and_then(|options| options.driver_config.as_ref());
        mount.r#type() == mount::Type::Volume
            && !mount.source.is_empty()
            && driver.is_none_or(|it| matches!(&*it.name, "" | "local") && it.options.is_empty())
    };
    container.mounts.iter().any(is_local)
}
