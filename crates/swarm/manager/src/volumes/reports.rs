//! Handles the reports of nodes that have unmounted a volume.

use skep_objects::swarmkit::update_volume_status_request::VolumeStatusUpdate;
use skep_objects::swarmkit::volume_publish_status::State;
use skep_store::{Tx, TxError};

/// Applies a node's reports. A late report, which arrives after the volume was published again, changes nothing.
pub fn apply(tx: &mut Tx, node: &str, updates: &[VolumeStatusUpdate]) -> Result<(), TxError> {
    for update in updates.iter().filter(|update| update.unpublished) {
        if tx.volume(&update.id).is_none() {
            continue;
        }
        tx.edit_volume(&update.id, |volume| {
            let mut entries = volume.publish_status.iter_mut();
            let waiting = entries.find(|entry| {
                entry.node_id == node && entry.state() == State::PendingNodeUnpublish
            });
            if let Some(entry) = waiting {
                entry.state = State::PendingUnpublish.into();
                entry.message.clear();
            }
        })?;
    }
    Ok(())
}
