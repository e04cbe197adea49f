//! Match conditions on packets.

use super::{Key, Rule};
use crate::nft::Value;
use crate::nft::expr::{
    CT_DIRECTION, CT_MARK, CT_PROTO_DST, CT_PROTOCOL, CT_STATE, CT_STATUS, Expr, IIFNAME, L4PROTO,
    LOCAL, MARK, OIFNAME, REG1, REG32, STATE_KNOWN, STATUS_DNAT, TRANSPORT, VERDICT,
};
use crate::{Cidr, Protocol};

impl Rule {
    pub(super) fn meta(self, key: u32, equal: bool, value: Vec<u8>) -> Rule {
        self.with(Expr::Meta { key, reg: REG1 })
            .with(Expr::Cmp { equal, value })
    }

    /// `iifname NAME` or `iifname != NAME`.
    #[must_use]
    pub fn iifname(self, equal: bool, name: &str) -> Rule {
        self.meta(IIFNAME, equal, Value::ifname(name).bytes().to_vec())
    }

    /// `iifname "PREFIX*"`.
    #[must_use]
    pub fn iifname_prefix(self, prefix: &str) -> Rule {
        self.meta(IIFNAME, true, prefix.as_bytes().to_vec())
    }

    /// `oifname NAME` or `oifname != NAME`.
    #[must_use]
    pub fn oifname(self, equal: bool, name: &str) -> Rule {
        self.meta(OIFNAME, equal, Value::ifname(name).bytes().to_vec())
    }

    /// `iifname vmap @MAP`.
    #[must_use]
    pub fn iifname_vmap(self, map: &str) -> Rule {
        self.with(Expr::Meta {
            key: IIFNAME,
            reg: REG1,
        })
        .vmap(map)
    }

    /// `oifname vmap @MAP`.
    #[must_use]
    pub fn oifname_vmap(self, map: &str) -> Rule {
        self.with(Expr::Meta {
            key: OIFNAME,
            reg: REG1,
        })
        .vmap(map)
    }

    fn vmap(self, map: &str) -> Rule {
        self.with(Expr::Lookup {
            set: map.into(),
            map_reg: Some(VERDICT),
            reg: REG1,
        })
    }

    /// `meta l4proto N`.
    #[must_use]
    pub fn l4proto(self, number: u8) -> Rule {
        self.meta(L4PROTO, true, vec![number])
    }

    /// `icmp type destination-unreachable`, which includes "fragmentation needed".
    #[must_use]
    pub fn icmp_unreachable(self) -> Rule {
        self.message_type(1, 3)
    }

    /// `icmpv6 type N`.
    #[must_use]
    pub fn icmpv6_type(self, kind: u8) -> Rule {
        self.message_type(58, kind)
    }

    fn message_type(self, protocol: u8, kind: u8) -> Rule {
        self.l4proto(protocol)
            .with(Expr::Payload {
                base: TRANSPORT,
                offset: 0,
                len: 1,
                reg: REG1,
            })
            .with(Expr::Cmp {
                equal: true,
                value: vec![kind],
            })
    }

    /// `meta mark N` or `meta mark != N`; the number in host order.
    #[must_use]
    pub fn mark(self, equal: bool, mark: u32) -> Rule {
        self.meta(MARK, equal, mark.to_ne_bytes().to_vec())
    }

    /// `meta mark & MASK == N`; both in host order.
    #[must_use]
    pub fn mark_within(self, value: u32, mask: u32) -> Rule {
        self.with(Expr::Meta {
            key: MARK,
            reg: REG1,
        })
        .with(Expr::Bitwise {
            mask: mask.to_ne_bytes().to_vec(),
        })
        .with(Expr::Cmp {
            equal: true,
            value: value.to_ne_bytes().to_vec(),
        })
    }

    /// `ct mark != 0`.
    #[must_use]
    pub fn ct_marked(self) -> Rule {
        self.with(Expr::Ct {
            key: CT_MARK,
            reg: REG1,
        })
        .with(Expr::Cmp {
            equal: false,
            value: vec![0; 4],
        })
    }

    /// `ct direction original` or `reply`.
    #[must_use]
    pub fn ct_reply(self, reply: bool) -> Rule {
        self.with(Expr::Ct {
            key: CT_DIRECTION,
            reg: REG1,
        })
        .with(Expr::Cmp {
            equal: true,
            value: vec![u8::from(reply)],
        })
    }

    /// `ct status dnat`.
    #[must_use]
    pub fn ct_dnat(self) -> Rule {
        self.ct_bits(CT_STATUS, STATUS_DNAT)
    }

