//! How a node proves that a registry gives it an image, without its credentials: it knows the manifest, which the
//! registry serves only to authorized clients. So it may fetch the layers from another node.

use crate::Images;
use crate::registry::proof_of;

impl Images {
    /// Whether a node that asks for a part of an image has shown that it knows the manifest.
    pub fn is_proven(&self, part: &str, node: &str, proof: &str) -> bool {
        let mut manifests: Vec<String> = self.0.documents.lock().keys().cloned().collect();
        {
            let index = self.index();
            let records = index.records.values().filter(|record| record.has(part));
            manifests.extend(records.map(|record| record.manifest.clone()));
        }
        manifests.iter().any(|digest| {
            // One that is on its way is not here yet.
            let manifest = self.0.blobs.document(digest).unwrap_or_default();
            let names_it = std::str::from_utf8(&manifest).is_ok_and(|text| text.contains(part));
            names_it && proof_of(node, &manifest) == proof
        })
    }
}
