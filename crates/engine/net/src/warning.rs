//! Warnings about features that work only partially.

use std::fmt;

/// A limitation that users should know of, for the log and for `docker info`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Warning {
    /// The data path port is in use by something else in this namespace: no traffic between hosts.
    DataPathPortTaken {
        /// The UDP port.
        port: u16,
    },
    /// The kernel has no VXLAN: no traffic between hosts.
    VxlanUnavailable { reason: String },
    /// Another VXLAN device in this namespace has the same number: this network does not cross hosts.
    VniTaken {
        /// The network.
        network_id: String,
        /// The VXLAN number.
        vni: u32,
    },
    /// The network is encrypted and this node has no WireGuard yet: it does not cross hosts.
    EncryptionUnavailable {
        /// The network.
        network_id: String,
        reason: String,
    },
    /// The network is encrypted, and dockerd nodes are on it, whose encryption this node cannot use.
    IpsecUnavailable {
        /// The network.
        network_id: String,
        reason: String,
    },
    /// Another program drops forwarded packets by policy, and its rules could not be complemented.
    ForwardDropped {
        /// Table and chain with the policy.
        chain: String,
    },
    /// A published ingress port is bound by another process on this host.
    IngressPortBusy {
        /// `tcp/8080`.
        port: String,
    },
    /// A task's set of UDP flows through the mesh was full in the last hour.
    UdpFlowsFull { container_id: String },
    /// A load balancer's set of clients and their tasks was full in the last hour.
    AddressPairsFull { network_id: String },
    /// Routing rules or routes were gone in the last hour.
    RoutingRestored { what: Vec<String> },
    /// They are gone, and cannot be added again.
    RoutingLost { what: Vec<String> },
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Warning::DataPathPortTaken { port } => write!(
                f,
                "data path port {port}/udp is in use on this host: containers do not reach those on other hosts"
            ),
            Warning::VxlanUnavailable { reason } => {
                write!(f, "containers do not reach those on other hosts: {reason}")
            }
            Warning::VniTaken { network_id, vni } => write!(
                f,
                "VXLAN {vni} is in use by another daemon on this host: network {network_id} does not reach other hosts"
            ),
            Warning::EncryptionUnavailable { network_id, reason } => write!(
                f,
                "encrypted network {network_id} does not reach other hosts: {reason}"
            ),
            Warning::IpsecUnavailable { network_id, reason } => write!(
                f,
                "encrypted network {network_id} does not reach dockerd nodes: {reason}"
            ),
            Warning::ForwardDropped { chain } => {
                write!(
                    f,
                    "{chain} drops forwarded packets: published ports may not be reachable"
                )
            }
            Warning::IngressPortBusy { port } => write!(
                f,
                "ingress port {port} is also bound by a process on this host, which the routing mesh shadows"
            ),
            Warning::UdpFlowsFull { container_id } => write!(
                f,
                "the UDP flow table of container {container_id} was full in the last hour: new clients of its published ports may get no answer until its service has more replicas"
            ),
            Warning::RoutingRestored { what } => write!(
                f,
                "another program removed routing that skep needs in the last hour, and skep has restored it: {}",
                what.join(", ")
            ),
            Warning::RoutingLost { what } => write!(
                f,
                "routing that skep needs is gone and cannot be restored, so services may be unreachable: {}",
                what.join(", ")
            ),
            Warning::AddressPairsFull { network_id } => write!(
                f,
                "the load balancer table of network {network_id} was full in the last hour: new containers on this node may not reach virtual IPs"
            ),
        }
    }
}
