//! Stores the reports of nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use skep_manager::local_data::{
    Claim, DataMove, DataSlot, Inventory, NodeVolume, PathSearch, hostname, is_namesake, is_path,
    is_rival, note_finding, tasks_with,
};
use skep_manager::support::ControlError;
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::volume_moves::{Content, MAX_VOLUMES, Phase, Progress, Report};
use skep_store::records::NamedRecord as _;
use skep_store::{Store, StoreObject as _, Tx, TxError, UpdateError};

/// That of a file name. Longer ones are those of plugins.
const MAX_NAME_BYTES: usize = 255;
const MAX_ERROR_CHARS: usize = 1000;

pub async fn store(store: &Store, node: &str, report: Report) -> Result<(), ControlError> {
    let stored = match report {
        Report::Inventory {
            addr,
            volumes,
            backup_secrets,
        } => {
            return store_inventory(store, node, addr, volumes, backup_secrets).await;
        }
        Report::Volume {
            name,
            content,
            backup_secret,
        } => {
            let change = |tx: &mut Tx| {
                change_volume(tx, node, &name, content)?;
                note_backup_secret(tx, node, &name, backup_secret)
            };
            store.update(change).await
        }
        Report::Path {
            search,
            path,
            content,
        } => {
            store
                .update(|tx| answer(tx, node, (&search, &path), content))
                .await
        }
        Report::Move { id, progress } => {
            store
                .update(|tx| note_progress(tx, node, &id, progress))
                .await
        }
        Report::Watched { watch, finding } => {
            store
                .update(|tx| note_finding(tx, node, &watch, finding))
                .await
        }
    };
    stored.map_err(UpdateError::into)
}

fn is_name(name: &str) -> bool {
    name.len() <= MAX_NAME_BYTES && !is_path(name)
}

async fn store_inventory(
    store: &Store,
    node: &str,
    addr: SocketAddr,
    mut volumes: BTreeMap<String, Content>,
    mut backup_secrets: Option<BTreeMap<String, String>>,
) -> Result<(), ControlError> {
    volumes.retain(|name, _| is_name(name));
    if let Some(secrets) = &mut backup_secrets {
        secrets.retain(|volume, secret| volumes.contains_key(volume) && is_name(secret));
    }
    if volumes.len() > MAX_VOLUMES {
        return Err(ControlError::Invalid(format!(
            "the node has more than {MAX_VOLUMES} named volumes"
        )));
    }
    let known = Inventory::of(&store.view(), node).map_err(TxError::from)?;
    let has_reported = known.is_some();
    let was_away = known.as_ref().is_none_or(|known| known.is_outdated);
    let mut names = known.map(|it| it.volumes).unwrap_or_default();
    names.extend(volumes.keys().cloned());
    let mut updates = Vec::new();
    for name in names {
        let content = volumes.get(&name).copied();
        updates.push(move |tx: &mut Tx| {
            if !NodeVolume::is_on(tx, &name, node) {
                // Newer files may be the slot's own, after a move that restored managers have forgotten.
                let older = older_than_claims(tx, &name, content)?;
                note_late_find(tx, node, &name, if has_reported { older } else { content })?;
            }
            if was_away {
                note_late_rival(tx, node, &name, content)?;
            }
            if content.is_none() {
                note_vanished(tx, node, &name)?;
            }
            set_volume(tx, node, &name, content)
        });
    }
    store
        .batch(updates)
        .await?
        .into_iter()
        .collect::<Result<(), _>>()?;
    // Last, because tasks wait for it.
    let inventory = Inventory {
        node: node.to_owned(),
        addr,
        volumes: volumes.into_keys().collect(),
        is_outdated: false,
        backup_secrets,
    };
    store
        .update(|tx| inventory.put(tx))
        .await
        .map_err(UpdateError::into)
}

fn change_volume(
    tx: &mut Tx,
    node: &str,
    name: &str,
    content: Option<Content>,
) -> Result<(), TxError> {
    if NodeVolume::of(tx, name, node)?.is_some() != content.is_some() {
        let Some(mut inventory) = Inventory::of(tx, node)? else {
            return Ok(());
        };
        match content {
            Some(_) if !is_name(name) || inventory.volumes.len() >= MAX_VOLUMES => return Ok(()),
            Some(_) => inventory.volumes.insert(name.to_owned()),
            None => inventory.volumes.remove(name),
        };
        inventory.put(tx)?;
    }
    if content.is_none() {
        end_claims(tx, node, name)?;
    }
    set_volume(tx, node, name, content)
}

