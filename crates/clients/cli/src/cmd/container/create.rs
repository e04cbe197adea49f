//! Creates a container, and pulls its image if it is missing: `container create`, and the first half of `run`.

use serde_json::Value;
use skep_client::url;

use super::body::{CREDENTIALS_DIR, create_body};
use crate::cmd::image::pull_image;
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::{CliError, ErrorCause, cause_of};
use crate::grammar::Matches;
use crate::opts::platform;
use crate::program;

/// Adds the hint to `--help` that `run` and `create` print for wrong flags.
pub(super) fn with_help(error: CliError, verb: &str) -> CliError {
    let code = if error.code == 1 { 125 } else { error.code };
    let name = program::name();
    let text = format!(
        "{name}: {}\n\nRun '{name} {verb} --help' for more information",
        error.message
    );
    CliError {
        message: text,
        code,
        ..error
    }
}

pub(super) async fn create(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let tell = |error: CliError| match error.is_about_flags() {
        true => error,
        false => with_help(error, "create"),
    };
    check_pull(matches).map_err(tell)?;
    let body = create_body(context, matches, false).map_err(tell)?;
    println!("{}", create_container(context, matches, &body).await?);
    Ok(())
}

fn check_pull(matches: &Matches) -> Result<(), CliError> {
    let pull = matches.text("pull");
    match pull {
        "always" | "missing" | "never" | "" => Ok(()),
        _ => Err(CliError::new(format!(
            "invalid pull option: '{pull}': must be one of \"always\", \"missing\" or \"never\""
        ))),
    }
}

fn check_reference(image: &str) -> Result<(), CliError> {
    use skep_objects::reference::Reference;
    let is_id = image.len() == 64 && image.bytes().all(|byte| byte.is_ascii_hexdigit());
    match Reference::parse(image) {
        Err(error) if !is_id && !image.starts_with("sha256:") => {
            Err(CliError::new(error.to_string()))
        }
        _ => Ok(()),
    }
}

/// Gives a container the caller's credentials, for `--use-api-socket`.
async fn copy_credentials(context: &Context, id: &str) -> Result<(), CliError> {
    let auths: serde_json::Map<String, Value> = crate::credentials::all(context)
        .into_iter()
        .map(|(server, found)| (server, found.to_json()))
        .collect();
    if auths.is_empty() {
        return Ok(());
    }
    let text = serde_json::json!({"auths": auths}).to_string();
    let mut archive = tar::Builder::new(Vec::new());
    let mut head = tar::Header::new_gnu();
    head.set_size(text.len() as u64);
    head.set_mode(0o600);
    let name = format!("{}/config.json", CREDENTIALS_DIR.trim_start_matches('/'));
    archive.append_data(&mut head, name, text.as_bytes())?;
    let bytes = archive.into_inner()?;
    let path = url(
        &format!("/containers/{id}/archive"),
        &[("noOverwriteDirNonDir", "true"), ("path", "/")],
    );
    let headers = [("content-type", "application/x-tar")];
    let body = skep_client::full(bytes);
    context
        .client
        .send(http::Method::PUT, &path, &headers, body)
        .await
        .map(drop)
}

pub(super) async fn create_container(
    context: &Context,
    matches: &Matches,
    body: &Value,
) -> Result<String, CliError> {
    check_pull(matches)?;
    let cid_file = matches.text("cidfile");
    if !cid_file.is_empty() && std::path::Path::new(cid_file).exists() {
        return Err(CliError::new(format!(
            "container ID file found: if its container has ended, remove {cid_file}"
        )));
    }
    let pull = matches.text("pull");
    let (image, platform) = (matches.arg(0), platform(matches)?);
    let platform = platform.as_str();
    check_reference(image)?;
    let quiet = matches.flag("quiet");
    if pull == "always" {
        pull_image(context, image, platform, quiet, true).await?;
    }
    let query = [("name", matches.text("name")), ("platform", platform)];
    let path = url("/containers/create", &query);
    let answer = match context.client.post(&path, body).await {
        Err(error)
            if pull == "missing"
                && error.is_not_found()
                && cause_of(&error) == ErrorCause::NoSuchImage =>
        {
            if !quiet {
                eprintln!(
                    "Unable to find image '{}' locally",
                    crate::cmd::image::tagged(image)
                );
            }
            pull_image(context, image, platform, quiet, true).await?;
            context.client.post(&path, body).await?
        }
        answer => answer?,
    };
    for warning in answer["Warnings"].as_array().into_iter().flatten() {
        eprintln!("WARNING: {}", warning.as_str().unwrap_or_default());
    }
    let id = text(&answer, "/Id").to_owned();
    if matches.flag("use-api-socket") {
        copy_credentials(context, &id).await?;
    }
    if !cid_file.is_empty() {
        std::fs::write(cid_file, &id)?;
    }
    Ok(id)
}
