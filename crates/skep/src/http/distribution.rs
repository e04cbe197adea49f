//! `/v2/*`: this engine's images by the distribution API, for clients that may use the Engine API anyway.
//! `skep image push` sends images here, and other nodes what was pushed to their registries. Docker has no path that
//! begins this way: its versions have two numbers.

use http::uri::PathAndQuery;
use skep_image::OWN_REGISTRY;
use skep_registry::Everything;

use super::call::{Call, Response};
use super::error::{ApiError, Result};

/// Whether a path, without its version, is one of the distribution API.
pub fn is_asked(path: &str) -> bool {
    path == "/v2" || path.starts_with("/v2/")
}

/// Answers as a registry. Refusals have the form of the distribution specification, which its clients expect.
pub async fn answer(call: Call, path: &str) -> Result<Response> {
    let Call {
        api,
        mut request,
        query,
        ..
    } = call;
    let target = match request.uri().query() {
        Some(query) => format!("{path}?{query}"),
        None => path.to_owned(),
    };
    let target: PathAndQuery = target
        .parse()
        .map_err(|error| ApiError::invalid(format!("{target}: {error}")))?;
    *request.uri_mut() = target.into();
    let registry = match query.get("ns") {
        OWN_REGISTRY => &api.copies,
        _ => &api.registry,
    };
    Ok(registry.answer(request, &Everything).await)
}
