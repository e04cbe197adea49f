//! Records of images that no current spec names: those that must not return to a service, and those that must not be pruned.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_objects::copied_files;
use skep_objects::swarmkit::{ContainerSpec, Service, ServiceSpec};
use skep_objects::timestamp::unix_nanos;
use skep_store::records::{Json, Record};
use skep_store::{Tx, TxError};

/// For each service. A name resolves to one of its latest digests, so older ones do not matter.
const MAX_HELD_BACK: usize = 16;

/// The digests that a service gets only by an update that names its image.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct HeldBackImages {
    /// The oldest first.
    pub digests: Vec<String>,
    /// When the last one was held back. Earlier releases have not stored it.
    #[serde(default)]
    pub unix_nanos: Option<i64>,
}

/// Images whose last copy is protected, like that of a service's previous spec.
#[derive(Debug, Serialize, Deserialize)]
pub struct KeptImages {
    /// Pairs of a service's name and its image.
    pub images: BTreeSet<(String, String)>,
}

impl Record for HeldBackImages {
    const KIND: &str = "skep.held-back-images";
    type Encoding = Json;
}

impl HeldBackImages {
    #[must_use]
    pub fn record_name(service_id: &str) -> String {
        format!("held-back-images/{service_id}")
    }

    pub(crate) fn clear(tx: &mut Tx, service_id: &str) -> Result<(), TxError> {
        Self::remove_named(tx, &Self::record_name(service_id))
    }

    fn add(&mut self, digest: &str) {
        self.digests.retain(|it| it != digest);
        self.digests.push(digest.to_owned());
        if self.digests.len() > MAX_HELD_BACK {
            self.digests.remove(0);
        }
    }
}

impl Record for KeptImages {
    const KIND: &str = "skep.kept-images";
    type Encoding = Json;
}

/// The service with this spec's name, if there is one, will not get the spec's digest by an implicit update.
pub fn hold_back_image(tx: &mut Tx, spec: &ServiceSpec) -> Result<(), TxError> {
    let service = tx.by_name::<Service>(name_of(spec)).next();
    let name = service.map(|it| HeldBackImages::record_name(&it.id));
    let digest = spec.container_spec().and_then(ContainerSpec::image_digest);
    let (Some(name), Some(digest)) = (name, digest) else {
        return Ok(());
    };
    // An unreadable record holds back every digest, and must not prevent a rollback.
    let Ok(held) = HeldBackImages::get(tx, &name) else {
        return Ok(());
    };
    let mut held = held.unwrap_or_default();
    held.add(digest);
    held.unix_nanos = unix_nanos(&tx.now()).try_into().ok();
    held.put_as(tx, &name)
}

/// Replaces the images that are kept for `owner`, a unique name in lowercase. Without specs, its record is removed.
pub fn keep_images(tx: &mut Tx, owner: &str, specs: &[&ServiceSpec]) -> Result<(), TxError> {
    let name = format!("kept-images/{owner}");
    let mut images = BTreeSet::new();
    for spec in specs {
        let needed = spec
            .container_spec()
            .into_iter()
            .flat_map(copied_files::images);
        images.extend(needed.map(|image| (name_of(spec).to_owned(), image)));
    }
    match images.is_empty() {
        true => KeptImages::remove_named(tx, &name),
        false => KeptImages { images }.put_as(tx, &name),
    }
}

fn name_of(spec: &ServiceSpec) -> &str {
    spec.annotations.as_ref().map_or("", |it| &it.name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_digests_that_were_held_back_last_are_stored() {
        let mut held = HeldBackImages::default();
        for number in (0..MAX_HELD_BACK).chain([0, 99, 99]) {
            held.add(&number.to_string());
        }
        assert_eq!(held.digests[0], "2");
        assert_eq!(held.digests[MAX_HELD_BACK - 2..], ["0", "99"]);
    }
}
