//! Finds the volumes that are backed up together.

use std::collections::BTreeSet;

use skep_objects::{BACKUP_SECRET_LABEL, BACKUP_TO_LABEL};
use skep_restic::Destination;

use super::database::Database;
use super::policy::{BackupPolicy, LABEL, Labels};
use super::{BackupFailure, Backups, Result};

impl Backups {
    /// The volume, and the other volumes of the driver `skep` that its container has: a database's files are only
    /// consistent at one point in time. One without a policy gets this one's destination and retention.
    pub(super) async fn group_of(
        &self,
        volume: &str,
        policy: &BackupPolicy,
    ) -> Result<Vec<(String, BackupPolicy)>> {
        let mut group = vec![(volume.to_owned(), policy.clone())];
        // A dump has the whole database.
        if policy.database.dump.is_some() {
            return Ok(group);
        }
        for other in self.companions(volume).await? {
            let (labels, config) = (self.labels_of(&other).await, self.0.host.config());
            if Database::read(&labels).dump.is_some() {
                continue;
            }
            let is_apart = |own: &BackupPolicy| {
                !policy.destination.is_empty()
                    && !Destination::is_same(&own.destination, &policy.destination)
            };
            let own = match BackupPolicy::read(&labels, config.backup_to.as_deref()) {
                Some(own) if is_apart(&own) => continue,
                Some(own) => own,
                None if labels.contains_key(LABEL) => continue,
                None => BackupPolicy {
                    destination: policy.destination.clone(),
                    keep: policy.keep.clone(),
                    ..BackupPolicy::default()
                },
            };
            // The volumes of a task arrive on a node one after the other.
            if self.0.engine.volumes().is_closed(&other) {
                return Err(BackupFailure::CompanionUnavailable(other));
            }
            group.push((other, own));
        }
        Ok(group)
    }

    /// The labels that say where a volume's backups are: its own, or those of the volume whose schedule includes it.
    pub(super) async fn destination_labels(&self, volume: &str) -> Labels {
        let own = self.labels_of(volume).await;
        if [LABEL, BACKUP_TO_LABEL, BACKUP_SECRET_LABEL]
            .iter()
            .any(|it| own.contains_key(*it))
        {
            return own;
        }
        // A volume that is about to be restored may not exist.
        for other in self.companions(volume).await.unwrap_or_default() {
            let labels = self.labels_of(&other).await;
            if BackupPolicy::read(&labels, None).is_some() {
                return labels;
            }
        }
        own
    }

    async fn companions(&self, volume: &str) -> Result<BTreeSet<String>> {
        let volumes = self.0.engine.volumes();
        // A replicated volume knows them also before its task's container exists on this node.
        let status = volumes.inspect(volume).await.ok().and_then(|it| it.status);
        let status = status.unwrap_or_default();
        let siblings = status["Siblings"].as_array().into_iter().flatten();
        let siblings = siblings.filter_map(|it| it.as_str().map(str::to_owned));
        let mut all: BTreeSet<String> = siblings.collect();
        if let Some(container) = self.container_of(volume).await? {
            all.extend(volumes.images_beside(volume, &container));
            return Ok(all);
        }
        for other in self.record_of(volume).await?.companions {
            // It may have been removed or created again, or have gone to another container.
            let record = self.record_of(&other).await.unwrap_or_default();
            if record.companions.iter().any(|it| it == volume) && !volumes.is_closed(&other) {
                all.insert(other);
            }
        }
        Ok(all)
    }
}
