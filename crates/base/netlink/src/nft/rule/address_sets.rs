//! Sets of addresses, and of pairs of them, that rules fill and look up.

use super::Rule;
use crate::nft::expr::{Expr, REG32};

/// One of a packet's two addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum End {
    Source,
    Destination,
}

impl Rule {
    fn addresses(self, key: &[End]) -> Rule {
        key.iter().zip(0..).fold(self, |rule, (end, at)| {
            let load = rule.addr_expr(*end == End::Source, REG32 + at * rule.words());
            rule.with(load)
        })
    }

    /// `ip saddr . ip daddr @SET`, for the addresses in `key`.
    #[must_use]
    pub fn addresses_in(self, key: &[End], set: &str) -> Rule {
        self.addresses(key).with(Expr::Lookup {
            set: set.into(),
            map_reg: None,
            reg: REG32,
        })
    }

    /// `update @SET { ip saddr . ip daddr }`, for the addresses in `key`.
    #[must_use]
    pub fn remember_addresses(self, key: &[End], set: &str) -> Rule {
        self.addresses(key).with(Expr::DynSet {
            set: set.into(),
            reg: REG32,
        })
    }
}
