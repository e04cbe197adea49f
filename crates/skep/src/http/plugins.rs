//! `/plugins/*`: managed plugins.

use http::{HeaderValue, StatusCode};
use skep_api::Operation;
use skep_engine::PluginRequest;
use skep_objects::api::plugin::PluginPrivilege;
use skep_objects::reference::Reference;
use tokio_util::io::SyncIoBridge;

use super::call::{self, Call, Response};
use super::error::{ApiError, Result};

/// Picks the handler. Names of plugins contain slashes, so the verb is the last word.
pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    let engine = call.api.engine.clone();
    let plugins = engine.managed_plugins();
    match (call.method().as_str(), path) {
        ("GET", ["plugins"]) => call::ok(&plugins.list(&call.query.filters()?)?),
        ("GET", ["plugins", "privileges"]) => privileges(&call).await,
        ("POST", ["plugins", "pull"]) => pull(call).await,
        ("POST", ["plugins", "create"]) => {
            let name = Reference::parse(call.query.get("name"))?;
            let archive = SyncIoBridge::new(call.into_reader());
            plugins.create(&name, archive).await?;
            Ok(call::empty(StatusCode::NO_CONTENT))
        }
        ("GET", ["plugins", name @ .., "json"]) => call::ok(&plugins.inspect(&name.join("/"))?),
        ("POST", ["plugins", name @ .., "enable"]) => {
            let timeout = call.query.strict::<i64>("timeout")?.unwrap_or(0);
            let timeout = u64::try_from(timeout).unwrap_or(0);
            plugins.enable(&name.join("/"), timeout).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["plugins", name @ .., "disable"]) => {
            let is_forced = call.query.flag("force");
            plugins.disable(&name.join("/"), is_forced).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["plugins", name @ .., "set"]) => {
            let settings: Vec<String> = call.json().await?;
            plugins.set(&name.join("/"), &settings).await?;
            Ok(call::empty(StatusCode::NO_CONTENT))
        }
        ("POST", ["plugins", name @ .., "upgrade"]) => upgrade(call, name.join("/")).await,
        ("POST", ["plugins", name @ .., "push"]) => {
            let (name, auth, plugins) = (name.join("/"), call.registry_auth(), plugins.clone());
            // Before the answer begins, so that it has a status of its own.
            plugins.inspect(&name)?;
            let push = |progress| async move { plugins.push(&name, &auth, &progress).await };
            Operation::spawn(push).respond().await
        }
        ("DELETE", ["plugins", name @ ..]) => {
            let is_forced = call.query.flag("force");
            plugins.remove(&name.join("/"), is_forced).await?;
            Ok(call::empty(StatusCode::OK))
        }
        _ => Err(ApiError::no_route()),
    }
}

async fn privileges(call: &Call) -> Result<Response> {
    let remote = Reference::parse(call.query.get("remote"))?.or_latest();
    let auth = call
        .api
        .pull_auth(call.registry_auth(), &remote.to_string());
    let plugins = call.api.engine.managed_plugins();
    let asked = plugins.privileges(&remote, &auth).await?;
    // Docker's list without entries is null.
    call::ok(&Some(asked).filter(|asked| !asked.is_empty()))
}

/// The plugin that the client requests, with the privileges that its user has granted.
async fn request(call: &mut Call) -> Result<PluginRequest> {
    let privileges: Option<Vec<PluginPrivilege>> = call.json_or_default().await?;
    let remote = Reference::parse(call.query.get("remote"))?.or_latest();
    Ok(PluginRequest {
        auth: call
            .api
            .pull_auth(call.registry_auth(), &remote.to_string()),
        remote,
        privileges: privileges.unwrap_or_default(),
        env: Vec::new(),
        service_id: String::new(),
    })
}

async fn pull(mut call: Call) -> Result<Response> {
    let request = request(&mut call).await?;
    let name = match call.query.get("name") {
        // With a digest it is the plugin's name without it.
        "" => match request.remote.tag() {
            Some(_) if request.remote.digest().is_none() => request.remote.clone(),
            _ => Reference::parse(&request.remote.canonical_name())?,
        },
        name => Reference::parse(name)?,
    };
    if name.digest().is_some() {
        return Err(ApiError::invalid("cannot use digest in plugin tag"));
    }
    let name = name.or_latest();
    let header = HeaderValue::from_bytes(name.familiar().as_bytes());
    let plugins = call.api.engine.managed_plugins().clone();
    let install = |progress| async move { plugins.install(&name, request, &progress).await };
    let mut response = Operation::spawn(install).respond().await?;
    if let Ok(header) = header {
        response.headers_mut().insert("docker-plugin-name", header);
    }
    Ok(response)
}

async fn upgrade(mut call: Call, name: String) -> Result<Response> {
    let request = request(&mut call).await?;
    let plugins = call.api.engine.managed_plugins().clone();
    let upgrade = |progress| async move { plugins.upgrade(&name, request, &progress).await };
    Operation::spawn(upgrade).respond().await
}
