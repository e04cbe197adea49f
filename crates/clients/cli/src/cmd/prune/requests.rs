//! Asks the daemon to prune objects of one kind.

use serde_json::Value;
use skep_client::{filters, url};

use crate::cmd::objects::text;
use crate::context::Context;
use crate::error::CliError;
use crate::json::elements;

/// The removed objects and the freed bytes.
#[derive(Debug, Default)]
pub(super) struct PruneReport {
    title: &'static str,
    lines: Vec<String>,
    /// What stays, and why: a dockerd has no such.
    warnings: Vec<String>,
    pub(super) bytes: f64,
}

impl PruneReport {
    pub(super) fn print(&self) {
        if !self.lines.is_empty() {
            println!("{}:\n{}\n", self.title, self.lines.join("\n"));
        }
        for warning in &self.warnings {
            eprintln!("WARNING: {warning}");
        }
    }
}

pub(super) async fn prune(
    context: &Context,
    path: &str,
    given: &[String],
    field: &str,
    title: &'static str,
) -> Result<PruneReport, CliError> {
    let query = filters(given)?;
    let answer = context
        .client
        .post_empty(&url(path, &[("filters", &query)]))
        .await?;
    let line = |gone: &Value| match gone {
        Value::String(name) => name.clone(),
        gone => match gone["Untagged"].as_str() {
            Some(name) => format!("untagged: {name}"),
            None => format!("deleted: {}", text(gone, "/Deleted")),
        },
    };
    let warnings = elements(&answer["Warnings"]);
    Ok(PruneReport {
        title,
        warnings: warnings
            .filter_map(Value::as_str)
            .map(str::to_owned)
            .collect(),
        lines: elements(&answer[field]).map(line).collect(),
        bytes: answer["SpaceReclaimed"].as_f64().unwrap_or(0.0),
    })
}

pub(super) async fn prune_containers(
    context: &Context,
    given: &[String],
) -> Result<PruneReport, CliError> {
    prune(
        context,
        "/containers/prune",
        given,
        "ContainersDeleted",
        "Deleted Containers",
    )
    .await
}

pub(super) async fn prune_networks(
    context: &Context,
    given: &[String],
) -> Result<PruneReport, CliError> {
    prune(
        context,
        "/networks/prune",
        given,
        "NetworksDeleted",
        "Deleted Networks",
    )
    .await
}

pub(super) async fn prune_volumes(
    context: &Context,
    given: &[String],
) -> Result<PruneReport, CliError> {
    prune(
        context,
        "/volumes/prune",
        given,
        "VolumesDeleted",
        "Deleted Volumes",
    )
    .await
}

pub(super) async fn prune_images(
    context: &Context,
    given: &[String],
    all: bool,
) -> Result<PruneReport, CliError> {
    let given = [given, &[format!("dangling={}", !all)]].concat();
    prune(
        context,
        "/images/prune",
        &given,
        "ImagesDeleted",
        "Deleted Images",
    )
    .await
}

/// A daemon that does not build has no cache of builds.
pub(super) async fn prune_builds(
    context: &Context,
    given: &[String],
    all: bool,
    kept_bytes: i64,
) -> Result<PruneReport, CliError> {
    let query = filters(given)?;
    let all = if all { "all=1&" } else { "" };
    let kept = match kept_bytes {
        0 => String::new(),
        // Older and newer daemons have different names for it.
        bytes => format!("keep-storage={bytes}&reserved-space={bytes}&"),
    };
    let path = format!(
        "/build/prune?{all}{kept}filters={}",
        skep_client::escape_query(&query)
    );
    match context.client.post_empty(&path).await {
        Err(error) if matches!(error.status, Some(404 | 501)) => Ok(PruneReport::default()),
        answer => {
            let answer = answer?;
            let names = elements(&answer["CachesDeleted"]);
            Ok(PruneReport {
                title: "Deleted build cache objects",
                lines: names.filter_map(Value::as_str).map(str::to_owned).collect(),
                bytes: answer["SpaceReclaimed"].as_f64().unwrap_or(0.0),
                ..PruneReport::default()
            })
        }
    }
}
