//! The WireGuard tunnel between nodes, which carries encrypted networks, and all traffic of an encrypted swarm. The kernel's
//! WireGuard is used if it exists, otherwise a process. Both outlive the daemon, and nodes of both kinds can talk to each other.
//!
//! ```text
//! container -> bridge -> vxlan          | tunnel device -> WireGuard | UDP -> other node
//! the network's namespace               | the tunnel's               | the host's
//! ```
//! The tunnel device and the sockets of the VXLAN devices are in a namespace of their own, which no other
//! way leads out of. So nothing is sent unencrypted when the tunnel is down, no firewall of
//! the host sees what is in the tunnel, and its rules cost these packets no time.

mod addresses;
mod device;
mod greeting;
mod guest;
mod kernel;
mod key;
pub(crate) mod process;
mod setup;

use std::net::{Ipv6Addr, SocketAddr};
use std::path::PathBuf;

use skep_netlink::route::RouteSocket;
use skep_netlink::{Netns, sysctl};
use skep_objects::encryption::{VXLAN_OVERHEAD, tunnel_ports};

pub use self::addresses::tunnel_address;
pub(crate) use self::addresses::{RELAY_PREFIX_BITS, relay_subnet};
pub use self::greeting::{PortListener, greet};
pub use self::guest::Guest;
use self::kernel::KernelTunnel;
pub(crate) use self::key::NodeKey;
use self::process::{ProcessControl, TunnelProcess};
pub use self::setup::PeerEndpoints;
pub(crate) use self::setup::{TunnelSetup, WantedPeer};
use super::{SwarmSpec, Tunnel};
use crate::error::NetError;
use crate::host_namespace::HostNamespace;

/// WireGuard's part of a packet over IPv4 and over IPv6.
const OVERHEAD_V4: u32 = 60;
const OVERHEAD_V6: u32 = 80;
/// What the tunnel's namespace is pinned to, beside those of containers.
pub(crate) const TUNNEL_PIN: &str = "tunnel";

/// The implementation that encrypts the packets.
enum TunnelDriver {
    Kernel(KernelTunnel),
    Process(TunnelProcess),
}

/// This node's end of the tunnel.
pub(crate) struct WireGuard {
    driver: TunnelDriver,
    swarm: SwarmSpec,
    port: u16,
    interface: String,
    pin: PathBuf,
    /// `None` until it has been applied.
    setup: Option<TunnelSetup>,
    pub netns: Netns,
    /// In the tunnel's namespace. A VXLAN device that is made by it has its socket there.
    pub route: RouteSocket,
}

/// Where a tunnel is to be.
struct TunnelPlace<'a> {
    interface: &'a str,
    /// Of the socket in the host's namespace.
    address: SocketAddr,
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

/// The tunnel's port on a node that has not chosen another.
pub(crate) fn wireguard_port(swarm: &SwarmSpec) -> u16 {
    tunnel_ports(swarm.data_path_port)[0]
}

fn vxlan_port(swarm: &SwarmSpec) -> u16 {
    swarm.data_path_port.wrapping_add(2)
}

/// MTU of the tunnel over a network of this MTU.
fn tunnel_mtu(swarm: &SwarmSpec, underlay: u32) -> u32 {
    let v4 = swarm.data_path_addr.is_ipv4();
    underlay.saturating_sub(if v4 { OVERHEAD_V4 } else { OVERHEAD_V6 })
}

/// Where the VXLAN devices inside the tunnel start. The kernel chooses the source address that belongs to each path.
pub(crate) fn tunnel(swarm: &SwarmSpec, underlay: u32) -> Tunnel {
    let mtu = tunnel_mtu(swarm, underlay).saturating_sub(VXLAN_OVERHEAD);
    Tunnel {
        local: Ipv6Addr::UNSPECIFIED.into(),
        port: vxlan_port(swarm),
        mtu,
        is_encrypted: true,
    }
}

