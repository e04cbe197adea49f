//! The volumes that `volume prune` leaves alone.

use std::collections::BTreeSet;

use skep_manager::local_data::{Claim, DataSlot, Inventory, is_in_doubt, is_path};
use skep_store::View;
use skep_store::records::{Record as _, UnreadableRecord};

/// The volumes on a node that an existing service claims, or whose data it has started without.
pub fn volumes_on(view: &View, node: &str) -> Result<BTreeSet<String>, UnreadableRecord> {
    let mut volumes = BTreeSet::new();
    for claim in Claim::all(view) {
        let Some(claim) = claim?.effective(view) else {
            continue;
        };
        let Some(service) = view.service_by_name(&claim.service) else {
            continue;
        };
        let is_mounted = || {
            let slot = DataSlot::of_service(view, service, claim.slot);
            slot.is_some_and(|slot| slot.use_of(&claim.source).is_some())
        };
        let is_own = claim.node == node && (claim.is_data || is_mounted());
        let is_left = claim.is_data && claim.left_on.contains_key(node);
        // This node may have got the data by a move that restored managers have forgotten.
        let may_be_here = claim.is_data && !is_confirmed(view, &claim)?;
        if (is_own || is_left || may_be_here) && !is_path(&claim.source) {
            volumes.insert(claim.source);
        }
    }
    Ok(volumes)
}

/// Whether the claim's node has said that it has the volume, and has not been away since.
fn is_confirmed(view: &View, claim: &Claim) -> Result<bool, UnreadableRecord> {
    let Some(node) = view.node(&claim.node) else {
        return Ok(false);
    };
    let is_doubted =
        DataSlot::of_claim(view, claim).is_some_and(|slot| is_in_doubt(view, &slot, claim));
    Ok(claim.vanished.is_none() && !is_doubted && !Inventory::is_due(view, node)?)
}
