//! `/system/logs`, the logs of one node: its handlers, and the manager's requests to it.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use http::StatusCode;
use http_body_util::BodyExt as _;
use skep_api::{ApiError, Call, Daemon, Response, Result, call, log_options, tunnel};
use skep_engine::BoxStream;
use skep_kept_logs::{Pattern, Query};
use skep_objects::kept_logs::{LogEntry, LogTime};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _};

use crate::node::Monitor;

/// A node sends something at least this often, except while it counts lines for `tail`.
const NODE_TIMEOUT: Duration = Duration::from_secs(90);
/// More than the longest line has if all of its bytes are escaped.
const MAX_LINE_BYTES: u64 = 4 << 20;

/// The parameters that `GET /logs` and `GET /system/logs` share. `service` may be repeated.
pub(crate) fn parse_query(query: &skep_api::query::Query) -> Result<Query> {
    let pattern = query.given("grep").map(Pattern::new).transpose();
    Ok(Query {
        services: query.all("service").map(str::to_owned).collect(),
        task: query.given("task").map(str::to_owned),
        options: log_options::options(query)?,
        pattern: pattern.map_err(|error| ApiError::invalid(format!("invalid pattern: {error}")))?,
    })
}

pub(crate) async fn serve_search(call: Call) -> Result<Response> {
    let archive = call.api.state::<Monitor>()?.logs.clone();
    let batches =
        skep_kept_logs::search(archive, &call.api.engine, parse_query(&call.query)?).await;
    Ok(respond(
        batches.map_err(|error| ApiError::internal(error.to_string()))?,
    ))
}

pub(crate) async fn serve_purge(call: Call, service: &str) -> Result<Response> {
    let (archive, service) = (
        call.api.state::<Monitor>()?.logs.clone(),
        service.to_owned(),
    );
    match skep_async::spawn_blocking(move || archive.purge(&service)).await {
        Ok(Ok(())) => call::ok(&serde_json::json!({})),
        Ok(Err(error)) => Err(ApiError::internal(error.to_string())),
        Err(error) => Err(ApiError::internal(error.to_string())),
    }
}

/// One line of JSON for each entry. A batch without entries is an empty line, which shows that the search continues.
pub(crate) fn respond(batches: impl Stream<Item = Vec<LogEntry>> + Send + 'static) -> Response {
    let chunks = batches.map(|entries| {
        let mut chunk = Vec::new();
        for entry in &entries {
            // Plain data can always be written.
            let _ = serde_json::to_writer(&mut chunk, entry);
            chunk.push(b'\n');
        }
        chunk.extend(entries.is_empty().then_some(b'\n'));
        Ok::<_, Infallible>(Bytes::from(chunk))
    });
    call::stream("application/x-ndjson", chunks)
}

/// A node's entries. They end early if it fails.
pub(crate) async fn request(
    daemon: &Daemon,
    node: &str,
    query: &Query,
) -> Result<BoxStream<LogEntry>> {
    let sent = tunnel::send(&daemon.swarm, node, http::Request::get(path_of(query)));
    let answer = tokio::time::timeout(NODE_TIMEOUT, sent).await;
    let answer = answer.map_err(|_| ApiError::unavailable("it does not answer"))??;
    let status = answer.status();
    let body = answer
        .into_body()
        .into_data_stream()
        .map_err(std::io::Error::other);
    let mut body = tokio_util::io::StreamReader::new(body);
    if status != StatusCode::OK {
        let mut refusal = Vec::new();
        let _ = tokio::time::timeout(
            NODE_TIMEOUT,
            (&mut body).take(MAX_LINE_BYTES).read_to_end(&mut refusal),
        )
        .await;
        let refusal: serde_json::Value = serde_json::from_slice(&refusal).unwrap_or_default();
        return Err(ApiError::internal(
            refusal["message"].as_str().unwrap_or(status.as_str()),
        ));
    }
    let entries = stream::unfold((body, Vec::new()), async |(mut body, mut line)| {
        loop {
            line.clear();
            let mut limited = (&mut body).take(MAX_LINE_BYTES);
            tokio::time::timeout(NODE_TIMEOUT, limited.read_until(b'\n', &mut line))
                .await
                .ok()?
                .ok()?;
            if line != b"\n" {
                return Some((serde_json::from_slice(&line).ok()?, (body, line)));
            }
        }
    });
    Ok(entries.boxed())
}

fn path_of(query: &Query) -> String {
    let time = |time: Option<_>| {
        time.map(|time| LogTime(time).to_string())
            .unwrap_or_default()
    };
    let (since, until) = (time(query.options.since), time(query.options.until));
    let tail = query
        .options
        .tail
        .map(|lines| lines.to_string())
        .unwrap_or_default();
    let mut pairs = vec![
        ("since", since.as_str()),
        ("until", &until),
        ("tail", &tail),
        ("stdout", if query.options.stdout { "1" } else { "" }),
        ("stderr", if query.options.stderr { "1" } else { "" }),
        ("task", query.task.as_deref().unwrap_or_default()),
        ("grep", query.pattern.as_ref().map_or("", Pattern::as_str)),
    ];
    pairs.extend(query.services.iter().map(|id| ("service", id.as_str())));
    skep_client::url("/system/logs", &pairs)
}
