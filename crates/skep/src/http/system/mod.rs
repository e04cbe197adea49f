//! `/_ping`, `/version`, `/info`, `/system/df`, `/auth`: the daemon itself.

mod info;
mod limits;
mod usage;

use http::{HeaderValue, StatusCode, header};
use skep_dashboard::{AUDIT_FILE, Audit};
use skep_objects::api::system as api;
use skep_objects::{ENGINE_VERSION, build_time, commit};

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};
use super::version;
use crate::observe::{Facts, Span, Subject, go_arch};
use crate::settings::ApiVersion;

pub const SERVER: &str = "Docker/29.9.0 (linux)";

pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    match (call.method().as_str(), path) {
        ("GET" | "HEAD", ["_ping"]) => ping(&call),
        ("GET", ["version"]) => call::ok(&version(&call.api.facts)),
        ("GET", ["info"]) => {
            let mut info = info::info(&call.api).await;
            version::answers::info(version::Fields::of(&call), &mut info);
            call::ok(&info)
        }
        ("GET", ["system", "figures"]) => call::ok(&usage_history(&call)),
        ("GET", ["system", "audit"]) => {
            let path = call.api.facts.config().engine.data_root.join(AUDIT_FILE);
            call::ok(&Audit::last(&path))
        }
        ("POST", ["system", "dump"]) => super::dump::dump(call).await,
        ("GET", ["system", "df"]) => {
            let fields = version::Fields::of(&call);
            call::ok(&usage::disk_usage(&call.api, fields, &call.query).await?)
        }
        ("POST", ["auth"]) => {
            let auth: api::AuthConfig = call.json().await?;
            login(&call, auth).await
        }
        _ => Err(ApiError::no_route()),
    }
}

/// What the command line asks before everything else.
fn ping(call: &Call) -> Result<Response> {
    let mut response = call::empty(StatusCode::OK);
    if call.request.method() == http::Method::GET {
        response = call::text("OK");
    }
    let swarm = HeaderValue::from_bytes(call.api.swarm.header().as_bytes())
        .map_err(|err| ApiError::internal(err.to_string()))?;
    let headers = response.headers_mut();
    headers.insert("builder-version", HeaderValue::from_static("2"));
    headers.insert("swarm", swarm);
    let no_cache = HeaderValue::from_static("no-cache, no-store, must-revalidate");
    headers.insert(header::CACHE_CONTROL, no_cache);
    headers.insert(header::PRAGMA, HeaderValue::from_static("no-cache"));
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    headers.insert(header::CONTENT_TYPE, plain);
    Ok(response)
}

/// The last hour of everything, or what was asked for: one thing in an `hour`, a `day` or a `month`, or what all use `now`.
fn usage_history(call: &Call) -> serde_json::Value {
    let (history, query) = (&call.api.usage_history, &call.query);
    let services = Vec::from_iter(query.all("service"));
    let subject = match (query.given("container"), query.given("service")) {
        _ if query.flag("now") => return history.newest(),
        (Some(id), _) => Subject::Container(id),
        (None, Some(_)) => Subject::Services(&services),
        (None, None) if query.flag("host") => Subject::Host,
        (None, None) => return history.all(),
    };
    let span = if query.flag("month") {
        Span::Month
    } else if query.flag("day") {
        Span::Day
    } else {
        Span::Hour
    };
    history.of(subject, span)
}

/// As `GET /info` answers.
pub(super) async fn shown_info(api: &super::Api) -> serde_json::Result<serde_json::Value> {
    serde_json::to_value(info::info(api).await)
}

/// As `GET /version` answers.
pub(super) fn shown_version(api: &super::Api) -> serde_json::Result<serde_json::Value> {
    serde_json::to_value(version(&api.facts))
}

/// `GET /version`. The command line prints the details of the component `Engine` only.
fn version(facts: &Facts) -> api::Version {
    let config = facts.config();
    let (experimental, oldest) = (config.experimental, config.min_api_version);
    let details = [
        ("ApiVersion", ApiVersion::NEWEST.to_string()),
        ("Arch", go_arch().to_owned()),
        ("BuildTime", build_time()),
        ("Experimental", experimental.to_string()),
        ("GitCommit", commit().to_owned()),
        ("GoVersion", "none (rust)".to_owned()),
        ("KernelVersion", facts.kernel.clone()),
        ("MinAPIVersion", oldest.to_string()),
        ("Os", "linux".to_owned()),
    ];
    let component = |name: &str, version: &str, details: &[(&str, String)]| api::ComponentVersion {
        name: name.to_owned(),
        version: version.to_owned(),
        details: details
            .iter()
            .map(|(k, v)| ((*k).to_owned(), v.clone()))
            .collect(),
    };
    let details_of_skep = [("GitCommit", commit().to_owned())];
    api::Version {
        platform: api::VersionPlatform {
            name: "skep".to_owned(),
        },
        components: vec![
            component("Engine", ENGINE_VERSION, &details),
            component("skep", env!("CARGO_PKG_VERSION"), &details_of_skep),
        ],
        version: ENGINE_VERSION.to_owned(),
        api_version: ApiVersion::NEWEST.to_string(),
        min_api_version: oldest.to_string(),
        git_commit: commit().to_owned(),
        go_version: "none (rust)".to_owned(),
        os: "linux".to_owned(),
        arch: go_arch().to_owned(),
        kernel_version: facts.kernel.clone(),
        experimental,
        build_time: build_time(),
    }
}

/// `docker login`: the registry says whether the credentials are good.
async fn login(call: &Call, auth: api::AuthConfig) -> Result<Response> {
    let credentials = skep_image::RegistryAuth {
        username: auth.username,
        password: auth.password,
        auth: auth.auth,
        identitytoken: auth.identitytoken,
        registrytoken: auth.registrytoken,
        serveraddress: auth.serveraddress.clone(),
        fallbacks: Vec::new(),
    };
    let images = call.api.images();
    let identity_token = images.login(&auth.serveraddress, &credentials).await?;
    call::ok(&api::AuthResponse {
        identity_token,
        status: "Login Succeeded".to_owned(),
    })
}
