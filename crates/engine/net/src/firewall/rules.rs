//! Writes the host's tables.

use std::collections::BTreeSet;

use skep_netlink::NetlinkError;
use skep_netlink::nft::{Chain, Family, NftSocket, Table, Transaction};

use super::forwarding::ForwardingChange;
use super::table_rules::TableRules;
use super::ufw::Ufw;
use crate::bridge::BridgeSpec;

/// Map of ports published on one address.
pub(crate) const PUBLISH: &str = "publish";
/// Map of ports published on every address.
pub(crate) const PUBLISH_ANY: &str = "publish-any";

/// Set of ports that are reached by the container's own address.
pub(crate) const OPEN: &str = "open";
/// The same by interfaces that their network trusts.
pub(crate) const TRUSTED: &str = "trusted";
/// The same by one other container, on a network whose containers otherwise do not talk.
pub(crate) const LINKED: &str = "linked";

/// The tables of one daemon in the host's namespace, one an address family.
#[derive(Debug)]
pub(crate) struct HostRules {
    tables: [Table; 2],
    /// Chains of bridges that are in the kernel, for each table.
    bridge_chains: [BTreeSet<String>; 2],
    /// Whether this run wrote them, so that they are as it left them, or gone.
    is_written: bool,
    /// Whether there are to be rules, for each table.
    on: [bool; 2],
    /// What this daemon changed of each family's forwarding.
    forwarding: [BTreeSet<ForwardingChange>; 2],
    /// The host's interface to the ingress network, and the node's IPv4 address there.
    pub ingress: Option<(String, std::net::IpAddr)>,
    pub ufw: Ufw,
}

impl HostRules {
    /// Finds out what an earlier run left, and removes it where there are to be no rules.
    pub fn open(
        instance: &str,
        nft: &mut NftSocket,
        on: [bool; 2],
    ) -> Result<HostRules, NetlinkError> {
        let name = format!("skep-{instance}");
        let tables = [Family::Ip, Family::Ip6].map(|family| Table::new(family, &name));
        let mut rules = HostRules {
            tables,
            bridge_chains: [BTreeSet::new(), BTreeSet::new()],
            is_written: false,
            on,
            forwarding: [BTreeSet::new(), BTreeSet::new()],
            ingress: None,
            ufw: Ufw::default(),
        };
        for i in [0, 1] {
            let found = nft.chains(&rules.tables[i])?;
            if !on[i] {
                let mut tx = Transaction::new();
                tx.remove_table(&rules.tables[i]);
                nft.commit(tx)?;
                continue;
            }
            rules.forwarding[i] = ForwardingChange::among(&found);
            let ours = |c: &String| c.starts_with("from-") || c.starts_with("to-");
            rules.bridge_chains[i] = found.into_iter().filter(ours).collect();
        }
        Ok(rules)
    }

    /// Whether there are rules for an address family.
    pub fn is_on(&self, v4: bool) -> bool {
        self.on[usize::from(!v4)]
    }

    /// Whether this daemon made this change.
    pub fn has_changed(&self, v4: bool, change: ForwardingChange) -> bool {
        self.forwarding[usize::from(!v4)].contains(&change)
    }

    /// Records which changes this daemon made of forwarding, in place of those recorded before.
    pub fn set_forwarding(
        &mut self,
        nft: &mut NftSocket,
        v4: bool,
        changes: BTreeSet<ForwardingChange>,
    ) -> Result<(), NetlinkError> {
        let table = &self.tables[usize::from(!v4)];
        let had = &mut self.forwarding[usize::from(!v4)];
        let mut tx = Transaction::new();
        tx.add_table(table);
        for change in changes.difference(had) {
            tx.add_chain(table, &Chain::regular(change.chain()));
        }
        for change in had.difference(&changes) {
            tx.delete_chain(table, change.chain());
        }
        nft.commit(tx)?;
        *had = changes;
        Ok(())
    }

    /// The table of an address family.
    pub fn table(&self, v4: bool) -> &Table {
        &self.tables[usize::from(!v4)]
    }

    /// The tables that ought to be there.
    pub fn written(&self) -> Vec<Table> {
        let tables = self.tables.iter().zip(self.on);
        let wanted = tables.filter(|(_, on)| *on && self.is_written);
        wanted.map(|(table, _)| table.clone()).collect()
    }

    /// Writes the chains for these bridges. It fails if another program removed the tables: then their whole
    /// content is to be written ([`HostRules::rewrite`]).
    pub fn write(
        &mut self,
        nft: &mut NftSocket,
        bridges: &[&BridgeSpec],
    ) -> Result<(), NetlinkError> {
        let mut tx = Transaction::new();
        if !self.is_written {
            for (table, _) in self.tables.iter().zip(self.on).filter(|(_, on)| *on) {
                tx.add_table(table);
            }
        }
        self.write_chains(nft, bridges, tx)
    }

    /// Replaces the tables, whatever is there: the chains for these bridges, and what `fill` adds to the
    /// table of a family.
    pub fn rewrite(
        &mut self,
        nft: &mut NftSocket,
        bridges: &[&BridgeSpec],
        fill: impl Fn(&mut Transaction, &Table, bool),
    ) -> Result<(), NetlinkError> {
        let mut tx = Transaction::new();
        self.bridge_chains = [BTreeSet::new(), BTreeSet::new()];
        for (table, v4) in self.tables.iter().zip([true, false]) {
            if !self.is_on(v4) {
                continue;
            }
            tx.reset_table(table);
            for change in &self.forwarding[usize::from(!v4)] {
                tx.add_chain(table, &Chain::regular(change.chain()));
            }
            TableRules::new(table, v4, bridges).add_maps(&mut tx);
            fill(&mut tx, table, v4);
        }
        self.write_chains(nft, bridges, tx)
    }

    fn write_chains(
        &mut self,
        nft: &mut NftSocket,
        bridges: &[&BridgeSpec],
        mut tx: Transaction,
    ) -> Result<(), NetlinkError> {
        let mut written = [BTreeSet::new(), BTreeSet::new()];
        for (i, v4) in [true, false].into_iter().enumerate() {
            if !self.on[i] {
                continue;
            }
            let rules = TableRules::new(&self.tables[i], v4, bridges);
            let rules = rules.with_ingress(self.ingress.as_ref());
            rules.write(&mut tx, &self.bridge_chains[i], &self.ufw);
            written[i] = rules.bridge_chains();
        }
        nft.commit(tx)?;
        self.bridge_chains = written;
        self.is_written = true;
        Ok(())
    }

    /// Removes both tables.
    pub fn remove(&mut self, nft: &mut NftSocket) -> Result<(), NetlinkError> {
        let mut tx = Transaction::new();
        self.tables.iter().for_each(|t| {
            tx.remove_table(t);
        });
        self.bridge_chains = [BTreeSet::new(), BTreeSet::new()];
        self.is_written = false;
        nft.commit(tx)
    }
}
