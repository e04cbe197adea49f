//! Remembers the backup secret that a local volume had from a mount which no longer exists.
//!
//! A node reports the label with which a volume was created. But a mount's label overrides that, also after the mount
//! is gone, so the newest backups may need this secret.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use skep_manager::Reference;
use skep_manager::local_data::{DataSlot, NodeVolume};
use skep_manager::support::newest_secret;
use skep_manager::volumes::replicated::volume_mounts;
use skep_objects::BACKUP_SECRET_LABEL;
use skep_objects::problems::Subject;
use skep_objects::swarmkit::Service;
use skep_store::records::{Json, NamedRecord, Record};
use skep_store::{Tx, TxError, View};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct LastMount {
    volume: String,
    secret: String,
}

impl Record for LastMount {
    const KIND: &str = "skep.backup-last-mount";
    type Encoding = Json;
}

impl NamedRecord for LastMount {
    fn name(&self) -> String {
        // The names of records ignore case, and those of volumes do not.
        format!("backup-last-mount/{}", hex::encode(&self.volume))
    }
}

impl LastMount {
    /// A volume whose records cannot be read may exist.
    fn has_volume(&self, view: &View) -> bool {
        !NodeVolume::local(view, &self.volume).is_ok_and(|copies| copies.is_empty())
    }
}

/// Also forgets the volumes that are gone.
pub(super) fn note_removal(tx: &mut Tx, service: &Service) -> Result<(), TxError> {
    let stored = LastMount::all(tx).flatten();
    for gone in Vec::from_iter(stored.filter(|last| !last.has_volume(tx))) {
        gone.remove(tx)?;
    }
    for last in mounts_of(tx, service) {
        if last.has_volume(tx) {
            last.put(tx)?;
        }
    }
    Ok(())
}

/// An update may drop a mount, or its label. A new service that names a secret replaces what was remembered.
pub(super) fn note_change(tx: &mut Tx, id: &str, old: Option<&Service>) -> Result<(), TxError> {
    let mounts = tx.service(id).map(|service| mounts_of(tx, service));
    let mounts = mounts.unwrap_or_default();
    let Some(old) = old else {
        return mounts.iter().try_for_each(|last| last.remove(tx));
    };
    for last in mounts_of(tx, old) {
        if !mounts.contains(&last) && last.has_volume(tx) {
            last.put(tx)?;
        }
    }
    Ok(())
}

pub(super) fn references(view: &View) -> impl Iterator<Item = Reference> {
    LastMount::all(view).flatten().filter_map(|last| {
        let secret = newest_secret(view, &last.secret).filter(|_| last.has_volume(view))?;
        let user = Subject::new("volumes", &last.volume, &last.volume);
        Some(Reference::new(&secret.id, user))
    })
}

fn mounts_of(view: &View, service: &Service) -> Vec<LastMount> {
    let mut found = Vec::new();
    for mount in volume_mounts(service) {
        let labels = mount.volume_options.as_ref().map(|options| &options.labels);
        let Some(secret) = labels.and_then(|labels| labels.get(BACKUP_SECRET_LABEL)) else {
            continue;
        };
        // The source may be a template with the slot's number.
        let slots = DataSlot::all_of(view, &Arc::new(service.clone()));
        let of_slots = slots.into_iter().map(|slot| slot.expand(&mount.source));
        for volume in of_slots.chain([mount.source.clone()]) {
            let secret = secret.trim().to_owned();
            found.push(LastMount { volume, secret });
        }
    }
    found
}
