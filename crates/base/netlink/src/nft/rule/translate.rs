//! Address translation (NAT), MSS clamping and rejection.

use std::net::IpAddr;

use super::Rule;
use crate::nft::expr::{CT_DST_IP, CT_DST_IP6, Expr, L4PROTO, REG1, REG32, TRANSPORT};
use crate::nft::{Family, Value};

const TCP: u8 = 6;

impl Rule {
    /// `dnat to meta l4proto . th dport map @MAP`, or with `. ip daddr .` in the middle; the map
    /// leads to `address . port`. No match: the next rule.
    #[must_use]
    pub fn dnat_to_mapped(self, with_daddr: bool, map: &str) -> Rule {
        let words = self.words();
        let mut rule = self.with(Expr::Meta {
            key: L4PROTO,
            reg: REG32,
        });
        let mut next = REG32 + 1;
        if with_daddr {
            let load = rule.addr_expr(false, next);
            rule = rule.with(load);
            next += words;
        }
        let family = rule.family;
        rule.with(Self::port_expr(false, next))
            .with(Expr::Lookup {
                set: map.into(),
                map_reg: Some(REG32),
                reg: REG32,
            })
            .with(Expr::Dnat {
                family,
                addr: REG32,
                port: Some(REG32 + words),
            })
    }

    /// `redirect to :0`: to this host itself, where nothing listens.
    #[must_use]
    pub fn redirect_to_nobody(self) -> Rule {
        self.with(Expr::Immediate {
            reg: REG1,
            value: vec![0; 2],
        })
        .with(Expr::Redirect { port: REG1 })
    }

    /// `dnat to ADDR : PORT`.
    #[must_use]
    pub fn dnat_to(self, ip: IpAddr, port: u16) -> Rule {
        let family = self.family;
        self.with(Expr::Immediate {
            reg: REG1,
            value: Value::ip(ip).bytes().to_vec(),
        })
        .with(Expr::Immediate {
            reg: 2,
            value: port.to_be_bytes().to_vec(),
        })
        .with(Expr::Dnat {
            family,
            addr: REG1,
            port: Some(2),
        })
    }

    /// `snat to ADDR`.
    #[must_use]
    pub fn snat_to(self, ip: IpAddr) -> Rule {
        let family = self.family;
        self.with(Expr::Immediate {
            reg: REG1,
            value: Value::ip(ip).bytes().to_vec(),
        })
        .with(Expr::Snat { family, addr: REG1 })
    }

    fn original_destination(self) -> Rule {
        let key = match self.family {
            Family::Ip6 => CT_DST_IP6,
            _ => CT_DST_IP,
        };
        self.with(Expr::CtOriginal { key, reg: REG1 })
    }

    /// `ct original ip daddr ADDR`: the destination before any translation.
    #[must_use]
    pub fn ct_daddr(self, ip: IpAddr) -> Rule {
        let value = Value::ip(ip).bytes().to_vec();
        self.original_destination()
            .with(Expr::Cmp { equal: true, value })
    }

    /// `snat to ct original ip daddr`.
    #[must_use]
    pub fn snat_to_original_destination(self) -> Rule {
        let family = self.family;
        self.original_destination()
            .with(Expr::Snat { family, addr: REG1 })
    }

    /// `tcp flags syn tcp option maxseg size set`: segments fit into packets of this size. It never raises the value.
    #[must_use]
    pub fn clamp_mss(self, mtu: u32) -> Rule {
        const SYN: u8 = 2;
        let headers = if self.family == Family::Ip6 { 60 } else { 40 };
        let mss = u16::try_from(mtu.saturating_sub(headers)).unwrap_or(u16::MAX);
        self.l4proto(TCP)
            .with(Expr::Payload {
                base: TRANSPORT,
                offset: 13,
                len: 1,
                reg: REG1,
            })
            .with(Expr::Bitwise { mask: vec![SYN] })
            .with(Expr::Cmp {
                equal: false,
                value: vec![0],
            })
            .with(Expr::Immediate {
                reg: REG1,
                value: mss.to_be_bytes().to_vec(),
            })
            .with(Expr::SetMss)
    }

    /// `meta l4proto tcp reject with tcp reset`. In a chain of type nat, connection tracking must
    /// be on by another rule.
    #[must_use]
    pub fn reset_tcp(self) -> Rule {
        let family = self.family;
        self.l4proto(TCP).with(Expr::Reject {
            family,
            reset: true,
        })
    }

    /// `reject with icmp port-unreachable`, or its IPv6 equivalent.
    #[must_use]
    pub fn unreachable(self) -> Rule {
        let family = self.family;
        self.with(Expr::Reject {
            family,
            reset: false,
        })
    }

    #[must_use]
    pub fn masquerade(self) -> Rule {
        self.with(Expr::Masquerade)
    }
}
