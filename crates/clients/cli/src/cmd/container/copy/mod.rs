//! `container cp`: files from a container, and into one.

mod archive;
mod rules;

use std::io::{IsTerminal as _, Write as _};
use std::path::{Path, PathBuf};

use base64::Engine as _;
use futures::StreamExt as _;
use serde_json::Value;
use skep_client::{escape, streamed};
use tokio_util::io::{ReaderStream, StreamReader, SyncIoBridge};

pub(in crate::cmd) use self::archive::pack;
use self::archive::unpack;
use self::rules::{CopySource, CopyTarget, base_name, destination};
use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::{CliError, io_text};
use crate::grammar::Matches;
use crate::output::bytes_decimal_to;

/// The bit of Go's file modes that says folder, and the one that says symbolic link.
const GO_MODE_DIR: u64 = 1 << 31;

const GO_MODE_SYMLINK: u64 = 1 << 27;

/// The buffer between the thread that packs and the connection.
const PIPE_BYTES: usize = 128 << 10;

pub(super) async fn run(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (source, target) = (matches.arg(0), matches.arg(1));
    if source.is_empty() {
        return Err(CliError::new("source can not be empty"));
    }
    if target.is_empty() {
        return Err(CliError::new("destination can not be empty"));
    }
    match (split_container(source), split_container(target)) {
        ((Some(_), _), (Some(_), _)) => {
            Err(CliError::new("copying between containers is not supported"))
        }
        ((Some(name), path), (None, target)) => {
            copy_from_container(context, matches, name, path, target).await
        }
        ((None, source), (Some(name), path)) => {
            copy_to_container(context, matches, source, name, path).await
        }
        ((None, _), (None, _)) => Err(CliError::new("must specify at least one container source")),
    }
}

/// `container:path`; what looks like a path of this host is one.
pub(in crate::cmd) fn split_container(arg: &str) -> (Option<&str>, &str) {
    if arg.starts_with(['/', '.']) {
        return (None, arg);
    }
    match arg.split_once(':') {
        Some((name, path)) if !name.is_empty() => (Some(name), path),
        _ => (None, arg),
    }
}

fn archive_url(container: &str, path: &str, more: &[(&str, &str)]) -> String {
    let bare = format!("/containers/{}/archive", escape(container));
    let query: Vec<_> = more
        .iter()
        .filter(|(_, value)| !value.is_empty())
        .map(|(name, value)| format!("{name}={value}&"))
        .collect();
    format!("{bare}?{}path={}", query.concat(), escape(path))
}

/// The daemon's description of a path: name, mode, and the target of a link.
fn stat_of(headers: &http::HeaderMap) -> Option<Value> {
    let text = headers.get("x-docker-container-path-stat")?.to_str().ok()?;
    let bytes = base64::engine::general_purpose::STANDARD
        .decode(text)
        .ok()?;
    serde_json::from_slice(&bytes).ok()
}

async fn stat(context: &Context, container: &str, path: &str) -> Result<Value, CliError> {
    let url = archive_url(container, path, &[]);
    let answer = context
        .client
        .send(http::Method::HEAD, &url, &[], skep_client::empty())
        .await?;
    stat_of(answer.headers())
        .ok_or_else(|| CliError::new("unable to decode container path stat header"))
}

/// Where a link within a container leads.
fn link_target(stat: &Value, path: &str) -> Option<String> {
    let is_link = stat["mode"].as_u64().unwrap_or(0) & GO_MODE_SYMLINK != 0;
    let target = text(stat, "/linkTarget");
    if !is_link || target.is_empty() {
        return None;
    }
    match target.starts_with('/') {
        true => Some(target.to_owned()),
        false => {
            let parent = Path::new(path).parent().unwrap_or(Path::new("/"));
            Some(parent.join(target).display().to_string())
        }
    }
}

pub(in crate::cmd) async fn copy_from_container(
    context: &Context,
    matches: &Matches,
    container: &str,
    path: &str,
    target: &str,
) -> Result<(), CliError> {
    let mut path = path.to_owned();
    if matches.flag("follow-link")
        && let Ok(stat) = stat(context, container, &path).await
        && let Some(target) = link_target(&stat, &path)
    {
        path = target;
    }
    let url = archive_url(container, &path, &[]);
    let answer = context
        .client
        .send(http::Method::GET, &url, &[], skep_client::empty())
        .await?;
    let stat = stat_of(answer.headers())
        .ok_or_else(|| CliError::new("unable to decode container path stat header"))?;
    let mut bytes = skep_client::data(answer.into_body());
    if target == "-" {
        let mut out = std::io::stdout();
        while let Some(part) = bytes.next().await {
            out.write_all(&part?)?;
        }
        return Ok(out.flush()?);
    }
    let source = CopySource {
        name: base_name(&path).unwrap_or_else(|| text(&stat, "/name").to_owned()),
        is_dir: stat["mode"].as_u64().unwrap_or(0) & GO_MODE_DIR != 0,
        contents: path.ends_with("/.") || path == ".",
    };
    let own = local_target(target);
    let root = match destination(&source, &own)? {
        (dir, None) => dir,
        (dir, Some(name)) => format!("{}/{name}", dir.trim_end_matches('/')),
    };
    let keeps_owner = matches.flag("archive");
    let reader = SyncIoBridge::new(StreamReader::new(
        bytes.map(|part| part.map_err(|error| std::io::Error::other(error.message))),
    ));
    let source_name = source.name.clone();
    let contents = source.is_dir && source.contents;
    let unpacked = skep_async::spawn_blocking(move || {
        unpack(
            reader,
            &source_name,
            Path::new(&root),
            keeps_owner,
            contents,
        )
    });
    let size = unpacked
        .await
        .map_err(|error| CliError::new(error.to_string()))??;
    report_copied(
        matches,
        size,
        &std::path::absolute(target)?.display().to_string(),
    );
    Ok(())
}

