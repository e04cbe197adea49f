//! The Docker Engine API over HTTP.
//!
//! A request's version comes off its path, then `route` picks a feature's route, or a file by the first segment. That
//! file matches method and path. Every refusal is an [`ApiError`].

pub mod audit;
mod authorization;
mod backup_host;
pub mod build;
pub mod call;
pub mod cluster;
mod frames;
mod images;
mod legacy;
mod port_forward;
pub mod server;
pub mod socket;
pub mod system;
mod targets;
pub mod version;

mod attach;
mod containers;
mod dump;
mod events;
mod exec;
mod label_check;
mod logs;
mod names;
mod networks;
mod plugins;
mod terminal_size;
mod volumes;
mod websocket;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use futures::future::BoxFuture;
use http::{Method, Request, StatusCode, header::HeaderValue};
use skep_api::ApiError;
use skep_api::{Daemon, Feature, Route, error, query, tunnel, upload};
use skep_backup::Backups;
use skep_objects::api::route::capture;
use tracing::{Instrument as _, field};

use crate::observe::{Facts, UsageHistory};
use crate::settings::ApiVersion;
use call::{Call, Response};

#[derive(Debug)]
pub struct Api {
    /// The parts that features use too. `Api` dereferences to it.
    pub daemon: Arc<Daemon>,
    features: &'static [&'static dyn Feature],
    /// What does not change while the daemon runs.
    pub facts: Arc<Facts>,
    /// What was used in the last hour.
    pub usage_history: UsageHistory,
    /// Of this host's volumes.
    pub backups: Backups,
    pub build: skep_build::buildkit::BuildKit,
}

impl std::ops::Deref for Api {
    type Target = Daemon;

    fn deref(&self) -> &Daemon {
        &self.daemon
    }
}

/// Answers one request. Whatever is logged meanwhile has the request's span.
///
/// The future is boxed, because otherwise rustc checks all handlers for `Send` again at each of its uses in hyper.
pub fn serve(api: Arc<Api>, request: Request<upload::Upload>) -> BoxFuture<'static, Response> {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let span = tracing::info_span!(
        "request",
        request.id = COUNT.fetch_add(1, Ordering::Relaxed) + 1,
        http.method = %request.method(),
        // Without its query, which may have secrets in it: the arguments of a build.
        http.path = %request.uri().path(),
    );
    Box::pin(answer(api, request).instrument(span))
}

async fn answer(api: Arc<Api>, request: Request<upload::Upload>) -> Response {
    let start = Instant::now();
    if request.method() == Method::OPTIONS {
        return finish(Ok(call::empty(StatusCode::OK)), start);
    }
    let config = api.facts.config();
    let path = request.uri().path().to_owned();
    let mut response = match version::strip(&path, config.min_api_version) {
        Ok((path, version)) => {
            let mut response = finish(answer_allowed(api, version, path, request).await, start);
            let newest = HeaderValue::from_bytes(ApiVersion::NEWEST.to_string().as_bytes());
            if let Ok(newest) = newest {
                response.headers_mut().insert("api-version", newest);
            }
            response
        }
        Err(error) => finish(Err(error), start),
    };
    let experimental = match config.experimental {
        true => HeaderValue::from_static("true"),
        false => HeaderValue::from_static("false"),
    };
    let headers = response.headers_mut();
    headers.insert("docker-experimental", experimental);
    headers.insert("ostype", HeaderValue::from_static("linux"));
    headers.insert("server", HeaderValue::from_static(system::SERVER));
    response
}

/// Answers a request if the authorisation plugins allow both it and its response.
async fn answer_allowed(
    api: Arc<Api>,
    version: ApiVersion,
    path: &str,
    request: Request<upload::Upload>,
) -> error::Result<Response> {
    let (mut request, allowed) = authorization::allow(&api, path, request).await?;
    let entry = audit::Entry::attach(&mut request);
    let query = query::Query::parse(request.uri().query().unwrap_or_default());
    let call = Call {
        api: api.clone(),
        version,
        query,
        request,
    };
    let answered = route(call, path).await;
    if let Some(entry) = entry {
        let status = answered
            .as_ref()
            .map_or_else(|it| it.status, Response::status);
        entry.write(&api.engine.config().data_root, status).await;
    }
    let Some(allowed) = allowed else {
        return answered;
    };
    let response = answered.unwrap_or_else(|error| call::refusal(&error));
    allowed.answer(&api, response).await
}

