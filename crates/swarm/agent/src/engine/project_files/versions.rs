//! Recognises project files that a service's rollback has restored. Unlike a stack's, it does not mark them in the spec.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_objects::VERSION_OF_LABEL;
use skep_objects::swarmkit::Secret;

/// By the name of a secret, when the newest of its versions that this node has used was created.
#[derive(Debug, Default)]
pub(in crate::engine) struct Versions(Mutex<BTreeMap<String, (i64, i32)>>);

impl Versions {
    /// Records the use of a version, and returns whether this node has used a later one.
    pub(super) fn is_rollback(&self, secret: &Secret) -> bool {
        let created = secret.meta.as_ref().and_then(|it| it.created_at.as_ref());
        let Some((own, created)) = secret.annotations().zip(created) else {
            return false;
        };
        let created = (created.seconds, created.nanos);
        let name = own.labels.get(VERSION_OF_LABEL).unwrap_or(&own.name);
        let mut all = self.0.lock();
        let newest = all.entry(name.clone()).or_default();
        *newest = created.max(*newest);
        created < *newest
    }
}
