//! `/nodes/{id}/engine/*`: the API of another node's own daemon, for managers. `docker exec` and the like
//! know one host; the dashboard knows them all.

use http::{HeaderValue, Request, StatusCode, header};
use http_body_util::BodyExt;
use hyper_util::rt::TokioIo;
use skep_image::RegistryAuth;
use skep_objects::api::route::AuditInput;

use super::lookup;
use crate::http::call::{Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::socket::ClientSocket;
use crate::http::{server, tunnel};

/// What the swarm has for the registry of an image that a node is to pull, if the client brings nothing.
fn pull_credentials(call: &Call, path: &str) -> Option<HeaderValue> {
    let given = RegistryAuth::decode(call.header("x-registry-auth")).unwrap_or_default();
    if !path.starts_with("images/create") || !given.is_empty() {
        return None;
    }
    let image = call.query.get("fromImage");
    let known = call.api.swarm.registry_credentials(image)?;
    let mut value = HeaderValue::from_bytes(known.as_bytes()).ok()?;
    value.set_sensitive(true);
    Some(value)
}

/// What `service exec`, `service cp` and routes below `system` do on another node.
fn audit_event(call: &Call, target: &str, is_own: bool) -> Option<String> {
    let path = target.split('?').next()?;
    let segments: Vec<&str> = path.split('/').collect();
    if let Some((route, name)) = call.api.feature_route(&call.method(), &segments) {
        // This node's own route records it.
        let text = route
            .policy
            .audit
            .filter(|_| !is_own && path.starts_with("system/"))?;
        return Some(text(&AuditInput {
            name: &name,
            ..call.query.audit_input()
        }));
    }
    let (object, verb) = path.rsplit_once('/')?;
    let done = match (call.method().as_str(), verb) {
        ("POST", "exec") => "ran a command in",
        ("POST", "forward") => "connected to a port of",
        ("PUT", "archive") => "copied files into",
        ("GET", "archive") => "copied files from",
        _ => return None,
    };
    Some(format!(
        "{done} the container {}",
        object.strip_prefix("containers/")?
    ))
}

/// Forwards the request and its response, with any stream that follows.
pub async fn ask(call: Call, node: &str) -> Result<Response> {
    let path = call.request.uri().path_and_query();
    let path = path.map_or("", |path| path.as_str());
    // The first one: a path may lead on to another node.
    let rest = path.split_once("/engine/").unwrap_or_default().1.to_owned();
    forward(call, node, &rest).await
}

/// The same for any request. `rest` is its path on that node, without the version.
pub async fn forward(call: Call, node: &str, rest: &str) -> Result<Response> {
    let node = lookup::node(&call.api.manager()?, node).await?;
    let name = node
        .description
        .as_ref()
        .map_or(&node.id, |it| &it.hostname);
    let is_own = call.api.swarm.node_id().as_ref() == Some(&node.id);
    if let Some(what) = audit_event(&call, rest, is_own) {
        call.audit(format!("{what} on the node {name}"));
    }
    let io = match is_own {
        true => {
            let client = call.request.extensions().get::<ClientSocket>().cloned();
            server::dial_for(call.api.clone(), client)
        }
        false => tunnel::open(&call.api.swarm.local_dialer()?, &node.id).await?,
    };
    let lost = |error: hyper::Error| ApiError::unavailable(format!("node {}: {error}", node.id));
    let target = format!("/v{}/{rest}", call.version);
    let credentials = pull_credentials(&call, rest);
    let mut request = call.request;
    let upgrade = request
        .headers()
        .contains_key(header::UPGRADE)
        .then(|| hyper::upgrade::on(&mut request));
    let (head, body) = request.into_parts();
    let mut onward = Request::new(body);
    *onward.method_mut() = head.method;
    *onward.uri_mut() = target
        .parse()
        .map_err(|error| ApiError::invalid(format!("{target}: {error}")))?;
    *onward.headers_mut() = head.headers;
    onward.headers_mut().remove(header::EXPECT);
    if let Some(credentials) = credentials {
        onward.headers_mut().insert("x-registry-auth", credentials);
    }
    let begun = hyper::client::conn::http1::handshake(TokioIo::new(io));
    let (mut sender, connection) = begun.await.map_err(lost)?;
    skep_async::spawn(connection.with_upgrades());
    let mut answer = sender.send_request(onward).await.map_err(lost)?;
    if answer.status() == StatusCode::SWITCHING_PROTOCOLS
        && let Some(upgrade) = upgrade
    {
        let theirs = hyper::upgrade::on(&mut answer);
        skep_async::spawn(async move {
            if let (Ok(ours), Ok(theirs)) = tokio::join!(upgrade, theirs) {
                skep_client::relay(TokioIo::new(ours), TokioIo::new(theirs)).await;
            }
        });
    }
    Ok(answer.map(|body| body.map_err(std::io::Error::other).boxed_unsync()))
}
