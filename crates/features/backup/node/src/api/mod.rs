//! The routes of backups and of the recovery of lost nodes, which only skep has.
//!
//! Passwords and keys come in a header or in the body, so that they are in no log of requests.

mod deployed;
mod recovery;
mod restore;

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures::StreamExt as _;
use http_body_util::BodyExt as _;
use serde::Serialize;
use skep_api::lookup::Search;
use skep_api::{ApiError, Call, Feature, Operation, Response, Result, Role, Route, call};
use skep_image::Progress;
use skep_restic::{Backup, Credentials, Subset};
use tokio_util::sync::CancellationToken;

use self::deployed::Deployed;
use crate::records::RestoreTest;
use crate::{BackupFailure, Backups, Target};

pub use recovery::restore_from_repository;

/// JSON in base64, as `X-Registry-Auth` is.
pub const CREDENTIALS_HEADER: &str = "x-skep-backup-credentials";

/// Marks a request that a manager has forwarded to the volume's node.
const FORWARDED_HEADER: &str = "x-skep-forwarded";

const LOST_NODE: &str = "the connection to the volume's node was lost";

/// How long a backup with `queue` waits for one that is running.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(6 * 60 * 60);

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
        |call, volume| Box::pin(restore::restore(call, volume)),
    )
    .early(),
    Route::audited(
        "POST volumes/*/test-restore",
        Role::Operator,
        |it| format!("tested a restore of the volume {}", it.name),
        |call, volume| Box::pin(restore::test(call, volume)),
    )
    .early(),
    Route::audited(
        "POST volumes/*/set-aside",
        Role::Operator,
        |it| format!("prepared a restore of the volume {}", it.name),
        |call, volume| Box::pin(restore::set_aside(call, volume)),
    )
    .early(),
    Route::unaudited("GET swarm/recovery", Role::Admin, |call, _| {
        Box::pin(recovery::plan(call))
    }),
    Route::audited(
        "POST swarm/recovery/*/begin",
        Role::Admin,
        |it| format!("began to replace the node {}", it.name),
        |call, node| Box::pin(recovery::begin(call, node)),
    ),
    Route::audited(
        "POST swarm/recovery/*/finish",
        Role::Admin,
        |it| format!("replaced the node {}", it.name),
        |call, node| Box::pin(recovery::finish(call, node)),
    ),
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

/// A backup, with the result of its restore test if this node has made that last.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    #[serde(flatten)]
    backup: Backup,
    #[serde(skip_serializing_if = "Option::is_none")]
    test: Option<RestoreTest>,
}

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
    let has_progress = call.method() == http::Method::POST;
    let response = call.api.program.clone().forward(call, node, &rest).await?;
    if !has_progress || !response.status().is_success() {
        return Ok(response);
    }
    // The client would otherwise blame its own connection. The code says that the node may have done the work all the same.
    let code = http::StatusCode::BAD_GATEWAY.as_u16();
    let lost = serde_json::json!({"error": LOST_NODE, "errorDetail": {"code": code, "message": LOST_NODE}});
    let mut is_lost = false;
    let chunks = response
        .into_body()
        .into_data_stream()
        .scan((), move |(), chunk| {
            let next = (!is_lost).then(|| {
                is_lost = chunk.is_err();
                Ok::<_, std::io::Error>(chunk.unwrap_or_else(|_| format!("\n{lost}\n").into()))
            });
            std::future::ready(next)
        });
    Ok(call::stream("application/json", chunks))
}

/// A destination with the credentials of a request.
pub async fn target(call: &Call, volume: Option<&str>, destination: &str) -> Result<Target> {
    let backups = call.api.state::<Backups>()?;
    Ok(backups
        .target(volume, destination, credentials(call)?)
        .await?)
}

fn credentials(call: &Call) -> Result<Credentials> {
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
    Ok(credentials)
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
    if call.query.flag("queue") {
        backups.await_unlocked(&volume, QUEUE_TIMEOUT).await;
    }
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
    let target = match volume {
        Some(volume) => {
            Deployed::of(&call, volume, volume, None)
                .target(&call, volume, volume)
                .await?
        }
        None => target(&call, None, from).await?,
    };
    let backups = call.api.state::<Backups>()?;
    if !is_check {
        let listed = backups.list(target).await?.into_iter().map(|backup| {
            let test = backups.0.records.last(&backup.volume).test;
            let test = test.filter(|test| test.backup == backup.id);
            Listed { backup, test }
        });
        return call::ok(&Vec::from_iter(listed));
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
