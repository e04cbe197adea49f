//! The current backup policy and the last run of each volume.
//!
//! The policy is read from the specs. The run of a local volume is stored by its task's slot, so that it moves with the task.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use skep_lease::replica_set::STATUS_NOTE;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::support::{ControlError, KeptBackups, labels};
use skep_manager::volumes::replicated::volume_mounts;
use skep_objects::backup_state::{Deployed, Report, Run, State};
use skep_objects::records::notes;
use skep_objects::swarmkit::{Service, TaskState, Volume};
use skep_objects::{BACKUP_KEEP_LABEL, BACKUP_LABEL, BACKUP_TO_LABEL, ONE_OFF_LABEL};
use skep_store::records::{Json, Record};
use skep_store::{Tx, TxError, View};

type Labels = BTreeMap<String, String>;

/// Its name is the kind and the id of a replicated volume, or the kind, a service's id, a slot and a volume's name.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct LastRun {
    node: String,
    run: Run,
}

impl Record for LastRun {
    const KIND: &str = "skep.backup-run";
    type Encoding = Json;
}

fn name_of(owner: &str) -> String {
    format!("{}.{owner}", LastRun::KIND)
}

/// The last run of a slot's local volume.
pub(super) fn of_slot(view: &View, service: &str, slot: u64, volume: &str) -> Option<Run> {
    of_owner(view, &format!("{service}.{slot}.{volume}"))
}

/// The last run of the replicated volume with this id. An unreadable record is reported by the doctor.
pub(super) fn of_owner(view: &View, owner: &str) -> Option<Run> {
    Some(LastRun::get(view, &name_of(owner)).ok()??.run)
}

/// Stores the run that a node reports, and returns what the swarm has for its volume.
pub(super) fn exchange(tx: &mut Tx, node: &str, report: Report) -> Result<State, ControlError> {
    let (deployed, name) = match &report.replicated {
        Some(id) => (replicated(tx, node, id, &report.volume)?, Some(name_of(id))),
        None => local(tx, node, &report.volume),
    };
    let mut state = State {
        deployed,
        run: None,
        of_releases: KeptBackups::of_volume(tx, &report.volume).map_err(TxError::from)?,
    };
    let Some(name) = name else {
        return Ok(state);
    };
    let stored = LastRun::get(tx, &name).map_err(TxError::from)?;
    state.run = stored
        .filter(|it| it.node != node && !report.is_new)
        .map(|it| it.run);
    if let Some(run) = report.run.filter(|_| state.run.is_none()) {
        let node = node.to_owned();
        LastRun { node, run }.put_as(tx, &name)?;
    }
    Ok(state)
}

fn replicated(view: &View, node: &str, id: &str, name: &str) -> Result<Deployed, ControlError> {
    let refusal = || ControlError::NotFound(format!("this node has no replica of volume {name}"));
    let volume = view.volume(id).ok_or_else(refusal)?;
    let replicas = ReplicaSet::of(volume).map_err(TxError::from)?;
    replicas.filter(|it| it.has(node)).ok_or_else(refusal)?;
    let mut all = labels_of(volume);
    all.extend(view.services().filter_map(|it| mounted(it, name)).flatten());
    Ok(Deployed::Replicated(all))
}

/// Also returns the name of the record, if a slot is on the node. Among several services, the newest task's takes precedence.
fn local(view: &View, node: &str, volume: &str) -> (Deployed, Option<String>) {
    let tasks = view.tasks_by_node(node);
    let tasks = tasks.filter_map(|it| Some((it, mounted(view.service(&it.service_id)?, volume)?)));
    let mut tasks: Vec<_> = tasks.collect();
    if tasks.is_empty() {
        let services = view.services();
        let keeps = services.filter_map(|it| mounted(it, volume)?.remove(BACKUP_KEEP_LABEL));
        return (Deployed::Unmounted(keeps.collect()), None);
    }
    tasks.sort_by_key(|(it, _)| {
        it.meta
            .as_ref()?
            .created_at
            .map(|at| (at.seconds, at.nanos))
    });
    let live = tasks
        .iter()
        .filter(|(it, _)| it.desired_state() <= TaskState::Running);
    let names = live.map(|(task, _)| match task.slot {
        0 => format!("{}.{node}.{volume}", name_of(&task.service_id)),
        slot => format!("{}.{slot}.{volume}", name_of(&task.service_id)),
    });
    let name = names.min();
    let all = tasks.into_iter().flat_map(|(_, labels)| labels);
    (Deployed::Mounted(all.collect()), name)
}

/// The backup labels with which a service mounts a volume. A one-off job's may be outdated, or not yet deployed.
fn mounted(service: &Service, volume: &str) -> Option<Labels> {
    let mut mounts = volume_mounts(service)
        .filter(|it| it.source == volume)
        .peekable();
    mounts.peek()?;
    let all = mounts
        .flat_map(|it| &it.volume_options)
        .flat_map(|it| it.labels.clone());
    let is_one_off = labels(service).is_some_and(|it| it.contains_key(ONE_OFF_LABEL));
    (!is_one_off).then(|| {
        all.filter(|(name, _)| name.starts_with(BACKUP_LABEL))
            .collect()
    })
}

fn labels_of(volume: &Volume) -> Labels {
    volume.labels().clone()
}

/// Adds the last backup of a replicated volume to its status.
pub(super) fn describe(view: &View, volume: &mut Volume) {
    if let Ok(Some(last)) = LastRun::get(view, &name_of(&volume.id))
        && let Some(Ok(mut status)) =
            notes::get(volume, STATUS_NOTE).map(serde_json::from_str::<serde_json::Value>)
    {
        status["Backup"] = serde_json::json!({"Last": last.run.backup, "To": last.run.destination});
        let mut labels = labels_of(volume);
        labels.retain(|_, value| !matches!(value.trim(), "" | "false" | "none"));
        for (key, label) in [
            ("Schedule", BACKUP_LABEL),
            ("To", BACKUP_TO_LABEL),
            ("Keep", BACKUP_KEEP_LABEL),
        ] {
            if let Some(value) = labels.remove(label) {
                status["Backup"][key] = value.into();
            }
        }
        notes::set(volume, STATUS_NOTE, Some(&status.to_string()));
    }
}

/// Removes the runs of a service. If it is deployed again, the nodes report them again.
pub(super) fn remove_of(tx: &mut Tx, service: &str) -> Result<(), TxError> {
    let prefix = format!("{}.", name_of(service));
    // The rest of a large service's is left to `orphans`, so that the transaction stays small.
    let all: Vec<_> = LastRun::with_prefix(tx, &prefix)
        .flatten()
        .take(50)
        .collect();
    all.iter()
        .try_for_each(|(name, _)| LastRun::remove_named(tx, name))
}

/// The names of the records whose volume or service is gone.
pub(super) fn orphans(view: &View) -> Vec<String> {
    let is_gone = |id: &str| view.volume(id).is_none() && view.service(id).is_none();
    let names = LastRun::with_prefix(view, "")
        .flatten()
        .map(|(name, _)| name);
    names
        .filter(|it| it.split('.').nth(2).is_some_and(is_gone))
        .collect()
}

#[cfg(test)]
mod tests;
