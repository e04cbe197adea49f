//! Adapts records that may be older than what the nodes have: those of a backup, or of a manager that was cut off.

use std::collections::BTreeSet;

use skep_objects::swarmkit::StoreSnapshot;
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, TxError};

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
        it.doubt(now);
        true
    });
}

/// The same for the store of a swarm that was forced at the time `since`. Each call changes at most `limit` records of each kind, and returns
/// whether none was left.
pub fn adapt_stored(tx: &mut Tx, since: i64, limit: usize) -> Result<bool, TxError> {
    let moves = Vec::from_iter(DataMove::all(tx).flatten().take(limit));
    let searches = Vec::from_iter(PathSearch::all(tx).flatten().take(limit));
    let current = Inventory::all(tx)
        .flatten()
        .filter(|inventory| !inventory.is_outdated);
    let nodes = Vec::from_iter(current.map(|inventory| inventory.node).take(limit));
    let trusted = Claim::all(tx)
        .flatten()
        .filter(|claim| claim.doubted != Some(since));
    let claims = Vec::from_iter(trusted.take(limit));
    let is_done = moves.is_empty() && searches.is_empty() && nodes.is_empty() && claims.is_empty();
    for moving in moves {
        moving.remove(tx)?;
    }
    for search in searches {
        search.remove(tx)?;
    }
    for node in nodes {
        Inventory::outdate(tx, &node)?;
    }
    for mut claim in claims {
        claim.doubt(since);
        claim.put(tx)?;
    }
    Ok(is_done)
}
