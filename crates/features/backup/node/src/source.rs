//! What a backup reads: a snapshot where there can be one, and otherwise the volumes themselves.

use std::path::PathBuf;

use skep_engine::VolumeContent;
use skep_image::Progress;
use skep_restic::VolumeSnapshot;
use tokio_util::sync::CancellationToken;

use super::snapshot::{MountedImage, Snapshot};
use super::{BackupFailure, Backups, Result, close};

#[derive(Debug)]
pub(super) enum Source {
    Snapshot(Snapshot),
    Live {
        /// In the order of the volumes' names that were asked for.
        contents: Vec<VolumeContent>,
        /// Why volumes of the driver `skep` have no snapshot.
        failure: Option<String>,
    },
}

impl Source {
    /// The files of the volume with this number and name.
    pub fn path(&self, number: usize, volume: &str) -> PathBuf {
        match self {
            Self::Snapshot(snapshot) => snapshot.path(volume),
            Self::Live { contents, .. } => contents[number].path().to_owned(),
        }
    }

    pub fn snapshot(&self) -> Option<VolumeSnapshot> {
        match self {
            Self::Snapshot(snapshot) => Some(snapshot.about.clone()),
            Self::Live { .. } => None,
        }
    }
}

impl Backups {
    /// A snapshot does not hold the volumes, so they can move to another node during the backup.
    pub(super) async fn source(
        &self,
        volumes: &[String],
        wants_snapshot: bool,
        progress: &Progress,
        cancelled: &CancellationToken,
    ) -> Result<Source> {
        let mut contents = Vec::new();
        for volume in volumes {
            contents.push(self.open(volume).await?);
        }
        let mounted = volumes.iter().zip(&contents).map(|(volume, content)| {
            Some(MountedImage {
                volume: volume.clone(),
                image: content.image()?,
                data: content.path().to_owned(),
            })
        });
        let Some(mounted) = mounted
            .collect::<Option<Vec<_>>>()
            .filter(|_| wants_snapshot)
        else {
            let failure = None;
            return Ok(Source::Live { contents, failure });
        };
        progress.status(format!("Taking a snapshot of {}", volumes.join(", ")));
        let data_root = self.0.host.config().engine.data_root;
        let taken = self.unless_moved(volumes, cancelled, |stop| async move {
            let own = stop.clone();
            let take = move || Snapshot::take(&data_root, mounted, &own);
            match skep_async::spawn_blocking(take).await {
                Ok(Err(_)) if stop.is_cancelled() => Err(BackupFailure::Cancelled),
                taken => taken.map_err(|_| BackupFailure::Broken),
            }
        });
        let taken = match taken.await {
            // Reading its files would wait too.
            Ok(Err(error)) if error.kind() == std::io::ErrorKind::TimedOut => {
                Err(BackupFailure::Stalled)
            }
            Ok(Err(error)) => {
                let failure = Some(error.to_string());
                return Ok(Source::Live { contents, failure });
            }
            Ok(Ok(snapshot)) => Ok(Source::Snapshot(snapshot)),
            Err(error) => Err(error),
        };
        close(contents).await;
        taken
    }

    /// Cancels work that holds a replicated volume when that is to be handed over: its next task waits meanwhile.
    pub(super) async fn unless_moved<T, F: Future<Output = Result<T>>>(
        &self,
        held: &[String],
        cancelled: &CancellationToken,
        work: impl FnOnce(CancellationToken) -> F,
    ) -> Result<T> {
        let (volumes, stop) = (self.0.engine.volumes(), cancelled.child_token());
        let mut gates = volumes.gates();
        let mut work = std::pin::pin!(work(stop.clone()));
        while !held.iter().any(|volume| volumes.is_closed(volume)) {
            tokio::select! {
                done = &mut work => return done,
                Ok(()) = gates.changed() => {}
            }
        }
        stop.cancel();
        work.await.map_err(|_| BackupFailure::Moved)
    }
}
