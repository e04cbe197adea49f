//! Runs the hooks of a volume's labels in its container, before and after a backup.

use skep_engine::{Filters, ListOptions};

use super::policy::BackupPolicy;
use super::records::{PendingHook, Record};
use super::{BackupFailure, Backups, Result, command};

impl Backups {
    /// Runs the before hook. The after hook is pending from then on, whatever the result, even across a crash of this
    /// daemon.
    pub(super) async fn run_before_hook(
        &self,
        volume: &str,
        policy: &BackupPolicy,
        record: &mut Record,
    ) -> Result<()> {
        if policy.before.is_empty() && policy.after.is_empty() {
            return Ok(());
        }
        // The files of an unused volume are consistent.
        let Some(container) = self.container_of(volume).await? else {
            return Ok(());
        };
        if !policy.after.is_empty() {
            record.owed = Some(PendingHook {
                container: container.clone(),
                command: policy.after.clone(),
            });
            self.0.records.set(volume, record.clone());
        }
        if policy.before.is_empty() {
            return Ok(());
        }
        let ran = command::run(&self.0.engine, &container, &policy.before).await;
        ran.map_err(|why| BackupFailure::Command {
            which: "before",
            why,
        })
    }

    /// Runs the after hook, if one is pending, and notes its result in the record.
    pub(super) async fn run_pending_hook(&self, volume: &str, record: &mut Record) -> Result<()> {
        record.hook_error = None;
        let Some(owed) = record.owed.take() else {
            return Ok(());
        };
        let Err(why) = command::run(&self.0.engine, &owed.container, &owed.command).await else {
            return Ok(());
        };
        let error = BackupFailure::Command {
            which: "after",
            why,
        };
        tracing::warn!(volume.name = %volume, %error, "the after hook of a backup failed");
        // A container that has exited holds no lock.
        let container = self.0.engine.inspect(&owed.container, false).await;
        if container.is_ok_and(|it| it.state.running) {
            record.hook_error = Some(error.to_string());
        }
        Err(error)
    }

    /// The container that has run longest with a volume.
    pub(super) async fn container_of(&self, volume: &str) -> Result<Option<String>> {
        let options = ListOptions {
            filters: Filters::default().with("volume", volume),
            ..ListOptions::default()
        };
        let users = self.0.engine.list(&options).await?;
        let first = users.into_iter().min_by_key(|container| container.created);
        Ok(first.map(|container| container.id))
    }
}
