//! What a local bridge network is.

use std::net::IpAddr;

use skep_netlink::Cidr;

/// One subnet of a bridge network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BridgeSubnet {
    /// The bridge's own address in the subnet, which is the containers' gateway: `172.17.0.1/16`.
    pub gateway: Cidr,
}

/// The bridge's role in one address family (`gateway_mode_ipv4`, `…_ipv6`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GatewayMode {
    /// A router that masquerades containers and allows only published ports in.
    #[default]
    Nat,
    /// A router that masquerades containers and allows all traffic in.
    NatUnprotected,
    /// A router without address translation. Published ports are reached at the containers' own
    /// addresses.
    Routed,
    /// None: the host has no address on the network.
    Isolated,
}

/// A local bridge network. Docker's driver options map one to one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BridgeSpec {
    pub network_id: String,
    /// Name of the network: reverse DNS answers `<container>.<network>`.
    pub name: String,
    /// Name of the bridge device (`docker0`, `docker_gwbridge`, `br-<12 digits of the id>`).
    pub bridge: String,
    /// Subnets, IPv4 and IPv6.
    pub subnets: Vec<BridgeSubnet>,
    /// `com.docker.network.driver.mtu`; 0 means 1500.
    pub mtu: u32,
    /// `com.docker.network.bridge.enable_icc`.
    pub icc: bool,
    /// `com.docker.network.bridge.enable_ip_masquerade`.
    pub masquerade: bool,
    /// The host's source addresses for NAT (`com.docker.network.host_ipv4`, `…_ipv6`). Without one, the
    /// outgoing interface's address is used.
    pub sources: Vec<IpAddr>,
    /// Interfaces of the host by which published ports are reached at the containers' own addresses.
    pub trusted_interfaces: Vec<String>,
    /// The gateway modes for IPv4 and IPv6.
    pub gateway_modes: [GatewayMode; 2],
    /// No way out of the network and none in.
    pub internal: bool,
    /// If a bridge of this name exists that no daemon created, use it unchanged and keep it when the
    /// network is removed.
    pub take_over: bool,
}

impl BridgeSpec {
    /// A network with Docker's defaults.
    pub fn new(network_id: impl Into<String>, bridge: impl Into<String>) -> Self {
        let network_id = network_id.into();
        Self {
            name: network_id.clone(),
            network_id,
            bridge: bridge.into(),
            subnets: Vec::new(),
            mtu: 0,
            icc: true,
            masquerade: true,
            sources: Vec::new(),
            trusted_interfaces: Vec::new(),
            gateway_modes: [GatewayMode::Nat; 2],
            internal: false,
            take_over: false,
        }
    }

    /// The gateway mode of one address family.
    pub fn gateway_mode(&self, v4: bool) -> GatewayMode {
        self.gateway_modes[usize::from(!v4)]
    }

    /// The source address for NAT in one family, if configured.
    pub fn source(&self, v4: bool) -> Option<IpAddr> {
        self.sources.iter().copied().find(|ip| ip.is_ipv4() == v4)
    }

    /// The device's MTU.
    pub fn effective_mtu(&self) -> u32 {
        if self.mtu == 0 { 1500 } else { self.mtu }
    }
}

/// A bridge as it is found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingBridge {
    /// Made by this daemon.
    pub is_own: bool,
    /// Its addresses but for link-local ones.
    pub addresses: Vec<Cidr>,
    pub link_local: Vec<Cidr>,
    /// No daemon has marked it, and nothing is attached to it.
    pub is_unused: bool,
    /// Ids of this daemon's attached endpoints. This includes removed containers, because the kernel deletes
    /// the ports of removed namespaces asynchronously.
    pub endpoints: Vec<String>,
}
