//! Connection tracking: finds tracked connections, and deletes them.

use std::net::IpAddr;

use super::NetlinkError;
use super::nft::NftSocket;
use super::wire::{Attr, Message, Reply};

const SUBSYSTEM: u16 = 1 << 8;
const GET: u16 = SUBSYSTEM | 1;
const DELETE: u16 = SUBSYSTEM | 2;
// CTA_*
const TUPLE_ORIG: u16 = 1;
const TUPLE_REPLY: u16 = 2;
const STATUS: u16 = 3;
/// `IPS_SEEN_REPLY`.
const SEEN_REPLY: u32 = 1 << 1;
const TUPLE_IP: u16 = 1;
const TUPLE_PROTO: u16 = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flow {
    pub protocol: u8,
    pub source: IpAddr,
    /// The destination address, before translation.
    pub destination: IpAddr,
    /// The destination port, before translation.
    pub destination_port: u16,
    pub reply_source: IpAddr,
    /// The destination of replies: the initiator of the connection, before or after translation.
    pub reply_destination: IpAddr,
    /// Whether a reply was ever seen.
    pub answered: bool,
    /// The reply tuple as the kernel wrote it, which identifies the connection. The original tuple does not:
    /// once the connection has ended, its client may reuse the port for one that leads to another backend.
    reply_tuple: Vec<u8>,
    v4: bool,
}

/// UDP's protocol number.
pub const UDP: u8 = 17;

fn family(v4: bool) -> u8 {
    if v4 { 2 } else { 10 }
}

impl NftSocket {
    /// How many connections are tracked in the namespace.
    pub fn flow_count(&mut self) -> Result<u32, NetlinkError> {
        const GET_STATS: u16 = SUBSYSTEM | 5;
        const GLOBAL_ENTRIES: u16 = 1;
        let reply = self.socket.get(Message::new(GET_STATS, 0).fixed(&[0; 4]))?;
        let entries = reply.attrs(4).find(GLOBAL_ENTRIES);
        entries
            .and_then(|a| a.u32_be())
            .ok_or(NetlinkError::Malformed)
    }

    /// All tracked connections of a family.
    pub fn flows(&mut self, v4: bool) -> Result<Vec<Flow>, NetlinkError> {
        let m = Message::new(GET, 0).fixed(&[family(v4), 0, 0, 0]);
        Ok(self
            .socket
            .dump(m)?
            .iter()
            .filter_map(|r| parse(r, v4))
            .collect())
    }

    /// Deletes connections; those that ended meanwhile are not an error.
    pub fn delete_flows(&mut self, flows: &[Flow]) -> Result<(), NetlinkError> {
        let messages = flows.iter().map(|flow| {
            let mut m = Message::new(DELETE, 0).fixed(&[family(flow.v4), 0, 0, 0]);
            m.nest(TUPLE_REPLY, |m| m.raw(&flow.reply_tuple));
            m
        });
        let mut verdicts = self.socket.requests(messages.collect()).into_iter();
        let failed = |r: &Result<(), NetlinkError>| matches!(r, Err(e) if !e.missing());
        verdicts.find(failed).unwrap_or(Ok(()))
    }
}

fn addresses(tuple: &Attr<'_>) -> Option<(IpAddr, IpAddr)> {
    let mut ips = tuple
        .nested()
        .find(TUPLE_IP)?
        .nested()
        .filter_map(|a| a.ip());
    Some((ips.next()?, ips.next()?))
}

pub(super) fn parse(reply: &Reply, v4: bool) -> Option<Flow> {
    let orig = reply.attrs(4).find(TUPLE_ORIG)?;
    let back = reply.attrs(4).find(TUPLE_REPLY)?;
    let (source, destination) = addresses(&orig)?;
    let (reply_source, reply_destination) = addresses(&back)?;
    let status = reply.attrs(4).find(STATUS).and_then(|a| a.u32_be());
    let proto = orig.nested().find(TUPLE_PROTO)?;
    Some(Flow {
        protocol: proto.nested().find(1)?.u8()?,
        source,
        destination,
        destination_port: proto.nested().find(3).and_then(|a| a.u16_be()).unwrap_or(0),
        reply_source,
        reply_destination,
        answered: status.is_none_or(|bits| bits & SEEN_REPLY != 0),
        reply_tuple: back.value.to_vec(),
        v4,
    })
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket;

    use super::*;
    use crate::nft::{Chain, Family, Hook, Table, Transaction};
    use crate::testing::{in_new_netns, shell};

    #[test]
    fn the_next_connection_from_the_same_port_outlives_the_deletion_of_the_last() {
        in_new_netns(|| {
            shell("ip link set lo up");
            let mut nft = NftSocket::open().unwrap();
            let client = UdpSocket::bind("127.0.0.1:0").unwrap();
            let send_by = |nft: &mut NftSocket, backend: [u8; 4]| {
                let (mut tx, table) = (Transaction::new(), Table::new(Family::Ip, "t"));
                tx.reset_table(&table);
                let rule = table.rule().l4proto(UDP).dnat_to(backend.into(), 80);
                tx.set_chain(&table, &Chain::base("output", Hook::DNAT_OUTPUT), [rule]);
                nft.commit(tx).unwrap();
                client.send_to(b"x", "127.0.0.1:8080").unwrap();
                nft.flows(true).unwrap()
            };
            let last = send_by(&mut nft, [127, 0, 0, 2]);
            assert_eq!(last.len(), 1);
            nft.delete_flows(&last).unwrap();
            let next = send_by(&mut nft, [127, 0, 0, 3]);
            assert_eq!(next[0].reply_source, IpAddr::from([127, 0, 0, 3]));
            nft.delete_flows(&last).unwrap();
            assert_eq!(nft.flows(true).unwrap(), next);
        });
    }
}
