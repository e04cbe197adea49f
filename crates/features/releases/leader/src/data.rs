//! The data of a release: the backups that it waits for, and their restore by `stack rollback --data`.
//!
//! These steps come before all others, so a release whose backup fails has changed nothing.

use std::collections::BTreeSet;

use skep_manager::local_data::DataSlot;
use skep_manager::support::{ControlError, Hold, KeptBackups, is_live};
use skep_manager::volumes::replicated::{host, named, state, volume_mounts};
use skep_objects::swarmkit::{ContainerSpec, Service, ServiceSpec, TaskState, node_status};
use skep_objects::{BACKUP_BEFORE_DEPLOY_LABEL, go_bool};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{StoreObject as _, Tx, TxError, View};

use crate::records::{Progress, Result, Specs, Stage, Step, VolumeBackup};
use crate::specs::services_of;

const HOLD_REASON: &str = "restore";

/// What a release has to do before its other steps.
#[derive(Debug)]
pub enum DataStep {
    BackUp(VolumeBackup),
    /// Makes sure that a backup can be read, before anything is stopped for it.
    Find(VolumeBackup),
    /// The tasks of this service have to end first.
    AwaitStop(String),
    /// With the spec that the volume's service is about to get, whose image loads a dump.
    Restore(VolumeBackup, Option<Box<ServiceSpec>>),
}

/// The result of such a step.
#[derive(Debug)]
pub enum Outcome {
    /// The backup's id, or `None` if the volume does not exist yet.
    Made(Option<String>),
    /// The backup's time.
    Found(String),
    /// With lines for the log.
    Restored(Vec<String>),
}

/// The backups that a deployment of these specs waits for.
pub fn plan_backups(view: &View, all: &Specs, steps: &[Step]) -> Result<Vec<VolumeBackup>> {
    let has_hook = steps.iter().any(|step| step.stage == Stage::NeedsHook);
    let image = |spec: &ServiceSpec| spec.container_spec().map(|it| it.image.clone());
    let mut backups = Vec::<VolumeBackup>::new();
    for (name, entry) in &all.services {
        let Some(service) = view.service_by_name(name) else {
            continue;
        };
        if !has_hook && service.spec.as_ref().and_then(image) == image(&entry.spec.0) {
            continue;
        }
        let container = entry.spec.0.container_spec();
        for source in container.into_iter().flat_map(protected_sources) {
            for backup in places(view, service, source)? {
                let is_same =
                    |it: &VolumeBackup| it.volume == backup.volume && it.node == backup.node;
                if !backups.iter().any(is_same) {
                    backups.push(backup);
                }
            }
        }
    }
    Ok(backups)
}

/// The volumes that the container writes to, and that have the label.
pub fn protected_sources(container: &ContainerSpec) -> impl Iterator<Item = &str> {
    container.mounts.iter().filter_map(|mount| {
        let label = mount
            .volume_options
            .as_ref()?
            .labels
            .get(BACKUP_BEFORE_DEPLOY_LABEL)?;
        (go_bool::parse(label)? && !mount.readonly).then_some(mount.source.as_str())
    })
}

/// Where a running service has the volumes of one mount. A new mount has none.
fn places(
    view: &View,
    service: &std::sync::Arc<Service>,
    source: &str,
) -> Result<Vec<VolumeBackup>> {
    let place = |volume: &str, slot, node: &str| VolumeBackup {
        volume: volume.to_owned(),
        service: service.name().to_owned(),
        slot,
        node: node.to_owned(),
        id: None,
        is_found: false,
        is_undone: false,
    };
    if volume_mounts(service).all(|mount| mount.source != source) {
        return Ok(Vec::new());
    }
    if named(view, source).is_some() {
        return Ok(vec![place(source, 0, "")]);
    }
    let mut found = Vec::new();
    for slot in DataSlot::all_of(view, service) {
        let volume = slot.expand(source);
        let claim = slot.claim(view, &volume).map_err(TxError::from)?;
        let claim = claim.filter(|_| slot.is_wanted(view));
        found.extend(claim.map(|claim| place(&volume, slot.number, &claim.node)));
    }
    if found.is_empty() {
        let tasks = view.tasks_by_service(&service.id);
        let running = tasks.filter(|it| is_live(it) && it.observed_state() == TaskState::Running);
        found.extend(running.map(|task| place(source, 0, &task.node_id)));
    }
    Ok(found)
}

