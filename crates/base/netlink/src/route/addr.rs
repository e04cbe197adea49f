//! Addresses of links.

use std::net::{IpAddr, Ipv4Addr};

use super::{RouteSocket, family};
use crate::wire::{Message, flag};
use crate::{Cidr, NetlinkError};

const NEWADDR: u16 = 20;
const DELADDR: u16 = 21;
const GETADDR: u16 = 22;
// IFA_*
const ADDRESS: u16 = 1;
const LOCAL: u16 = 2;
const BROADCAST: u16 = 4;
const FLAGS: u16 = 8;
/// No duplicate address detection: the allocator gave the address to one endpoint only.
const NODAD: u32 = 0x02;
const SCOPE_UNIVERSE: u8 = 0;
const SCOPE_HOST: u8 = 254;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// Link.
    pub index: u32,
    pub cidr: Cidr,
}

fn message(kind: u16, flags: u16, index: u32, cidr: Cidr, scope: u8) -> Message {
    let mut fixed = vec![family(cidr.is_ipv4()), cidr.prefix, 0, scope];
    fixed.extend(index.to_ne_bytes());
    let mut m = Message::new(kind, flags).fixed(&fixed);
    m.put_ip(LOCAL, cidr.addr);
    m.put_ip(ADDRESS, cidr.addr);
    match broadcast(cidr) {
        Some(ip) => m.put_ip(BROADCAST, ip),
        None if !cidr.is_ipv4() => m.put_u32(FLAGS, NODAD),
        None => {}
    }
    m
}

/// The last address of an IPv4 subnet; links between two hosts have none.
fn broadcast(cidr: Cidr) -> Option<IpAddr> {
    let IpAddr::V4(ip) = cidr.addr else {
        return None;
    };
    let hosts = u32::MAX.checked_shr(u32::from(cidr.prefix)).unwrap_or(0);
    (cidr.prefix < 31).then(|| IpAddr::V4(Ipv4Addr::from(u32::from(ip) | hosts)))
}

impl RouteSocket {
    /// Adds an address to a link; it is not an error if the link already has it.
    pub fn add_address(&mut self, index: u32, cidr: Cidr) -> Result<(), NetlinkError> {
        self.add_in_scope(index, cidr, SCOPE_UNIVERSE)?;
        self.kept.add_address(Address { index, cidr });
        Ok(())
    }

    /// Fails if the link has the address.
    pub(super) fn create_address(&mut self, address: &Address) -> Result<(), NetlinkError> {
        let flags = flag::CREATE | flag::EXCL;
        self.request(message(
            NEWADDR,
            flags,
            address.index,
            address.cidr,
            SCOPE_UNIVERSE,
        ))
    }

    /// The same for an IPv4 address that is never the source of packets to other hosts.
    pub fn add_host_scope_address(&mut self, index: u32, cidr: Cidr) -> Result<(), NetlinkError> {
        self.add_in_scope(index, cidr, SCOPE_HOST)
    }

    fn add_in_scope(&mut self, index: u32, cidr: Cidr, scope: u8) -> Result<(), NetlinkError> {
        match self.request(message(
            NEWADDR,
            flag::CREATE | flag::EXCL,
            index,
            cidr,
            scope,
        )) {
            Err(e) if e.exists() => Ok(()),
            other => other,
        }
    }

    /// Removes an address from a link; it is not an error if the link does not have it.
    pub fn delete_address(&mut self, index: u32, cidr: Cidr) -> Result<(), NetlinkError> {
        self.kept.remove_address(&Address { index, cidr });
        match self.request(message(DELADDR, 0, index, cidr, SCOPE_UNIVERSE)) {
            Err(e) if e.missing() => Ok(()),
            other => other,
        }
    }

    pub fn addresses(&mut self) -> Result<Vec<Address>, NetlinkError> {
        let replies = self.socket.dump(Message::new(GETADDR, 0).fixed(&[0; 8]))?;
        let parse = |r: &crate::Reply| {
            let local = r
                .attrs(8)
                .find(LOCAL)
                .or_else(|| r.attrs(8).find(ADDRESS))?;
            let cidr = Cidr::new(local.ip()?, r.u8_at(1)?);
            Some(Address {
                index: r.u32_at(4)?,
                cidr,
            })
        };
        Ok(replies.iter().filter_map(parse).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_address_of_a_subnet_is_for_all() {
        for (cidr, expect) in [
            ("172.17.0.2/16", Some("172.17.255.255")),
            ("10.1.2.130/25", Some("10.1.2.255")),
            ("10.1.2.0/31", None),
            ("10.1.2.3/32", None),
            ("fd00::2/64", None),
        ] {
            let cidr: Cidr = cidr.parse().expect(cidr);
            assert_eq!(broadcast(cidr).map(|ip| ip.to_string()).as_deref(), expect);
        }
    }
}
