//! `POST /swarm/backup` and `POST /swarm/restore`, which only skep has. Backups are sent unencoded.
//! Keys are sent in the header `X-Skep-Backup-Key`, so that they do not appear in request logs.

use bytes::Bytes;
use futures::stream;
use http::HeaderValue;
use skep_api::{ApiError, Call, Response, Result, call};
use skep_backup::api::{restore_from_repository, target};
use skep_backup::{Backups, SwarmState};
use skep_objects::api::swarm::InitRequest;
use tokio::io::AsyncReadExt as _;

const KEY_HEADER: &str = "x-skep-backup-key";
/// Larger than any store that fits into a manager's memory.
const MAX_BYTES: u64 = 4 << 30;
const CHUNK_BYTES: usize = 64 << 10;

pub async fn make(call: Call) -> Result<Response> {
    let repository = call.query.get("to");
    if !repository.is_empty() {
        let target = target(&call, None, repository).await?;
        let state = SwarmState::of(&call.api.swarm).await?;
        let backups = call.api.state::<Backups>()?;
        let made = backups.store_swarm(state, target, None).await?;
        let mut answer = serde_json::json!(made.backup);
        if let Some(warning) = made.warning {
            answer["Warning"] = warning.into();
        }
        return call::ok(&answer);
    }
    let (file, key) = call.api.swarm.backup(call.header(KEY_HEADER)).await?;
    let file = Bytes::from(file);
    let length = file.len();
    let pieces = (0..length).step_by(CHUNK_BYTES).map(move |at| {
        let end = length.min(at + CHUNK_BYTES);
        Ok::<_, std::io::Error>(file.slice(at..end))
    });
    let mut response = call::stream("application/octet-stream", stream::iter(pieces));
    if let Some(key) = key.and_then(|key| HeaderValue::from_bytes(key.as_bytes()).ok()) {
        response.headers_mut().insert(KEY_HEADER, key);
    }
    Ok(response)
}

pub async fn restore(call: Call) -> Result<Response> {
    let node = call.api.swarm.clone();
    let key = call.header(KEY_HEADER).to_owned();
    let request = InitRequest {
        listen_addr: call.query.get("listenAddr").to_owned(),
        advertise_addr: call.query.get("advertiseAddr").to_owned(),
        data_path_addr: call.query.get("dataPathAddr").to_owned(),
        ..InitRequest::default()
    };
    let repository = call.query.get("from");
    if !repository.is_empty() {
        return restore_from_repository(&call, request).await;
    }
    let mut file = Vec::new();
    let mut body = call.into_reader().take(MAX_BYTES);
    let read = body.read_to_end(&mut file).await;
    read.map_err(|error| ApiError::invalid(format!("read request body: {error}")))?;
    call::ok(&node.restore(&file, &key, request, Vec::new()).await?)
}
