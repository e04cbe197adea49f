//! Handles the reports of nodes that have unmounted or expanded a volume.

use skep_objects::swarmkit::Volume;
use skep_objects::swarmkit::update_volume_status_request::VolumeStatusUpdate;
use skep_objects::swarmkit::volume_publish_status::State;
use skep_objects::volume_notes::{self, Note};
use skep_store::{StoreObject, Tx, TxError};

const MAX_ERROR_CHARS: usize = 500;

/// Applies a node's reports. A late report, which arrives after the volume was published again, changes nothing.
pub fn apply(tx: &mut Tx, node: &str, updates: &[VolumeStatusUpdate]) -> Result<(), TxError> {
    let name = tx.node(node).map_or(node, |it| it.name()).to_owned();
    for update in updates {
        if tx.volume(&update.id).is_none() {
            continue;
        }
        tx.edit_volume(&update.id, |volume| {
            let mut entries = volume.publish_status.iter_mut();
            let Some(entry) = entries.find(|entry| entry.node_id == node) else {
                return;
            };
            if update.unpublished && entry.state() == State::PendingNodeUnpublish {
                entry.state = State::PendingUnpublish.into();
                entry.message.clear();
            }
            record_size(volume, update.expanded_to_bytes);
            if !update.expansion_error.is_empty() && volume_notes::pending_size(volume).is_some() {
                let problem = format!("node {name}: {:.MAX_ERROR_CHARS$}", update.expansion_error);
                volume_notes::write(volume, Note::Problem, Some(&problem));
            }
        })?;
    }
    Ok(())
}

fn record_size(volume: &mut Volume, bytes: i64) {
    if let Some(info) = &mut volume.volume_info {
        info.capacity_bytes = info.capacity_bytes.max(bytes);
    }
    if volume_notes::pending_size(volume).is_some_and(|it| it <= bytes) {
        volume_notes::write(volume, Note::PendingSize, None);
        volume_notes::write(volume, Note::Problem, None);
    }
}
