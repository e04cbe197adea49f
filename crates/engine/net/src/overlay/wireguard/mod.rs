//! The WireGuard tunnels between nodes that carry encrypted networks. The kernel's WireGuard is used if
//! it exists, otherwise an implementation in userspace. Nodes of both kinds can talk to each other.
//!
//! ```text
//! container -> bridge -> vxlan          | tunnel device -> WireGuard | UDP (data path + 1) -> other node
//! the network's namespace               | the tunnel's               | the host's
//! ```
//! The tunnel device and the sockets of the VXLAN devices are in a namespace of their own, which no other
//! way leads out of. So nothing is sent unencrypted when the tunnel or the daemon is down, no firewall of
//! the host sees what is in the tunnel, and its rules cost these packets no time.

mod batch;
mod device;
mod engine;
mod kernel;
mod key;
mod peer;
mod peers;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use skep_netlink::Netns;
use skep_netlink::nft::{Family, NftSocket, Table, Transaction};
use skep_netlink::route::RouteSocket;
use tokio::runtime::Handle;

use self::device::{set_up, userspace};
use self::engine::Engine;
use self::kernel::KernelTunnel;
pub(crate) use self::key::{NodeKey, address_of};
use super::{SwarmSpec, Tunnel};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;

/// WireGuard's part of a packet over IPv4 and over IPv6, and VXLAN's over the tunnel's IPv6.
const OVERHEAD_V4: u32 = 60;
const OVERHEAD_V6: u32 = 80;
const VXLAN_OVERHEAD: u32 = 70;
/// What the tunnel's namespace is pinned to, beside those of containers.
pub(crate) const TUNNEL_PIN: &str = "tunnel";

/// The implementation that encrypts the packets.
enum TunnelDriver {
    Kernel(KernelTunnel),
    Userspace(Engine),
}

/// Another node at the other end of the tunnel.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TunnelNode {
    pub public_key: [u8; 32],
    /// In the tunnel.
    pub address: Ipv6Addr,
    pub data_path_addr: IpAddr,
}

/// Other nodes by their ids.
pub(crate) type TunnelNodes = BTreeMap<String, TunnelNode>;

/// This node's end of the tunnel.
pub(crate) struct WireGuard {
    driver: TunnelDriver,
    swarm: SwarmSpec,
    interface: String,
    pin: PathBuf,
    /// In the tunnel's namespace. A VXLAN device that is made by it has its socket there.
    pub route: RouteSocket,
}

/// Where a tunnel is to be.
struct TunnelPlace<'a> {
    interface: &'a str,
    /// Of the socket in the host's namespace.
    port: u16,
    /// Of the device.
    netns: &'a Netns,
}

impl std::fmt::Debug for WireGuard {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WireGuard")
            .field("interface", &self.interface)
            .finish_non_exhaustive()
    }
}

fn wireguard_port(swarm: &SwarmSpec) -> u16 {
    swarm.data_path_port.wrapping_add(1)
}

fn vxlan_port(swarm: &SwarmSpec) -> u16 {
    swarm.data_path_port.wrapping_add(2)
}

/// MTU of the tunnel over a network of this MTU.
fn tunnel_mtu(swarm: &SwarmSpec, underlay: u32) -> u32 {
    let v4 = swarm.data_path_addr.is_ipv4();
    underlay.saturating_sub(if v4 { OVERHEAD_V4 } else { OVERHEAD_V6 })
}

/// Where an encrypted network's VXLAN tunnels start.
pub(crate) fn tunnel(swarm: &SwarmSpec, underlay: u32) -> Tunnel {
    let mtu = tunnel_mtu(swarm, underlay).saturating_sub(VXLAN_OVERHEAD);
    Tunnel {
        local: address_of(&swarm.node_id).into(),
        port: vxlan_port(swarm),
        mtu,
        is_encrypted: true,
    }
}

/// Removes the rules by which earlier versions kept encrypted networks out of the host's other
/// interfaces, once no encrypted network is in the kernel any more.
pub(crate) fn remove_old_rules(instance: &str, nft: &mut NftSocket) -> Result<(), NetError> {
    let mut tx = Transaction::new();
    for family in [Family::Ip, Family::Ip6] {
        tx.remove_table(&Table::new(family, format!("skep-{instance}-wg")));
    }
    nft.commit(tx)
        .map_err(NetError::netlink("remove old rules of encrypted networks"))
}

