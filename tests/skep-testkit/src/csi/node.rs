//! The driver's node service, which bind-mounts a volume's folder at the target path.

use std::path::Path;

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::stat::{Mode, SFlag, makedev, mknod};
use skep_csi::messages as csi;
use tonic::Status;

use super::calls::capabilities;
use super::server::NodeDriver;

fn bind(source: &Path, target: &Path) -> Result<(), Status> {
    std::fs::create_dir_all(target)?;
    let none: Option<&str> = None;
    let bound = mount(Some(source), target, none, MsFlags::MS_BIND, none);
    bound.map_err(|error| Status::internal(format!("bind {}: {error}", target.display())))
}

/// Creates a dummy block device. Major number 240 is reserved for experimental use.
fn make_device(target: &Path) -> Result<(), Status> {
    let created = mknod(target, SFlag::S_IFBLK, Mode::S_IRWXU, makedev(240, 0));
    created.map_err(|error| Status::internal(format!("mknod {}: {error}", target.display())))
}

/// Removes a mount and its folder, or a device, if they exist.
fn unbind(target: &str) -> Result<(), Status> {
    while umount2(target, MntFlags::UMOUNT_NOFOLLOW).is_ok() {}
    match std::fs::remove_file(target).or_else(|_| std::fs::remove_dir(target)) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}

impl NodeDriver {
    pub(super) fn node_info(
        &self,
        _: csi::NodeGetInfoRequest,
    ) -> Result<csi::NodeGetInfoResponse, Status> {
        Ok(csi::NodeGetInfoResponse {
            node_id: self.node.clone(),
            accessible_topology: self.topology(&self.shared.state.lock()),
            ..csi::NodeGetInfoResponse::default()
        })
    }

    pub(super) fn node_capabilities(
        &self,
        _: csi::NodeGetCapabilitiesRequest,
    ) -> Result<csi::NodeGetCapabilitiesResponse, Status> {
        let mut all = vec![csi::NodeRpc::ExpandVolume as i32];
        if !self.shared.state.lock().has_no_staging {
            all.push(csi::NodeRpc::StageUnstageVolume as i32);
        }
        Ok(csi::NodeGetCapabilitiesResponse {
            capabilities: capabilities(&all),
        })
    }

    pub(super) fn stage(&self, request: csi::NodeStageVolumeRequest) -> Result<csi::Done, Status> {
        self.with(
            "NodeStageVolume",
            &request.volume_id,
            |call, state, volume| {
                let has_it = state.traits.never_attaches || volume.attached.contains(&self.node);
                state.expect(has_it, call, "it is not attached to this node");
                state.expect(!state.has_no_staging, call, "this driver stages nothing");
                let has_context = request.publish_context.contains_key("device");
                state.expect(has_context, call, "the publish context is missing");
                volume.staged.insert(self.node.clone());
            },
        )?;
        Ok(csi::Done {})
    }

    pub(super) fn publish(
        &self,
        request: csi::NodePublishVolumeRequest,
    ) -> Result<csi::Done, Status> {
        let is_new = self.with(
            "NodePublishVolume",
            &request.volume_id,
            |call, state, volume| {
                let before = if state.has_no_staging {
                    &volume.attached
                } else {
                    &volume.staged
                };
                state.expect(
                    before.contains(&self.node),
                    call,
                    "it is not staged or attached",
                );
                volume.published.insert(self.node.clone())
            },
        )?;
        if is_new
            && request
                .volume_capability
                .is_some_and(|it| it.block.is_some())
        {
            make_device(Path::new(&request.target_path))?;
        } else if is_new {
            let source = self.shared.folder.join(&request.volume_id);
            bind(&source, Path::new(&request.target_path))?;
        }
        Ok(csi::Done {})
    }

    pub(super) fn expand_mounted(
        &self,
        request: csi::NodeExpandVolumeRequest,
    ) -> Result<csi::NodeExpandVolumeResponse, Status> {
        if self.shared.state.lock().traits.fails_to_expand_on_node {
            return Err(Status::internal("the disk is full"));
        }
        self.with(
            "NodeExpandVolume",
            &request.volume_id,
            |call, state, volume| {
                let has_it =
                    volume.staged.contains(&self.node) || volume.published.contains(&self.node);
                state.expect(has_it, call, "it is not staged");
                let wanted = request.capacity_range.map_or(0, |it| it.required_bytes);
                let is_due = match state.traits.expands_on_node_only {
                    true => wanted > volume.capacity_bytes,
                    false => volume.has_grown && wanted == volume.capacity_bytes,
                };
                state.expect(is_due, call, "it has not grown to that size");
            },
        )?;
        let mebibytes =
            (request.capacity_range.map_or(0, |it| it.required_bytes) + (1 << 20) - 1) >> 20;
        Ok(csi::NodeExpandVolumeResponse {
            capacity_bytes: mebibytes << 20,
        })
    }

    pub(super) fn unpublish(
        &self,
        request: csi::NodeUnpublishVolumeRequest,
    ) -> Result<csi::Done, Status> {
        self.with("NodeUnpublishVolume", &request.volume_id, |_, _, volume| {
            volume.published.remove(&self.node);
        })?;
        unbind(&request.target_path)?;
        Ok(csi::Done {})
    }

    pub(super) fn unstage(
        &self,
        request: csi::NodeUnstageVolumeRequest,
    ) -> Result<csi::Done, Status> {
        self.with(
            "NodeUnstageVolume",
            &request.volume_id,
            |call, state, volume| {
                let is_in_use = volume.published.contains(&self.node);
                state.expect(!is_in_use, call, "it is still published");
                volume.staged.remove(&self.node);
            },
        )?;
        Ok(csi::Done {})
    }
}
