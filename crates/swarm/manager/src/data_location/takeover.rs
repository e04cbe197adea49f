//! Renews the claims when skep takes the leadership over from a dockerd, which has placed tasks without regard to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::{NodeRole, Task, TaskState};
use skep_objects::timestamp::unix_nanos;
use skep_store::records::{Json, NamedRecord as _, Record};
use skep_store::{Store, StoreObject as _, Tx, TxError, UpdateError, View};

use super::claim::{Claim, has_never_run};
use super::data_move::DataMove;
use super::inventory::Inventory;
use super::names::{Read, is_group};
use super::search::new_claim;
use super::slot::DataSlot;
use crate::transitions::is_live;

const NAME: &str = "skep-takeover";
/// Of each kind, in one transaction.
const MAX_RECORDS: usize = 20;

/// What skep's leaders know about dockerd's.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Takeover {
    /// The last raft term that had a skep as its leader.
    term: u64,
    /// When skep last took over from a dockerd, in seconds since 1970.
    pub at: Option<i64>,
    /// The slots that had no running task then, by service id and number.
    stopped: BTreeSet<(String, u64)>,
}

impl Record for Takeover {
    const KIND: &str = "skep.takeover";
    type Encoding = Json;
}

impl Takeover {
    pub fn of(view: &View) -> Read<Option<Self>> {
        Self::get(view, NAME)
    }

    /// Whether a dockerd has left the slot without a running task. It deletes the task when it scales down, so the
    /// remaining history does not say where the slot ran last.
    pub(super) fn found_stopped(view: &View, slot: &DataSlot) -> Read<bool> {
        let key = (slot.service.id.clone(), slot.number);
        Ok(Self::of(view)?.is_some_and(|takeover| takeover.stopped.contains(&key)))
    }
}

/// Call it before the leader's loops start. `previous_term` is that of the last leader that has written to the log.
pub async fn begin_term(
    store: &Store,
    term: u64,
    previous_term: u64,
) -> Result<(), UpdateError<TxError>> {
    let view = store.view();
    // The doctor reports an unreadable record. It must not keep the swarm from having a leader.
    let Ok(known) = Takeover::of(&view) else {
        return Ok(());
    };
    // A dockerd that has led is still described as one, because only a later leader can store anything else.
    let has_dockerd_manager = view
        .nodes()
        .any(|node| node.role() == NodeRole::Manager && node.runs_dockerd());
    let known = known.unwrap_or_default();
    if has_dockerd_manager && known.term < previous_term {
        let takeover = renew_claims(store, term).await?;
        // Last, so that the next leader repeats an interrupted takeover.
        return store.update(|tx| takeover.put_as(tx, NAME)).await;
    }
    // A store that refuses the record must still get its leader. The next one may then renew the claims without need.
    let _ = store
        .update(|tx| Takeover { term, ..known }.put_as(tx, NAME))
        .await;
    Ok(())
}

async fn renew_claims(store: &Store, term: u64) -> Result<Takeover, UpdateError<TxError>> {
    while !store.update(drop_some_records).await? {}
    let view = store.view();
    let mut stopped = BTreeSet::new();
    let mut claims = Vec::new();
    let now = skep_objects::timestamp::timestamp(store.now()).seconds;
    for slot in view
        .services()
        .flat_map(|service| DataSlot::all_of(&view, service))
    {
        let Some(task) = running_task(&view, &slot) else {
            stopped.insert((slot.service.id.clone(), slot.number));
            continue;
        };
        // By the task's own mounts, because an update may be under way.
        let uses = DataSlot::of_task(&view, task).map(|used| used.uses);
        for data in uses.unwrap_or_default() {
            if !data.is_host_path && !is_group(&data.source) {
                claims.push(Claim {
                    is_inherited: true,
                    ..new_claim(&view, &slot, &data.source, &task.node_id, now)
                });
            }
        }
    }
    for some in claims.chunks(MAX_RECORDS) {
        store
            .update(|tx| some.iter().try_for_each(|claim| claim.put(tx)))
            .await?;
    }
    Ok(Takeover {
        term,
        at: Some(now),
        stopped,
    })
}

/// Returns whether none was left.
fn drop_some_records(tx: &mut Tx) -> Result<bool, TxError> {
    let claims = Vec::from_iter(Claim::all(tx).flatten().take(MAX_RECORDS));
    let moves = Vec::from_iter(DataMove::all(tx).flatten().take(MAX_RECORDS));
    let current = Inventory::all(tx)
        .flatten()
        .filter(|inventory| !inventory.is_outdated);
    let inventories = Vec::from_iter(current.take(MAX_RECORDS));
    for claim in &claims {
        claim.remove(tx)?;
    }
    for moving in &moves {
        moving.remove(tx)?;
    }
    for inventory in &inventories {
        Inventory::outdate(tx, &inventory.node)?;
    }
    Ok(claims.is_empty() && moves.is_empty() && inventories.is_empty())
}

/// The slot's task that runs, or that ran until it was replaced by one that has not started yet, as in a drain.
fn running_task<'a>(view: &'a View, slot: &'a DataSlot) -> Option<&'a Arc<Task>> {
    let created = |task: &Task| unix_nanos(&task.created_at().unwrap_or_default());
    let live = slot.tasks(view).filter(|task| is_live(task));
    let wanted_since = live.map(|task| created(task)).min()?;
    let has_run_since = |task: &&Arc<Task>| match task.observed_state() {
        TaskState::Starting | TaskState::Running => true,
        _ => task.has_stopped() && !has_never_run(task) && ended_at(task) >= wanted_since,
    };
    slot.tasks(view)
        .filter(has_run_since)
        .filter(|task| view.node(&task.node_id).is_some())
        .max_by_key(|task| created(task))
}

/// When the leader stored a task's last status, in nanoseconds since 1970.
fn ended_at(task: &Task) -> i128 {
    let status = task.status.as_ref();
    let time = status.and_then(|status| status.applied_at.or(status.timestamp));
    unix_nanos(&time.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use skep_objects::swarmkit::{EngineDescription, Node, NodeDescription};

    use super::*;

    #[tokio::test]
    async fn claims_are_dropped_only_if_a_dockerd_has_led() {
        for (role, previous_term, is_kept) in [
            (NodeRole::Manager, 3, true),
            (NodeRole::Manager, 4, false),
            (NodeRole::Worker, 4, true),
        ] {
            let store = Store::in_memory();
            begin_term(&store, 3, 2).await.unwrap();
            let dockerd = Node {
                id: "a".into(),
                role: role.into(),
                description: Some(NodeDescription {
                    engine: Some(EngineDescription::default()),
                    ..NodeDescription::default()
                }),
                ..Node::default()
            };
            let claim = Claim {
                source: "data".into(),
                ..Claim::default()
            };
            store
                .update(|tx| tx.create_node(dockerd).and(claim.put(tx)))
                .await
                .unwrap();
            // Terms without a leader do not count.
            begin_term(&store, 7, previous_term).await.unwrap();
            let claims = Claim::on(&store.view(), "data").unwrap();
            assert_eq!(!claims.is_empty(), is_kept, "{role:?} {previous_term}");
        }
    }
}