/// The release that a rollback with data returns to by default: the good one before the newest that has made backups.
pub fn default_target<'a>(
    stack: &str,
    newest_first: &'a [Progress],
) -> Result<Option<&'a Progress>> {
    let has_backups = |release: &Progress| release.backups.iter().any(|it| it.id.is_some());
    let position = newest_first.iter().position(has_backups);
    let position = position.ok_or_else(|| no_backups(stack))?;
    let undone = &newest_first[position];
    if undone
        .backups
        .iter()
        .all(|backup| backup.is_undone || backup.id.is_none())
    {
        return Err(ControlError::Precondition(format!(
            "the data of release {} was rolled back already. To discard what was written since, name the release to return to: \
             skep stack rollback --data {stack} NUMBER",
            undone.release.number
        )));
    }
    Ok(newest_first[position + 1..]
        .iter()
        .find(|release| release.is_good()))
}

fn no_backups(stack: &str) -> ControlError {
    ControlError::Precondition(format!(
        "the releases of {stack} that would be undone have made no backup. That needs the label \
         {BACKUP_BEFORE_DEPLOY_LABEL} on a volume. To restore another backup, use `skep volume restore`"
    ))
}

/// For each volume the first backup after the release `target`, with the node that has the volume now.
pub fn plan_restores(
    view: &View,
    newest_first: &[Progress],
    target: &Progress,
) -> Result<Vec<VolumeBackup>> {
    let later = newest_first.iter().rev();
    let later = later.filter(|it| it.release.number > target.release.number);
    let mut restores = Vec::<VolumeBackup>::new();
    for backup in later.flat_map(|release| &release.backups) {
        let mut backup = backup.clone();
        let service = view
            .service_by_name(&backup.service)
            .filter(|_| backup.slot > 0);
        if let Some(slot) = service.and_then(|it| DataSlot::of_service(view, it, backup.slot))
            && let Some(claim) = slot.claim(view, &backup.volume).map_err(TxError::from)?
        {
            backup.node = claim.node;
        }
        let is_same = |it: &VolumeBackup| it.volume == backup.volume && it.node == backup.node;
        if backup.id.is_some() && !restores.iter().any(is_same) {
            refuse_unavailable(view, &backup)?;
            restores.push(backup);
        }
    }
    if restores.is_empty() {
        return Err(no_backups(&target.stack));
    }
    Ok(restores)
}

fn refuse_unavailable(view: &View, backup: &VolumeBackup) -> Result<()> {
    let node = view.node(&backup.node);
    if backup.node.is_empty() || node.is_some_and(|it| state(it) == node_status::State::Ready) {
        return Ok(());
    }
    let name = node.map_or(backup.node.as_str(), |it| host(it));
    Err(ControlError::Precondition(format!(
        "volume {} cannot be restored, because its node {name} is not available",
        backup.volume
    )))
}

