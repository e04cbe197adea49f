//! Chooses the backups that a release makes, and those that a rollback restores.

use skep_manager::local_data::{DataSlot, NodeVolume};
use skep_manager::support::{ControlError, is_live};
use skep_manager::volumes::replicated::{host, named, state, volume_mounts};
use skep_objects::swarmkit::{ContainerSpec, Service, ServiceSpec, Task, TaskState, node_status};
use skep_objects::{BACKUP_BEFORE_DEPLOY_LABEL, go_bool};
use skep_store::{StoreObject as _, TxError, View};

use crate::records::{Progress, Result, Specs, Stage, Step, VolumeBackup};
use crate::replacement::{Content, Replacements};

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
        // A task that is just restarting has data too.
        let has_data = |task: &Task| {
            task.observed_state() == TaskState::Running
                || NodeVolume::is_on(view, source, &task.node_id)
        };
        let users = tasks.filter(|task| is_live(task) && has_data(task));
        found.extend(users.map(|task| place(source, 0, &task.node_id)));
    }
    Ok(found)
}

/// The release that a rollback with data returns to by default: the good one before the newest that has made backups.
pub fn default_target<'a>(
    stack: &str,
    newest_first: &'a [Progress],
) -> Result<Option<&'a Progress>> {
    let has_backups = |release: &Progress| release.made_backups().next().is_some();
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
    for backup in later.flat_map(Progress::made_backups) {
        let backup = located(view, backup)?;
        let is_same = |it: &VolumeBackup| it.volume == backup.volume && it.node == backup.node;
        if !restores.iter().any(is_same) {
            refuse_unavailable(view, &backup)?;
            restores.push(backup);
        }
    }
    if restores.is_empty() {
        return Err(no_backups(&target.stack));
    }
    Ok(restores)
}

/// What an unfinished rollback has still to restore, and what it has done.
pub fn plan_rest(view: &View, unfinished: &Progress) -> Result<(Vec<VolumeBackup>, Replacements)> {
    let mut restores = Vec::new();
    for backup in &unfinished.restores {
        let backup = located(view, backup)?;
        refuse_unavailable(view, &backup)?;
        restores.push(backup);
    }
    let mut replacements = unfinished.replacements.clone();
    for replacement in replacements.volumes.values_mut() {
        // The operator may have removed the copy to make space. If not, the node finds it by its key.
        if replacement.content == Content::Newer {
            replacement.copy = None;
        }
    }
    Ok((restores, replacements))
}

/// The backup with the node that has its volume now, which is still to be checked.
fn located(view: &View, backup: &VolumeBackup) -> Result<VolumeBackup> {
    let mut backup = VolumeBackup {
        is_found: false,
        ..backup.clone()
    };
    let service = view
        .service_by_name(&backup.service)
        .filter(|_| backup.slot > 0);
    if let Some(slot) = service.and_then(|own| DataSlot::of_service(view, own, backup.slot))
        && let Some(claim) = slot.claim(view, &backup.volume).map_err(TxError::from)?
    {
        backup.node = claim.node;
    }
    Ok(backup)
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