impl WireGuard {
    /// Makes the tunnel device or takes it over, in a namespace that is pinned to this file.
    pub fn open(
        host: &mut HostNamespace,
        control: &ProcessControl,
        key: &NodeKey,
        swarm: &SwarmSpec,
        port: u16,
        pin: PathBuf,
    ) -> Result<WireGuard, NetError> {
        let interface = interface_of(&host.instance);
        let sockets = || RouteSocket::open().map_err(NetError::netlink("open rtnetlink socket"));
        let (netns, mut route) = match Netns::recover(&pin)? {
            Some(netns) => {
                let route = netns.run(sockets)??;
                (netns, route)
            }
            None => Netns::create(&pin, sockets)?,
        };
        // A connection that was opened before the swarm's MTU fell has to find the smaller size by itself.
        netns.run(|| sysctl("ipv4/tcp_mtu_probing", "1"))??;
        let place = TunnelPlace {
            interface: &interface,
            address: SocketAddr::new(swarm.data_path_addr, port),
            netns: &netns,
        };
        let driver = match KernelTunnel::open(&place, key, &mut route, &mut host.route)? {
            Some(tunnel) => TunnelDriver::Kernel(tunnel),
            None => TunnelDriver::Process(TunnelProcess::open(control, &place, key, &host.netns)?),
        };
        Ok(WireGuard {
            driver,
            swarm: swarm.clone(),
            port,
            interface,
            pin,
            setup: None,
            netns,
            route,
        })
    }

    /// Whether it still is this node's tunnel, and works.
    pub fn serves(&self, swarm: &SwarmSpec, port: u16) -> bool {
        self.swarm == *swarm && self.port == port && !self.is_lost()
    }

    /// Whether its process has ended or hangs.
    pub fn is_lost(&self) -> bool {
        matches!(&self.driver, TunnelDriver::Process(process) if process.is_lost())
    }

    /// Sets the device's addresses and its peers. Sessions with peers that remain continue.
    pub fn configure(&mut self, setup: TunnelSetup) -> Result<(), NetError> {
        if self.setup.as_ref() == Some(&setup) {
            return Ok(());
        }
        self.setup = None;
        let failed = NetError::netlink(format!("set up tunnel device {}", self.interface));
        device::configure(&self.interface, &self.swarm, &setup, &mut self.route).map_err(failed)?;
        let forwards = if setup.is_relay { "1" } else { "0" };
        self.netns
            .run(|| sysctl("ipv6/conf/all/forwarding", forwards))??;
        match &mut self.driver {
            TunnelDriver::Kernel(tunnel) => tunnel.set_peers(&setup.peers)?,
            TunnelDriver::Process(process) => process.set_peers(&setup.peers)?,
        }
        self.setup = Some(setup);
        Ok(())
    }

    pub fn is_configured(&self) -> bool {
        self.setup.is_some()
    }

    /// Tries to reach a peer at this endpoint.
    pub fn reconnect(&mut self, address: Ipv6Addr, endpoint: SocketAddr) -> Result<(), NetError> {
        match &mut self.driver {
            TunnelDriver::Kernel(tunnel) => tunnel.reconnect(address, endpoint),
            TunnelDriver::Process(process) => process.reconnect(address, endpoint),
        }
    }

    pub fn endpoints(&mut self) -> Result<PeerEndpoints, NetError> {
        match &mut self.driver {
            TunnelDriver::Kernel(tunnel) => tunnel.endpoints(),
            TunnelDriver::Process(process) => process.endpoints(),
        }
    }

    pub fn close(mut self, control: &ProcessControl) -> Result<(), NetError> {
        control.stop();
        // This frees the port at once; the kernel destroys a namespace asynchronously.
        let removed = remove_device(&self.interface, &mut self.route);
        let unpinned = Netns::unpin(&self.pin);
        NetError::collect([removed, unpinned.map_err(NetError::from)])
    }

    /// The process, which can use two keys at a time. A device of the kernel has only one.
    pub fn process(&self) -> Option<&TunnelProcess> {
        match &self.driver {
            TunnelDriver::Kernel(_) => None,
            TunnelDriver::Process(process) => Some(process),
        }
    }
}

/// Removes the kernel's device of this name, if there is one.
fn remove_device(interface: &str, route: &mut RouteSocket) -> Result<(), NetError> {
    let failed = NetError::netlink(format!("remove tunnel device {interface}"));
    route.delete_link(interface).map_err(failed)
}

fn interface_of(instance: &str) -> String {
    format!("wg-{instance}")
}
