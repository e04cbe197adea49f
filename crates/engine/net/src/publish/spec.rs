//! What a published port is.

use std::net::IpAddr;

use skep_netlink::Protocol;

/// One `--publish` of a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortMapping {
    pub protocol: Protocol,
    /// Address on the host; `None` is every address of both families that the container has.
    pub host_ip: Option<IpAddr>,
    /// First host port that will do; 0 takes one of the ephemeral range.
    pub host_port: u16,
    /// Last host port that will do (`--publish 8000-8010:80` takes the first free one); not above
    /// `host_port` means exactly `host_port`.
    pub host_port_end: u16,
    /// The container's addresses, one a family.
    pub container_ips: Vec<IpAddr>,
    /// Serve what the kernel cannot translate: a family of the host's that the container has not,
    /// and `::1`.
    pub relay: bool,
    /// Port in the container.
    pub container_port: u16,
}

/// A port that is now published: one for each address family.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedPort {
    pub protocol: Protocol,
    /// `0.0.0.0`, `::` or the address asked for.
    pub host_ip: IpAddr,
    /// The port on the host.
    pub host_port: u16,
    pub container_ip: IpAddr,
    /// Port in the container.
    pub container_port: u16,
}

impl PublishedPort {
    /// Whether the kernel can lead packets to the container.
    pub(crate) fn is_translatable(&self) -> bool {
        self.host_ip.is_ipv4() == self.container_ip.is_ipv4() && !is_v6_loopback(self.host_ip)
    }
}

fn is_v6_loopback(ip: IpAddr) -> bool {
    ip.is_ipv6() && ip.is_loopback()
}
