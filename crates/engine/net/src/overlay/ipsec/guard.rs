//! The host's rules that route the packets of encrypted networks through IPsec, and block those that bypass it.

use std::collections::BTreeSet;

use skep_netlink::nft::{Chain, Family, Hook, Rule, Table, Transaction};

use super::plan::MARK;

/// The data path, and the networks whose packets must be encrypted on it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Guarded {
    pub is_ipv4: bool,
    pub port: u16,
    /// VXLAN numbers of the encrypted networks that dockerd nodes are on.
    pub vnis: BTreeSet<u32>,
    /// Whether no other networks are encrypted. Else the rules of an earlier run of the daemon stay too.
    pub is_all: bool,
}

impl Guarded {
    /// The table that has the rules, and that of the other family.
    fn tables(&self, instance: &str) -> (Table, Table) {
        let [v4, v6] = tables(instance);
        if self.is_ipv4 { (v4, v6) } else { (v6, v4) }
    }

    /// The table that has the rules.
    pub fn table(&self, instance: &str) -> Table {
        self.tables(instance).0
    }

    /// Networks that have no rules yet where those `before` are in the kernel.
    fn new_vnis(&self, before: Option<&Guarded>) -> BTreeSet<u32> {
        let is_same = |it: &&Guarded| (it.is_ipv4, it.port) == (self.is_ipv4, self.port);
        match before.filter(is_same) {
            Some(before) if !self.is_all => &self.vnis - &before.vnis,
            _ => self.vnis.clone(),
        }
    }
}

pub(super) fn tables(instance: &str) -> [Table; 2] {
    [Family::Ip, Family::Ip6].map(|family| Table::new(family, format!("skep-{instance}-ipsec")))
}

/// Rewrites the rules, or adds to those that are there. `before` is what this run of the daemon has written.
pub(super) fn write(
    tx: &mut Transaction,
    instance: &str,
    guarded: &Guarded,
    before: Option<&Guarded>,
) {
    let (table, other) = guarded.tables(instance);
    if guarded.is_all {
        tx.remove_table(&other);
        tx.reset_table(&table);
    } else {
        tx.add_table(&table);
    }
    let vnis = guarded.new_vnis(before);
    let of_network = |vni: &u32| table.rule().vxlan(guarded.port, *vni);
    let packets = || vnis.iter().map(of_network);
    // A changed mark has the kernel look for a policy again.
    let marked: Vec<Rule> = packets().map(|rule| rule.set_mark(MARK)).collect();
    let leaves: Vec<Rule> = packets().map(|rule| rule.leaves_plain().drop()).collect();
    let comes: Vec<Rule> = packets().map(|rule| rule.came_plain().drop()).collect();
    for (name, hook, rules) in [
        ("encrypt", Hook::ROUTE_OUTPUT, marked),
        ("output", Hook::OUTPUT, leaves),
        ("input", Hook::INPUT, comes),
    ] {
        tx.add_chain(&table, &Chain::base(name, hook));
        for rule in &rules {
            tx.add_rule(&table, name, rule);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_added_for_new_networks_until_all_are_known() {
        let guarded = |vnis: &[u32], is_all| Guarded {
            is_ipv4: true,
            port: 4789,
            vnis: vnis.iter().copied().collect(),
            is_all,
        };
        let before = guarded(&[1, 2], false);
        let new = |now: &Guarded| now.new_vnis(Some(&before));
        assert_eq!(new(&guarded(&[2, 3], false)), [3].into());
        assert_eq!(new(&guarded(&[2, 3], true)), [2, 3].into());
        let other_port = Guarded {
            port: 4790,
            ..guarded(&[2, 3], false)
        };
        assert_eq!(new(&other_port), [2, 3].into());
        assert_eq!(before.new_vnis(None), [1, 2].into());
    }
}
