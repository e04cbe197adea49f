//! The keys and policies required between this node and dockerd nodes. Pure.
//!
//! dockerd makes a key for each direction out of the swarm's keys. Both ends compute its number (SPI) from their addresses
//! and the key's age, so that they need not agree on anything.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;

use skep_netlink::xfrm::{Policy, State};

/// The mark of packets that are to be encrypted.
pub(super) const MARK: u32 = 0x00d0_c4e3;

/// A key of the swarm, which the managers replace every twelve hours.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct IpsecKey {
    /// Lamport time: keys are sorted by it.
    pub time: u64,
    pub secret: [u8; 16],
}

impl fmt::Debug for IpsecKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key of {}", self.time)
    }
}

/// What the kernel has to have.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub states: BTreeSet<State>,
    pub policies: BTreeSet<Policy>,
}

impl Plan {
    /// For VXLAN between `own` and these nodes. Packets are accepted with each key, and sent with the second oldest, which
    /// all nodes have while the keys are being replaced.
    pub fn new(
        own: IpAddr,
        port: u16,
        keys: &BTreeSet<IpsecKey>,
        dockerds: &BTreeSet<IpAddr>,
    ) -> Plan {
        let mut plan = Plan::default();
        let Some(sending) = keys.iter().nth(1).or(keys.first()) else {
            return plan;
        };
        let others = dockerds.iter().filter(|it| it.is_ipv4() == own.is_ipv4());
        for other in others.copied() {
            let receives = keys.iter().map(|key| state(other, own, key));
            plan.states.extend(receives);
            let sends = state(own, other, sending);
            plan.states.insert(sends);
            plan.policies.insert(Policy {
                source: own,
                destination: other,
                port,
                mark: MARK,
                spi: sends.spi,
            });
        }
        plan
    }
}

fn state(source: IpAddr, destination: IpAddr, key: &IpsecKey) -> State {
    let spi = spi(source, destination, key.time);
    let mut secret = [0; 20];
    secret[..16].copy_from_slice(&key.secret);
    secret[16..].copy_from_slice(&spi.to_be_bytes());
    State {
        source,
        destination,
        spi,
        secret,
    }
}

/// FNV-1a over the addresses in their long form, with the lower half of the key's time between them.
fn spi(source: IpAddr, destination: IpAddr, time: u64) -> u32 {
    let long = |ip: IpAddr| match ip {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().octets(),
        IpAddr::V6(v6) => v6.octets(),
    };
    let (source, destination) = (long(source), long(destination));
    let time = time.to_be_bytes();
    let bytes = source.iter().chain(&time[4..]).chain(&destination);
    bytes.fold(0x811c_9dc5, |sum, byte| {
        (sum ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(times: &[u64]) -> BTreeSet<IpsecKey> {
        let key = |time: &u64| IpsecKey {
            time: *time,
            secret: [7; 16],
        };
        times.iter().map(key).collect()
    }

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn plan(times: &[u64], dockerds: &[&str]) -> Plan {
        let dockerds = dockerds.iter().map(|text| ip(text)).collect();
        Plan::new(ip("192.0.2.1"), 4789, &keys(times), &dockerds)
    }

    #[test]
    fn numbers_are_those_that_dockerd_computes() {
        // The published test values of FNV-1a are those of single texts; this is its sum over 36 bytes.
        let own = ip("::");
        let zeros = (0..36).fold(0x811c_9dc5_u32, |sum, _| sum.wrapping_mul(0x0100_0193));
        assert_eq!(spi(own, own, 0), zeros);
        assert_eq!(spi(own, own, 1 << 32), zeros);
        let [there, back] = [("192.0.2.1", "192.0.2.2"), ("192.0.2.2", "192.0.2.1")];
        assert_ne!(
            spi(ip(there.0), ip(there.1), 9),
            spi(ip(back.0), ip(back.1), 9)
        );
    }

    #[test]
    fn packets_are_sent_with_the_second_key_and_accepted_with_all() {
        let plan = plan(&[30, 10, 20], &["192.0.2.2"]);
        let own = ip("192.0.2.1");
        let (receives, sends): (Vec<&State>, Vec<&State>) =
            plan.states.iter().partition(|it| it.destination == own);
        assert_eq!((receives.len(), sends.len()), (3, 1));
        assert_eq!(sends[0].spi, spi(own, ip("192.0.2.2"), 20));
        assert_eq!(sends[0].secret[16..], sends[0].spi.to_be_bytes());
        let policy = plan.policies.first().unwrap();
        assert_eq!((policy.spi, policy.mark), (sends[0].spi, 0xd0c4e3));
    }

    #[test]
    fn a_new_key_changes_what_is_sent_and_keeps_what_was_accepted() {
        let (before, after) = (
            plan(&[1, 2, 3], &["192.0.2.2"]),
            plan(&[2, 3, 4], &["192.0.2.2"]),
        );
        let both = before.states.intersection(&after.states);
        assert!(both.clone().all(|it| it.destination == ip("192.0.2.1")));
        assert_eq!(both.count(), 2);
        assert_ne!(before.policies, after.policies);
    }

    #[test]
    fn nothing_is_planned_without_keys_or_over_another_family() {
        assert_eq!(plan(&[], &["192.0.2.2"]), Plan::default());
        assert_eq!(plan(&[1], &["2001:db8::1"]), Plan::default());
        assert_eq!(plan(&[1], &["192.0.2.2"]).states.len(), 2);
    }
}
