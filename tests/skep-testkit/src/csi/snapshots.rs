//! Snapshots and clones: copies of a volume's files.

use std::path::Path;

use skep_csi::messages as csi;
use tonic::Status;

use super::server::NodeDriver;

pub(super) fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for file in std::fs::read_dir(from)? {
        let file = file?;
        std::fs::copy(file.path(), to.join(file.file_name()))?;
    }
    Ok(())
}

impl NodeDriver {
    pub(super) fn snapshot(
        &self,
        request: csi::CreateSnapshotRequest,
    ) -> Result<csi::CreateSnapshotResponse, Status> {
        let pool = request.parameters.get("pool").map_or("", String::as_str);
        let (source, id) = (
            request.source_volume_id,
            format!("{pool}@snapshot-{}", request.name),
        );
        let is_new = self.with("CreateSnapshot", &source, |_, state, volume| {
            state
                .snapshots
                .insert(id.clone(), volume.home.clone())
                .is_none()
        })?;
        if is_new {
            let folder = &self.shared.folder;
            copy_files(&folder.join(source), &folder.join(&id))?;
        }
        Ok(csi::CreateSnapshotResponse {
            snapshot: Some(csi::Snapshot {
                snapshot_id: id,
                ready_to_use: true,
            }),
        })
    }

    pub(super) fn delete_snapshot(
        &self,
        request: csi::DeleteSnapshotRequest,
    ) -> Result<csi::Done, Status> {
        if self
            .shared
            .state
            .lock()
            .snapshots
            .remove(&request.snapshot_id)
            .is_some()
        {
            std::fs::remove_dir_all(self.shared.folder.join(request.snapshot_id))?;
        }
        Ok(csi::Done {})
    }
}
