//! Policy routing rules.

use std::net::Ipv4Addr;

use super::{RouteSocket, family};
use crate::NetlinkError;
use crate::wire::{Message, flag};

const NEWRULE: u16 = 32;
pub(super) const DELRULE: u16 = 33;
// FRA_*
const SOURCE: u16 = 2;
const PRIORITY: u16 = 6;
const MARK: u16 = 10;
const TABLE: u16 = 15;
const MASK: u16 = 16;
const UID_RANGE: u16 = 20;
const PROTOCOL: u16 = 21;

const ACTION_LOOKUP: u8 = 1;
/// systemd-networkd deletes all rules that it does not know, except those of this protocol.
const PROTO_KERNEL: u8 = 2;

/// A policy rule: the packets of a selector are looked up in a table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rule {
    /// Order.
    pub priority: u32,
    pub selector: Selector,
    pub table: u32,
    /// Whether it is for IPv4.
    pub v4: bool,
}

/// The packets that a [`Rule`] applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Selector {
    /// `fwmark VALUE/MASK`.
    Mark { value: u32, mask: u32 },
    /// `from ADDRESS`.
    Source(Ipv4Addr),
    /// `uidrange UID-UID`: from the sockets of a user.
    User(u32),
}

fn message(kind: u16, flags: u16, v4: bool, source_prefix: u8, table: u32) -> Message {
    let mut fixed = [0; 12];
    (fixed[0], fixed[2], fixed[7]) = (family(v4), source_prefix, ACTION_LOOKUP);
    let mut m = Message::new(kind, flags).fixed(&fixed);
    m.put_u32(TABLE, table);
    m
}

impl RouteSocket {
    /// Adds a policy rule; an existing rule is not an error.
    pub fn add_rule(&mut self, rule: &Rule) -> Result<(), NetlinkError> {
        match self.create_rule(rule) {
            Err(error) if !error.exists() => return Err(error),
            _ => self.kept.add_rule(rule),
        }
        Ok(())
    }

    /// Fails if the rule exists.
    pub(super) fn create_rule(&mut self, rule: &Rule) -> Result<(), NetlinkError> {
        let prefix = match rule.selector {
            Selector::Source(_) => 32,
            Selector::Mark { .. } | Selector::User(_) => 0,
        };
        let flags = flag::CREATE | flag::EXCL;
        let mut m = message(NEWRULE, flags, rule.v4, prefix, rule.table);
        m.put_u32(PRIORITY, rule.priority);
        m.put_u8(PROTOCOL, PROTO_KERNEL);
        match rule.selector {
            Selector::Mark { value, mask } => {
                m.put_u32(MARK, value);
                m.put_u32(MASK, mask);
            }
            Selector::Source(address) => m.put_ip(SOURCE, address.into()),
            Selector::User(uid) => m.put(UID_RANGE, [uid.to_ne_bytes(); 2].as_flattened()),
        }
        self.request(m)
    }

    /// Removes all IPv4 policy rules that lead to a table.
    pub fn delete_rules_to(&mut self, table: u32) -> Result<(), NetlinkError> {
        self.kept.remove_rules_to(table);
        // Each request removes the first rule that matches.
        loop {
            match self.request(message(DELRULE, 0, true, 0, table)) {
                Ok(()) => {}
                Err(e) if e.missing() => return Ok(()),
                Err(e) => return Err(e),
            }
        }
    }
}
