//! The tunnel device: its addresses and routes, and the one that the daemon serves itself.

use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};

use skep_netlink::route::{Route, RouteSocket};
use skep_netlink::{Cidr, Netns};
use tokio::runtime::Handle;
use tun_rs::DeviceBuilder;

use super::engine::Engine;
use super::key::network;
use super::{NodeKey, TunnelPlace, address_of, tunnel_mtu};
use crate::error::NetError;
use crate::overlay::SwarmSpec;

/// Gives the device its address, and leads to all others by it.
pub(super) fn set_up(
    interface: &str,
    swarm: &SwarmSpec,
    route: &mut RouteSocket,
) -> Result<(), NetError> {
    let failed = || NetError::netlink(format!("set up tunnel device {interface}"));
    let index = route
        .link(interface)
        .map_err(failed())?
        .map_or(0, |l| l.index);
    route
        .set_mtu(index, tunnel_mtu(swarm, 1500))
        .map_err(failed())?;
    route.set_up_without_ipv6(index).map_err(failed())?;
    let own = Cidr::host(address_of(&swarm.node_id).into());
    route.add_address(index, own).map_err(failed())?;
    let all = Route::on_link(network(), index);
    route.set_route(&all).map_err(failed())
}

/// A device that the daemon itself serves.
pub(super) fn userspace(
    place: &TunnelPlace<'_>,
    runtime: &Handle,
    key: &NodeKey,
    swarm: &SwarmSpec,
    host: &Netns,
) -> Result<Engine, NetError> {
    let failed = |attempt: String| move |source| NetError::Socket { attempt, source };
    let address = SocketAddr::new(swarm.data_path_addr, place.port);
    let interface = place.interface;
    let socket = host.run(|| {
        let socket = std::net::UdpSocket::bind(address);
        let socket = socket.and_then(|socket| socket.set_nonblocking(true).map(|()| socket));
        socket.map_err(failed(format!("bind {address}/udp")))
    })??;
    let device = place
        .netns
        .run(|| device(interface).map_err(failed(format!("create tunnel device {interface}"))))??;
    Engine::start(runtime, key.clone(), device, socket)
        .map_err(failed(format!("serve tunnel device {interface}")))
}

/// The device lives as long as a descriptor of it.
fn device(interface: &str) -> std::io::Result<OwnedFd> {
    let device = DeviceBuilder::new()
        .name(interface)
        .enable(false)
        .build_sync()?;
    let device = device.as_fd().try_clone_to_owned()?;
    set_nonblocking(device.as_fd())?;
    Ok(device)
}

fn set_nonblocking(fd: BorrowedFd<'_>) -> std::io::Result<()> {
    let flags = rustix::fs::fcntl_getfl(fd)?;
    Ok(rustix::fs::fcntl_setfl(
        fd,
        flags | rustix::fs::OFlags::NONBLOCK,
    )?)
}