/// Logs how a request has ended, and returns what the client gets. A stream may go on long after that.
fn finish(answered: error::Result<Response>, start: Instant) -> Response {
    let duration = start.elapsed();
    match answered {
        Ok(response) => {
            let status = response.status().as_u16();
            tracing::debug!(http.status = status, ?duration, "request is answered");
            response
        }
        Err(error) => {
            let status = error.status.as_u16();
            // A text about a malformed request quotes it, and with that perhaps a password.
            let reason = (error.status != StatusCode::BAD_REQUEST).then(|| field::display(&error));
            tracing::debug!(
                http.status = status,
                ?duration,
                error = reason,
                "request is refused"
            );
            call::refusal(&error)
        }
    }
}

/// Routes a request to the module that handles it.
async fn route(call: Call, path: &str) -> error::Result<Response> {
    let decoded: Vec<String> = path
        .split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| query::percent_decode(segment, false))
        .collect();
    let path: Vec<&str> = decoded.iter().map(String::as_str).collect();
    if let Some((route, name)) = call.api.feature_route(&call.method(), &path) {
        // Routes about this node itself must work before it has reached its swarm.
        if !route.is_early && !matches!(path[..], ["swarm" | "system" | "distribution", ..]) {
            call.api.swarm.settled().await;
        }
        return (route.handler)(call::for_feature(call), &name).await;
    }
    match path.first().copied().unwrap_or_default() {
        "containers" | "commit" => containers::route(call, &path).await,
        "exec" => exec::route(call, &path).await,
        "volumes" => volumes::route(call, &path).await,
        "networks" => networks::route(call, &path).await,
        "images" => images::route(call, &path).await,
        "swarm" | "nodes" | "services" | "tasks" | "secrets" | "configs" | "dashboard" => {
            cluster::route(call, &path).await
        }
        "events" => events::route(call, &path).await,
        "_ping" | "version" | "info" | "system" | "auth" => system::route(call, &path).await,
        "build" | "session" | "grpc" => build::route(call, &path).await,
        "plugins" => plugins::route(call, &path).await,
        _ => Err(ApiError::no_route()),
    }
}

impl Api {
    /// The API of these parts.
    pub fn new(
        mut daemon: Daemon,
        features: &'static [&'static dyn Feature],
        facts: Arc<Facts>,
        build: skep_build::buildkit::BuildKit,
    ) -> Self {
        let host = Arc::new(backup_host::BackupHost {
            facts: facts.clone(),
            swarm: daemon.swarm.clone(),
            timed_out: None.into(),
        });
        let status = facts.supervisor.register("volume backups");
        let backups = Backups::new(daemon.engine.clone(), host, status);
        daemon.add_state(backups.clone());
        Self {
            backups,
            daemon: Arc::new(daemon),
            features,
            facts,
            usage_history: UsageHistory::default(),
            build,
        }
    }

    /// Also returns what the route's wildcard has matched.
    fn feature_route(&self, method: &Method, path: &[&str]) -> Option<(&'static Route, String)> {
        let mut routes = self.features.iter().flat_map(|it| it.routes());
        routes.find_map(|it| Some((it, capture(it.policy.name, method.as_str(), path)?)))
    }

    async fn count_images(&self) -> usize {
        self.images().list().len()
    }

    /// The bytes of all layers, and each image with its share and the number of its users.
    async fn image_usage(
        &self,
        version: ApiVersion,
    ) -> error::Result<(i64, Vec<skep_objects::api::image::ImageSummary>)> {
        let all = skep_engine::ListOptions {
            all: true,
            ..skep_engine::ListOptions::default()
        };
        let mut users = std::collections::BTreeMap::new();
        for container in self.engine.list(&all).await? {
            *users.entry(container.image_id).or_insert(0) += 1;
        }
        images::usage(version, self.images(), &users)
    }
}
