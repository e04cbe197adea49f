//! Volumes in a node's assignments. A node gets a volume when its driver has attached it, and gives it back by a report.

use std::collections::BTreeSet;

use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::volume_publish_status::State;
use skep_objects::swarmkit::{
    AssignmentChange, Volume, VolumeAssignment, VolumePublishStatus, VolumeSecret,
};
use skep_objects::volume_notes::{self, Note};
use skep_store::View;

use super::{AssignmentSet, Dependency, change};
use crate::volumes::find_secret;

impl AssignmentSet {
    /// Takes up a volume's current state on the node.
    pub fn set_volume(
        &mut self,
        view: &View,
        node: &str,
        id: &str,
        changes: &mut Vec<AssignmentChange>,
    ) {
        let volume = view.volume(id);
        let entry = volume.and_then(|volume| {
            let mut entries = volume.publish_status.iter();
            entries.find(|entry| entry.node_id == node)
        });
        if let (Some(volume), Some(entry)) = (volume, entry) {
            match entry.state() {
                State::Published => return self.assign_volume(view, volume, entry, changes),
                // The node reports that it has unmounted the volume, also if it did so before. Its report may have got
                // lost.
                State::PendingNodeUnpublish => {
                    let known = self.volumes.entry(id.to_owned());
                    known.or_insert_with(|| assignment(view, volume, entry));
                }
                State::PendingPublish | State::PendingUnpublish => {}
            }
        }
        if let Some(known) = self.volumes.remove(id) {
            self.release_all(id, secrets(&known), changes);
            changes.push(change(AssignmentAction::Remove, Item::Volume(known)));
        }
    }

    /// Sends the volume again when it has grown: the node then makes its file system larger.
    fn assign_volume(
        &mut self,
        view: &View,
        volume: &Volume,
        entry: &VolumePublishStatus,
        changes: &mut Vec<AssignmentChange>,
    ) {
        let assignment = assignment(view, volume, entry);
        if self.volumes.get(&volume.id) == Some(&assignment) {
            return;
        }
        self.volumes.insert(volume.id.clone(), assignment.clone());
        self.need_all(view, &volume.id, secrets(&assignment), changes);
        changes.push(change(AssignmentAction::Update, Item::Volume(assignment)));
    }
}

fn assignment(view: &View, volume: &Volume, entry: &VolumePublishStatus) -> VolumeAssignment {
    let spec = volume.spec.clone().unwrap_or_default();
    let info = volume.volume_info.clone().unwrap_or_default();
    let size = volume_notes::pending_size(volume)
        .unwrap_or(0)
        .max(info.capacity_bytes);
    // Agents know secrets by their ids only.
    let secrets = spec.secrets.into_iter().map(|wanted| VolumeSecret {
        secret: find_secret(view, &wanted.secret).map_or(wanted.secret, |found| found.id.clone()),
        key: wanted.key,
    });
    VolumeAssignment {
        id: volume.id.clone(),
        volume_id: info.volume_id,
        driver: spec.driver,
        volume_context: info.volume_context,
        publish_context: entry.publish_context.clone(),
        access_mode: spec.access_mode,
        secrets: secrets.collect(),
        expand_to_bytes: volume_notes::read(volume, Note::NoNodeExpansion).map_or(size, |_| 0),
    }
}

fn secrets(assignment: &VolumeAssignment) -> BTreeSet<Dependency> {
    let secrets = assignment.secrets.iter();
    secrets
        .map(|secret| Dependency::Secret(secret.secret.clone()))
        .collect()
}