fn report_copied(matches: &Matches, size: u64, target: &str) {
    if !matches.flag("quiet") && std::io::stdout().is_terminal() {
        eprintln!(
            "Successfully copied {} to {target}",
            bytes_decimal_to(size as f64, 3)
        );
    }
}

/// A path of this host as a target.
fn local_target(target: &str) -> CopyTarget {
    let found = std::fs::metadata(target);
    CopyTarget {
        path: target.to_owned(),
        exists: found.is_ok(),
        is_dir: found.is_ok_and(|found| found.is_dir()),
    }
}

pub(in crate::cmd) async fn copy_to_container(
    context: &Context,
    matches: &Matches,
    source: &str,
    container: &str,
    path: &str,
) -> Result<(), CliError> {
    let mut path = path.to_owned();
    let mut found = stat(context, container, &path).await.ok();
    if let Some(target) = found.as_ref().and_then(|stat| link_target(stat, &path)) {
        path = target;
        found = stat(context, container, &path).await.ok();
    }
    let place = CopyTarget {
        exists: found.is_some(),
        is_dir: found.is_some_and(|stat| stat["mode"].as_u64().unwrap_or(0) & GO_MODE_DIR != 0),
        path: path.clone(),
    };
    let owner = if matches.flag("archive") { "true" } else { "" };
    let more = [("copyUIDGID", owner), ("noOverwriteDirNonDir", "true")];
    if source == "-" {
        if !place.is_dir {
            return Err(CliError::new(format!(
                "destination \"{container}:{path}\" must be a directory"
            )));
        }
        let body = streamed(ReaderStream::new(tokio::io::stdin()));
        return upload(context, &archive_url(container, &path, &more), body).await;
    }
    let (own, source) = local_source(source, matches.flag("follow-link"))?;
    let (dir, name) = destination(&source, &place)?;
    let (reader, writer) = tokio::io::duplex(PIPE_BYTES);
    let writer = SyncIoBridge::new(writer);
    let packed = skep_async::spawn_blocking(move || pack(writer, &own, name.as_deref()));
    let url = archive_url(container, &dir, &more);
    let sent = upload(context, &url, streamed(ReaderStream::new(reader))).await;
    let packed = packed
        .await
        .map_err(|error| CliError::new(error.to_string()))?;
    // A daemon that refuses the copy stops reading. Its error message is the reason for the failure.
    sent?;
    report_copied(matches, packed?, &format!("{container}:{path}"));
    Ok(())
}

async fn upload(
    context: &Context,
    url: &str,
    body: http_body_util::combinators::BoxBody<bytes::Bytes, std::io::Error>,
) -> Result<(), CliError> {
    let headers = [("content-type", "application/x-tar")];
    context
        .client
        .send(http::Method::PUT, url, &headers, body)
        .await
        .map(drop)
}

/// The absolute path on this host, and what the copy rules have to know of it.
fn local_source(given: &str, follow: bool) -> Result<(PathBuf, CopySource), CliError> {
    let whole = std::path::absolute(given)?;
    let mut metadata = std::fs::symlink_metadata(&whole).map_err(|error| {
        let missing = whole
            .ancestors()
            .filter(|path| std::fs::symlink_metadata(path).is_err())
            .last();
        CliError::new(format!(
            "lstat {}: {}",
            missing.unwrap_or(&whole).display(),
            io_text(&error)
        ))
    })?;
    let mut path = whole.clone();
    if metadata.is_symlink() && (follow || given.ends_with('/')) {
        path = std::fs::canonicalize(&whole)?;
        metadata = std::fs::metadata(&path)?;
    }
    let name = base_name(&whole.display().to_string()).unwrap_or_default();
    let contents = given.ends_with("/.") || given == ".";
    let source = CopySource {
        name,
        is_dir: metadata.is_dir(),
        contents,
    };
    Ok((path, source))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_is_named_before_a_colon() {
        assert_eq!(split_container("c:/a"), (Some("c"), "/a"));
        assert_eq!(split_container("/a:b"), (None, "/a:b"));
        assert_eq!(split_container("./a:b"), (None, "./a:b"));
        assert_eq!(split_container("a"), (None, "a"));
    }
}
