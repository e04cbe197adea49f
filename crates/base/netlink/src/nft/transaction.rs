//! Atomic transactions.

use super::chain::{Chain, Policy, Table};
use super::element::Element;
use super::rule::Rule;
use super::set::Set;
use super::{
    BATCH_BEGIN, BATCH_END, DELCHAIN, DELRULE, DELSETELEM, DELTABLE, NEWCHAIN, NEWRULE, NEWSET,
    NEWSETELEM, NEWTABLE, genmsg,
};
use crate::wire::{Message, flag};

/// Elements in one message: an attribute is 64 KB at most.
const ELEMENTS_PER_MESSAGE: usize = 500;

/// Changes in the order in which they are applied.
#[derive(Debug, Default, Clone)]
pub struct Transaction {
    messages: Vec<Message>,
    set_id: u32,
}

impl Transaction {
    pub fn new() -> Self {
        Self::default()
    }

    pub(super) fn push(
        &mut self,
        kind: u16,
        flags: u16,
        table: &Table,
        fill: impl FnOnce(&mut Message),
    ) -> &mut Self {
        let mut m = Message::new(kind, flags).fixed(&genmsg(table.family.number(), 0));
        fill(&mut m);
        self.messages.push(m);
        self
    }

    /// Adds a table or keeps it.
    pub fn add_table(&mut self, table: &Table) -> &mut Self {
        self.push(NEWTABLE, flag::CREATE, table, |m| m.put_str(1, &table.name))
    }

    /// Deletes a table, which must exist: [`Transaction::reset_table`] does not need it to.
    pub fn delete_table(&mut self, table: &Table) -> &mut Self {
        self.push(DELTABLE, 0, table, |m| m.put_str(1, &table.name))
    }

    /// Deletes a table if nothing is in it: otherwise it is refused as busy.
    pub fn delete_empty_table(&mut self, table: &Table) -> &mut Self {
        self.push(DELTABLE, flag::NOT_RECURSIVE, table, |m| {
            m.put_str(1, &table.name)
        })
    }

    /// Makes a table empty, whether it existed or not.
    pub fn reset_table(&mut self, table: &Table) -> &mut Self {
        self.add_table(table).delete_table(table).add_table(table)
    }

    /// Removes a table, whether it existed or not.
    pub fn remove_table(&mut self, table: &Table) -> &mut Self {
        self.add_table(table).delete_table(table)
    }

    /// Adds a chain or keeps it with its rules.
    pub fn add_chain(&mut self, table: &Table, chain: &Chain) -> &mut Self {
        self.push(NEWCHAIN, flag::CREATE, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(3, &chain.name);
            let Some((hook, policy)) = &chain.hook else {
                return;
            };
            m.nest(4, |m| {
                m.put_u32_be(1, hook.number);
                m.put_u32_be(2, hook.priority.cast_unsigned());
                if let Some(device) = &hook.device {
                    m.put_str(3, device);
                }
            });
            m.put_u32_be(5, u32::from(*policy == Policy::Accept));
            m.put_str(7, hook.kind);
        })
    }

    /// Adds a chain with exactly these rules, whether it existed or not.
    pub fn set_chain(
        &mut self,
        table: &Table,
        chain: &Chain,
        rules: impl IntoIterator<Item = Rule>,
    ) -> &mut Self {
        self.add_chain(table, chain).flush_chain(table, &chain.name);
        for rule in rules {
            self.add_rule(table, &chain.name, &rule);
        }
        self
    }

    /// Deletes the rules of a chain.
    pub fn flush_chain(&mut self, table: &Table, chain: &str) -> &mut Self {
        self.push(DELRULE, 0, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(2, chain);
        })
    }

    /// Deletes a chain that nothing jumps to.
    pub fn delete_chain(&mut self, table: &Table, chain: &str) -> &mut Self {
        self.flush_chain(table, chain)
            .push(DELCHAIN, 0, table, |m| {
                m.put_str(1, &table.name);
                m.put_str(3, chain);
            })
    }

    pub fn add_rule(&mut self, table: &Table, chain: &str, rule: &Rule) -> &mut Self {
        self.push(NEWRULE, flag::CREATE | flag::APPEND, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(2, chain);
            m.nest(4, |m| rule.put(m));
        })
    }

    /// Puts a rule right after the one with this handle, or before all others of a chain, with a comment
    /// by which it is found again.
    pub fn insert_rule(
        &mut self,
        table: &Table,
        chain: &str,
        rule: &Rule,
        after: Option<u64>,
        comment: &str,
    ) -> &mut Self {
        let place = if after.is_some() { flag::APPEND } else { 0 };
        self.push(NEWRULE, flag::CREATE | place, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(2, chain);
            m.nest(4, |m| rule.put(m));
            if let Some(handle) = after {
                m.put(6, &handle.to_be_bytes());
            }
            m.put(7, &comment_data(comment));
        })
    }

    /// Deletes a rule by its handle.
    pub fn delete_rule(&mut self, table: &Table, chain: &str, handle: u64) -> &mut Self {
        self.push(DELRULE, 0, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(2, chain);
            m.put(3, &handle.to_be_bytes());
        })
    }

    /// Adds a set or map, or keeps it with its elements.
    pub fn add_set(&mut self, table: &Table, set: &Set) -> &mut Self {
        self.set_id += 1;
        let id = self.set_id;
        self.push(NEWSET, flag::CREATE, table, |m| set.put(m, &table.name, id))
    }

    /// Deletes all elements of a set.
    pub fn flush_set(&mut self, table: &Table, name: &str) -> &mut Self {
        self.push(DELSETELEM, 0, table, |m| {
            m.put_str(1, &table.name);
            m.put_str(2, name);
        })
    }

    /// Adds elements; those that are there with the same value are kept.
    pub fn add_elements(&mut self, table: &Table, set: &str, elements: &[Element]) -> &mut Self {
        self.elements(NEWSETELEM, flag::CREATE, table, set, elements)
    }

    /// Deletes elements that must be there.
    pub fn delete_elements(&mut self, table: &Table, set: &str, elements: &[Element]) -> &mut Self {
        self.elements(DELSETELEM, 0, table, set, elements)
    }

    fn elements(
        &mut self,
        kind: u16,
        flags: u16,
        table: &Table,
        set: &str,
        elements: &[Element],
    ) -> &mut Self {
        for chunk in elements.chunks(ELEMENTS_PER_MESSAGE) {
            self.push(kind, flags, table, |m| {
                m.put_str(1, &table.name);
                m.put_str(2, set);
                m.nest(3, |m| chunk.iter().for_each(|e| e.put(m)));
            });
        }
        self
    }

    /// The messages between the batch's begin and end markers; the last change requests the acknowledgement.
    pub(super) fn into_messages(mut self) -> Option<Vec<Message>> {
        self.messages.last_mut()?.add_flags(flag::ACK);
        let mark = |kind| Message::new(kind, 0).fixed(&genmsg(0, 10));
        let mut out = vec![mark(BATCH_BEGIN)];
        out.append(&mut self.messages);
        out.push(mark(BATCH_END));
        Some(out)
    }
}

/// A comment as the `nft` program stores it: type 0, length, text with its zero.
fn comment_data(comment: &str) -> Vec<u8> {
    let text = comment.as_bytes();
    let text = &text[..text.len().min(126)];
    let mut out = vec![0, u8::try_from(text.len() + 1).unwrap_or(u8::MAX)];
    out.extend(text);
    out.push(0);
    out
}