impl WireGuard {
    /// Makes the tunnel device and serves it, in a namespace that is pinned to this file.
    pub fn open(
        host: &mut HostNamespace,
        runtime: &Handle,
        key: &NodeKey,
        swarm: &SwarmSpec,
        pin: PathBuf,
    ) -> Result<WireGuard, NetError> {
        let interface = interface_of(&host.instance);
        // Earlier versions had the tunnel in the host's namespace.
        remove_device(&interface, &mut host.route)?;
        let sockets = || RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"));
        let (netns, mut route) = match Netns::recover(&pin)? {
            Some(netns) => {
                let route = netns.run(sockets)??;
                (netns, route)
            }
            None => Netns::create(&pin, sockets)?,
        };
        let place = TunnelPlace {
            interface: &interface,
            port: wireguard_port(swarm),
            netns: &netns,
        };
        let driver = match KernelTunnel::open(&place, key, &mut route, &mut host.route)? {
            Some(tunnel) => TunnelDriver::Kernel(tunnel),
            None => TunnelDriver::Userspace(userspace(&place, runtime, key, swarm, &host.netns)?),
        };
        set_up(&interface, swarm, &mut route)?;
        Ok(WireGuard {
            driver,
            swarm: swarm.clone(),
            interface,
            pin,
            route,
        })
    }

    /// Whether it still is this node's tunnel.
    pub fn serves(&self, swarm: &SwarmSpec) -> bool {
        self.swarm == *swarm
    }

    /// Exchanges packets with these nodes.
    pub fn set_peers(&mut self, nodes: &TunnelNodes) -> Result<(), NetError> {
        let port = wireguard_port(&self.swarm);
        let peer = |node: &TunnelNode| {
            let endpoint = SocketAddr::new(node.data_path_addr, port);
            (node.address, (node.public_key, endpoint))
        };
        let wanted = nodes.values().map(peer).collect();
        match &mut self.driver {
            TunnelDriver::Kernel(tunnel) => tunnel.set_peers(wanted),
            TunnelDriver::Userspace(engine) => {
                engine.set_peers(&wanted);
                Ok(())
            }
        }
    }

    pub fn close(mut self) -> Result<(), NetError> {
        let removed = match self.driver {
            // Its device goes with it.
            TunnelDriver::Userspace(_) => Ok(()),
            // This frees the port at once; the kernel destroys a namespace asynchronously.
            TunnelDriver::Kernel(_) => remove_device(&self.interface, &mut self.route),
        };
        let unpinned = Netns::unpin(&self.pin);
        NetError::collect([removed, unpinned.map_err(NetError::from)])
    }

    /// Whether the key can be replaced while packets pass. A device of the kernel has only one.
    pub fn can_rotate_key(&self) -> bool {
        matches!(self.driver, TunnelDriver::Userspace(_))
    }

    /// Begins to use a key. Nodes that do not know it yet keep using the earlier keys until those are retired.
    pub fn add_key(&self, key: NodeKey) {
        if let TunnelDriver::Userspace(engine) = &self.driver {
            engine.add_key(key);
        }
    }

    /// Refuses all keys of this node before the newest.
    pub fn retire_keys(&self) {
        if let TunnelDriver::Userspace(engine) = &self.driver {
            engine.retire_keys();
        }
    }
}

/// Removes the kernel's device of this name, if there is one.
fn remove_device(interface: &str, route: &mut RouteSocket) -> Result<(), NetError> {
    let failed = NetError::netlink(format!("remove tunnel device {interface}"));
    route.delete_link(interface).map_err(failed)
}

/// Removes what earlier runs and versions left in the host's namespace.
pub(crate) fn sweep(host: &mut HostNamespace) -> Result<(), NetError> {
    let interface = interface_of(&host.instance);
    NetError::collect([
        remove_device(&interface, &mut host.route),
        remove_old_rules(&host.instance, &mut host.nft),
    ])
}

fn interface_of(instance: &str) -> String {
    format!("wg-{instance}")
}
