//! Makes links: bridges, veth pairs, VXLAN devices and others.

use std::os::fd::BorrowedFd;

use super::RouteSocket;
use super::link::{ADDRESS, IFALIAS, IFNAME, LINK, LINKINFO, MASTER, MTU, NEWLINK, UP, info};
use super::link_kind::{LinkKind, NET_NS_FD, put_kind, put_one_queue, raw_fd};
use crate::wire::{Message, flag};
use crate::{Mac, NetlinkError};

// IFLA_INFO_*
const INFO_SLAVE_DATA: u16 = 5;
const INFO_SLAVE_KIND: u16 = 4;
// IFLA_BRPORT_*
const PORT_HAIRPIN: u16 = 4;
const PORT_LEARNING: u16 = 8;
const PORT_FLUSH: u16 = 24;
const PORT_ISOLATED: u16 = 33;

#[derive(Debug)]
pub struct NewLink<'a> {
    pub name: &'a str,
    pub kind: LinkKind<'a>,
    /// Its MTU; both ends of a veth pair get it.
    pub mtu: Option<u32>,
    pub mac: Option<Mac>,
    /// Index of the bridge it joins.
    pub master: Option<u32>,
    /// Set up at once.
    pub up: bool,
    /// The namespace it is made in; a VXLAN device's UDP socket stays in the socket's own.
    pub netns: Option<BorrowedFd<'a>>,
    /// The alias, by which an owner recognises its links.
    pub alias: Option<&'a str>,
    /// How the bridge that it joins treats it.
    pub port: BridgePort,
}

/// How a bridge treats a port.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BridgePort {
    /// The port cannot exchange frames with other isolated ports.
    pub isolated: bool,
    /// Hairpin mode: a frame may leave by the port that it came in on.
    pub hairpin: bool,
}

impl<'a> NewLink<'a> {
    /// A link that is down, with the kernel's defaults.
    pub fn new(name: &'a str, kind: LinkKind<'a>) -> Self {
        Self {
            name,
            kind,
            mtu: None,
            mac: None,
            master: None,
            up: false,
            netns: None,
            alias: None,
            port: BridgePort::default(),
        }
    }

    /// A second request with what the kernel ignores when it makes a link.
    fn follow_up(&self) -> Option<Message> {
        let alias = self.alias.filter(|_| self.netns.is_none());
        if alias.is_none() && self.port == BridgePort::default() {
            return None;
        }
        let mut m = Message::new(NEWLINK, 0).fixed(&info(0, 0, 0));
        m.put_str(IFNAME, self.name);
        if let Some(alias) = alias {
            m.put(IFALIAS, alias.as_bytes());
        }
        if self.port != BridgePort::default() {
            m.nest(LINKINFO, |m| {
                m.put_str(INFO_SLAVE_KIND, "bridge");
                m.nest(INFO_SLAVE_DATA, |m| {
                    m.put_u8(PORT_HAIRPIN, u8::from(self.port.hairpin));
                    m.put_u8(PORT_ISOLATED, u8::from(self.port.isolated));
                });
            });
        }
        Some(m)
    }
}

impl RouteSocket {
    /// Sets whether a bridge learns hardware addresses from the frames of this port. It forgets them when that ends.
    pub fn set_port_learning(&mut self, port: u32, learns: bool) -> Result<(), NetlinkError> {
        let mut m = Message::new(NEWLINK, 0).fixed(&info(port, 0, 0));
        m.nest(LINKINFO, |m| {
            m.put_str(INFO_SLAVE_KIND, "bridge");
            m.nest(INFO_SLAVE_DATA, |m| {
                m.put_u8(PORT_LEARNING, u8::from(learns));
                if !learns {
                    m.put(PORT_FLUSH, &[]);
                }
            });
        });
        self.request(m)
    }

    /// Makes a link; the kernel answers `EEXIST` if the name is taken.
    pub fn create_link(&mut self, new: &NewLink<'_>) -> Result<(), NetlinkError> {
        let up = if new.up { UP } else { 0 };
        let mut m = Message::new(NEWLINK, flag::CREATE | flag::EXCL).fixed(&info(0, up, up));
        m.put_str(IFNAME, new.name);
        if let Some(mtu) = new.mtu {
            m.put_u32(MTU, mtu);
        }
        if let Some(mac) = new.mac {
            m.put(ADDRESS, &mac.0);
        }
        if let LinkKind::Macvlan { parent, .. }
        | LinkKind::Ipvlan { parent, .. }
        | LinkKind::Vlan { parent, .. } = &new.kind
        {
            m.put_u32(LINK, *parent);
        }
        if let LinkKind::Veth { .. } = new.kind {
            put_one_queue(&mut m);
        }
        if let Some(master) = new.master {
            m.put_u32(MASTER, master);
        }
        if let Some(netns) = new.netns {
            m.put_u32(NET_NS_FD, raw_fd(netns));
        }
        m.nest(LINKINFO, |m| put_kind(m, &new.kind, new.mtu));
        let module = new.kind.module();
        self.request(m)
            .map_err(|error| match error.is_unknown_kind() {
                true => NetlinkError::NoModule { module },
                false => error,
            })?;
        // Not in the same datagram: a link that has this name already is not ours.
        new.follow_up()
            .map_or(Ok(()), |request| self.request(request))
    }

    /// Creates a link that already has its alias when it gets its name; until then it is called `unmarked`.
    pub fn create_marked(
        &mut self,
        new: NewLink<'_>,
        unmarked: &str,
        alias: &str,
    ) -> Result<(), NetlinkError> {
        if self.link(unmarked)?.is_some() {
            self.delete_link(unmarked)?;
        }
        let name = new.name;
        self.create_link(&NewLink {
            name: unmarked,
            ..new
        })?;
        self.rename_marked(unmarked, name, alias).inspect_err(|_| {
            // The first error is the one to report; the next creation or sweep tries this again.
            let _ = self.delete_link(unmarked);
        })
    }

    /// Moves a link to another namespace, where it is down and has no addresses.
    pub fn move_link(&mut self, name: &str, netns: BorrowedFd<'_>) -> Result<(), NetlinkError> {
        let mut m = Message::new(NEWLINK, 0).fixed(&info(0, 0, 0));
        m.put_str(IFNAME, name);
        m.put_u32(NET_NS_FD, raw_fd(netns));
        self.request(m)
    }

    /// Gives a link its name and its alias in one step.
    pub fn rename_marked(
        &mut self,
        from: &str,
        name: &str,
        alias: &str,
    ) -> Result<(), NetlinkError> {
        let index = self.link(from)?.unwrap_or_default().index;
        let mut m = Message::new(NEWLINK, 0).fixed(&info(index, 0, 0));
        m.put_str(IFNAME, name);
        m.put(IFALIAS, alias.as_bytes());
        self.request(m)
    }
}
