//! The data of a release: the backups that it waits for, and their restore by `stack rollback --data`.
//!
//! These steps come before all others, so a release whose backup fails has changed nothing. A rollback takes each step for
//! all its volumes before the next: it checks them, stops their services, sets their content aside, and restores them.

use std::collections::BTreeSet;

use skep_manager::support::KeptBackups;
use skep_manager::volumes::replicated::volume_mounts;
use skep_objects::swarmkit::{Service, ServiceSpec};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{StoreObject as _, Tx, View};

use crate::records::{Progress, Result, Specs, VolumeBackup};
use crate::replacement::{Content, Replacement, SetAside};
use crate::specs::services_of;
use crate::stopped;

/// What a release has to do before its other steps.
#[derive(Debug)]
pub enum DataStep {
    BackUp(VolumeBackup),
    /// Makes sure that the backups can be read and the nodes have space, before anything is stopped for them. Each has the
    /// key of its copy, if it needs one.
    Check(Vec<(VolumeBackup, Option<String>)>),
    /// The tasks of this service have to end first.
    AwaitStop(String),
    /// With the key of the copy.
    SetAside(VolumeBackup, String),
    Restore {
        backup: VolumeBackup,
        /// The spec that the volume's service is about to get, whose image loads a dump.
        spec: Option<Box<ServiceSpec>>,
        /// No node was asked before, so a refusal proves that the volume has not changed.
        is_first_attempt: bool,
        /// Otherwise the node has to make the copy in the restore.
        is_set_aside: bool,
    },
}

/// The result of such a step.
#[derive(Debug)]
pub enum Outcome {
    /// With the backup's id, or `None` if the volume does not exist yet.
    Made(VolumeBackup, Option<String>),
    /// With lines for the log, as the next.
    Checked(Vec<String>),
    Restored(VolumeBackup, Vec<String>),
    SetAside(VolumeBackup, SetAside),
    /// The node has refused the only attempt of a restore.
    Unchanged(VolumeBackup),
}

/// Stops the services whose volumes are to be restored. `None` if the release can take its other steps.
pub fn next_step(tx: &mut Tx, progress: &mut Progress, all: &Specs) -> Result<Option<DataStep>> {
    if let Some(backup) = progress.backups.iter().find(|it| it.id.is_none()).cloned() {
        progress.log(format!("Backing up volume {}", backup.volume));
        return Ok(Some(DataStep::BackUp(backup)));
    }
    let restores = progress.restores.clone();
    let Some(first) = restores.first() else {
        return Ok(None);
    };
    if progress.replacements.stop_id.is_empty() {
        let release = &progress.release;
        progress.replacements.stop_id = format!("{}-{}", release.created, release.number);
    }
    for restore in &restores {
        replacement_of(progress, restore);
    }
    if restores.iter().any(|restore| !restore.is_found) {
        let with_key = |restore: &VolumeBackup| {
            (
                restore.clone(),
                progress.replacements.copy_key(restore.id()),
            )
        };
        return Ok(Some(DataStep::Check(
            restores.iter().map(with_key).collect(),
        )));
    }
    for (id, name) in users(tx, progress) {
        if stopped::stop(tx, progress, &id)? {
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
    // All copies come first, so that a disk that fills up has changed no volume.
    for restore in &restores {
        if replacement_of(progress, restore).copy.is_none()
            && let Some(key) = progress.replacements.copy_key(restore.id())
        {
            return Ok(Some(DataStep::SetAside(restore.clone(), key)));
        }
    }
    let replacement = replacement_of(progress, first);
    let is_first_attempt = replacement.content == Content::Newer;
    let is_set_aside = replacement.copy != Some(SetAside::ByRestore);
    replacement.content = Content::Unknown;
    Ok(Some(DataStep::Restore {
        backup: first.clone(),
        spec: all.of(&first.service).ok().cloned().map(Box::new),
        is_first_attempt,
        is_set_aside,
    }))
}

fn replacement_of<'a>(progress: &'a mut Progress, restore: &VolumeBackup) -> &'a mut Replacement {
    let entry = progress.replacements.volumes.entry(restore.id().to_owned());
    entry.or_insert_with(|| Replacement {
        volume: restore.volume.clone(),
        ..Replacement::default()
    })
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

/// Records the result of a step.
pub fn note(tx: &mut Tx, progress: &mut Progress, outcome: Outcome) -> Result<()> {
    match outcome {
        Outcome::Made(backup, id) => note_backup(tx, progress, &backup, id)?,
        Outcome::Checked(lines) => {
            progress.release.log.extend(lines);
            for restore in &mut progress.restores {
                restore.is_found = true;
            }
        }
        Outcome::SetAside(backup, copy) => replacement_of(progress, &backup).copy = Some(copy),
        Outcome::Unchanged(backup) => replacement_of(progress, &backup).content = Content::Newer,
        Outcome::Restored(backup, lines) => {
            progress.restores.retain(|restore| *restore != backup);
            progress.release.log.extend(lines);
            let replacement = replacement_of(progress, &backup);
            replacement.content = Content::Restored;
            if let Some(SetAside::Volume(copy)) = replacement.copy.clone() {
                progress.log(format!("The newer data is set aside as the volume {copy}"));
            }
            mark_undone(tx, &progress.stack, &backup)?;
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
