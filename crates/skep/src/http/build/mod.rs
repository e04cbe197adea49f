//! Image builds: `POST /build` and its cache, and the two connections of BuildKit's clients.

mod answer;
mod options;

use http::{HeaderMap, HeaderValue, StatusCode, header};
use hyper::upgrade::Upgraded;
use hyper_util::rt::TokioIo;
use skep_build::PruneOptions;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};

fn failed(error: skep_build::BuildError) -> ApiError {
    ApiError::new(error.kind(), error.to_string())
}

/// What the cache can be pruned by.
const FILTERS: [&str; 11] = [
    "until",
    "unused-for",
    "id",
    "parent",
    "type",
    "description",
    "inuse",
    "shared",
    "private",
    "label",
    "label!",
];

pub async fn route(call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("POST", ["build"]) => answer::build(call).await,
        ("POST", ["build", "prune"]) => prune(&call).await,
        ("POST", ["build", "cancel"]) => {
            let id = call.query.given("id");
            let id = id.ok_or_else(|| ApiError::invalid("build ID not provided"))?;
            // As in Docker, cancelling a finished build succeeds.
            call.api.build.cancel(id);
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["grpc"]) => {
            let build = call.api.build.clone();
            take_over(call, move |_, io| async move { build.serve(io).await })
        }
        ("POST", ["session"]) => {
            let build = call.api.build.clone();
            take_over(call, move |headers, io| async move {
                build.attach_session(&headers, io).await;
            })
        }
        _ => Err(ApiError::no_route()),
    }
}

/// Upgrades the connection to HTTP/2.
fn take_over<F, W>(mut call: Call, work: F) -> Result<Response>
where
    F: FnOnce(HeaderMap, TokioIo<Upgraded>) -> W + Send + 'static,
    W: Future<Output = ()> + Send + 'static,
{
    match call.header("upgrade") {
        "" => return Err(ApiError::invalid("no upgrade proto in request")),
        protocol if protocol.eq_ignore_ascii_case("h2c") => {}
        other => return Err(ApiError::invalid(format!("protocol {other} not supported"))),
    }
    let headers = call.headers().clone();
    let upgrade = hyper::upgrade::on(&mut call.request);
    skep_async::spawn(async move {
        match upgrade.await {
            Ok(connection) => work(headers, TokioIo::new(connection)).await,
            Err(error) => tracing::debug!(%error, "upgrading the connection to a stream failed"),
        }
    });
    let mut response = call::empty(StatusCode::SWITCHING_PROTOCOLS);
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("h2c"));
    Ok(response)
}

/// `POST /build/prune`.
async fn prune(call: &Call) -> Result<Response> {
    let query = &call.query;
    let filters = query.filters()?;
    filters.validate(&FILTERS)?;
    let pairs = FILTERS.iter().flat_map(|name| {
        let values = filters.get(name);
        values.map(move |value| ((*name).to_owned(), value.to_owned()))
    });
    let bytes = |names: &[&str]| -> Result<u64> {
        for name in names {
            if let Some(bytes) = query.strict(name)? {
                return Ok(bytes);
            }
        }
        Ok(0)
    };
    if bytes(&["min-free-space"])? > 0 {
        return Err(ApiError::not_implemented(
            "min-free-space is not supported: use max-used-space",
        ));
    }
    let options = PruneOptions {
        all: query.flag("all"),
        filters: pairs.collect(),
        keep_bytes: bytes(&["reserved-space", "keep-storage"])?,
        max_bytes: bytes(&["max-used-space"])?,
    };
    let pruned = call.api.build.builder().prune(options).await;
    let pruned = pruned.map_err(failed)?;
    let ids: Vec<&str> = pruned
        .entries
        .iter()
        .map(|entry| entry.id.as_str())
        .collect();
    let attributes = [("reclaimed".to_owned(), pruned.bytes.to_string())];
    let events = call.api.engine.events();
    events.publish("builder", "prune", "", attributes.into());
    call::ok(&serde_json::json!({
        "CachesDeleted": Some(ids).filter(|ids| !ids.is_empty()),
        "SpaceReclaimed": pruned.bytes,
    }))
}
