//! Reads the free disk space of this host, the state of its interfaces, and whether it forwards packets.

use std::net::IpAddr;
use std::path::Path;

use skep_net::RouteSocket;

use crate::host::SwarmHost;

/// Disk and interface of this host.
#[derive(Debug, Default, Clone)]
pub(crate) struct HostFacts {
    /// `None` if the disk does not report it.
    pub(crate) disk_free_bytes: Option<u64>,
    pub(crate) disk_path: String,
    /// The interface with the address asked for, if one has it.
    pub(crate) interface: Option<String>,
    pub(crate) mtu: u32,
    pub(crate) lacks_forwarding: bool,
}

impl HostFacts {
    pub(crate) fn read(state_dir: &Path, addr: IpAddr) -> Self {
        let root = state_dir.parent().unwrap_or(state_dir);
        let stat = rustix::fs::statvfs(root);
        let (interface, mtu) = interface_with(addr).unzip();
        let forwarding = std::fs::read_to_string("/proc/sys/net/ipv4/ip_forward");
        Self {
            disk_free_bytes: stat.ok().map(|stat| stat.f_bavail * stat.f_frsize),
            disk_path: root.display().to_string(),
            interface,
            mtu: mtu.unwrap_or_default(),
            lacks_forwarding: forwarding.is_ok_and(|it| it.trim() == "0"),
        }
    }
}

/// Name and MTU. Not from `/sys`, which may show another network namespace's.
fn interface_with(addr: IpAddr) -> Option<(String, u32)> {
    let mut route = RouteSocket::open().ok()?;
    let addresses = route.addresses().ok()?;
    let index = addresses.iter().find(|a| a.cidr.addr == addr)?.index;
    let links = route.links().ok()?;
    let link = links.into_iter().find(|link| link.index == index)?;
    Some((link.name, link.mtu))
}

/// The engine's bridges that have containers and are down.
pub(crate) fn down_bridges(host: &dyn SwarmHost) -> Vec<String> {
    let links = RouteSocket::open()
        .ok()
        .and_then(|mut route| route.links().ok());
    let links = links.unwrap_or_default();
    let has_ports = |bridge: u32| links.iter().any(|link| link.master == Some(bridge));
    let own = links
        .iter()
        .filter(|link| host.is_own_interface(&link.name));
    let down = own.filter(|link| !link.is_up && has_ports(link.index));
    down.map(|link| link.name.clone()).collect()
}
