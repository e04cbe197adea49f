//! Replicated services: a fixed number of slots, numbered from 1.

use std::collections::BTreeMap;

use skep_objects::swarmkit::{Service, TaskState};
use skep_store::TxError;

use super::reaper::history_limit;
use super::service::{self, Mode};
use super::slot::{self, SlotKey, Tasks};
use super::{global, restart};
use crate::data_location::slot::DataSlot;
use crate::pass::Pass;

/// Creates and removes slots. Returns the remaining ones with the tasks that an update may replace.
pub fn reconcile(
    pass: &mut Pass<'_>,
    service: &Service,
    replicas: u64,
    changed: bool,
) -> Result<Vec<(SlotKey, Tasks)>, TxError> {
    let mode = Mode::Replicated { replicas };
    // A service that is stopped keeps its task history, and with it the logs.
    let keeps_history = replicas == 0 && history_limit(pass.tx, 0) != Some(0);
    let mut live: Vec<(SlotKey, Tasks)> = Vec::new();
    let mut dead: BTreeMap<SlotKey, Tasks> = BTreeMap::new();
    for (key, tasks) in slot::slots(pass.tx, &service.id, mode) {
        match slot::updatable(&tasks, service, mode) {
            updatable if updatable.is_empty() => drop(dead.insert(key, tasks)),
            updatable => live.push((key, updatable)),
        }
    }
    let replicas = usize::try_from(replicas).unwrap_or(usize::MAX);
    if live.len() > replicas {
        // With local data the first slots stay, because those return after a stop or a new deployment.
        let stored = pass.tx.service(&service.id);
        if stored.is_none_or(|it| DataSlot::of_service(pass.tx, it, 1).is_none()) {
            slot::sort_for_scale_down(&mut live);
        }
        for (key, tasks) in live.drain(replicas..) {
            if pass.is_full() {
                break;
            }
            if keeps_history {
                global::shut_down(pass, &tasks)?;
            } else {
                give_up(pass, service, mode, &key)?;
            }
        }
    }
    let missing = replicas - live.len();
    let taken: std::collections::BTreeSet<_> = live.iter().map(|(key, _)| key.clone()).collect();
    let free = (1..)
        .map(SlotKey::Number)
        .filter(|key| !taken.contains(key))
        .take(missing);
    for key in free {
        if pass.is_full_for_tasks() {
            break;
        }
        dead.remove(&key);
        let task = service::new_task(service, &key, TaskState::Running, pass.tx, pass.now);
        pass.tx.create_task(task)?;
    }
    if changed && !keeps_history {
        remove_dead(pass, dead)?;
    }
    Ok(live)
}

/// Removes a slot. Its stopped tasks are marked too, so that none of them represents the slot
/// later.
fn give_up(
    pass: &mut Pass<'_>,
    service: &Service,
    mode: Mode,
    key: &SlotKey,
) -> Result<(), TxError> {
    let tasks = slot::tasks_at(pass.tx, &service.id, key);
    for task in &tasks {
        if slot::is_live(task) || !restart::is_due(task, &tasks, mode) {
            restart::raise_desired_state(pass, &task.id, TaskState::Remove)?;
        }
    }
    Ok(())
}

/// Removes the history of slots that no longer exist, when the service changes.
fn remove_dead(pass: &mut Pass<'_>, dead: BTreeMap<SlotKey, Tasks>) -> Result<(), TxError> {
    for task in dead.into_values().flatten() {
        if pass.is_full() {
            return Ok(());
        }
        if slot::is_over(&task) {
            pass.tx.remove_task(&task.id)?;
        }
    }
    Ok(())
}
