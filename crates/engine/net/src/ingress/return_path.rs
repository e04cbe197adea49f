//! Sends a task's answers back through the node that the client contacted.
//!
//! A mark holds the last four bytes of that node's hardware address in raw form: 10.0.0.2 is the mark
//! 0x0200000a on a little-endian machine. The rules for answers compare the bits of each subnet.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::nft::{Chain, Family, Hook, NftSocket, Table, Transaction};
use skep_netlink::route::{RouteSocket, Rule, Selector};
use skep_netlink::{Cidr, NetlinkError};

/// The routing table of answers.
pub(super) const ROUTES: u32 = 1000;
const PRIORITY: u32 = 100;

/// The value and mask bits that map a packet mark to a node's address.
#[derive(Debug, Clone, Copy)]
struct Marks {
    value: u32,
    mask: u32,
}

impl Marks {
    fn for_network(address: Cidr) -> Option<Marks> {
        let IpAddr::V4(network) = address.network().addr else {
            return None;
        };
        let mask: [u8; 4] = address.mask().try_into().ok()?;
        Some(Marks {
            value: u32::from_ne_bytes(network.octets()),
            mask: u32::from_ne_bytes(mask),
        })
    }
}

/// Writes the rules of a task with this interface and these addresses, for nodes in these subnets.
pub(super) fn write(
    nft: &mut NftSocket,
    route: &mut RouteSocket,
    ifname: &str,
    addresses: &[Cidr],
    subnets: &BTreeSet<Cidr>,
) -> Result<(), NetlinkError> {
    // On a network with several links, the task's own subnet need not be among them.
    let own = addresses.iter().map(Cidr::network);
    let subnets: BTreeSet<Cidr> = own.chain(subnets.iter().copied()).collect();
    let (mut tx, t) = (Transaction::new(), Table::new(Family::Netdev, "skep-task"));
    let mut answers = Vec::new();
    for Marks { value, mask } in subnets.into_iter().filter_map(Marks::for_network) {
        for address in addresses {
            route.add_rule(&Rule {
                priority: PRIORITY,
                selector: Selector::Mark { value, mask },
                table: ROUTES,
                v4: address.is_ipv4(),
            })?;
        }
        answers.push(
            t.rule()
                .mark_within(value, mask)
                .destination_mac_from_mark(),
        );
    }
    tx.reset_table(&t);
    tx.set_chain(&t, &Chain::base("egress", Hook::egress(ifname)), answers);
    nft.commit(tx)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_follow_the_network_in_raw_bytes() {
        let marks = Marks::for_network("172.31.4.9/20".parse().unwrap()).unwrap();
        let node = u32::from_ne_bytes([172, 31, 7, 200]);
        let other = u32::from_ne_bytes([172, 31, 16, 1]);
        assert_eq!(node & marks.mask, marks.value);
        assert_ne!(other & marks.mask, marks.value);
        assert!(Marks::for_network("fd00::1/64".parse().unwrap()).is_none());
    }
}
