//! The request and response types of each CSI call, and its timeout.

use std::time::Duration;

use crate::messages as m;

/// The timeout for calls to the identity service.
const IDENTITY_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a storage system may take to create, attach or grow a volume. A call that takes longer is retried, and
/// drivers then resume their work.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a node may take to format, check and mount a file system.
const NODE_TIMEOUT: Duration = Duration::from_secs(120);

/// A request type, with its gRPC method and response type.
pub trait Call: prost::Message + 'static {
    type Answer: prost::Message + Default + 'static;
    /// The path in gRPC.
    const PATH: &'static str;
    /// The name in errors.
    const NAME: &'static str;
    const TIMEOUT: Duration;
}

macro_rules! calls {
    ($($service:ident.$name:ident($request:ident) -> $answer:ident within $timeout:ident;)*) => {$(
        impl Call for m::$request {
            type Answer = m::$answer;
            const PATH: &'static str =
                concat!("/csi.v1.", stringify!($service), "/", stringify!($name));
            const NAME: &'static str = stringify!($name);
            const TIMEOUT: Duration = $timeout;
        }
    )*};
}

calls! {
    Identity.GetPluginInfo(GetPluginInfoRequest) -> GetPluginInfoResponse within IDENTITY_TIMEOUT;
    Identity.GetPluginCapabilities(GetPluginCapabilitiesRequest) -> GetPluginCapabilitiesResponse within IDENTITY_TIMEOUT;
    Controller.ControllerGetCapabilities(ControllerGetCapabilitiesRequest) -> ControllerGetCapabilitiesResponse within IDENTITY_TIMEOUT;
    Controller.CreateVolume(CreateVolumeRequest) -> CreateVolumeResponse within CONTROLLER_TIMEOUT;
    Controller.DeleteVolume(DeleteVolumeRequest) -> Done within CONTROLLER_TIMEOUT;
    Controller.ControllerPublishVolume(ControllerPublishVolumeRequest) -> ControllerPublishVolumeResponse within CONTROLLER_TIMEOUT;
    Controller.ControllerUnpublishVolume(ControllerUnpublishVolumeRequest) -> Done within CONTROLLER_TIMEOUT;
    Controller.ControllerExpandVolume(ControllerExpandVolumeRequest) -> ControllerExpandVolumeResponse within CONTROLLER_TIMEOUT;
    Controller.CreateSnapshot(CreateSnapshotRequest) -> CreateSnapshotResponse within CONTROLLER_TIMEOUT;
    Controller.DeleteSnapshot(DeleteSnapshotRequest) -> Done within CONTROLLER_TIMEOUT;
    Node.NodeGetInfo(NodeGetInfoRequest) -> NodeGetInfoResponse within IDENTITY_TIMEOUT;
    Node.NodeGetCapabilities(NodeGetCapabilitiesRequest) -> NodeGetCapabilitiesResponse within IDENTITY_TIMEOUT;
    Node.NodeStageVolume(NodeStageVolumeRequest) -> Done within NODE_TIMEOUT;
    Node.NodeUnstageVolume(NodeUnstageVolumeRequest) -> Done within NODE_TIMEOUT;
    Node.NodePublishVolume(NodePublishVolumeRequest) -> Done within NODE_TIMEOUT;
    Node.NodeUnpublishVolume(NodeUnpublishVolumeRequest) -> Done within NODE_TIMEOUT;
    Node.NodeExpandVolume(NodeExpandVolumeRequest) -> NodeExpandVolumeResponse within NODE_TIMEOUT;
}
