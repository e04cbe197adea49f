//! Looks up an image's digest in its registry, with the user's credentials.

use std::path::Path;

use serde_json::{Value, json};
use skep_client::{Client, escape};
use skep_objects::reference::Reference;
use skep_objects::service_image::{BUILT_IMAGE, NEVER_RESOLVE, RESOLVE_IMAGE_HEADER, SAME_IMAGE};
use tokio::sync::mpsc::unbounded_channel;

use crate::context::Context;
use crate::credentials::{self, DOCKER_HUB};
use crate::error::CliError;
use crate::json::elements;

/// The header `X-Registry-Auth` for an image of a service. Empty without credentials, and if `is_wanted` is
/// false.
pub fn service_auth_header(
    context: &Context,
    image: &str,
    is_wanted: bool,
) -> Result<String, CliError> {
    let Some(key) = key_of(image).filter(|_| is_wanted) else {
        return Ok(String::new());
    };
    let found = credentials::get_or_fail(context, &key)?;
    Ok(if found.is_empty() {
        String::new()
    } else {
        found.header()
    })
}

/// The same for an image named in the dashboard, with the credentials in the local user's `config.json`. `None`
/// without any.
pub fn registry_auth(client: Client, config_dir: &Path, image: &str) -> Option<String> {
    let context = Context::for_listener(client, Some(config_dir), unbounded_channel().0);
    let found = credentials::get(&context, &key_of(image)?);
    (!found.is_empty()).then(|| found.header())
}

/// The same for pulls, for which the daemon wants the header even without credentials.
pub fn pull_auth_header(context: &Context, image: &str) -> String {
    let found = key_of(image).map(|key| credentials::get(context, &key));
    found.unwrap_or_default().header()
}

/// The key of the credentials for an image's registry.
fn key_of(image: &str) -> Option<String> {
    let reference = Reference::parse(image).ok()?;
    Some(match reference.domain() {
        "docker.io" => DOCKER_HUB.to_owned(),
        domain => domain.to_owned(),
    })
}

/// The headers that create or update a service. `image` is as the user wrote it, if this command sets it.
pub fn service_headers<'a>(
    auth: Option<&'a str>,
    image: Option<&str>,
    looked_up: bool,
) -> Vec<(&'static str, &'a str)> {
    let resolve = match image {
        Some(image) if image.contains('@') => Some((RESOLVE_IMAGE_HEADER, "false")),
        Some(_) => looked_up.then_some((RESOLVE_IMAGE_HEADER, "true")),
        None if looked_up => Some(SAME_IMAGE),
        None => Some(NEVER_RESOLVE),
    };
    auth.map(|it| ("x-registry-auth", it))
        .into_iter()
        .chain(resolve)
        .collect()
}

/// Asks the registry for the digest and the platforms of an image. `None` if it does not answer: then every
/// node asks for itself.
pub async fn pinned_image(
    context: &Context,
    image: &str,
    auth: &str,
) -> Option<(String, Vec<Value>)> {
    look_up(context, image, auth, None).await
}

/// The same for an image that the manager has just built. dockerd and earlier releases ask the registry.
pub async fn pinned_build(
    context: &Context,
    image: &str,
    auth: &str,
) -> Option<(String, Vec<Value>)> {
    look_up(context, image, auth, Some(BUILT_IMAGE)).await
}

async fn look_up(
    context: &Context,
    image: &str,
    auth: &str,
    header: Option<(&str, &str)>,
) -> Option<(String, Vec<Value>)> {
    let reference = Reference::parse(image).ok()?.or_latest();
    if reference.digest().is_some() {
        return Some((reference.familiar(), Vec::new()));
    }
    let path = format!(
        "/distribution/{}/json",
        escape(&reference.familiar())
            .replace("%2F", "/")
            .replace("%3A", ":")
    );
    let mut headers = Vec::from_iter(header);
    if !auth.is_empty() {
        headers.push(("x-registry-auth", auth));
    }
    let answer = context
        .client
        .json_with(http::Method::GET, &path, None, &headers)
        .await
        .ok()?;
    let digest = answer["Descriptor"]["digest"].as_str()?;
    let platforms = elements(&answer["Platforms"])
        .map(|platform| json!({"Architecture": platform["architecture"], "OS": platform["os"]}))
        .collect();
    Some((format!("{}@{digest}", reference.familiar()), platforms))
}
