//! The messages of CSI version 1. `cargo xtask proto` generates them from `proto/csi.proto`.

use std::fmt;

include!("generated/csi.rs");

fn has(capabilities: &[RpcCapability], wanted: i32) -> bool {
    let mut rpcs = capabilities.iter().filter_map(|capability| capability.rpc);
    rpcs.any(|rpc| rpc.r#type == wanted)
}

impl ControllerGetCapabilitiesResponse {
    #[must_use]
    pub fn has(&self, rpc: ControllerRpc) -> bool {
        has(&self.capabilities, rpc as i32)
    }
}

impl NodeGetCapabilitiesResponse {
    #[must_use]
    pub fn has(&self, rpc: NodeRpc) -> bool {
        has(&self.capabilities, rpc as i32)
    }
}

/// Messages with secrets show one identifying field only. The generator derives no `Debug` for them.
macro_rules! hide_secrets {
    ($($message:ident.$field:ident)*) => {$(
        impl fmt::Debug for $message {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($message))
                    .field(stringify!($field), &self.$field)
                    .finish_non_exhaustive()
            }
        }
    )*};
}

hide_secrets! {
    CreateVolumeRequest.name
    DeleteVolumeRequest.volume_id
    ControllerPublishVolumeRequest.volume_id
    ControllerUnpublishVolumeRequest.volume_id
    ControllerExpandVolumeRequest.volume_id
    CreateSnapshotRequest.source_volume_id
    DeleteSnapshotRequest.snapshot_id
    NodeStageVolumeRequest.volume_id
    NodePublishVolumeRequest.volume_id
    NodeExpandVolumeRequest.volume_id
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_has_no_secrets() {
        let request = NodeStageVolumeRequest {
            volume_id: "data".into(),
            secrets: [("password".into(), "hidden".into())].into(),
            ..Default::default()
        };
        let expected = r#"NodeStageVolumeRequest { volume_id: "data", .. }"#;
        assert_eq!(format!("{request:?}"), expected);
    }
}
