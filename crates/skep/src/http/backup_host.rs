//! What volume backups need of the daemon.

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use skep_backup::{Answer, BackupConfig, LastBackup};
use skep_node::SwarmNode;
use skep_objects::backup_state::Report;
use tonic::Code;

use crate::observe::Facts;

/// A backup asks the managers several times. After a timeout, only the report of a new backup waits for them again so soon.
const PAUSE_AFTER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct BackupHost {
    pub facts: Arc<Facts>,
    pub swarm: SwarmNode,
    pub timed_out: Mutex<Option<Instant>>,
}

impl skep_backup::BackupHost for BackupHost {
    fn config(&self) -> BackupConfig {
        let config = self.facts.config();
        BackupConfig {
            engine: config.engine.clone(),
            backup_to: config.backup_to.clone(),
            backup_credentials: config.backup_credentials.clone(),
            keep_manual_hours: config.backup_keep_manual_hours,
        }
    }

    fn host_name(&self) -> String {
        self.facts.host_name()
    }

    fn swarm_secret<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<u8>, String>> {
        Box::pin(self.swarm.backup_secret(name))
    }

    fn exchange(&self, report: Report) -> BoxFuture<'_, Answer> {
        Box::pin(async move {
            let timed_out = *self.timed_out.lock();
            if !report.is_new && timed_out.is_some_and(|it| it.elapsed() < PAUSE_AFTER_TIMEOUT) {
                return Answer::Failed("the managers do not answer".to_owned());
            }
            let report = serde_json::to_vec(&report).unwrap_or_default();
            match self.swarm.backup_state(&report).await {
                None => Answer::NoSwarm,
                Some(Ok(state)) => serde_json::from_slice(&state)
                    .map_or_else(|it| Answer::Failed(it.to_string()), Answer::State),
                Some(Err(status)) if status.code() == Code::Unimplemented => Answer::Unsupported,
                Some(Err(status)) => {
                    *self.timed_out.lock() =
                        (status.code() == Code::Unavailable).then(Instant::now);
                    Answer::Failed(status.message().to_owned())
                }
            }
        })
    }

    fn executor(&self) -> Arc<dyn skep_backup::Executor> {
        Arc::clone(self.swarm.executor())
    }

    fn set_last_backups(&self, all: Vec<LastBackup>) {
        self.facts.last_backups.store(Arc::new(all));
    }
}
