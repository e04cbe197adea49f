//! Match conditions on what a client has addressed, before its connection was translated.

use std::ops::RangeInclusive;

use super::Rule;
use crate::nft::Value;
use crate::nft::expr::{CT_DST_IP, CT_DST_IP6, CT_PROTO_DST, CT_PROTOCOL, Expr, REG1};
use crate::{Cidr, Protocol};

impl Rule {
    fn original(self, key: u32) -> Rule {
        self.with(Expr::CtOriginal { key, reg: REG1 })
    }

    /// `ct protocol P ct original proto-dst PORTS`.
    #[must_use]
    pub fn original_dport(self, protocol: Protocol, ports: RangeInclusive<u16>) -> Rule {
        let value = vec![protocol.number()];
        self.original(CT_PROTOCOL)
            .with(Expr::Cmp { equal: true, value })
            .original(CT_PROTO_DST)
            .with(Expr::PortRange(ports))
    }

    /// `ct original ip daddr NET`.
    #[must_use]
    pub fn original_daddr(self, net: Cidr) -> Rule {
        let value = Value::ip(net.network().addr).bytes().to_vec();
        self.original(if net.is_ipv4() { CT_DST_IP } else { CT_DST_IP6 })
            .with(Expr::Bitwise { mask: net.mask() })
            .with(Expr::Cmp { equal: true, value })
    }

    /// `th sport PORTS`.
    #[must_use]
    pub fn sport(self, ports: RangeInclusive<u16>) -> Rule {
        self.with(Self::port_expr(true, REG1))
            .with(Expr::PortRange(ports))
    }
}
