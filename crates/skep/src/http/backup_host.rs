//! What volume backups need of the daemon.

use std::sync::Arc;

use futures::future::BoxFuture;
use skep_backup::{BackupConfig, LastBackup};
use skep_node::SwarmNode;

use crate::observe::Facts;

#[derive(Debug)]
pub struct BackupHost {
    pub facts: Arc<Facts>,
    pub swarm: SwarmNode,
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

    fn set_last_backups(&self, all: Vec<LastBackup>) {
        self.facts.last_backups.set(all);
    }
}
