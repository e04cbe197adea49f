//! Restores shared project files after a hook, a job or a new version has failed, because running tasks would keep its version.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use skep_objects::swarmkit::Task;
use skep_objects::timestamp::unix_nanos;
use skep_supervisor::{Degradation, Supervisor};
use tracing::warn;

use super::in_place::save_report::SaveReport;
use super::{Host, Scope, copied, copy, in_place};
use crate::dependencies::Dependencies;

/// By source, the running tasks that mount it and are not a job's. The last has started last.
#[derive(Debug, Default)]
pub(in crate::engine) struct Users(Mutex<BTreeMap<String, Vec<User>>>);

#[derive(Debug)]
struct User {
    task: Arc<Task>,
    /// While it has the files of a failed job.
    problem: Option<Degradation>,
    save_report: Arc<SaveReport>,
}

impl Users {
    pub(in crate::engine) fn note(&self, task: &Arc<Task>, supervisor: &Supervisor) {
        self.forget(task);
        let mut all = self.0.lock();
        for source in sources(task)
            .into_iter()
            .filter(|_| task.job_iteration.is_none())
        {
            all.entry(source).or_default().push(User {
                task: Arc::clone(task),
                problem: None,
                save_report: Arc::new(SaveReport::new(supervisor, &task.id)),
            });
        }
    }

    pub(in crate::engine) fn forget(&self, task: &Task) {
        let mut all = self.0.lock();
        for source in sources(task) {
            let mut others = all.remove(&source).unwrap_or_default();
            others.retain(|it| it.task.id != task.id);
            all.extend((!others.is_empty()).then_some((source, others)));
        }
    }

    /// The report is dropped when the task stops, which removes its problem from the doctor.
    pub(super) fn save_report(&self, source: &str, task: &Task) -> Weak<SaveReport> {
        let all = self.0.lock();
        let user = all
            .get(source)
            .into_iter()
            .flatten()
            .find(|it| it.task.id == task.id);
        user.map(|it| Arc::downgrade(&it.save_report))
            .unwrap_or_default()
    }

    fn newest(&self, source: &str) -> Option<Arc<Task>> {
        Some(Arc::clone(&self.0.lock().get(source)?.last()?.task))
    }

    fn has_earlier_version(&self, source: &str, than: &Task) -> bool {
        let all = self.0.lock();
        let mut users = all.get(source).into_iter().flatten();
        users.any(|user| is_earlier_version(&user.task, than))
    }

    fn set_problem(&self, source: &str, task: &Task, problem: Option<Degradation>) {
        let mut all = self.0.lock();
        let mut users = all.get_mut(source).into_iter().flatten();
        if let Some(user) = users.find(|it| it.task.id == task.id) {
            user.problem = problem;
        }
    }
}

/// Call it for a task that has failed or was stopped. The tasks that it ran beside get their own version back.
pub(in crate::engine) async fn restore_after(
    host: &Host,
    ended: &Task,
    dependencies: &Dependencies,
) {
    let is_job = ended.job_iteration.is_some();
    let sources = if is_job {
        sources(ended)
    } else {
        copied::shared_sources(ended).collect()
    };
    for source in sources {
        let newest = host.file_users.newest(&source);
        // The newest user may be of another service. Its version is the one from before this task.
        let is_due = is_job || host.file_users.has_earlier_version(&source, ended);
        let Some(user) = newest.filter(|_| is_due) else {
            continue;
        };
        let copied = if is_job {
            copy(host, &user, dependencies, Scope::All).await.map(drop)
        } else {
            copied::sync_source(host, &user, dependencies, &source).await
        };
        let problem = copied.err().map(|error| {
            warn!(%error, path = %source, "restoring project files after a failed job failed");
            let origin = if is_job { "hook or job" } else { "update" };
            let cause = format!(
                "{source} may have the files of a failed {origin} ({error}): replace the task with `service update --force`"
            );
            let status = host.supervisor.register("task");
            status.degrade(cause).about("tasks", &user.id)
        });
        host.file_users.set_problem(&source, &user, problem);
    }
}

/// A rollback keeps such a task, so no new one would sync the files again.
fn is_earlier_version(task: &Task, than: &Task) -> bool {
    let created = |task: &Task| task.meta.as_ref()?.created_at.as_ref().map(unix_nanos);
    task.service_id == than.service_id && task.spec != than.spec && created(task) < created(than)
}

fn sources(task: &Task) -> Vec<String> {
    let binds = in_place::mounts(task).map(|mount| mount.source.clone());
    binds.chain(copied::shared_sources(task)).collect()
}
