//! The stream of updates for one node: what has changed in the table, as far as it concerns that node.

use std::sync::Arc;

use skep_objects::skep_v1::{TunnelGuest, TunnelUpdate};
use tokio::sync::watch;

use crate::leading::{Checks, Leading, Table};

pub(crate) struct UpdateStream {
    node: String,
    tables: watch::Receiver<Option<Arc<Table>>>,
    checks: watch::Receiver<Checks>,
    /// What the node knows.
    sent: Option<(Arc<Table>, u64)>,
}

impl UpdateStream {
    pub fn new(node: String, leading: &Leading) -> Self {
        Self {
            node,
            tables: leading.table.subscribe(),
            checks: leading.checks.subscribe(),
            sent: None,
        }
    }

    /// Waits for the next change. `None` when the term has ended.
    pub async fn next(&mut self) -> Option<TunnelUpdate> {
        loop {
            let check = self.checks.borrow_and_update().of(&self.node);
            let table = self.tables.borrow_and_update().clone();
            if let Some(table) = table {
                let before = self.sent.replace((Arc::clone(&table), check));
                let update = self.update(before.as_ref().map(|(sent, _)| &**sent), &table, check);
                // An update from a table to itself has all that is repeated in each one.
                let repeated = before.map(|(sent, check)| self.update(Some(&sent), &sent, check));
                if repeated.as_ref() != Some(&update) {
                    return Some(update);
                }
            }
            tokio::select! {
                changed = self.tables.changed() => changed.ok()?,
                changed = self.checks.changed() => changed.ok()?,
            }
        }
    }

    /// The changes from one table to another.
    fn update(&self, before: Option<&Table>, now: &Table, check: u64) -> TunnelUpdate {
        let known = |id: &str| before.and_then(|before| before.peers.get(id));
        let changed = now
            .peers
            .iter()
            .filter(|(id, peer)| known(id) != Some(peer));
        let former = before.iter().flat_map(|before| before.peers.keys());
        TunnelUpdate {
            settings: Some(now.settings),
            complete: before.is_none(),
            set_peers: changed
                .map(|(id, peer)| (id.clone(), peer.clone()))
                .collect(),
            removed_peers: former
                .filter(|id| !now.peers.contains_key(*id))
                .cloned()
                .collect(),
            check,
            guests: self.guests(now),
            seekers: self.seekers(now),
        }
    }

    fn is_manager(&self, table: &Table) -> bool {
        table
            .peers
            .get(&self.node)
            .is_some_and(|own| own.is_manager)
    }

    fn guests(&self, table: &Table) -> Vec<TunnelGuest> {
        if self.is_manager(table) {
            table.guests.clone()
        } else {
            Vec::new()
        }
    }

    /// Managers greet all nodes, and workers greet the managers.
    fn seekers(&self, table: &Table) -> Vec<String> {
        let others = table.seekers.iter().filter(|id| **id != self.node);
        others
            .filter_map(|id| table.peers.get(id))
            .filter(|peer| peer.is_manager || self.is_manager(table))
            .filter_map(|peer| peer.addresses.first().cloned())
            .collect()
    }
}
