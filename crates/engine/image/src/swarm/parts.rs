//! Which parts other nodes can fetch from this one, and who is authorized to.

use std::collections::BTreeSet;

use skep_objects::reference::Reference;
use tokio::sync::watch;

use crate::Images;
use crate::blobs::digest_of;
use crate::index::{Index, Record};

impl Images {
    /// Digests of all manifests, indexes, configurations and layers that others can have at once, those of the newest
    /// images first. A tag is there by the digest of its full name.
    pub fn served_parts(&self) -> Vec<String> {
        let tags = self.served_tags();
        let tags = tags.iter().map(|tag| digest_of(tag.as_bytes()));
        let mut parts: Vec<String> = tags.collect();
        let index = self.index();
        let mut packed: Vec<&Record> = index.records.values().filter(|it| it.is_packed()).collect();
        packed.sort_by(|one, other| other.last_tagged.cmp(&one.last_tagged));
        for record in packed {
            parts.extend([record.manifest.clone(), record.config().to_owned()]);
            parts.extend(record.documents.iter().cloned());
            parts.extend(record.layers.iter().map(|layer| layer.blob.clone()));
        }
        for repository in index.repositories.values() {
            parts.extend(repository.digests().cloned());
        }
        parts
    }

    /// A number that rises when [`Images::served_parts`] may have changed.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.index().changes.subscribe()
    }

    /// Names and digests of the images that a tag or digest refers to or is part of, if all of them required
    /// credentials. `None` means that every node of the swarm may have it.
    pub fn restricted_to(&self, reference: &Reference) -> Option<Vec<String>> {
        // Looked at first: a pull that has ended since has left a record.
        let arriving = reference.digest().and_then(|digest| {
            let document = self.arriving_document(digest).map(|it| it.restricted_to);
            document.or_else(|| self.arriving(digest).map(|it| it.restricted_to))
        });
        let index = self.index();
        let tagged = index.names.get(reference);
        let has_it = |record: &&Record| match reference.digest() {
            Some(digest) => record.has(digest),
            None => tagged == Some(record.id.as_str()),
        };
        let records: Vec<&Record> = index.records.values().filter(has_it).collect();
        if records.iter().any(|record| !record.restricted) {
            return None;
        }
        let names = records.iter().flat_map(|record| all_names(&index, record));
        let mut names: BTreeSet<String> = names.collect();
        if names.is_empty() {
            names.extend(match (arriving, reference.digest()) {
                (Some(image), _) => image.map(|name| name.to_string()),
                // It may have come with credentials: only a task that names it may have it.
                (None, Some(digest)) if self.is_left(&index, digest) => Some(reference.to_string()),
                (None, _) => None,
            });
        }
        (!names.is_empty()).then(|| names.into_iter().collect())
    }

    /// Whether a blob that no image has is left of a pull that failed, and was not pushed here.
    fn is_left(&self, index: &Index, digest: &str) -> bool {
        let mut pushed = index.repositories.values().flat_map(|it| it.digests());
        self.0.blobs.has(digest) && !pushed.any(|own| own == digest)
    }

    /// Names and digests that lead to an image.
    pub(crate) fn names_of(&self, id: &str) -> Vec<String> {
        let index = self.index();
        let record = index.records.get(id);
        record.map_or_else(Vec::new, |record| all_names(&index, record))
    }
}

fn all_names(index: &Index, record: &Record) -> Vec<String> {
    let (mut names, digests) = index.names.of(&record.id);
    names.extend(digests);
    names.extend(record.documents.iter().chain([&record.manifest]).cloned());
    names
}
