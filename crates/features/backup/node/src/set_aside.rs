//! Keeps a volume's content before a rollback replaces it: once for each key, however often the leader asks.

use serde::Serialize;
use skep_objects::{ErrorKind, SET_ASIDE_LABEL};

use super::scratch::check_space;
use super::usage::Usage;
use super::{Backups, Result, blocking};

/// The answer of `POST /volumes/NAME/set-aside`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SetAside {
    /// `None` if the volume does not exist, and in a check.
    name: Option<String>,
    /// In a check: the space that the copy still needs.
    bytes: u64,
}

impl Backups {
    /// The copy gets its name and its key in one step, when it is complete.
    pub(super) async fn set_aside(&self, volume: &str, key: &str) -> Result<SetAside> {
        let _lock = self.lock_volumes([volume])?;
        let mut name = self.copy_with(volume, key);
        if name.is_none() && self.exists(volume).await? {
            // The copy would lack what is written until the restore.
            self.check_unused(volume).await?;
            name = Some(self.copy_aside(volume, key).await?);
        }
        Ok(SetAside { name, bytes: 0 })
    }

    /// Fails unless the disk has room for `other_bytes` and the copy. Without a key, none is to be made.
    pub(super) async fn check_set_aside(
        &self,
        volume: &str,
        key: &str,
        other_bytes: u64,
    ) -> Result<SetAside> {
        let mut bytes = 0;
        if !key.is_empty() && self.copy_with(volume, key).is_none() && self.exists(volume).await? {
            let content = self.open(volume).await?;
            bytes = blocking(move || Ok(Usage::of(content.path()).bytes)).await?;
        }
        let volumes = self.0.host.config().engine.data_root.join("volumes");
        check_space(&volumes, bytes.saturating_add(other_bytes))?;
        Ok(SetAside { name: None, bytes })
    }

    fn copy_with(&self, volume: &str, key: &str) -> Option<String> {
        let volumes = self.0.engine.volumes();
        let prefix = format!("{volume}-of-");
        let has_key = |name: &String| {
            let labels = volumes.stored(name).and_then(|copy| copy.labels);
            labels.is_some_and(|labels| labels.get(SET_ASIDE_LABEL).is_some_and(|own| own == key))
        };
        let mut names = volumes.names().into_iter();
        names.find(|name| name.starts_with(&prefix) && has_key(name))
    }

    async fn exists(&self, volume: &str) -> Result<bool> {
        match self.0.engine.volumes().inspect(volume).await {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
