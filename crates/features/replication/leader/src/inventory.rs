//! After a restore of the swarm, learns from the nodes what has happened to replicated volumes since the backup.
//!
//! No lease changes until every node that is up has sent its inventory, and so have the volume's primary and standby.

use skep_lease::messages::VolumeAssignment;
use skep_lease::{DRIVER, ReplicaSet, VolumeOptions, VolumeRecord as _};
use skep_manager::volumes::replicated as nodes;
use skep_manager::volumes::restored::RestoredNodes;
use skep_objects::swarmkit::{Annotations, Driver, Volume, VolumeSpec, node_status::State};
use skep_store::{Tx, TxError, View};
use tracing::info;

use super::read;

/// Why a volume has to stay as it is, if so: a node that has not been heard may be writing to it under a newer lease.
pub(super) fn blocker(view: &View, id: &str) -> Option<String> {
    let restored = match RestoredNodes::of(view) {
        Ok(restored) => restored,
        Err(error) => return Some(error.to_string()),
    };
    let has_lease = |node: &str| {
        let volume = view.volume(id).filter(|it| !it.pending_delete);
        let state = volume.and_then(|it| read(it));
        state.is_some_and(|(it, _)| [it.primary(), it.standby()].contains(&Some(node)))
    };
    let is_former_manager = |id: &String| restored.former_managers.contains(id);
    let unheard = restored.nodes.iter().filter_map(|id| view.node(id));
    let awaited = unheard.filter(|node| {
        nodes::state(node) != State::Down || has_lease(&node.id) && !is_former_manager(&node.id)
    });
    let node = awaited.min_by_key(|node| is_former_manager(&node.id))?;
    let host = nodes::host(node);
    Some(format!(
        "{host} has not connected since the swarm was restored, and may have newer data: bring it back, or make sure \
         that it is off and remove it with `docker node rm {host}`"
    ))
}

/// Takes one entry of a node's inventory. None is its end.
pub(super) fn take(
    tx: &mut Tx,
    node: &str,
    held: Option<&VolumeAssignment>,
) -> Result<(), TxError> {
    let mut restored = RestoredNodes::of(tx)?;
    match (restored.nodes.remove(node), held) {
        (false, _) => Ok(()),
        (true, None) => restored.store(tx),
        (true, Some(held)) => adopt(tx, held),
    }
}

/// The order of two states of one volume.
fn age(replica_set: &ReplicaSet) -> (bool, u64) {
    let epoch = replica_set.lease.as_ref().map_or(0, |lease| lease.epoch);
    (replica_set.is_made, epoch)
}

fn adopt(tx: &mut Tx, held: &VolumeAssignment) -> Result<(), TxError> {
    let is_valid = VolumeOptions::parse(&held.options).is_ok();
    if held.is_removed || !held.replica_set.is_made || !is_valid {
        return Ok(());
    }
    let driver = Some(Driver {
        name: DRIVER.to_owned(),
        options: held.given_options(),
    });
    if let Some(stored) = tx.volume(&held.id) {
        if read(stored).is_none_or(|(stored, _)| age(&stored) >= age(&held.replica_set)) {
            return Ok(());
        }
        tx.edit_volume(&held.id, |volume| {
            volume.spec.get_or_insert_default().driver = driver;
            held.replica_set.write(volume);
        })?;
    } else {
        // It was created after the backup. If its name is taken, nothing proves which of the two is newer.
        let mut volume = Volume {
            id: held.id.clone(),
            spec: Some(VolumeSpec {
                annotations: Some(Annotations {
                    name: held.name.clone(),
                    labels: held.labels.clone(),
                    ..Annotations::default()
                }),
                driver,
                ..VolumeSpec::default()
            }),
            ..Volume::default()
        };
        held.replica_set.write(&mut volume);
        match tx.create_volume(volume) {
            // The node sets its data aside.
            Err(TxError::NameConflict { .. }) => return Ok(()),
            created => created.map(drop)?,
        }
        // A task from the backup lacks this volume.
        nodes::restart_user(tx, &held.name)?;
    }
    info!(volume.name = %held.name, "state of a replicated volume taken from a node, because it is newer than the swarm backup");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use skep_store::records::{Json, Record};

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Newer {}

    impl Record for Newer {
        const KIND: &str = RestoredNodes::KIND;
        const VERSION: u32 = 2;
        type Encoding = Json;
    }

    #[tokio::test]
    async fn unreadable_restored_nodes_block_every_lease() {
        let store = skep_store::Store::in_memory();
        let stored = store.update(|tx| Newer {}.put_as(tx, "skep-restored-nodes"));
        stored.await.unwrap();
        assert!(blocker(&store.view(), "v1").is_some());
        assert!(store.update(|tx| take(tx, "n1", None)).await.is_err());
    }
}
