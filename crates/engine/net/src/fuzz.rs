//! Entry points for the fuzzer only.

use std::net::IpAddr;

use crate::dns::{Decision, Lookup, decide, encode};

struct FixedNames;

impl Lookup for FixedNames {
    fn resolve(&self, name: &str) -> Option<Vec<IpAddr>> {
        name.starts_with('a').then(|| vec![[10, 0, 0, 1].into()])
    }

    fn reverse(&self, _: IpAddr) -> Option<String> {
        None
    }
}

/// What came over a netlink socket.
pub fn netlink_answer(bytes: &[u8]) {
    skep_netlink::fuzz::answer(bytes);
}

/// A packet to the DNS server, and what it answers.
pub fn dns_packet(bytes: &[u8]) {
    if let Decision::Reply(reply) = decide(bytes, &FixedNames) {
        let _ = encode(&reply, 512);
    }
}
