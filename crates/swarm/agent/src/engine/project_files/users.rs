//! Restores shared project files after a hook or job has failed, because running tasks would keep its version.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_objects::project_files::mount_target;
use skep_objects::swarmkit::Task;
use tracing::debug;

use super::{Host, Scope, container_spec, copy};
use crate::dependencies::Dependencies;

/// By source, the last task that has started with it and is not a job's.
#[derive(Debug, Default)]
pub(in crate::engine) struct Users(Mutex<BTreeMap<String, Arc<Task>>>);

impl Users {
    /// Without `replaces`, a task that has started later stays.
    pub(in crate::engine) fn note(&self, task: &Arc<Task>, replaces: bool) {
        let mut users = self.0.lock();
        for source in sources(task).filter(|_| task.job_iteration.is_none()) {
            if replaces || !users.contains_key(source) {
                users.insert(source.clone(), Arc::clone(task));
            }
        }
    }

    pub(in crate::engine) fn forget(&self, task: &Task) {
        let mut users = self.0.lock();
        for source in sources(task) {
            if users.get(source).is_some_and(|it| it.id == task.id) {
                users.remove(source);
            }
        }
    }
}

/// Call it for a task that has failed or was stopped. It does nothing unless that is a job's.
pub(in crate::engine) async fn restore_after(host: &Host, job: &Task, dependencies: &Dependencies) {
    for source in sources(job).filter(|_| job.job_iteration.is_some()) {
        let user = host.file_users.0.lock().get(source).cloned();
        if let Some(user) = user
            && let Err(error) = copy(host, &user, dependencies, Scope::All).await
        {
            // A task that has stopped no longer has its secrets.
            debug!(%error, "project files were not restored");
        }
    }
}

fn sources(task: &Task) -> impl Iterator<Item = &String> {
    container_spec(task).into_iter().flat_map(|spec| {
        let is_copied = |target: &str| {
            spec.secrets
                .iter()
                .any(|it| mount_target(it) == Some(target))
        };
        spec.mounts
            .iter()
            .filter(move |it| is_copied(&it.target))
            .map(|it| &it.source)
    })
}