/// Stops the services whose volumes are to be restored. `None` if the release can take its other steps.
pub fn next_step(tx: &mut Tx, progress: &mut Progress, all: &Specs) -> Result<Option<DataStep>> {
    if let Some(backup) = progress.backups.iter().find(|it| it.id.is_none()).cloned() {
        progress.log(format!("Backing up volume {}", backup.volume));
        return Ok(Some(DataStep::BackUp(backup)));
    }
    if let Some(restore) = progress.restores.iter().find(|it| !it.is_found) {
        return Ok(Some(DataStep::Find(restore.clone())));
    }
    let Some(restore) = progress.restores.first().cloned() else {
        return Ok(None);
    };
    for (id, name) in users(tx, progress) {
        if progress.stopped.insert(id.clone()) {
            Hold::set(tx, &id, HOLD_REASON, true)?;
            let live = tx.tasks_by_service(&id).filter(|task| is_live(task));
            for task in Vec::from_iter(live.map(|task| task.id.clone())) {
                tx.edit_task(&task, |it| it.set_desired_state(TaskState::Remove))?;
            }
            progress.log(format!("Stopping service {name}"));
        }
    }
    let is_running = |id: &str| {
        let mut tasks = tx.tasks_by_service(id);
        tasks.any(|task| !task.node_id.is_empty() && !task.has_stopped())
    };
    if let Some((_, name)) = users(tx, progress)
        .into_iter()
        .find(|(id, _)| is_running(id))
    {
        return Ok(Some(DataStep::AwaitStop(name)));
    }
    let spec = all.of(&restore.service).ok().cloned().map(Box::new);
    Ok(Some(DataStep::Restore(restore, spec)))
}

/// The ids and names of the stack's services that mount a volume which is to be restored.
fn users(view: &View, progress: &Progress) -> BTreeSet<(String, String)> {
    let is_user = |service: &Service| {
        progress.restores.iter().any(|restore| {
            restore.service == service.name()
                || volume_mounts(service).any(|it| it.source == restore.volume)
        })
    };
    let users = services_of(view, &progress.stack).filter(|it| is_user(it));
    users
        .map(|it| (it.id.clone(), it.name().to_owned()))
        .collect()
}

/// Records the result of the step for `backup`.
pub fn note(
    tx: &mut Tx,
    progress: &mut Progress,
    backup: &VolumeBackup,
    outcome: Outcome,
) -> Result<()> {
    match outcome {
        Outcome::Made(id) => note_backup(tx, progress, backup, id)?,
        Outcome::Found(time) => {
            progress.log(format!(
                "Volume {} returns to its state of {time}",
                backup.volume
            ));
            for restore in progress.restores.iter_mut().filter(|it| *it == backup) {
                restore.is_found = true;
            }
        }
        Outcome::Restored(lines) => {
            progress.restores.retain(|restore| restore != backup);
            progress.release.log.extend(lines);
            mark_undone(tx, &progress.stack, backup)?;
        }
    }
    Ok(())
}

/// Marks the restored backup and the later ones of its volume, so that a repeated command does not discard new data.
fn mark_undone(tx: &mut Tx, stack: &str, restored: &VolumeBackup) -> Result<()> {
    let mut is_later = false;
    for mut release in Progress::of_stack(tx, stack)?.into_iter().rev() {
        is_later |= release
            .backups
            .iter()
            .any(|backup| backup.id == restored.id);
        if is_later && !release.is_running() {
            for backup in &mut release.backups {
                backup.is_undone |= backup.volume == restored.volume;
            }
            release.put(tx)?;
        }
    }
    Ok(())
}

fn note_backup(
    tx: &mut Tx,
    progress: &mut Progress,
    made: &VolumeBackup,
    id: Option<String>,
) -> Result<()> {
    progress.backups.retain(|backup| backup != made);
    if let Some(id) = id {
        progress.log(format!("Backed up volume {}: {id:.8}", made.volume));
        let id = Some(id);
        progress.backups.push(VolumeBackup { id, ..made.clone() });
    }
    let backups = progress.backups.iter();
    let backups = backups.filter_map(|it| Some((it.volume.clone(), it.id.clone()?)));
    let kept = KeptBackups {
        backups: backups.collect(),
    };
    Ok(kept.put_as(tx, &KeptBackups::record_name(&progress.name()))?)
}

/// Lets a service that was stopped for a restore have tasks again.
pub fn resume(tx: &mut Tx, progress: &mut Progress, id: &str) -> std::result::Result<(), TxError> {
    if progress.stopped.remove(id) {
        Hold::set(tx, id, HOLD_REASON, false)?;
    }
    Ok(())
}
