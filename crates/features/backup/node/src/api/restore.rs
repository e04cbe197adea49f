//! `POST /volumes/NAME/restore`, `/test-restore` and `/set-aside`.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use skep_api::lookup::Search;
use skep_api::upload::Upload;
use skep_api::{ApiError, Call, Response, Result};
use skep_objects::swarmkit::ServiceSpec;
use skep_restic::Choice;
use skep_store::records::Protobuf;

use super::deployed::Deployed;
use super::{QUEUE_TIMEOUT, answer, forward, node_for};
use crate::Backups;
use crate::database::Database;
use crate::restore_request::RestoreRequest;

/// How long a repeated restore waits for the one that its client has abandoned to clean up.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(30);

/// Clients send none.
#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Body {
    /// From a rollback: the spec that the volume's service is about to get.
    spec: Option<Protobuf<ServiceSpec>>,
    /// From the manager that has forwarded the request.
    deployed: Option<Deployed>,
}

/// Who answers a request.
enum Handler {
    Forwarded(Response),
    Here(Box<(Call, Deployed)>),
}

/// The volume that the backups were made of.
fn source_of<'a>(call: &'a Call, volume: &'a str) -> &'a str {
    match call.query.get("volume") {
        "" => volume,
        source => source,
    }
}

async fn route(mut call: Call, volume: &str, search: Search) -> Result<Handler> {
    let invalid = |_| ApiError::invalid("the body is not that of a restore");
    let bytes = call.bytes().await?;
    let mut body = Body::default();
    if !bytes.trim_ascii().is_empty() {
        // Its own error could show a part of it.
        body = serde_json::from_slice::<Option<Body>>(&bytes)
            .map_err(invalid)?
            .unwrap_or_default();
    }
    let deployed = body.deployed.unwrap_or_else(|| {
        let spec = body.spec.as_ref().map(|spec| &spec.0);
        Deployed::of(&call, volume, source_of(&call, volume), spec)
    });
    let Some(node) = node_for(&call, volume, search).await? else {
        return Ok(Handler::Here(Box::new((call, deployed))));
    };
    let onward = Body {
        spec: None,
        deployed: Some(deployed),
    };
    let onward = serde_json::to_vec(&onward).map_err(invalid)?;
    let headers = call.request.headers_mut();
    headers.remove(http::header::TRANSFER_ENCODING);
    headers.insert(http::header::CONTENT_LENGTH, onward.len().into());
    *call.request.body_mut() = Upload::read_before(onward.into());
    forward(call, &node, "volumes")
        .await
        .map(Handler::Forwarded)
}

async fn request_of(call: &Call, volume: &str, deployed: Deployed) -> Result<RestoreRequest> {
    let (query, source) = (&call.query, source_of(call, volume));
    let mut labels = call.api.state::<Backups>()?.labels_of(source).await;
    labels.extend(deployed.source_labels);
    Ok(RestoreRequest {
        volume: volume.to_owned(),
        choice: Choice {
            volume: source.to_owned(),
            host: query.get("host").to_owned(),
            moment: query.get("moment").to_owned(),
            identity: deployed.identity,
            ..Choice::default()
        },
        part: query.get("path").into(),
        force: query.flag("force"),
        is_rollback: query.flag("rollback"),
        is_set_aside: query.flag("isSetAside"),
        labels: deployed.labels,
        database: Database::read(&labels),
        service: deployed.service,
    })
}

/// The last line has the backup. With `ifMissing`, a volume that exists is left as it is, and there is no such line.
/// With `recovery` too, that needs proof that it was restored.
pub(super) async fn restore(call: Call, volume: &str) -> Result<Response> {
    let (call, deployed) = match route(call, volume, Search::OfServices).await? {
        Handler::Forwarded(response) => return Ok(response),
        Handler::Here(parts) => *parts,
    };
    let backups = call.api.state::<Backups>()?;
    // A rollback that fails here may leave its stack half restored, so it also waits for a scheduled backup.
    let timeout = if call.query.flag("rollback") {
        QUEUE_TIMEOUT
    } else {
        CLEANUP_TIMEOUT
    };
    backups.await_unlocked(volume, timeout).await;
    let is_kept =
        call.query.flag("ifMissing") && call.api.engine.volumes().stored(volume).is_some();
    if is_kept && !call.query.flag("recovery") {
        return answer(|_, _| async { Ok(()) }).await;
    }
    let target = deployed
        .target(&call, volume, source_of(&call, volume))
        .await?;
    let request = request_of(&call, volume, deployed).await?;
    answer(|progress, cancelled| async move {
        if is_kept && backups.is_recovered(&request, &target).await? {
            progress.status(format!("{} is restored already", request.volume));
            return Ok(());
        }
        let restored = backups.restore(&request, target, &progress, cancelled);
        let backup = restored.await?;
        if backup.incomplete {
            progress
                .status("WARNING: this backup lacks files that could not be read when it was made");
        }
        if backup.inconsistent {
            progress.status("WARNING: the files of this backup are not of one instant");
        }
        progress.aux(serde_json::to_value(backup).unwrap_or_default());
        Ok(())
    })
    .await
}

/// The last line has the result.
pub(super) async fn test(call: Call, volume: &str) -> Result<Response> {
    let (call, deployed) = match route(call, volume, Search::Any).await? {
        Handler::Forwarded(response) => return Ok(response),
        Handler::Here(parts) => *parts,
    };
    let target = deployed.target(&call, volume, volume).await?;
    let mut request = request_of(&call, volume, deployed).await?;
    // The test is about the volume as it is now, also if an earlier one had its name.
    request.choice.is_certain = true;
    let backups = call.api.state::<Backups>()?;
    answer(|progress, cancelled| async move {
        let tested = backups.test_restore(&request, Ok(target), &progress, cancelled);
        progress.aux(serde_json::to_value(tested.await?).unwrap_or_default());
        Ok(())
    })
    .await
}

/// The last line has the copy's name, or with `check` its size.
pub(super) async fn set_aside(call: Call, volume: &str) -> Result<Response> {
    if let Some(node) = node_for(&call, volume, Search::OfServices).await? {
        return forward(call, &node, "volumes").await;
    }
    let backups = call.api.state::<Backups>()?;
    let key = call.query.get("key").to_owned();
    let is_check = call.query.flag("check");
    let other_bytes = call.query.strict::<u64>("otherBytes")?.unwrap_or_default();
    if !is_check {
        if key.is_empty() {
            return Err(ApiError::invalid("the parameter key is required"));
        }
        // An earlier request may still be copying.
        backups.await_unlocked(volume, QUEUE_TIMEOUT).await;
    }
    let volume = volume.to_owned();
    answer(|progress, _| async move {
        let copy = if is_check {
            backups.check_set_aside(&volume, &key, other_bytes).await?
        } else {
            backups.set_aside(&volume, &key).await?
        };
        progress.aux(serde_json::to_value(copy).unwrap_or_default());
        Ok(())
    })
    .await
}
