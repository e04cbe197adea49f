//! The kinds of links, and the attributes that request each.

use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd};

use super::link::{ADDRESS, IFNAME, INFO_DATA, INFO_KIND, MTU, info};
use crate::Mac;
use crate::wire::Message;

// IFLA_*
pub(super) const NET_NS_FD: u16 = 28;
const TX_QUEUES: u16 = 31;
const RX_QUEUES: u16 = 32;

pub(super) fn raw_fd(fd: BorrowedFd<'_>) -> u32 {
    fd.as_raw_fd().cast_unsigned()
}

const VETH_PEER: u16 = 1;
const MACVLAN_MODE: u16 = 1;
const IPVLAN_MODE: u16 = 1;
const IPVLAN_FLAGS: u16 = 2;
const VLAN_ID: u16 = 1;

// IFLA_BR_*
const BR_FORWARD_DELAY: u16 = 1;
const BR_STP: u16 = 5;
const BR_SNOOPING: u16 = 23;

/// A VXLAN device's parameters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Vxlan {
    /// Network identifier.
    pub vni: u32,
    /// UDP port.
    pub port: u16,
    /// Own outer address.
    pub local: IpAddr,
}

#[derive(Debug)]
pub enum LinkKind<'a> {
    /// A bridge without spanning tree.
    Bridge,
    /// A VXLAN device that learns nothing and answers ARP and ND from its neighbour table.
    Vxlan(Vxlan),
    /// WireGuard in the kernel; its UDP socket is in the namespace that it is made from.
    WireGuard,
    /// A macvlan interface on a parent interface.
    Macvlan {
        /// Index of the parent interface.
        parent: u32,
        /// `MACVLAN_MODE_…`.
        mode: u32,
    },
    /// An ipvlan interface on a parent interface, with the parent's hardware address.
    Ipvlan {
        /// Index of the parent interface.
        parent: u32,
        /// `IPVLAN_MODE_…`.
        mode: u16,
        /// `IPVLAN_F_…`.
        flags: u16,
    },
    Vlan {
        /// Index of the parent interface.
        parent: u32,
        id: u16,
    },
    /// A dummy interface.
    Dummy,
    /// An interface that drops all packets which no rule redirects. Without rules it leads nowhere.
    Ifb,
    /// A veth pair; the other end with its name, address, MTU and namespace.
    Veth {
        /// Name of the other end.
        peer: String,
        peer_mac: Option<Mac>,
        /// The namespace it is made in.
        peer_netns: Option<BorrowedFd<'a>>,
    },
}

impl LinkKind<'_> {
    /// The kernel's name for the kind.
    fn name(&self) -> &'static str {
        match self {
            LinkKind::Bridge => "bridge",
            LinkKind::Vxlan(_) => "vxlan",
            LinkKind::WireGuard => "wireguard",
            LinkKind::Macvlan { .. } => "macvlan",
            LinkKind::Ipvlan { .. } => "ipvlan",
            LinkKind::Vlan { .. } => "vlan",
            LinkKind::Dummy => "dummy",
            LinkKind::Ifb => "ifb",
            LinkKind::Veth { .. } => "veth",
        }
    }

    /// The kernel's module that has the kind.
    pub(super) fn module(&self) -> &'static str {
        match self {
            LinkKind::Vlan { .. } => "8021q",
            _ => self.name(),
        }
    }
}

/// One queue each way, where the kernel makes one for every processor. A veth needs several for XDP alone, and each
/// costs every container time and files in `/sys`.
pub(super) fn put_one_queue(m: &mut Message) {
    m.put_u32(TX_QUEUES, 1);
    m.put_u32(RX_QUEUES, 1);
}

pub(super) fn put_kind(m: &mut Message, kind: &LinkKind<'_>, mtu: Option<u32>) {
    m.put_str(INFO_KIND, kind.name());
    match kind {
        LinkKind::Bridge => {
            m.nest(INFO_DATA, |m| {
                m.put_u32(BR_FORWARD_DELAY, 0);
                m.put_u32(BR_STP, 0);
                m.put_u8(BR_SNOOPING, 0);
            });
        }
        LinkKind::Macvlan { mode, .. } => {
            m.nest(INFO_DATA, |m| m.put_u32(MACVLAN_MODE, *mode));
        }
        LinkKind::Ipvlan { mode, flags, .. } => {
            m.nest(INFO_DATA, |m| {
                m.put(IPVLAN_MODE, &mode.to_ne_bytes());
                m.put(IPVLAN_FLAGS, &flags.to_ne_bytes());
            });
        }
        LinkKind::Vlan { id, .. } => {
            m.nest(INFO_DATA, |m| m.put(VLAN_ID, &id.to_ne_bytes()));
        }
        LinkKind::WireGuard | LinkKind::Dummy | LinkKind::Ifb => {}
        LinkKind::Vxlan(vxlan) => {
            m.nest(INFO_DATA, |m| put_vxlan(m, vxlan));
        }
        LinkKind::Veth {
            peer,
            peer_mac,
            peer_netns,
        } => {
            m.nest(INFO_DATA, |m| {
                m.nest(VETH_PEER, |m| {
                    m.raw(&info(0, 0, 0));
                    m.put_str(IFNAME, peer);
                    put_one_queue(m);
                    if let Some(mtu) = mtu {
                        m.put_u32(MTU, mtu);
                    }
                    if let Some(mac) = peer_mac {
                        m.put(ADDRESS, &mac.0);
                    }
                    if let Some(netns) = peer_netns {
                        m.put_u32(NET_NS_FD, raw_fd(*netns));
                    }
                });
            });
        }
    }
}

// IFLA_VXLAN_*
fn put_vxlan(m: &mut Message, vxlan: &Vxlan) {
    m.put_u32(1, vxlan.vni);
    match vxlan.local {
        IpAddr::V4(_) => m.put_ip(4, vxlan.local),
        IpAddr::V6(_) => m.put_ip(17, vxlan.local),
    }
    m.put_u8(7, 0); // learning
    m.put_u8(11, 1); // proxy
    m.put_u16_be(15, vxlan.port);
    // UDP checksums over IPv4. The frames inside have their own, and RFC 7348 wants none.
    m.put_u8(18, 0);
}
