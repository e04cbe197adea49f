//! Reports of task states, written in batches. While one batch is being written the next one
//! gathers. So a single report does not wait, and many reports need few log entries.

use std::{collections::BTreeMap, mem::take, sync::Arc};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::swarmkit::{TaskStatus, update_task_status_request::TaskStatusUpdate};
use skep_store::{Tx, TxError, View};
use tokio::sync::Notify;
use tonic::Status;
use tracing::info;

use super::{Dispatcher, limits};
use crate::retry;

/// Reports that wait to be written. Each task has only its latest.
#[derive(Debug, Default)]
pub struct StatusWriter {
    pending: Mutex<BTreeMap<String, TaskStatus>>,
    more: Notify,
}

impl StatusWriter {
    /// Adds reports that have been checked.
    pub fn push(&self, updates: Vec<(String, TaskStatus)>) {
        if updates.is_empty() {
            return;
        }
        let mut pending = self.pending();
        for (task, status) in updates {
            let newer = pending
                .get(&task)
                .is_none_or(|known| known.state <= status.state);
            if newer {
                pending.insert(task, status);
            }
        }
        drop(pending);
        self.more.notify_one();
    }

    fn take(&self) -> BTreeMap<String, TaskStatus> {
        take(&mut *self.pending())
    }

    /// Returns reports that could not be written to the queue, except where a newer one has
    /// arrived.
    fn put_back(&self, updates: Vec<(String, TaskStatus)>) {
        let mut pending = self.pending();
        for (task, status) in updates {
            if pending
                .get(&task)
                .is_none_or(|known| known.state < status.state)
            {
                pending.insert(task, status);
            }
        }
        drop(pending);
        self.more.notify_one();
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<String, TaskStatus>> {
        self.pending.lock()
    }
}

/// Selects the reports to write. Skips deleted tasks, and refuses tasks of other nodes.
pub fn check(
    view: &View,
    node: &str,
    updates: Vec<TaskStatusUpdate>,
) -> Result<Vec<(String, TaskStatus)>, Status> {
    let mut checked = Vec::with_capacity(updates.len());
    for update in updates {
        let Some(status) = update.status else {
            continue;
        };
        let Some(task) = view.task(&update.task_id) else {
            continue;
        };
        if task.node_id != node {
            return Err(Status::permission_denied(
                "cannot update a task not assigned this node",
            ));
        }
        checked.push((update.task_id, limits::bounded(status)));
    }
    Ok(checked)
}

/// Writes a report, unless the stored state is further on: a task's state never goes back.
pub fn apply(tx: &mut Tx, task: &str, mut status: TaskStatus, by: &str) -> Result<(), TxError> {
    let Some(stored) = tx.task(task) else {
        return Ok(());
    };
    let known = stored.status.as_ref();
    let mut bare = known.cloned().unwrap_or_default();
    bare.applied_by.clear();
    bare.applied_at = None;
    status.applied_by.clear();
    status.applied_at = None;
    if known.is_some_and(|known| known.state > status.state) || bare == status {
        return Ok(());
    }
    status.applied_by = by.into();
    status.applied_at = Some(tx.now());
    tx.edit_task(task, |task| task.status = Some(status))?;
    Ok(())
}

/// Writes reports for as long as the dispatcher runs. Agents rely on a report once it is accepted,
/// so a report that could not be written is kept.
pub async fn run(dispatcher: Arc<Dispatcher>) {
    let mut backoff = retry::backoff();
    loop {
        dispatcher.statuses.more.notified().await;
        let batch: Vec<(String, TaskStatus)> = dispatcher.statuses.take().into_iter().collect();
        let by = &dispatcher.node_id;
        let write = |tx: &mut Tx, (task, status): &(String, TaskStatus)| {
            apply(tx, task, status.clone(), by)
        };
        match retry::write_each(&dispatcher.store, &batch, write).await {
            Ok(()) => backoff.reset(),
            Err(error) => {
                info!(%error, "storing task states failed, retrying");
                dispatcher.statuses.put_back(batch);
                if !retry::wait_for_retry(&error, &mut backoff, &dispatcher.stop).await {
                    return;
                }
            }
        }
    }
}
