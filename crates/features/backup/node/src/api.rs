//! Backups of volumes, which only skep has: `POST /volumes/NAME/backup` and `/restore`, `GET /backups`, `POST /backups/check`.
//!
//! Passwords and keys come in a header, so that they are in no log of requests.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use skep_api::lookup::Search;
use skep_api::{ApiError, Call, Feature, Operation, Response, Result, Role, Route, call};
use skep_image::Progress;
use skep_restic::{Choice, Credentials, Subset};
use tokio_util::sync::CancellationToken;

use crate::{BackupFailure, Backups, RestoreRequest, Target};

/// JSON in base64, as `X-Registry-Auth` is.
pub const CREDENTIALS_HEADER: &str = "x-skep-backup-credentials";

/// Marks a request that a manager has forwarded to the volume's node.
const FORWARDED_HEADER: &str = "x-skep-forwarded";

const ROUTES: &[Route] = &[
    Route::audited(
        "POST volumes/*/backup",
        Role::Operator,
        |it| format!("backed up the volume {}", it.name),
        |call, volume| Box::pin(make(call, volume)),
    )
    .early(),
    Route::audited(
        "POST volumes/*/restore",
        Role::Operator,
        |it| format!("restored the volume {}", it.name),
        |call, volume| Box::pin(restore(call, volume)),
    )
    .early(),
    Route::unaudited("GET backups", Role::Operator, |call, _| {
        Box::pin(list_or_check(call))
    })
    .early(),
    Route::audited(
        "POST backups/check",
        Role::Operator,
        |it| format!("requested {}", it.request),
        |call, _| Box::pin(list_or_check(call)),
    )
    .early(),
];

/// Its routes need [`Backups`] in the daemon's state.
#[derive(Debug)]
pub struct BackupFeature;

impl Feature for BackupFeature {
    fn routes(&self) -> &'static [Route] {
        ROUTES
    }
}

/// The node that has to handle a request about a volume, unless it is this one.
async fn node_for(call: &Call, volume: &str, search: Search) -> Result<Option<String>> {
    let api = &call.api;
    match call.query.get("node") {
        _ if !call.header(FORWARDED_HEADER).is_empty() => Ok(None),
        "" => api.program.volume_node(api, volume, search).await,
        node => Ok(Some(node.to_owned())),
    }
}

/// `root` is the first part of the request's path after the version.
async fn forward(mut call: Call, node: &str, root: &str) -> Result<Response> {
    let path = call.request.uri().path_and_query();
    let path = path.map_or("", |path| path.as_str());
    let rest = path[path.find(root).unwrap_or_default()..].to_owned();
    let headers = call.request.headers_mut();
    headers.insert(FORWARDED_HEADER, http::HeaderValue::from_static("1"));
    call.api.program.clone().forward(call, node, &rest).await
}

/// A destination with the credentials of a request.
pub async fn target(call: &Call, volume: Option<&str>, destination: &str) -> Result<Target> {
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
    let backups = call.api.state::<Backups>()?;
    Ok(backups.target(volume, destination, credentials).await?)
}

/// Runs `work` until the client disconnects. In that case it has cleaned up by the time this returns.
async fn answer<F>(work: impl FnOnce(Progress, CancellationToken) -> F) -> Result<Response>
where
    F: Future<Output = std::result::Result<(), BackupFailure>> + Send + 'static,
{
    let operation = Operation::spawn(|progress| {
        let cancelled = CancellationToken::new();
        let with_client = cancelled.clone().drop_guard();
        let working = skep_async::spawn(work(progress, cancelled));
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
async fn make(call: Call, volume: &str) -> Result<Response> {
    if let Some(node) = node_for(&call, volume, Search::Any).await? {
        return forward(call, &node, "volumes").await;
    }
    // A missing volume has no labels, and would be reported as one without a destination.
    call.api.engine.volumes().inspect(volume).await?;
    let target = target(&call, Some(volume), call.query.get("to")).await?;
    let (backups, volume) = (call.api.state::<Backups>()?, volume.to_owned());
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
        let (id, problem) = (made.backup.id.clone(), made.problem());
        progress.aux(serde_json::to_value(made.backup).unwrap_or_default());
        match problem {
            Some(problem) => Err(BackupFailure::Partial { id, problem }),
            None => Ok(()),
        }
    })
    .await
}

/// `POST /volumes/NAME/restore?from=PLACE`. The last line has the backup.
async fn restore(call: Call, volume: &str) -> Result<Response> {
    if let Some(node) = node_for(&call, volume, Search::OfServices).await? {
        return forward(call, &node, "volumes").await;
    }
    let query = &call.query;
    let target = target(&call, Some(volume), query.get("from")).await?;
    let source = Some(query.get("volume")).filter(|name| !name.is_empty());
    let request = RestoreRequest {
        volume: volume.to_owned(),
        choice: Choice {
            volume: source.unwrap_or(volume).to_owned(),
            host: query.get("host").to_owned(),
            moment: query.get("moment").to_owned(),
            ..Choice::default()
        },
        part: query.get("path").into(),
        force: query.flag("force"),
    };
    let backups = call.api.state::<Backups>()?;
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

/// `GET /backups` and `POST /backups/check`. The repository is `from`, or that of `volume` on its node, or the default.
async fn list_or_check(call: Call) -> Result<Response> {
    let is_check = call.method() == http::Method::POST;
    let from = call.query.get("from");
    let volume = Some(call.query.get("volume")).filter(|it| !it.is_empty() && from.is_empty());
    match node_for(&call, volume.unwrap_or_default(), Search::Any).await {
        Ok(Some(node)) => return forward(call, &node, "backups").await,
        // A check must not pass for another repository than the one that is meant.
        Err(error) if is_check => return Err(error),
        Ok(None) | Err(_) => {}
    }
    let target = target(&call, volume, from).await?;
    let backups = call.api.state::<Backups>()?;
    if !is_check {
        return call::ok(&backups.list(target).await?);
    }
    let data = call.query.flag("data").then_some(Subset::ALL);
    answer(|progress, cancelled| async move {
        let checked = backups.check(target, data, &progress, cancelled).await?;
        checked.problems.iter().for_each(|it| progress.status(it));
        progress.aux(serde_json::to_value(&checked).unwrap_or_default());
        match checked.problems.is_empty() {
            true => Ok(()),
            false => Err(BackupFailure::Damaged),
        }
    })
    .await
}
