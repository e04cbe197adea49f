//! The interface that backups need from the daemon.

use std::path::PathBuf;
use std::sync::Arc;

use futures::future::BoxFuture;
use skep_agent::Executor;
use skep_engine::EngineConfig;
use skep_objects::backup_state::{Report, State};

/// The daemon's settings, which a reload may change.
#[derive(Debug, Clone)]
pub struct BackupConfig {
    pub engine: EngineConfig,
    /// The default destination.
    pub backup_to: Option<String>,
    /// The file with the default credentials.
    pub backup_credentials: Option<PathBuf>,
    /// For how long manual backups are kept in addition to the retention.
    pub keep_manual_hours: u32,
}

/// The last backup of one volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastBackup {
    pub volume: String,
    /// In Unix seconds; 0 if there is none.
    pub time: i64,
    /// The last attempt made none, or an incomplete one.
    pub has_failed: bool,
    /// When the backup or restore that is under way began, in Unix seconds.
    pub running_since: Option<i64>,
}

/// What the managers say about a volume.
#[derive(Debug)]
pub enum Answer {
    State(State),
    /// This node is in no swarm.
    NoSwarm,
    /// The managers are dockerd, or of an older release.
    Unsupported,
    /// They refuse or do not answer, with the reason.
    Failed(String),
}

/// The daemon.
pub trait BackupHost: std::fmt::Debug + Send + Sync {
    fn config(&self) -> BackupConfig;
    fn host_name(&self) -> String;
    /// The content of a swarm secret, from the managers.
    fn swarm_secret<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Vec<u8>, String>>;
    /// Sends the managers a volume's last run, and asks for its current policy.
    fn exchange(&self, report: Report) -> BoxFuture<'_, Answer>;
    /// What runs this node's tasks.
    fn executor(&self) -> Arc<dyn Executor>;
    /// Updates the metrics.
    fn set_last_backups(&self, all: Vec<LastBackup>);
}
