//! Tells a new deployment of a service from a restart of its task.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use skep_objects::swarmkit::Task;

/// Seconds and nanoseconds on the leader's clock.
pub(super) type Time = (i64, i32);

#[derive(Debug, Default)]
pub(in crate::engine) struct Deployments {
    /// By the id of a service, the version of its last spec, and when the first task with it was created.
    specs: Mutex<BTreeMap<String, (Option<u64>, Time)>>,
}

impl Deployments {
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
}
