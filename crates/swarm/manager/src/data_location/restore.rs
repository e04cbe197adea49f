//! Adapts the records in a backup of the swarm, since which data may have moved.

use skep_objects::swarmkit::{Resource, StoreSnapshot};
use skep_store::records::{NamedRecord, Record as _, decode, encode};

use super::claim::Claim;
use super::data_move::DataMove;
use super::inventory::{Inventory, PathSearch};

/// The old managers must have been removed from the snapshot.
pub fn adapt(snapshot: &mut StoreSnapshot, now: i64) {
    let (nodes, resources) = (&snapshot.nodes, &mut snapshot.resources);
    resources.retain(|it| ![DataMove::KIND, PathSearch::KIND].contains(&&*it.kind));
    for resource in resources {
        edit(resource, |it: &mut Inventory| it.is_outdated = true);
        edit(resource, |it: &mut Claim| {
            it.restored = nodes.iter().all(|node| node.id != it.node).then_some(now);
        });
    }
}

/// An unreadable record stays as it is, and the doctor reports it.
fn edit<T: NamedRecord>(resource: &mut Resource, change: impl FnOnce(&mut T)) {
    if resource.kind == T::KIND
        && let Ok(mut record) = decode::<T>(resource)
    {
        change(&mut record);
        if let Ok(changed) = encode(&record, &record.name(), Some(resource)) {
            *resource = changed;
        }
    }
}
