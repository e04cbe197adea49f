//! How long a node that is down keeps its tasks.
//!
//! A task is not stopped while a replacement would be useless, would start without the task's data, or would run beside
//! it after a stall although that is not safe.

use std::sync::Arc;
use std::time::Duration;

use skep_objects::PORTS_LABEL;
use skep_objects::swarmkit::node_spec::Availability;
use skep_objects::swarmkit::port_config::PublishMode;
use skep_objects::swarmkit::task_status::RuntimeStatus;
use skep_objects::swarmkit::{Mount, Node, Service, Task, TaskState, mount};
use skep_store::View;

use super::room::has_room;
use super::scheduled::is_scheduled;
use super::service::{self, Mode};
use super::{restart, slot, update};
use crate::clock::Moment;
use crate::data_location::mounts::DataUse;
use crate::data_location::slot::{DataSlot, lost_after, own_lost_after, wait_for_data};
use crate::scheduler::{cluster_mounts, requirements};

/// How long a node may be down and only have stalled. dockerd marks a node as down after about this time.
pub const STALL_TOLERANCE: Duration = Duration::from_secs(15);
/// The rest of a replicated volume's lease when its node is marked as down. No other node could write sooner.
const LEASE_REMAINDER: Duration = Duration::from_secs(3);
/// Stands for `never` in timers.
const MAX_STAY: Duration = Duration::from_secs(24 * 60 * 60);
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
    if !service::is_down(node) || service::availability(node) == Availability::Drain {
        return None;
    }
    let since = node.meta.as_ref().and_then(|meta| meta.updated_at.as_ref());
    let waited = since.map_or(Duration::ZERO, |since| now.since(since));
    // These volumes leave a node that is down by themselves.
    if let Some(limit) = cluster_mounts(task, view).iter().map(volume_wait).min() {
        return (waited < limit && !task.has_stopped()).then(|| Stay::For(limit - waited));
    }
    let data = DataSlot::of_task(view, task);
    let has_data = data.is_some_and(|slot| slot.has_files_as_data());
    // A scheduled run has to fail, so that somebody hears of it. The next run waits for the data.
    let mut limit = if has_data && !is_scheduled(task, view) {
        wait_for_data(service)
    } else {
        lost_after(view, service, is_scheduled(task, view))
    };
    if own_lost_after(service).is_none() && !can_run_twice(service, task, view) {
        limit = limit.max(STALL_TOLERANCE);
    }
    let left = limit.saturating_sub(waited).min(MAX_STAY);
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
    // The scheduler lets its replacement wait for the data.
    if !runs {
        return None;
    }
    match left {
        Duration::ZERO => stay_for_lack_of_nodes(task, view),
        left => Some(Stay::For(left)),
    }
}

fn volume_wait(mount: &Mount) -> Duration {
    match mount.r#type() {
        mount::Type::Cluster => STALL_TOLERANCE,
        _ => LEASE_REMAINDER,
    }
}

/// Whether an equal replacement would start, and may run beside the task. During an update it would have a spec that may
/// not work. Both could reach a named volume, and with an anonymous one the replacement would start empty.
pub fn can_run_twice(service: &Service, task: &Task, view: &View) -> bool {
    let mode = Mode::of(service);
    let container = task.spec.as_ref().and_then(|it| it.container_spec());
    let writes_volume = container
        .iter()
        .flat_map(|it| &it.mounts)
        .any(|it| it.r#type() == mount::Type::Volume && !it.readonly);
    let reported = task
        .status
        .as_ref()
        .and_then(|it| it.runtime_status.as_ref());
    let is_only_read = |data: &DataUse| !data.is_written && !data.is_data();
    matches!(mode, Mode::Replicated { .. })
        && !update::is_in_progress(service)
        && !service::is_dirty(view, service, task)
        && !has_host_port(task)
        && !writes_volume
        && !matches!(reported, Some(RuntimeStatus::Container(it)) if it.writes_volume)
        && cluster_mounts(task, view).is_empty()
        && DataSlot::of_task(view, task).is_none_or(|slot| slot.uses.iter().all(is_only_read))
        && restart::is_due(task, &slot::slot_of(view, task, mode), mode)
}

/// Its clients use the node's address, so a replacement elsewhere would not serve them.
fn has_host_port(task: &Task) -> bool {
    let container = task.spec.as_ref().and_then(|it| it.container_spec());
    let mut ports = task.endpoint.iter().flat_map(|it| &it.ports);
    ports.any(|it| it.publish_mode() == PublishMode::Host)
        || container.is_some_and(|it| it.labels.contains_key(PORTS_LABEL))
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
