//! Selects the frames on a network's bridges that the namespace routes. All others are only bridged.
//!
//! ```text
//! table bridge skep {
//!   chain in  { ip daddr @services, or both addresses @pairs in either order: deliver to the bridge itself }
//!   chain out { update @pairs { ip daddr . ip saddr } }
//! }
//! ```
//! A task answers to the client's own address, so the bridge would pass the answer on untranslated. Once the namespace
//! has routed a packet between two addresses, it routes all of them. Connection tracking then also sees their direct
//! connections, and keeps them apart from balanced ones with the same ports.
//!
//! What the namespace would drop stays on the bridge: packets with a TTL of 1, or an address outside the subnets.

use std::collections::BTreeSet;
use std::net::IpAddr;

use skep_netlink::nft::End::{Destination, Source};
use skep_netlink::nft::{
    Chain, Element, End, Family, Field, Hook, Rule, Set, Table, Transaction, Value,
};
use skep_netlink::{Cidr, Mac};

use crate::overflow;

/// Longer than the five days for which an idle TCP connection is tracked.
const PAIR_TIMEOUT_MS: u64 = 6 * 24 * 3600 * 1000;
/// Neighbour solicitation and advertisement. They are invalid after a router.
const NEIGHBOUR_DISCOVERY: [u8; 2] = [135, 136];
const ICMPV6_REDIRECT: u8 = 137;
/// Chains that accept a frame if this address is in none of the subnets.
const OUTSIDE: [(&str, End); 2] = [("from-outside", Source), ("to-outside", Destination)];

pub(super) fn table() -> Table {
    Table::new(Family::Bridge, "skep")
}

fn services_set(v4: bool) -> &'static str {
    if v4 { "services" } else { "services6" }
}

/// Writes the rules for bridges with this hardware address. The sets keep their elements.
pub(super) fn write_rules(tx: &mut Transaction, mac: Mac) {
    let t = &table();
    tx.add_table(t);
    for (chain, _) in OUTSIDE {
        tx.add_chain(t, &Chain::regular(chain));
    }
    let icmpv6 = |kind| Rule::for_frames(false).icmpv6_type(kind);
    let (mut arriving, mut leaving) = (Vec::new(), vec![icmpv6(ICMPV6_REDIRECT).drop()]);
    for (v4, pairs) in [(true, "pairs"), (false, "pairs6")] {
        let (address, services) = (Field::address(v4), services_set(v4));
        tx.add_set(t, &Set::plain(services, &[address]));
        tx.add_set(t, &Set::dynamic(pairs, &[address; 2], PAIR_TIMEOUT_MS));
        if !v4 {
            arriving.extend(NEIGHBOUR_DISCOVERY.map(|kind| icmpv6(kind).accept()));
        }
        let frames = || Rule::for_frames(v4);
        let routed =
            |key: &[End], set: &str| frames().addresses_in(key, set).deliver_to(mac).accept();
        let outside = || OUTSIDE.map(|(chain, _)| frames().jump(chain));
        // A client may still have the hardware address of a task that had the address before.
        arriving.push(routed(&[Destination], services));
        arriving.push(frames().last_hop().accept());
        arriving.extend(outside());
        arriving.push(routed(&[Source, Destination], pairs));
        arriving.push(routed(&[Destination, Source], pairs));
        leaving.extend(outside());
        let chain = format!("remember-{pairs}");
        let update = frames().remember_addresses(&[Destination, Source], pairs);
        overflow::write_chain(tx, t, &chain, update);
        leaving.push(frames().jump(&chain));
    }
    tx.set_chain(t, &Chain::base("in", Hook::PREROUTING), arriving);
    tx.set_chain(t, &Chain::base("out", Hook::OUTPUT), leaving);
}

/// Limits the pairs to addresses in these subnets.
pub(super) fn set_subnets(tx: &mut Transaction, subnets: &[Cidr]) {
    let t = &table();
    for (chain, end) in OUTSIDE {
        let inside = subnets.iter().map(|subnet| {
            let frames = Rule::for_frames(subnet.is_ipv4());
            match end {
                Source => frames.saddr(true, *subnet).ret(),
                Destination => frames.daddr(true, *subnet).ret(),
            }
        });
        tx.set_chain(t, &Chain::regular(chain), inside.chain([t.rule().accept()]));
    }
}

/// Removes all service addresses.
pub(super) fn clear_services(tx: &mut Transaction) {
    for v4 in [true, false] {
        tx.flush_set(&table(), services_set(v4));
    }
}

pub(super) fn change_services(
    tx: &mut Transaction,
    removed: &BTreeSet<IpAddr>,
    added: &BTreeSet<IpAddr>,
) {
    for v4 in [true, false] {
        let [removed, added] = [removed, added].map(|addresses| {
            let of_family = addresses.iter().filter(|ip| ip.is_ipv4() == v4);
            of_family
                .map(|ip| Element::key(Value::ip(*ip)))
                .collect::<Vec<_>>()
        });
        tx.delete_elements(&table(), services_set(v4), &removed);
        tx.add_elements(&table(), services_set(v4), &added);
    }
}
