//! Rules for tables of the bridge family.

use super::Rule;
use crate::Mac;
use crate::nft::Family;
use crate::nft::expr::{Expr, LINK, NETWORK, PKTTYPE, PROTOCOL, REG1};

impl Rule {
    /// `meta protocol ip` or `ip6`. What follows may match on that family's addresses.
    pub fn for_frames(v4: bool) -> Rule {
        let (family, ether_type): (_, u16) = match v4 {
            true => (Family::Ip, 0x0800),
            false => (Family::Ip6, 0x86dd),
        };
        Rule::new(family).meta(PROTOCOL, true, ether_type.to_be_bytes().to_vec())
    }

    /// `ip ttl 1` or `ip6 hoplimit 1`: a router would drop the packet.
    #[must_use]
    pub fn last_hop(self) -> Rule {
        let load = Expr::Payload {
            base: NETWORK,
            offset: if self.family == Family::Ip6 { 7 } else { 8 },
            len: 1,
            reg: REG1,
        };
        let value = vec![1];
        self.with(load).with(Expr::Cmp { equal: true, value })
    }

    /// `meta pkttype set host ether daddr set MAC`: with the bridge's own address, the frame is routed.
    #[must_use]
    pub fn deliver_to(self, mac: Mac) -> Rule {
        const PACKET_HOST: u8 = 0;
        let load = |value| Expr::Immediate { reg: REG1, value };
        self.with(load(vec![PACKET_HOST]))
            .with(Expr::SetMeta {
                key: PKTTYPE,
                reg: REG1,
            })
            .with(load(mac.0.to_vec()))
            .with(Expr::SetPayload {
                base: LINK,
                offset: 0,
                len: 6,
                reg: REG1,
                csum: None,
            })
    }
}
