//! Stores the swarm backups that the leader schedules.

use std::sync::Arc;
use std::time::Duration;

use skep_async_trait::async_trait;
use skep_backup::{SwarmHistory, SwarmState, Target};
use skep_backup_leader::{Daemon, Repository, Stored};
use skep_restic::Credentials;

use super::program::OwnProgram;
use crate::http::Api;

const START_POLL_INTERVAL: Duration = Duration::from_millis(200);

#[async_trait]
impl Daemon for OwnProgram {
    async fn back_up(&self, to: &Repository) -> Result<Stored, String> {
        let api = started(self).await;
        let state = SwarmState::of(&api.swarm).await;
        let state = state.map_err(|it| it.to_string())?;
        let made = api
            .backups
            .store_swarm(state, target(to)?, Some(history(to)));
        let made = made.await.map_err(|it| it.to_string())?;
        Ok(Stored {
            id: made.backup.id,
            repository: made.repository,
            earlier: made.earlier,
            warning: made.warning,
        })
    }

    async fn forget(&self, at: &Repository, made: Stored, keep: &str) -> Result<(), String> {
        let api = started(self).await;
        let forgot =
            api.backups
                .forget_swarm(target(at)?, history(at), made.id, made.earlier, keep);
        forgot.await.map_err(|it| it.to_string())
    }
}

/// A single manager leads before its daemon has started. The leader limits the wait.
async fn started(daemon: &OwnProgram) -> Arc<Api> {
    loop {
        if let Some(api) = daemon.api().filter(|it| it.swarm.view().is_ok()) {
            return api;
        }
        tokio::time::sleep(START_POLL_INTERVAL).await;
    }
}

fn target(repository: &Repository) -> Result<Target, String> {
    let credentials = Credentials::parse(&String::from_utf8_lossy(&repository.credentials));
    Ok(Target {
        destination: repository.destination.clone(),
        credentials: credentials.map_err(|it| format!("the secret of --backup-secret: {it}"))?,
    })
}

fn history(repository: &Repository) -> SwarmHistory<'_> {
    SwarmHistory {
        swarm: &repository.swarm,
        repository: repository.known.as_deref(),
    }
}
