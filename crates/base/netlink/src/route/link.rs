//! Reads, changes and removes links.

use super::RouteSocket;
use crate::wire::{Attr, Message, Reply};
use crate::{Mac, NetlinkError};

pub(super) const NEWLINK: u16 = 16;
const DELLINK: u16 = 17;
const GETLINK: u16 = 18;
/// `struct ifinfomsg`.
const INFO: usize = 16;
pub(super) const UP: u32 = 1;
// IFLA_*
pub(super) const ADDRESS: u16 = 1;
pub(super) const IFNAME: u16 = 3;
pub(super) const MTU: u16 = 4;
pub(super) const LINK: u16 = 5;
pub(super) const MASTER: u16 = 10;
pub(super) const LINKINFO: u16 = 18;
pub(super) const IFALIAS: u16 = 20;
const STATS64: u16 = 23;
// IFLA_INFO_*
pub(super) const INFO_KIND: u16 = 1;
pub(super) const INFO_DATA: u16 = 2;

/// Counters of one interface, from the side of its namespace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InterfaceStats {
    pub rx_bytes: u64,
    pub rx_packets: u64,
    pub rx_errors: u64,
    pub rx_dropped: u64,
    pub tx_bytes: u64,
    pub tx_packets: u64,
    pub tx_errors: u64,
    pub tx_dropped: u64,
}

/// A link as the kernel has it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    pub index: u32,
    pub name: String,
    /// `bridge`, `veth`, `vxlan`; empty for others.
    pub kind: String,
    pub mac: Option<Mac>,
    pub mtu: u32,
    /// Index of a veth's other end, in its namespace.
    pub peer: Option<u32>,
    /// Bridge it belongs to.
    pub master: Option<u32>,
    pub alias: String,
    /// Administratively up.
    pub is_up: bool,
    pub stats: InterfaceStats,
    /// VNI, for VXLAN devices.
    pub vni: Option<u32>,
}

pub(super) fn info(index: u32, flags: u32, change: u32) -> Vec<u8> {
    let mut out = vec![0; 4];
    out.extend(index.to_ne_bytes());
    out.extend(flags.to_ne_bytes());
    out.extend(change.to_ne_bytes());
    out
}

impl RouteSocket {
    pub fn set_alias(&mut self, name: &str, alias: &str) -> Result<(), NetlinkError> {
        let mut m = Message::new(NEWLINK, 0).fixed(&info(0, 0, 0));
        m.put_str(IFNAME, name);
        m.put(IFALIAS, alias.as_bytes());
        self.request(m)
    }

    pub fn link(&mut self, name: &str) -> Result<Option<Link>, NetlinkError> {
        let mut m = Message::new(GETLINK, 0).fixed(&info(0, 0, 0));
        m.put_str(IFNAME, name);
        match self.socket.get(m) {
            Ok(reply) => Ok(Some(parse(&reply))),
            Err(e) if e.missing() => Ok(None),
            Err(e) => Err(e),
        }
    }

    pub fn links(&mut self) -> Result<Vec<Link>, NetlinkError> {
        let replies = self
            .socket
            .dump(Message::new(GETLINK, 0).fixed(&info(0, 0, 0)))?;
        Ok(replies.iter().map(parse).collect())
    }

    /// Sets a link up or down.
    pub fn set_up(&mut self, index: u32, up: bool) -> Result<(), NetlinkError> {
        let flags = if up { UP } else { 0 };
        self.request(Message::new(NEWLINK, 0).fixed(&info(index, flags, UP)))
    }

    pub fn set_mtu(&mut self, index: u32, mtu: u32) -> Result<(), NetlinkError> {
        let mut m = Message::new(NEWLINK, 0).fixed(&info(index, 0, 0));
        m.put_u32(MTU, mtu);
        self.request(m)
    }

    pub fn set_mac(&mut self, index: u32, mac: Mac) -> Result<(), NetlinkError> {
        let mut m = Message::new(NEWLINK, 0).fixed(&info(index, 0, 0));
        m.put(ADDRESS, &mac.0);
        self.request(m)
    }

    /// Sets a link up without a link-local IPv6 address of its own.
    pub fn set_up_without_ipv6(&mut self, index: u32) -> Result<(), NetlinkError> {
        const AF_SPEC: u16 = 26;
        const ADDR_GEN_MODE: u16 = 8;
        const GEN_NONE: u8 = 1;
        let mut m = Message::new(NEWLINK, 0).fixed(&info(index, 0, 0));
        m.nest(AF_SPEC, |m| {
            m.nest(10, |m| m.put_u8(ADDR_GEN_MODE, GEN_NONE));
        });
        let up = Message::new(NEWLINK, 0).fixed(&info(index, UP, UP));
        // A kernel without IPv6 refuses the first request, and assigns no such address either.
        self.socket.requests(vec![m, up]).pop().unwrap_or(Ok(()))
    }

    /// Removes a link; a missing link is not an error.
    pub fn delete_link(&mut self, name: &str) -> Result<(), NetlinkError> {
        let mut m = Message::new(DELLINK, 0).fixed(&info(0, 0, 0));
        m.put_str(IFNAME, name);
        match self.request(m) {
            Err(e) if e.missing() => Ok(()),
            other => other,
        }
    }
}

pub(super) fn parse(reply: &Reply) -> Link {
    let mut link = Link {
        index: reply.u32_at(4).unwrap_or(0),
        is_up: reply.u32_at(8).unwrap_or(0) & UP != 0,
        ..Link::default()
    };
    for attr in reply.attrs(INFO) {
        match attr.kind {
            IFNAME => link.name = attr.string(),
            ADDRESS => link.mac = attr.value.try_into().ok().map(Mac),
            MTU => link.mtu = attr.u32().unwrap_or(0),
            LINK => link.peer = attr.u32(),
            MASTER => link.master = attr.u32(),
            IFALIAS => link.alias = attr.string(),
            STATS64 => link.stats = parse_stats(&attr),
            LINKINFO => {
                link.kind = attr
                    .nested()
                    .find(INFO_KIND)
                    .map(|a| a.string())
                    .unwrap_or_default();
                if link.kind == "vxlan" {
                    let data = attr.nested().find(INFO_DATA);
                    link.vni = data.and_then(|d| d.nested().find(1)).and_then(|a| a.u32());
                }
            }
            _ => {}
        }
    }
    link
}

fn parse_stats(attr: &Attr<'_>) -> InterfaceStats {
    let at = |i: usize| {
        let bytes = attr
            .value
            .get(i * 8..i * 8 + 8)
            .and_then(|b| b.try_into().ok());
        bytes.map_or(0, u64::from_ne_bytes)
    };
    InterfaceStats {
        rx_packets: at(0),
        tx_packets: at(1),
        rx_bytes: at(2),
        tx_bytes: at(3),
        rx_errors: at(4),
        tx_errors: at(5),
        rx_dropped: at(6),
        tx_dropped: at(7),
    }
}