    /// `ct state established,related`.
    #[must_use]
    pub fn ct_known(self) -> Rule {
        self.ct_bits(CT_STATE, STATE_KNOWN)
    }

    fn ct_bits(self, key: u32, bits: u32) -> Rule {
        self.with(Expr::Ct { key, reg: REG1 })
            .with(Expr::Bitwise {
                mask: bits.to_ne_bytes().to_vec(),
            })
            .with(Expr::Cmp {
                equal: false,
                value: vec![0; 4],
            })
    }

    /// `fib daddr type local`.
    #[must_use]
    pub fn daddr_is_local(self) -> Rule {
        self.fib(false)
    }

    /// `fib saddr type local`.
    #[must_use]
    pub fn saddr_is_local(self) -> Rule {
        self.fib(true)
    }

    fn fib(self, source: bool) -> Rule {
        self.with(Expr::FibType { source }).with(Expr::Cmp {
            equal: true,
            value: LOCAL.to_ne_bytes().to_vec(),
        })
    }

    fn address(self, source: bool, equal: bool, net: Cidr) -> Rule {
        let load = self.addr_expr(source, REG1);
        let value = Value::ip(net.network().addr).bytes().to_vec();
        self.with(load)
            .with(Expr::Bitwise { mask: net.mask() })
            .with(Expr::Cmp { equal, value })
    }

    /// `ip saddr NET` or `!=`.
    #[must_use]
    pub fn saddr(self, equal: bool, net: Cidr) -> Rule {
        self.address(true, equal, net)
    }

    /// `ip daddr NET` or `!=`.
    #[must_use]
    pub fn daddr(self, equal: bool, net: Cidr) -> Rule {
        self.address(false, equal, net)
    }

    /// `ip saddr @SET` or `ip daddr @SET`.
    #[must_use]
    pub fn address_in(self, source: bool, set: &str) -> Rule {
        let load = self.addr_expr(source, REG1);
        self.with(load).with(Expr::Lookup {
            set: set.into(),
            map_reg: None,
            reg: REG1,
        })
    }

    /// `th dport PORT`.
    #[must_use]
    pub fn dport(self, port: u16) -> Rule {
        self.with(Self::port_expr(false, REG1)).with(Expr::Cmp {
            equal: true,
            value: port.to_be_bytes().to_vec(),
        })
    }

    /// `meta l4proto . th dport @SET`.
    #[must_use]
    pub fn service_in(self, set: &str) -> Rule {
        self.key(Key::Port).with(Expr::Lookup {
            set: set.into(),
            map_reg: None,
            reg: REG32,
        })
    }

    /// `ct protocol P ct protocol . ct original proto-dst @SET`: ICMP errors about such a connection match too. There is
    /// a rule for each protocol, because `nft` cannot load a saved rule that has the port without one.
    #[must_use]
    pub fn ct_service_in(self, set: &str) -> [Rule; 3] {
        let load = |key, reg| Expr::CtOriginal { key, reg };
        [Protocol::Tcp, Protocol::Udp, Protocol::Sctp].map(|protocol| {
            let value = vec![protocol.number()];
            self.clone()
                .with(load(CT_PROTOCOL, REG1))
                .with(Expr::Cmp { equal: true, value })
                .with(load(CT_PROTOCOL, REG32))
                .with(load(CT_PROTO_DST, REG32 + 1))
                .with(Expr::Lookup {
                    set: set.into(),
                    map_reg: None,
                    reg: REG32,
                })
        })
    }

    /// `meta l4proto . ip daddr . th dport @SET`.
    #[must_use]
    pub fn service_at(self, set: &str) -> Rule {
        let words = self.words();
        let rule = self.with(Expr::Meta {
            key: L4PROTO,
            reg: REG32,
        });
        let load = rule.addr_expr(false, REG32 + 1);
        rule.with(load)
            .with(Self::port_expr(false, REG32 + 1 + words))
            .with(Expr::Lookup {
                set: set.into(),
                map_reg: None,
                reg: REG32,
            })
    }

    /// `meta l4proto . ip saddr . ip daddr . th dport @SET`.
    #[must_use]
    pub fn linked_in(self, set: &str) -> Rule {
        let words = self.words();
        let rule = self.with(Expr::Meta {
            key: L4PROTO,
            reg: REG32,
        });
        let (source, destination) = (REG32 + 1, REG32 + 1 + words);
        let loads = [
            rule.addr_expr(true, source),
            rule.addr_expr(false, destination),
            Self::port_expr(false, destination + words),
        ];
        let rule = loads.into_iter().fold(rule, Rule::with);
        rule.with(Expr::Lookup {
            set: set.into(),
            map_reg: None,
            reg: REG32,
        })
    }
}
