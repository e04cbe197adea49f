//! Remembers the rules and routes that a socket has set, and adds them again when they are gone.
//!
//! An exclusive request to add one tells whether it was missing. So nothing is dumped, however many routes a host has.

use super::addr::Address;
use super::{Route, RouteSocket, Rule, Selector};
use crate::NetlinkError;

/// What a socket keeps of what it sets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Keep {
    #[default]
    Nothing,
    /// Rules, and the routes outside the main table.
    PolicyRouting,
    /// Rules, routes, and the addresses of these routes' links.
    AllRouting,
}

/// Something that a socket has kept, and that was gone.
#[derive(Debug)]
pub struct Missing {
    /// As `ip` would show it, such as `rule 100 from 192.0.0.8 lookup 7`.
    pub what: String,
    /// Why it could not be added again.
    pub error: Option<NetlinkError>,
}

#[derive(Debug, Default)]
pub(super) struct Kept {
    scope: Keep,
    addresses: Vec<Address>,
    routes: Vec<Route>,
    rules: Vec<Rule>,
}

impl Kept {
    pub(super) fn add_address(&mut self, address: Address) {
        if self.scope == Keep::AllRouting && !self.addresses.contains(&address) {
            self.addresses.push(address);
        }
    }

    pub(super) fn remove_address(&mut self, address: &Address) {
        self.addresses.retain(|kept| kept != address);
    }

    pub(super) fn set_route(&mut self, route: &Route) {
        self.routes.retain(|kept| !has_same_place(kept, route));
        let is_kept = match self.scope {
            Keep::Nothing => false,
            Keep::PolicyRouting => route.table != 0,
            Keep::AllRouting => true,
        };
        if is_kept {
            self.routes.push(route.clone());
        }
    }

    pub(super) fn remove_route(&mut self, route: &Route) {
        self.routes.retain(|kept| !has_same_place(kept, route));
    }

    pub(super) fn add_rule(&mut self, rule: &Rule) {
        if self.scope != Keep::Nothing && !self.rules.contains(rule) {
            self.rules.push(*rule);
        }
    }

    pub(super) fn remove_rules_to(&mut self, table: u32) {
        self.rules.retain(|kept| kept.table != table || !kept.v4);
    }
}

impl RouteSocket {
    /// Keeps what is set through this socket from now on, until it is deleted through it or its link is gone.
    pub fn keep(&mut self, scope: Keep) {
        self.kept.scope = scope;
    }

    /// Adds again what is kept and gone.
    pub fn restore(&mut self) -> Vec<Missing> {
        let Kept {
            addresses, routes, ..
        } = &mut self.kept;
        addresses.retain(|address| routes.iter().any(|route| route.index == address.index));
        let mut missing = Vec::new();
        // A route may need an address of its link.
        for address in self.kept.addresses.clone() {
            let added = self.create_address(&address);
            if !self.forget_if_link_is_gone(address.index, &added) {
                missing.extend(Missing::of(added, || format!("address {}", address.cidr)));
            }
        }
        for route in self.kept.routes.clone() {
            let added = self.create_route(&route);
            if !self.forget_if_link_is_gone(route.index, &added) {
                missing.extend(Missing::of(added, || describe_route(&route)));
            }
        }
        for rule in self.kept.rules.clone() {
            let added = self.create_rule(&rule);
            missing.extend(Missing::of(added, || describe_rule(&rule)));
        }
        missing
    }

    /// Returns whether that is why a request has failed.
    fn forget_if_link_is_gone(&mut self, index: u32, added: &Result<(), NetlinkError>) -> bool {
        let is_gone = added.as_ref().is_err_and(|error| !error.exists())
            && self
                .links()
                .is_ok_and(|links| links.iter().all(|link| link.index != index));
        if is_gone {
            self.kept.routes.retain(|route| route.index != index);
        }
        is_gone
    }
}

impl Missing {
    fn of(added: Result<(), NetlinkError>, describe: impl FnOnce() -> String) -> Option<Self> {
        let error = added.err();
        let was_there = error.as_ref().is_some_and(NetlinkError::exists);
        (!was_there).then(|| Self {
            what: describe(),
            error,
        })
    }
}

/// Whether one route replaces the other.
fn has_same_place(one: &Route, other: &Route) -> bool {
    let place = |route: &Route| {
        let to = route.to.map(|to| to.network());
        (route.v4, route.table, to, route.metric)
    };
    place(one) == place(other)
}

fn describe_route(route: &Route) -> String {
    let to = route
        .to
        .map_or("default".to_owned(), |to| to.network().to_string());
    match route.table {
        0 => format!("route {to}"),
        table => format!("route {to} table {table}"),
    }
}

fn describe_rule(rule: &Rule) -> String {
    let selector = match rule.selector {
        Selector::Mark { value, mask } => format!("fwmark {value:#x}/{mask:#x}"),
        Selector::Source(address) => format!("from {address}"),
        Selector::User(uid) => format!("uidrange {uid}-{uid}"),
    };
    format!("rule {} {selector} lookup {}", rule.priority, rule.table)
}
