//! Asks the nodes whether tasks write to their host paths, and stores the answers. A written path is fixed data.

use std::collections::BTreeSet;
use std::sync::Arc;

use skep_lease::replica_set::mounts;
use skep_objects::local_data::kind::{DataPolicy, MountKind};
use skep_objects::swarmkit::{Service, Task};
use skep_objects::volume_moves::{PathFinding, PathWatch};
use skep_store::records::NamedRecord as _;
use skep_store::{StoreObject as _, Tx, TxError, View};

use super::claim::{Claim, has_never_run};
use super::inventory::SharedPath;
use super::mounts::{SlotMounts, Writes};
use super::names::hostname;
use super::placement::last_placed;
use super::slot::DataSlot;

/// The paths that all nodes are to watch.
#[must_use]
pub fn watches(view: &View) -> BTreeSet<PathWatch> {
    let mut all = BTreeSet::new();
    for service in view.services() {
        let Some(spec) = &service.spec else {
            continue;
        };
        let policy = DataPolicy::of(spec);
        let mut own = mounts(spec.task.as_deref()).iter();
        if own.any(|mount| policy.watches_writes(mount)) {
            for slot in DataSlot::all_of(view, service) {
                for task in watched_tasks(view, &slot) {
                    all.extend(watches_of(view, service, &policy, slot.number, task));
                }
            }
        }
    }
    all
}

/// Those that may still write, and the last one, which may have ended before its node has heard of the watch.
fn watched_tasks<'a>(view: &'a View, slot: &'a DataSlot) -> impl Iterator<Item = &'a Arc<Task>> {
    let placed = move || {
        slot.tasks(view)
            .filter(|task| !task.node_id.is_empty() && !has_never_run(task))
    };
    let last_ended = last_placed(placed().filter(|task| task.has_stopped()));
    placed()
        .filter(|task| !task.has_stopped())
        .chain(last_ended)
}

fn watches_of(
    view: &View,
    service: &Service,
    policy: &DataPolicy,
    number: u64,
    task: &Task,
) -> Vec<PathWatch> {
    let spec = task.spec.as_deref();
    let slot = SlotMounts::new(view, service, number, spec);
    let mut watches = Vec::new();
    for mount in mounts(spec)
        .iter()
        .filter(|mount| policy.watches_writes(mount))
    {
        let data = slot.use_of(mount);
        let is_open = data.is_host_path && data.kind != MountKind::NotLocal && !data.is_shared;
        // An operator may have moved the slot away from what its ended task has written.
        let claim = Claim::stored(view, &data.source, service.name(), number);
        let claim = claim.ok().flatten();
        // Without a claim, a finding could not be stored.
        let counts = claim.is_some_and(|claim| claim.node == *task.node_id || !task.has_stopped());
        if is_open && data.writes != Writes::Shared && counts {
            watches.push(PathWatch {
                node: task.node_id.as_str().to_owned(),
                task: task.id.clone(),
                service: service.name().to_owned(),
                slot: number,
                target: mount.target.clone(),
                is_written: data.writes == Writes::Seen,
                source: data.source,
            });
        }
    }
    watches
}

/// Stores what `node` has found. It is believed only about a task that it has.
pub fn note_finding(
    tx: &mut Tx,
    node: &str,
    watch: &PathWatch,
    finding: PathFinding,
) -> Result<(), TxError> {
    let Some(mut claim) = Claim::stored(tx, &watch.source, &watch.service, watch.slot)? else {
        return Ok(());
    };
    let is_own_task = tx.task(&watch.task).is_some_and(|task| {
        let service = tx.service(&task.service_id);
        task.node_id == *node && service.is_some_and(|service| service.name() == watch.service)
    });
    if !is_own_task && claim.node != node {
        return Ok(());
    }
    match finding {
        PathFinding::Shared => {
            let source = watch.source.clone();
            return SharedPath { source }.put(tx);
        }
        PathFinding::Written if SharedPath::is_known(tx, &watch.source) => return Ok(()),
        PathFinding::Written if claim.node == node => {
            claim.is_data = true;
            claim.tentative = None;
        }
        // The first write came while the node was cut off, or while its task stopped.
        PathFinding::Written => {
            claim
                .left_on
                .insert(node.to_owned(), hostname(tx, node).to_owned());
        }
    }
    claim.put(tx)
}
