//! Stores the reports of nodes.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use skep_manager::local_data::{
    Claim, DataMove, Inventory, NodeVolume, PathSearch, hostname, is_path, tasks_with,
};
use skep_manager::support::ControlError;
use skep_objects::volume_moves::{Content, MAX_VOLUMES, Phase, Progress, Report};
use skep_store::records::NamedRecord as _;
use skep_store::{Store, Tx, TxError, UpdateError};

/// That of a file name. Longer ones are those of plugins.
const MAX_NAME_BYTES: usize = 255;
const MAX_ERROR_CHARS: usize = 1000;

pub async fn store(store: &Store, node: &str, report: Report) -> Result<(), ControlError> {
    let stored = match report {
        Report::Inventory { addr, volumes } => {
            return store_inventory(store, node, addr, volumes).await;
        }
        Report::Volume { name, content } => {
            store
                .update(|tx| change_volume(tx, node, &name, content))
                .await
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
) -> Result<(), ControlError> {
    volumes.retain(|name, _| is_name(name));
    if volumes.len() > MAX_VOLUMES {
        return Err(ControlError::Invalid(format!(
            "the node has more than {MAX_VOLUMES} named volumes"
        )));
    }
    let known = Inventory::of(&store.view(), node).map_err(TxError::from)?;
    let mut names = known.map(|it| it.volumes).unwrap_or_default();
    names.extend(volumes.keys().cloned());
    let mut updates = Vec::new();
    for name in names {
        let content = volumes.get(&name).copied();
        updates.push(move |tx: &mut Tx| {
            if !NodeVolume::is_on(tx, &name, node) {
                note_late_find(tx, node, &name, content)?;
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
    set_volume(tx, node, name, content)
}

fn set_volume(
    tx: &mut Tx,
    node: &str,
    name: &str,
    content: Option<Content>,
) -> Result<(), TxError> {
    let old = NodeVolume::of(tx, name, node)?;
    let new = content.map(|content| NodeVolume {
        volume: name.to_owned(),
        node: node.to_owned(),
        content,
    });
    if let Some(old) = old.filter(|old| new.as_ref().is_none_or(|new| new.name() != old.name())) {
        old.remove(tx)?;
        for mut claim in Claim::on(tx, name)? {
            claim.left_on.remove(node);
            match claim.node == node {
                true => claim.remove(tx)?,
                false => claim.put(tx)?,
            }
        }
    }
    new.map_or(Ok(()), |it| it.put(tx))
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
        if tx.node(&claim.node).is_none() || hostname(tx, node) == claim.hostname {
            continue;
        }
        claim
            .left_on
            .insert(node.to_owned(), hostname(tx, node).to_owned());
        claim.put(tx)?;
    }
    Ok(())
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
    // On shared storage the node sees what the slot itself has written since.
    let first_use = Claim::on(tx, path)?.iter().map(|it| it.since).min();
    note_late_find(
        tx,
        node,
        path,
        content.filter(|it| Some(it.modified) < first_use),
    )?;
    search.put(tx)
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
