//! Recognises project files that a rollback has restored. On the client's own node, the project still has the later ones.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_objects::swarmkit::Secret;
use skep_objects::{VERSION_LABEL, VERSION_OF_LABEL};

/// By the name of a secret, when the newest of its versions that this node has used was created.
#[derive(Debug, Default)]
pub(in crate::engine) struct Versions(Mutex<BTreeMap<String, (i64, i32)>>);

impl Versions {
    /// Records the use of a version, and returns whether the project has had a later one.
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
        // A stack's rollback gives the version a new number, and leaves its name. That reaches only nodes on which no
        // task uses the version, and a service's rollback changes nothing.
        let number = own.labels.get(VERSION_LABEL);
        number.is_some_and(|it| !own.name.ends_with(&format!(".v{it}"))) || created < *newest
    }
}
