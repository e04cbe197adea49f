//! The history of a volume: the identity by which a restore finds its backups on any host, and which of them is the last.

use skep_restic::{Backup, Outcome, Task, Timestamp};

use super::{BackupFailure, Backups, Result, Target, blocking};

impl Backups {
    /// The volume's identity. One that has none gets `local_id`, by which the backups of earlier releases know it.
    pub(super) async fn identify(&self, volume: &str, local_id: &str) -> String {
        if let Some(identity) = self.0.engine.volumes().identity(volume) {
            return identity;
        }
        if self.replicated_id(volume).is_none() {
            self.set_identity(volume, local_id).await;
        }
        local_id.to_owned()
    }

    /// Without it, the history ends at the next move. That is no reason to fail a backup or a restore.
    pub(super) async fn set_identity(&self, volume: &str, identity: &str) {
        let volumes = self.0.engine.volumes().clone();
        let (name, identity) = (volume.to_owned(), identity.to_owned());
        if let Err(error) = blocking(move || Ok(volumes.set_identity(&name, &identity)?)).await {
            tracing::warn!(volume.name = %volume, %error, "storing the identity of a volume failed");
        }
    }

    /// Makes a restored backup the volume's last one. A recovery would otherwise bring back what a rollback has undone.
    pub(super) async fn make_last(
        &self,
        volume: &str,
        restored: &Backup,
        target: &Target,
    ) -> Result<()> {
        let mut record = self.record_of(volume).await?;
        if record.local_id.is_empty() {
            record.local_id = Timestamp::now().to_string();
        }
        let task = Task::Repeat {
            id: restored.id.clone(),
            local_id: record.local_id.clone(),
        };
        let Outcome::List(mut repeated) = self.run_quietly(target.clone(), task).await? else {
            return Err(BackupFailure::Broken);
        };
        record.backup = repeated.pop();
        self.0.records.set(volume, record.clone());
        // If the managers do not hear of it, they still know this volume's host and identity.
        self.exchange(volume, Some(&record), true).await;
        Ok(())
    }

    /// Gives the volumes that an earlier release has backed up their identities, because they may move before their next backup.
    pub(super) async fn adopt_identities(&self) {
        for (volume, record) in self.0.records.all() {
            let stored = self.0.engine.volumes().stored(&volume);
            let is_its = stored.is_some_and(|it| it.created_at == record.volume_created);
            if is_its && !record.local_id.is_empty() {
                self.identify(&volume, &record.local_id).await;
            }
        }
    }
}
