//! Keeps the content that a replicated volume or a conversion leaves behind, as a local volume `NAME-of-HOST-DATE`.

use std::collections::BTreeMap;
use std::time::SystemTime;

use skep_objects::SET_ASIDE_LABEL;

use super::replicated::new_record;
use super::{ReplicatedVolume, VolumeRecord, Volumes};
use crate::error::{EngineError, Result};
use crate::timestamp;

/// Why a node keeps the image of a replicated volume as a volume of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AsideReason {
    /// The node no longer belongs to the volume's swarm or replicas.
    Left,
    /// The new primary may lack some of the image's writes.
    LossyFailover,
    /// The new primary has every acknowledged write.
    LosslessFailover,
}

impl Volumes {
    /// The volumes that were set aside after a failover.
    #[must_use]
    pub fn with_lost_writes(&self) -> Vec<String> {
        let known = self.known();
        let found = known.iter().filter(|(_, it)| it.record.has_lost_writes);
        found.map(|(name, _)| name.clone()).collect()
    }

    /// An unused name for the former content of a volume.
    #[must_use]
    pub fn aside_name(&self, name: &str) -> String {
        let host = rustix::system::uname();
        let host = host.nodename().to_string_lossy();
        let host = host.replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', ".");
        let time = timestamp::text_in_seconds(SystemTime::now());
        let first = format!("{name}-of-{host}-{}", &time[..10]);
        let further = (2..u32::MAX).map(|count| format!("{first}-{count}"));
        let mut names = std::iter::once(first.clone()).chain(further);
        names
            .find(|name| !self.dir(name).exists())
            .unwrap_or_default()
    }
}

impl ReplicatedVolume {
    /// The record of a new volume for an image, under an unused name.
    fn aside_record(&self, size: Option<String>) -> VolumeRecord {
        let label = (SET_ASIDE_LABEL.to_owned(), self.id.clone());
        VolumeRecord {
            labels: Some(BTreeMap::from([label])),
            options: size.map(|size| BTreeMap::from([("size".to_owned(), size)])),
            ..new_record(&self.volumes.aside_name(&self.name))
        }
    }

    /// The same for whatever the host has under this volume's name. None for a replica without an image.
    pub(super) fn record_for_old_content(&self) -> Option<VolumeRecord> {
        let old = self.volumes.known().get(&self.name)?.record.clone();
        let size = old.options.as_ref().and_then(|it| it.get("size").cloned());
        (!old.is_image() || self.image().exists()).then(|| VolumeRecord {
            driver: old.driver,
            ..self.aside_record(size)
        })
    }

    /// Makes the image a volume of this host alone. No byte is copied. Returns the name.
    ///
    /// # Errors
    /// The disk fails.
    pub fn set_aside(&self, size: Option<u64>, reason: AsideReason) -> Result<String> {
        if reason == AsideReason::LosslessFailover {
            self.remove_redundant();
        }
        let record = VolumeRecord {
            has_lost_writes: reason == AsideReason::LossyFailover,
            is_redundant: reason == AsideReason::LosslessFailover,
            ..self.aside_record(size.map(|size| size.to_string()))
        };
        let (volumes, name) = (&self.volumes, record.name.clone());
        volumes.in_turn(&name, || {
            let data = volumes.data_dir(&name);
            std::fs::create_dir_all(&data).map_err(EngineError::io("create", &data))?;
            // An image without a record gets one at the next start. A record without an image would be of no use.
            let moved = std::fs::rename(self.image(), volumes.image(&name));
            moved.map_err(EngineError::io("rename", self.image()))?;
            volumes.enter(record, None)
        })?;
        Ok(name)
    }

    /// Removes what earlier failovers without a loss have left. A volume that a container uses stays.
    fn remove_redundant(&self) {
        for name in self.all_set_aside() {
            let record = self
                .volumes
                .known()
                .get(&name)
                .map(|known| known.record.clone());
            if record.is_some_and(|record| record.is_redundant)
                && let Err(error) = self.volumes.remove_now(&name, false)
            {
                tracing::info!(volume.name = %name, %error, "set-aside volume of an earlier failover kept");
            }
        }
    }

    /// The volumes that were set aside and still exist.
    #[must_use]
    pub fn all_set_aside(&self) -> Vec<String> {
        let known = self.volumes.known();
        let later = known.range(format!("{}-of-", self.name)..format!("{}-of.", self.name));
        let own = later.filter(|(_, it)| it.labels().get(SET_ASIDE_LABEL) == Some(&self.id));
        own.map(|(name, _)| name.clone()).collect()
    }
}
