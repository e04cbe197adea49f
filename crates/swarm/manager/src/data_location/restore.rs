//! Adapts the records in a backup of the swarm, since which data may have moved.

use std::collections::BTreeSet;

use skep_objects::swarmkit::StoreSnapshot;
use skep_store::records::Record as _;

use super::claim::Claim;
use super::data_move::DataMove;
use super::inventory::{Inventory, PathSearch};

/// The old managers must have been removed from the snapshot.
pub fn adapt(snapshot: &mut StoreSnapshot, now: i64) {
    let nodes: BTreeSet<_> = snapshot.nodes.iter().map(|it| it.id.clone()).collect();
    DataMove::retain_in(snapshot, |_| false);
    PathSearch::retain_in(snapshot, |_| false);
    Inventory::retain_in(snapshot, |it| {
        it.is_outdated = true;
        true
    });
    Claim::retain_in(snapshot, |it| {
        it.restored = (!nodes.contains(&it.node)).then_some(now);
        true
    });
}
