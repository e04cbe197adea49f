//! `/v2/*`: this engine's images by the distribution API, for clients that may use the Engine API anyway.
//! `skep image push` sends images here, and other nodes what was pushed to their registries. Docker has no path that
//! begins this way: its versions have two numbers.

use std::sync::OnceLock;

use http::uri::PathAndQuery;
use skep_api::{ApiError, Call, Response, Result, Role, Route};
use skep_image::OWN_REGISTRY;
use skep_registry::{Everything, Registry};

/// The engine's images, and the replicas of what was pushed to other nodes. Features register before they get the engine.
#[derive(Debug, Default)]
pub struct Registries(OnceLock<[Registry; 2]>);

pub const fn route(name: &'static str) -> Route {
    Route::audited(
        name,
        Role::Admin,
        |it| format!("requested {}", it.request),
        |call, _| Box::pin(answer(call)),
    )
    .early()
}

/// Answers as a registry. Refusals have the form of the distribution specification, which its clients expect.
async fn answer(mut call: Call) -> Result<Response> {
    let target = call.request.uri().path_and_query();
    let mut target = target.map_or("", PathAndQuery::as_str);
    if let Some(versioned) = target.strip_prefix("/v1.") {
        target = versioned.trim_start_matches(|it: char| it != '/');
    }
    let target = target.parse::<PathAndQuery>().ok();
    let target = target.filter(|it| it.path().starts_with("/v2"));
    *call.request.uri_mut() = target.ok_or_else(ApiError::no_route)?.into();
    let (state, images) = (call.api.state::<Registries>()?, call.api.images());
    let open = || [Registry::new, Registry::of_copies].map(|new| new(images.clone()));
    let [own, replicas] = state.0.get_or_init(open);
    let registry = match call.query.get("ns") {
        OWN_REGISTRY => replicas,
        _ => own,
    };
    Ok(registry.answer(call.request, &Everything).await)
}
