//! Local bridge networks: `docker0`, `docker_gwbridge` and those that users make.

pub(crate) mod device;
mod existing;
mod spec;

pub(crate) use existing::existing_bridge;
pub use spec::{BridgeSpec, BridgeSubnet, ExistingBridge, GatewayMode};

/// A local bridge network in the kernel.
#[derive(Debug)]
pub(crate) struct Bridge {
    pub spec: BridgeSpec,
    pub index: u32,
    /// Whether bridged frames pass the firewall (br_netfilter): it keeps containers apart where ICC is off,
    /// and a connection that is translated back into the bridge is bridged, not routed.
    pub is_filtered: bool,
}
