//! Keeps a task from starting while a removed task still writes to its volume or directory.
//!
//! The orchestrator orders only the tasks of one slot. After a rename, or `stack rm` and a new deployment, two databases
//! would share their files while the old one shuts down.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use skep_engine::{ContainerStatus, Engine, Phase};
use skep_objects::local_data::kind::is_system_path;
use skep_objects::swarmkit::{Task, mount};

use super::container::container_spec;
use crate::executor::TaskError;

/// After this time the task's status says what it waits for.
const REPORT_DELAY: Duration = Duration::from_secs(2);

/// The containers of removed tasks, by the sources that they write to.
#[derive(Debug, Default)]
pub(super) struct RemovedWriters(Mutex<BTreeMap<String, Vec<String>>>);

impl RemovedWriters {
    pub(super) fn add(&self, task: &Task, container: &str) {
        let mut all = self.0.lock();
        for source in written_sources(task) {
            all.entry(source.clone())
                .or_default()
                .push(container.to_owned());
        }
    }

    pub(super) fn forget(&self, task: &Task, container: &str) {
        let mut all = self.0.lock();
        for source in written_sources(task) {
            let mut others = all.remove(source).unwrap_or_default();
            others.retain(|it| it != container);
            all.extend((!others.is_empty()).then(|| (source.clone(), others)));
        }
    }

    /// Their stop grace periods limit the wait.
    pub(super) async fn have_stopped(&self, engine: &Engine, task: &Task) -> Result<(), TaskError> {
        let has_stopped =
            |it: &ContainerStatus| !matches!(it.phase, Phase::Running | Phase::Paused);
        for source in written_sources(task) {
            let writers = self.0.lock().get(source).cloned().unwrap_or_default();
            for name in writers {
                if let Ok(mut status) = engine.watch_container(&name)
                    && tokio::time::timeout(REPORT_DELAY, status.wait_for(has_stopped))
                        .await
                        .is_err()
                {
                    let why = format!("waiting for {name} to stop, which writes to {source}");
                    return Err(TaskError::Waiting(why));
                }
            }
        }
        Ok(())
    }
}

pub(super) fn written_sources(task: &Task) -> impl Iterator<Item = &String> {
    let mounts = container_spec(task).into_iter().flat_map(|it| &it.mounts);
    let data = mounts.filter(|it| {
        it.r#type() == mount::Type::Volume
            || it.source.starts_with('/') && !is_system_path(&it.source)
    });
    data.filter(|it| !it.readonly && !it.source.is_empty())
        .map(|it| &it.source)
}
