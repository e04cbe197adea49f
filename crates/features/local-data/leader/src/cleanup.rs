//! Removes the records of removed nodes, of finished searches, and of services that were removed long ago. It also ends
//! the doubts about claims that tasks have confirmed.

use std::cmp::Reverse;

use skep_manager::local_data::{Claim, Inventory, NodeVolume, PathSearch, is_claim_confirmed};
use skep_store::records::{NamedRecord as _, Record as _};
use skep_store::{Tx, TxError};

/// Of each kind, in one transaction.
const MAX_REMOVALS: usize = 200;
/// How long a search waits for a node that is down.
const MAX_SEARCH_SECONDS: i64 = 7 * 24 * 3600;
/// No node reports the removal of a directory, so only this many such claims outlive their services.
const MAX_UNCONFIRMED_CLAIMS: usize = 1000;

/// What is left goes with the next call.
pub fn run(tx: &mut Tx) -> Result<(), TxError> {
    let removed = Inventory::all(tx)
        .flatten()
        .find(|it| tx.node(&it.node).is_none());
    if let Some(mut inventory) = removed {
        // Claims stay, so that a start without the data is reported.
        for name in std::iter::from_fn(|| inventory.volumes.pop_first()).take(MAX_REMOVALS) {
            NodeVolume::of(tx, &name, &inventory.node)?.map_or(Ok(()), |it| it.remove(tx))?;
        }
        match inventory.volumes.is_empty() {
            true => inventory.remove(tx)?,
            false => inventory.put(tx)?,
        }
    }
    let now = tx.now().seconds;
    let is_over = |it: &PathSearch| match it.pending.iter().any(|it| tx.node(it).is_some()) {
        true => now > it.begun + MAX_SEARCH_SECONDS,
        false => now > it.begun + PathSearch::VALID_SECONDS,
    };
    let searches: Vec<_> = PathSearch::all(tx)
        .flatten()
        .filter(is_over)
        .take(MAX_REMOVALS)
        .collect();
    searches.iter().try_for_each(|it| it.remove(tx))?;
    let doubted = Claim::all(tx)
        .flatten()
        .filter(|claim| claim.doubted.is_some());
    let confirmed = doubted.filter(|claim| is_claim_confirmed(tx, claim));
    for claim in Vec::from_iter(confirmed.take(MAX_REMOVALS)) {
        Claim {
            doubted: None,
            ..claim
        }
        .put(tx)?;
    }
    let is_unconfirmed = |it: &Claim| {
        tx.service_by_name(&it.service).is_none() && !NodeVolume::is_on(tx, &it.source, &it.node)
    };
    let mut claims: Vec<_> = Claim::all(tx).flatten().filter(is_unconfirmed).collect();
    claims.sort_by_key(|it| Reverse(it.since));
    let mut oldest = claims
        .iter()
        .skip(MAX_UNCONFIRMED_CLAIMS)
        .take(MAX_REMOVALS);
    oldest.try_for_each(|it| it.remove(tx))
}
