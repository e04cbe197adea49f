//! Tables, and the chains in them.

use super::Family;
use super::rule::Rule;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Table {
    pub family: Family,
    pub name: String,
}

impl Table {
    pub fn new(family: Family, name: impl Into<String>) -> Table {
        Table {
            family,
            name: name.into(),
        }
    }

    /// A rule for this table.
    pub fn rule(&self) -> Rule {
        Rule::new(self.family)
    }
}

/// What a base chain does with packets that no rule decided.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Policy {
    Accept,
    Drop,
}

/// Where a base chain is hooked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hook {
    pub(super) kind: &'static str,
    pub(super) number: u32,
    pub(super) priority: i32,
    pub(super) device: Option<String>,
}

const PREROUTING: u32 = 0;
const INPUT: u32 = 1;
const FORWARD: u32 = 2;
const OUTPUT: u32 = 3;
const POSTROUTING: u32 = 4;
const EGRESS: u32 = 1;

impl Hook {
    const fn new(kind: &'static str, number: u32, priority: i32) -> Hook {
        Hook {
            kind,
            number,
            priority,
            device: None,
        }
    }

    /// `type nat hook prerouting priority dstnat`.
    pub const DNAT: Hook = Hook::new("nat", PREROUTING, -100);
    /// `type nat hook output priority -100`.
    pub const DNAT_OUTPUT: Hook = Hook::new("nat", OUTPUT, -100);
    /// `type nat hook input priority srcnat`.
    pub const SNAT_INPUT: Hook = Hook::new("nat", INPUT, 100);
    /// `type nat hook postrouting priority srcnat`.
    pub const SNAT: Hook = Hook::new("nat", POSTROUTING, 100);
    /// `type filter hook prerouting priority raw`.
    pub const RAW: Hook = Hook::new("filter", PREROUTING, -300);
    /// `type filter hook prerouting priority mangle`.
    pub const MANGLE: Hook = Hook::new("filter", PREROUTING, -150);
    /// `type filter hook prerouting priority filter`: after destination NAT.
    pub const PREROUTING: Hook = Hook::new("filter", PREROUTING, 0);
    /// `type filter hook output`, before connection tracking.
    pub const RAW_OUTPUT: Hook = Hook::new("filter", OUTPUT, -350);
    /// `type route hook output priority mangle`: a changed mark is routed again.
    pub const ROUTE_OUTPUT: Hook = Hook::new("route", OUTPUT, -150);
    /// `type filter hook output priority filter`.
    pub const OUTPUT: Hook = Hook::new("filter", OUTPUT, 0);
    /// `type filter hook postrouting priority filter`: a packet has its final route.
    pub const POSTROUTING: Hook = Hook::new("filter", POSTROUTING, 0);
    /// `type filter hook forward priority filter`.
    pub const FORWARD: Hook = Hook::new("filter", FORWARD, 0);
    /// `type filter hook input priority filter`.
    pub const INPUT: Hook = Hook::new("filter", INPUT, 0);

    /// `type filter hook egress device DEVICE priority 0`.
    pub fn egress(device: &str) -> Hook {
        Hook {
            device: Some(device.into()),
            ..Hook::new("filter", EGRESS, 0)
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain {
    pub(super) name: String,
    pub(super) hook: Option<(Hook, Policy)>,
}

impl Chain {
    /// A chain that others jump to.
    pub fn regular(name: &str) -> Chain {
        Chain {
            name: name.into(),
            hook: None,
        }
    }

    /// A base chain that accepts what its rules do not decide.
    pub fn base(name: &str, hook: Hook) -> Chain {
        Chain::with_policy(name, hook, Policy::Accept)
    }

    /// A base chain.
    pub fn with_policy(name: &str, hook: Hook, policy: Policy) -> Chain {
        Chain {
            name: name.into(),
            hook: Some((hook, policy)),
        }
    }
}
