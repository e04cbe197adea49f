//! Runs the hooks of a volume's labels in its writer, before and after a backup.

use skep_engine::{Filters, ListOptions};

use super::command::Writer;
use super::database::shell;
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
        let Some(container) = self.hook_container(volume).await? else {
            return Ok(());
        };
        if !policy.after.is_empty() {
            record.owed = Some(PendingHook {
                container: container.id.clone(),
                name: container.name.clone(),
                mount_path: container.mount_path.clone(),
                command: policy.after.clone(),
            });
            self.0.records.set(volume, record.clone());
        }
        if policy.before.is_empty() {
            return Ok(());
        }
        let ran = command::run(&self.0.engine, &container, shell(&policy.before), None).await;
        ran.map_err(|why| BackupFailure::Command {
            which: "the command before the backup",
            container: container.name,
            why,
        })
    }

    /// Runs the after hook, if one is pending, and notes its result in the record.
    pub(super) async fn run_pending_hook(&self, volume: &str, record: &mut Record) -> Result<()> {
        record.hook_error = None;
        let Some(owed) = record.owed.take() else {
            return Ok(());
        };
        let container = Writer {
            id: owed.container.clone(),
            name: owed.name,
            mount_path: owed.mount_path,
        };
        let Err(why) = command::run(&self.0.engine, &container, shell(&owed.command), None).await
        else {
            return Ok(());
        };
        let error = BackupFailure::Command {
            which: "the command after the backup",
            container: container.name,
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

    /// The id of the container in which hooks run.
    pub(super) async fn container_of(&self, volume: &str) -> Result<Option<String>> {
        Ok(self.hook_container(volume).await?.map(|it| it.id))
    }

    /// The volume's writer. A reader, which rarely has the database's tools, counts only if no writer runs.
    async fn hook_container(&self, volume: &str) -> Result<Option<Writer>> {
        let users = self.users(volume, false).await?;
        Ok(users.into_iter().next().map(|(container, _)| container))
    }

    /// The oldest container that can write to a volume. A stopped one counts if none runs and `may_be_stopped`.
    pub(super) async fn writer_of(
        &self,
        volume: &str,
        may_be_stopped: bool,
    ) -> Result<Option<Writer>> {
        let mut users = self.users(volume, may_be_stopped).await?.into_iter();
        Ok(users.find_map(|(container, can_write)| can_write.then_some(container)))
    }

    /// The ids of all running containers that can write to a volume.
    pub(super) async fn running_writers(&self, volume: &str) -> Result<Vec<String>> {
        let users = self.users(volume, false).await?.into_iter();
        Ok(users
            .filter_map(|(container, can_write)| can_write.then_some(container.id))
            .collect())
    }

    /// The containers with a volume, and whether they can write to it: writers before readers, then running ones, the
    /// oldest first.
    async fn users(&self, volume: &str, all: bool) -> Result<Vec<(Writer, bool)>> {
        let options = ListOptions {
            all,
            filters: Filters::default().with("volume", volume),
            ..ListOptions::default()
        };
        let mut users = Vec::new();
        for container in self.0.engine.list(&options).await? {
            let mounts = container.mounts.iter().filter(|mount| mount.name == volume);
            let Some(mount) = mounts.min_by_key(|mount| !mount.rw) else {
                continue;
            };
            let name = container.names.first().unwrap_or(&container.id);
            let user = Writer {
                id: container.id.clone(),
                name: name.trim_start_matches('/').to_owned(),
                mount_path: mount.destination.clone(),
            };
            let order = (!mount.rw, container.state != "running", container.created);
            users.push((order, user, mount.rw));
        }
        users.sort_by_key(|(order, ..)| *order);
        Ok(users
            .into_iter()
            .map(|(_, user, can_write)| (user, can_write))
            .collect())
    }
}
