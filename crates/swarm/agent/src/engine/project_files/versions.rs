//! Orders the versions of project files and specs. Unlike a stack's rollback, a service's does not mark them as restored.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_objects::VERSION_OF_LABEL;
use skep_objects::swarmkit::{Secret, Task};

/// Seconds and nanoseconds on the leader's clock.
pub(super) type Time = (i64, i32);

#[derive(Debug, Default)]
pub(in crate::engine) struct Versions {
    /// By the name of a secret, when the newest of its versions that this node has used was created.
    secrets: Mutex<BTreeMap<String, Time>>,
    /// By the id of a service, the version of its last spec, and when the first task with it was created.
    specs: Mutex<BTreeMap<String, (Option<u64>, Time)>>,
}

impl Versions {
    /// When the task's spec was first used on this node, so that a restart does not count as a deployment.
    pub(super) fn deployed_at(&self, task: &Task) -> Time {
        let created = task.meta.as_ref().and_then(|it| it.created_at.as_ref());
        let created = created.map_or((0, 0), |it| (it.seconds, it.nanos));
        let version = task.spec_version.as_ref().map(|it| it.index);
        if task.job_iteration.is_some() {
            return created;
        }
        let mut all = self.specs.lock();
        let known = all
            .entry(task.service_id.to_string())
            .or_insert((version, created));
        if known.0 != version {
            *known = (version, created);
        }
        known.1
    }

    /// Records the use of a version, and returns whether this node has used a later one.
    pub(super) fn is_rollback(&self, secret: &Secret) -> bool {
        let created = secret.meta.as_ref().and_then(|it| it.created_at.as_ref());
        let Some((own, created)) = secret.annotations().zip(created) else {
            return false;
        };
        let created = (created.seconds, created.nanos);
        let name = own.labels.get(VERSION_OF_LABEL).unwrap_or(&own.name);
        let mut all = self.secrets.lock();
        let newest = all.entry(name.clone()).or_default();
        *newest = created.max(*newest);
        created < *newest
    }
}
