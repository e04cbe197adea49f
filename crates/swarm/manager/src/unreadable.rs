//! Lists the stored records that this version cannot decode.

use skep_lease::Ledger;
use skep_lease::VolumeRecord as _;
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, View};

use crate::front::RemovedTraefik;
use crate::plugin_records::{Grant, Lease};

/// The messages that `swarm doctor` prints.
#[must_use]
pub fn unreadable_records(view: &View) -> Vec<String> {
    let volumes = view.volumes().filter_map(|volume| {
        let error = Ledger::of(volume).err()?;
        Some(format!("volume {}: {error}", volume.name()))
    });
    let grants = Grant::all(view).filter_map(Result::err);
    let leases = Lease::all(view).filter_map(Result::err);
    let traefiks = RemovedTraefik::all(view).filter_map(Result::err);
    let records = grants
        .chain(leases)
        .chain(traefiks)
        .map(|error| error.to_string());
    volumes.chain(records).collect()
}
