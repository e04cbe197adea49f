//! Reads existing rules of any program back from the kernel, as far as they can be interpreted.

use std::collections::BTreeMap;

use super::expr::{ACCEPT, DROP, GOTO, IIFNAME, JUMP, OIFNAME, RETURN, VERDICT};
use super::{GETRULE, NftSocket, Table, genmsg};
use crate::NetlinkError;
use crate::wire::{Attrs, Message};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExistingRule {
    /// The handle, which identifies the rule when it is deleted or when rules are inserted next to it.
    pub handle: u64,
    pub comment: String,
    /// The conditions that a packet must meet.
    pub conditions: Vec<Condition>,
    /// What happens to a matching packet, if that could be interpreted.
    pub verdict: Option<Verdict>,
}

/// A condition that a rule tests on a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// The packet's input or output interface has, or does not have, this name.
    Interface {
        incoming: bool,
        /// Whether the name must match rather than differ.
        equal: bool,
        /// The name, or its prefix.
        name: String,
        is_whole: bool,
    },
    /// The same with the names in a set.
    InterfaceIn {
        incoming: bool,
        set: String,
    },
    Other,
}

/// What a rule does with a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Accept,
    /// The packet is dropped or rejected.
    Drop,
    /// Evaluation continues in the calling chain.
    Return,
    Jump(String),
    Goto(String),
}

impl NftSocket {
    /// The rules of a table by their chains, in their order.
    pub fn rules(
        &mut self,
        table: &Table,
    ) -> Result<BTreeMap<String, Vec<ExistingRule>>, NetlinkError> {
        let mut m = Message::new(GETRULE, 0).fixed(&genmsg(table.family.number(), 0));
        m.put_str(1, &table.name);
        let mut chains: BTreeMap<String, Vec<ExistingRule>> = BTreeMap::new();
        for reply in self.socket.dump(m)? {
            let attrs = reply.attrs(4);
            let names = [1, 2].map(|kind| attrs.find(kind).map(|a| a.string()));
            let [Some(of_table), Some(chain)] = names else {
                continue;
            };
            if of_table == table.name {
                chains.entry(chain).or_default().extend(parse(attrs));
            }
        }
        Ok(chains)
    }
}

fn parse(attrs: Attrs<'_>) -> Option<ExistingRule> {
    let handle = attrs.find(3)?.value.try_into().ok()?;
    let mut rule = ExistingRule {
        handle: u64::from_be_bytes(handle),
        comment: comment(attrs).unwrap_or_default(),
        ..ExistingRule::default()
    };
    // The interface that was loaded last: comparisons are with it.
    let mut loaded = None;
    for expr in attrs.find(4).iter().flat_map(|list| list.nested()) {
        let expr = expr.nested();
        let name = expr.find(1).map(|a| a.string()).unwrap_or_default();
        if let Some(data) = expr.find(2) {
            rule.take(&name, data.nested(), &mut loaded);
        }
    }
    Some(rule)
}

/// A type, a length, and the text.
pub(super) fn comment(attrs: Attrs<'_>) -> Option<String> {
    let text = String::from_utf8_lossy(attrs.find(7)?.value.get(2..)?).into_owned();
    Some(text.trim_end_matches('\0').to_owned())
}

impl ExistingRule {
    fn take(&mut self, name: &str, data: Attrs<'_>, loaded: &mut Option<bool>) {
        let number = |kind| data.find(kind).and_then(|a| a.u32_be());
        match name {
            "meta" => {
                *loaded = match number(2) {
                    Some(IIFNAME) => Some(true),
                    Some(OIFNAME) => Some(false),
                    _ => None,
                };
            }
            "payload" | "ct" | "fib" | "rt" | "socket" | "hash" | "numgen" | "exthdr" => {
                *loaded = None;
            }
            "cmp" => {
                let value = data.find(3).and_then(|a| a.nested().find(1));
                let value = value.map(|a| a.value).unwrap_or_default();
                let equal = number(2) == Some(0);
                self.conditions.push(match *loaded {
                    Some(incoming) => interface(incoming, equal, value),
                    None => Condition::Other,
                });
            }
            "lookup" => self
                .conditions
                .push(match (*loaded, data.find(1), number(3), number(5)) {
                    (Some(incoming), Some(set), None, None | Some(0)) => Condition::InterfaceIn {
                        incoming,
                        set: set.string(),
                    },
                    _ => Condition::Other,
                }),
            "immediate" if number(1) == Some(VERDICT) => {
                self.verdict = data.find(2).and_then(|a| verdict(a.nested()));
            }
            "reject" => self.verdict = Some(Verdict::Drop),
            // An extension of iptables.
            "target" if data.find(1).is_some_and(|a| a.string() == "REJECT") => {
                self.verdict = Some(Verdict::Drop);
            }
            "counter" | "log" | "immediate" | "target" | "notrack" => {}
            _ => self.conditions.push(Condition::Other),
        }
    }
}

/// A whole name is compared with its trailing zeros, a prefix without.
fn interface(incoming: bool, equal: bool, value: &[u8]) -> Condition {
    let len = value.iter().position(|b| *b == 0).unwrap_or(value.len());
    Condition::Interface {
        incoming,
        equal,
        name: String::from_utf8_lossy(&value[..len]).into_owned(),
        is_whole: len < value.len(),
    }
}

fn verdict(data: Attrs<'_>) -> Option<Verdict> {
    let verdict = data.find(2)?.nested();
    let chain = || verdict.find(2).map(|a| a.string());
    match verdict.find(1)?.u32_be()?.cast_signed() {
        ACCEPT => Some(Verdict::Accept),
        DROP => Some(Verdict::Drop),
        RETURN => Some(Verdict::Return),
        JUMP => chain().map(Verdict::Jump),
        GOTO => chain().map(Verdict::Goto),
        _ => None,
    }
}