fn note_backup_secret(
    tx: &mut Tx,
    node: &str,
    volume: &str,
    secret: Option<String>,
) -> Result<(), TxError> {
    let Some(mut inventory) = Inventory::of(tx, node)? else {
        return Ok(());
    };
    let secret = secret.filter(|secret| is_name(secret) && inventory.volumes.contains(volume));
    let secrets = inventory.backup_secrets.as_mut();
    let Some(secrets) = secrets.filter(|secrets| secrets.get(volume) != secret.as_ref()) else {
        return Ok(());
    };
    match secret {
        Some(secret) => secrets.insert(volume.to_owned(), secret),
        None => secrets.remove(volume),
    };
    inventory.put(tx)
}

fn set_volume(
    tx: &mut Tx,
    node: &str,
    name: &str,
    content: Option<Content>,
) -> Result<(), TxError> {
    let old = NodeVolume::of(tx, name, node)?;
    let Some(content) = content else {
        return old.map_or(Ok(()), |old| old.remove(tx));
    };
    let mut new = NodeVolume {
        volume: name.to_owned(),
        node: node.to_owned(),
        content,
        is_awaited: false,
    };
    // Each start and stop of a task is reported, and must not read the claims of all replicas.
    if old.as_ref().is_none_or(|old| old.is_awaited) {
        new.is_awaited = !end_waits(tx, &new)?;
    }
    if let Some(old) = old.filter(|old| old.name() != new.name()) {
        old.remove(tx)?;
        if content.storage() == Storage::Other {
            end_claims(tx, node, name)?;
        }
    }
    new.put(tx)
}

/// An operator has removed the volume, or a move has set it aside.
fn end_claims(tx: &mut Tx, node: &str, volume: &str) -> Result<(), TxError> {
    for mut claim in Claim::on(tx, volume)? {
        if claim.node == node {
            claim.remove(tx)?;
        } else {
            claim.left_on.remove(node);
            claim.abandoned_copies.remove(node);
            claim.rival.take_if(|rival| rival == node);
            claim.put(tx)?;
        }
    }
    Ok(())
}

/// The node lacks a volume that it had, and has not reported its removal.
fn note_vanished(tx: &mut Tx, node: &str, volume: &str) -> Result<(), TxError> {
    let last_change = NodeVolume::of(tx, volume, node)?.map_or(0, |known| known.content.modified);
    for mut claim in Claim::on(tx, volume)? {
        if claim.node != node {
            claim.left_on.remove(node);
            claim.put(tx)?;
        } else if claim.is_data && tx.service_by_name(&claim.service).is_some() {
            claim.vanished.get_or_insert(tx.now().seconds);
            claim.since = claim.since.max(last_change);
            // It must not fall back to an earlier node.
            claim.tentative = None;
            claim.put(tx)?;
        } else {
            claim.remove(tx)?;
        }
    }
    Ok(())
}

/// Ends the waits for a vanished volume that has its files again, or that the slot's task has created anew. Returns
/// whether none is left.
fn end_waits(tx: &mut Tx, returned: &NodeVolume) -> Result<bool, TxError> {
    let NodeVolume {
        volume,
        node,
        content,
        ..
    } = returned;
    let mut have_all_ended = true;
    for mut claim in Claim::vanished_from(tx, volume, node)? {
        let is_own = |task: &Task| {
            let slot = DataSlot::of_task(tx, task);
            slot.is_some_and(|slot| {
                slot.service.name() == claim.service && slot.number == claim.slot
            })
        };
        let has_started = tasks_with(tx, volume, node)
            .any(|task| task.observed_state() >= TaskState::Starting && is_own(task));
        if has_started {
            claim.left_on.insert(node.clone(), claim.hostname.clone());
        } else if content.is_empty || content.is_used || is_namesake(tx, &claim, node)? {
            have_all_ended = false;
            continue;
        }
        claim.vanished = None;
        claim.put(tx)?;
    }
    Ok(have_all_ended)
}

