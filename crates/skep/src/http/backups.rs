//! Backups of volumes, which only skep has: `POST /volumes/NAME/backup` and `/restore`, `GET /backups`.
//!
//! Passwords and keys come in a header, so that they are in no log of requests.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use skep_backup::{BackupFailure, RestoreRequest, Target};
use skep_image::Progress;
use skep_restic::{Choice, Credentials};
use tokio_util::sync::CancellationToken;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use super::images::Operation;

/// JSON in base64, as `X-Registry-Auth` is.
pub(super) const CREDENTIALS_HEADER: &str = "x-skep-backup-credentials";

async fn target(call: &Call, volume: Option<&str>, destination: &str) -> Result<Target> {
    let given = BASE64_STANDARD.decode(call.header(CREDENTIALS_HEADER));
    let read = given.map(|text| match text.is_empty() {
        true => Ok(Credentials::default()),
        false => serde_json::from_slice(&text),
    });
    // Its own error could show a part of it.
    let Ok(Ok(credentials)) = read else {
        return Err(ApiError::invalid(format!(
            "header {CREDENTIALS_HEADER} is not base64-encoded JSON"
        )));
    };
    Ok(call
        .api
        .backups
        .target(volume, destination, credentials)
        .await?)
}

/// Runs `work` until the client disconnects. In that case it has cleaned up by the time this returns.
async fn answer<F>(work: impl FnOnce(Progress, CancellationToken) -> F) -> Result<Response>
where
    F: Future<Output = std::result::Result<(), BackupFailure>> + Send + 'static,
{
    let operation = Operation::spawn(|progress| {
        let cancelled = CancellationToken::new();
        let with_client = cancelled.clone().drop_guard();
        let working = tokio::spawn(work(progress, cancelled));
        async move {
            let ended = working.await.unwrap_or(Err(BackupFailure::Broken));
            with_client.disarm();
            ended
        }
    });
    operation.respond().await
}

/// `POST /volumes/NAME/backup?to=PLACE`. The last line has the backup. An error follows it if the backup lacks files, or
/// old ones could not be removed.
pub async fn make(call: Call, volume: &str) -> Result<Response> {
    let target = target(&call, Some(volume), call.query.get("to")).await?;
    let (backups, volume) = (call.api.backups.clone(), volume.to_owned());
    answer(|progress, cancelled| async move {
        let made = backups.make(&volume, target, &progress, cancelled).await?;
        if made.is_first {
            progress.status(
                "These are the first backups in this repository. They cannot be restored without the password",
            );
        }
        if made.missing_packs > 0 {
            progress.status(format!(
                "WARNING: the repository lacks {} pack files. This backup does not need them, but older ones may",
                made.missing_packs
            ));
        }
        let id = made.backup.id.clone();
        progress.aux(serde_json::to_value(made.backup).unwrap_or_default());
        match made.missing.or(made.retention_error) {
            Some(problem) => Err(BackupFailure::Partial { id, problem }),
            None => Ok(()),
        }
    })
    .await
}

/// `POST /volumes/NAME/restore?from=PLACE`. The last line has the backup.
pub async fn restore(call: Call, volume: &str) -> Result<Response> {
    let query = &call.query;
    let target = target(&call, Some(volume), query.get("from")).await?;
    let source = Some(query.get("volume")).filter(|name| !name.is_empty());
    let request = RestoreRequest {
        volume: volume.to_owned(),
        choice: Choice {
            volume: source.unwrap_or(volume).to_owned(),
            host: query.get("host").to_owned(),
            moment: query.get("moment").to_owned(),
            replicas: None,
        },
        part: query.get("path").into(),
        force: query.flag("force"),
    };
    let backups = call.api.backups.clone();
    answer(|progress, cancelled| async move {
        let restored = backups.restore(&request, target, &progress, cancelled);
        let backup = restored.await?;
        if backup.incomplete {
            progress
                .status("WARNING: this backup lacks files that could not be read when it was made");
        }
        progress.aux(serde_json::to_value(backup).unwrap_or_default());
        Ok(())
    })
    .await
}

/// `GET /backups?from=PLACE`.
pub async fn list(call: &Call) -> Result<Response> {
    let target = target(call, None, call.query.get("from")).await?;
    call::ok(&call.api.backups.list(target).await?)
}
