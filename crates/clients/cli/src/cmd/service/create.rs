//! `service create`.

use serde_json::{Value, json};

use super::values::tagged;
use super::{progress, spec};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::json::elements;
use crate::opts::{pinned_image, service_auth_header, service_headers};

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let mut spec = spec::from_flags(context, matches).await?;
    crate::cmd::manager_support::check_service(context, &spec).await?;
    let image = &tagged(matches.arg(0));
    let with_auth = matches.flag("with-registry-auth");
    let auth = service_auth_header(context, image, with_auth)?;
    let mut warning = None;
    if !matches.flag("no-resolve-image") {
        match pinned_image(context, image, &auth).await {
            Some((pinned, platforms)) => {
                spec["TaskTemplate"]["ContainerSpec"]["Image"] = pinned.into();
                if !platforms.is_empty() {
                    spec["TaskTemplate"]["Placement"]["Platforms"] = json!(platforms);
                }
            }
            None => warning = unpinned(image),
        }
    }
    let headers = service_headers(
        with_auth.then_some(stored_auth(&auth)),
        Some(image),
        !matches.flag("no-resolve-image"),
    );
    let answer = context
        .client
        .json_with(
            http::Method::POST,
            "/services/create",
            Some(&spec),
            &headers,
        )
        .await?;
    for warning in daemon_warnings(&answer).map(str::to_owned).chain(warning) {
        eprintln!("{warning}");
    }
    let id = text(&answer, "/ID");
    println!("{id}");
    if matches.flag("detach") {
        return Ok(());
    }
    progress::wait(
        context,
        id,
        id,
        matches.flag("quiet"),
        progress::Rollback::IsNoFailure,
    )
    .await
}

/// The credentials to store with a service. Without any it is an empty JSON object.
pub(crate) fn stored_auth(auth: &str) -> &str {
    if auth.is_empty() { "e30=" } else { auth }
}

/// The warning if the registry did not tell the digest. An ID means the same image on every node.
pub(crate) fn unpinned(image: &str) -> Option<String> {
    if skep_objects::service_image::is_image_id(image) {
        return None;
    }
    Some(skep_objects::service_image::unpinned_warning(image))
}

/// The warnings for an update. The client's own, that the digest is unknown, holds only if it is applied.
pub(crate) fn warnings(answer: &Value, unpinned: Option<String>) -> Vec<String> {
    let own = unpinned.filter(|_| is_applied(answer));
    own.into_iter()
        .chain(daemon_warnings(answer).map(str::to_owned))
        .collect()
}

pub(crate) fn is_applied(answer: &Value) -> bool {
    !daemon_warnings(answer).any(|it| it.contains(skep_objects::service_image::NOT_APPLIED))
}

/// The service's status does not show that while an earlier update is in progress.
pub(crate) fn not_updated(name: &str) -> CliError {
    CliError::new(format!(
        "service {name} was not updated, because its image cannot be resolved"
    ))
}

fn daemon_warnings(answer: &Value) -> impl Iterator<Item = &str> {
    elements(&answer["Warnings"]).filter_map(Value::as_str)
}
