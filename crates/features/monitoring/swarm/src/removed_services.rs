//! The proof that a service was removed, without which no node deletes its logs.
//!
//! That the store lacks a service proves nothing: after a restore, it lacks all that were created since the backup.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use skep_store::records::{Json, Record};
use skep_store::{Event, Object, Store, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};

const NAME: &str = "removed-services";
/// On a node that is away for more removals, the logs expire by age.
const MAX_SERVICES: usize = 500;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct RemovedServices {
    /// The oldest first.
    ids: VecDeque<String>,
}

impl Record for RemovedServices {
    const KIND: &str = "skep.removed-services";
    type Encoding = Json;
}

impl RemovedServices {
    /// A record that cannot be decoded proves nothing. `swarm doctor` names it.
    pub fn of(view: &View) -> Self {
        Self::get(view, NAME).ok().flatten().unwrap_or_default()
    }

    pub fn contains(&self, service: &str) -> bool {
        self.ids.iter().any(|id| id == service)
    }

    pub fn add(tx: &mut Tx, ids: Vec<String>) -> Result<(), TxError> {
        let mut removed = Self::get(tx, NAME)?.unwrap_or_default();
        removed.ids.extend(ids);
        let surplus = removed.ids.len().saturating_sub(MAX_SERVICES);
        removed.ids.drain(..surplus);
        removed.put_as(tx, NAME)
    }
}

/// Records each removal, whichever part of the leader has made it. If the leader fails first, the logs expire by age.
pub(crate) async fn record(store: &Store, status: &StatusHandle) -> Result<(), ServiceError> {
    let (_, mut watch) = store.watch();
    status.succeeded();
    while let Some(first) = watch.recv().await {
        // A stack's removal takes few writes, because each covers all that have happened during the one before.
        let events = std::iter::once(first).chain(std::iter::from_fn(|| watch.try_recv()));
        let ids = Vec::from_iter(events.filter_map(removed_service));
        if !ids.is_empty() {
            let added = store.update(|tx| RemovedServices::add(tx, ids)).await;
            added.map_err(|error| format!("record the removal of services: {error}"))?;
        }
    }
    Ok(())
}

fn removed_service(event: Event) -> Option<String> {
    if let Event::Removed(Object::Service(service)) = event {
        Some(service.id.clone())
    } else {
        None
    }
}
