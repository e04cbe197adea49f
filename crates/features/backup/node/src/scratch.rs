//! Temporary volumes. No task can take one for its data, and the daemon removes at its start those that a crash has left.

use std::path::{Path, PathBuf};
use std::time::Duration;

use skep_engine::volume::RESTORED;
use skep_engine::{Engine, RemoveOptions};
use skep_files::reserve::Space;
use skep_objects::INCOMING_LABEL;
use skep_objects::api::volume::VolumeCreate;
use skep_objects::ids::new_id;

use super::policy::Labels;
use super::{BackupFailure, Backups, Result, blocking};

const PREFIX: &str = "restoring-";
/// No event reports that a disk is filling up.
const SPACE_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// What a fast load writes in that time. It is stopped so much before the reserve.
const BYTES_PER_POLL: u64 = 8 << 20;

impl Backups {
    /// Runs `work` with the name of a new volume. Afterwards that is removed, unless it was renamed, and so is a container of
    /// the same name. The future has to run to its end.
    pub(super) async fn with_scratch<T>(
        &self,
        like: VolumeCreate,
        work: impl AsyncFnOnce(&str) -> Result<T>,
    ) -> Result<T> {
        let name = format!("{PREFIX}{}", new_id());
        let request = VolumeCreate {
            name: name.clone(),
            labels: Some([(INCOMING_LABEL.to_owned(), RESTORED.to_owned())].into()),
            ..like
        };
        self.0.engine.volumes().create(request).await?;
        let result = work(&name).await;
        remove(&self.0.engine, &name).await;
        result
    }

    /// The directory of a temporary volume of the local driver.
    pub(super) fn scratch_path(&self, scratch: &str) -> Result<PathBuf> {
        let stored = self.0.engine.volumes().stored(scratch);
        let removed =
            || BackupFailure::Unusable(format!("the temporary volume {scratch} was removed"));
        Ok(stored.ok_or_else(removed)?.mountpoint.into())
    }

    /// Makes a temporary volume an ordinary one. A crash leaves either the whole volume or none of that name.
    pub(super) async fn keep_as(
        &self,
        scratch: &str,
        name: &str,
        labels: Labels,
        origin: &'static str,
    ) -> Result<()> {
        let volumes = self.0.engine.volumes().clone();
        let (scratch, name) = (scratch.to_owned(), name.to_owned());
        let labels = Some(labels).filter(|labels| !labels.is_empty());
        blocking(move || Ok(volumes.rename(&scratch, &name, labels, origin)?)).await
    }
}

/// Lists them at once, so that it does not take those of a restore that begins meanwhile.
pub(super) fn remove_leftovers(engine: &Engine) {
    let volumes = engine.volumes();
    let is_scratch = |name: &String| {
        let labels = volumes.stored(name).and_then(|volume| volume.labels);
        labels.is_some_and(|labels| labels.contains_key(INCOMING_LABEL))
    };
    let mut names = volumes.names();
    names.retain(|name| name.starts_with(PREFIX) && is_scratch(name));
    for name in names {
        let engine = engine.clone();
        skep_async::spawn(async move { remove(&engine, &name).await });
    }
}

async fn remove(engine: &Engine, name: &str) {
    remove_container(engine, name).await;
    if engine.volumes().stored(name).is_some()
        && let Err(error) = engine.volumes().remove(name, true).await
    {
        tracing::warn!(volume.name = %name, %error, "removing the temporary volume of a restore failed");
    }
}

/// If it stays, the removal of its volume fails and is logged.
pub(super) async fn remove_container(engine: &Engine, name: &str) {
    let options = RemoveOptions {
        force: true,
        volumes: true,
        link: false,
    };
    let _ = engine.remove(name, options).await;
}

/// Fails unless the disk has room for `bytes` and the reserve.
pub(super) fn check_space(path: &Path, bytes: u64) -> Result<()> {
    let space = Space::of(path).map_err(BackupFailure::files("find space for"))?;
    let checked = space.check(bytes);
    checked.map_err(|refusal| BackupFailure::NoSpace {
        why: refusal.to_string(),
    })
}

/// Returns when little more than the reserve is free. Nothing tells beforehand how large a loaded dump is.
pub(super) async fn await_low_space(path: &Path) -> BackupFailure {
    loop {
        if let Err(error) = check_space(path, BYTES_PER_POLL) {
            return error;
        }
        tokio::time::sleep(SPACE_POLL_INTERVAL).await;
    }
}