/// The node could not report this data when a slot looked for it and then started empty.
fn note_late_find(
    tx: &mut Tx,
    node: &str,
    source: &str,
    content: Option<Content>,
) -> Result<(), TxError> {
    let claims = Claim::on(tx, source)?;
    let is_used =
        || claims.iter().any(|it| it.node == node) || tasks_with(tx, source, node).next().is_some();
    if content.is_none_or(|it| it.is_empty || it.is_remote) || claims.is_empty() || is_used() {
        return Ok(());
    }
    for mut claim in claims.into_iter().filter(|it| it.began_empty) {
        // Then it may be the slot's own data, which the scheduler decides: the host has joined again, or the data has
        // moved since the swarm's backup.
        let may_be_own = tx.node(&claim.node).is_none()
            || claim.vanished.is_some()
            || hostname(tx, node) == claim.hostname;
        if may_be_own || claim.abandoned_copies.contains(node) {
            continue;
        }
        claim
            .left_on
            .insert(node.to_owned(), hostname(tx, node).to_owned());
        claim.put(tx)?;
    }
    Ok(())
}

/// None if the content has changed since a slot first got the source.
fn older_than_claims(
    tx: &Tx,
    source: &str,
    content: Option<Content>,
) -> Result<Option<Content>, TxError> {
    let first_use = Claim::on(tx, source)?.iter().map(|claim| claim.since).min();
    Ok(content.filter(|content| Some(content.modified) < first_use))
}

fn answer(
    tx: &mut Tx,
    node: &str,
    (id, path): (&str, &str),
    content: Option<Content>,
) -> Result<(), TxError> {
    let search = PathSearch::of(tx, path)?;
    let Some(mut search) = search.filter(|it| it.id == id && it.pending.contains(node)) else {
        return Ok(());
    };
    search.pending.remove(node);
    search.answers.insert(node.to_owned(), content);
    if content.is_some_and(|content| content.is_empty) {
        note_empty_start(tx, node, path)?;
    }
    // Shared storage is as on the other nodes, or has what the slot has written since they answered.
    let is_own = |content: &Content| {
        let mut others = search.answers.iter().filter(|(other, _)| *other != node);
        content.modified < search.begun && others.all(|(_, answer)| *answer != Some(*content))
    };
    note_late_rival(tx, node, path, content.filter(is_own))?;
    // On shared storage the node sees what the slot itself has written since.
    let older = older_than_claims(tx, path, content)?;
    note_late_find(tx, node, path, older)?;
    search.put(tx)
}

/// The node was down or ran dockerd when the managers compared the copies, and the slot has started without knowing of this one.
fn note_late_rival(
    tx: &mut Tx,
    node: &str,
    source: &str,
    content: Option<Content>,
) -> Result<(), TxError> {
    for mut claim in Claim::on(tx, source)? {
        if !claim.unasked.remove(node) {
            continue;
        }
        // While the claim is doubted, the next placement compares them again.
        if let Some(content) = content.filter(|_| claim.doubted.is_none())
            && is_rival(tx, &claim, node, &content)?
        {
            claim
                .left_on
                .insert(node.to_owned(), hostname(tx, node).to_owned());
        }
        claim.put(tx)?;
    }
    Ok(())
}

/// A slot that has just come to this node finds nothing of what it wrote to the directory on its previous one.
fn note_empty_start(tx: &mut Tx, node: &str, path: &str) -> Result<(), TxError> {
    for mut claim in Claim::on(tx, path)? {
        let previous = claim
            .tentative
            .as_ref()
            .and_then(|tentative| tentative.previous.clone());
        if let Some(previous) =
            previous.filter(|previous| claim.node == node && previous.node != node)
        {
            claim.left_on.insert(previous.node, previous.hostname);
            claim.put(tx)?;
        }
    }
    Ok(())
}

/// Only the source finds its move.
fn note_progress(tx: &mut Tx, node: &str, id: &str, progress: Progress) -> Result<(), TxError> {
    let Some(mut moving) = DataMove::by_id(tx, node, id)?.filter(|it| it.phase != Phase::Failed)
    else {
        return Ok(());
    };
    moving.progress = match progress {
        Progress::Failed(why) => Progress::Failed(why.chars().take(MAX_ERROR_CHARS).collect()),
        other => other,
    };
    moving.changed = tx.now().seconds;
    moving.put(tx)
}
