//! Snapshots of volumes.

use skep_csi::messages as csi;
use skep_manager::volumes::calls::Answer;
use skep_objects::swarmkit::Volume;
use skep_objects::volume_notes::{self, Note};
use skep_store::View;

use super::controller::{Controller, id};
use super::{CallError, requests};

impl Controller {
    /// Takes a snapshot, and succeeds when it can be used: drivers may work on it for long after it is taken.
    pub(super) async fn snapshot(
        &self,
        view: &View,
        volume: &Volume,
        name: &str,
    ) -> Result<Answer, CallError> {
        let snapshot = self.take(view, volume, name).await?;
        if !snapshot.ready_to_use {
            return Err(CallError {
                text: format!("snapshot {name} is not ready yet"),
                is_final: false,
            });
        }
        Ok(Answer::Snapshot {
            name: name.to_owned(),
            id: snapshot.snapshot_id,
        })
    }

    /// Requests a snapshot. Repeating the request returns the same one.
    async fn take(
        &self,
        view: &View,
        volume: &Volume,
        name: &str,
    ) -> Result<csi::Snapshot, CallError> {
        if !self.can(csi::ControllerRpc::CreateDeleteSnapshot) {
            return Err(CallError {
                text: "the driver does not support snapshots".to_owned(),
                is_final: true,
            });
        }
        let request = csi::CreateSnapshotRequest {
            source_volume_id: id(volume),
            name: format!("skep-{}-{name}", volume.id),
            parameters: requests::snapshot_parameters(volume),
            secrets: requests::secrets(view, volume)?,
        };
        let taken = self.call(request).await?.snapshot;
        let taken = taken.filter(|snapshot| !snapshot.snapshot_id.is_empty());
        taken.ok_or_else(|| CallError {
            text: "CreateSnapshot: the driver's answer has no snapshot".to_owned(),
            is_final: false,
        })
    }

    /// Deletes a snapshot. If its creation got no response, that request is repeated, so that its id becomes known:
    /// then its deletion is due once more.
    pub(super) async fn delete_snapshot(
        &self,
        view: &View,
        volume: &Volume,
        name: &str,
    ) -> Result<Answer, CallError> {
        if let Some(known) = volume_notes::read(volume, Note::Snapshot(name)) {
            if known.is_empty() {
                return Ok(Answer::Snapshot {
                    name: name.to_owned(),
                    id: self.take(view, volume, name).await?.snapshot_id,
                });
            }
            let request = csi::DeleteSnapshotRequest {
                snapshot_id: known.to_owned(),
                secrets: requests::secrets(view, volume)?,
            };
            self.call(request).await?;
        }
        Ok(Answer::DeletedSnapshot {
            name: name.to_owned(),
        })
    }
}
