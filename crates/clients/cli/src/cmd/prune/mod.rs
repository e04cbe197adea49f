//! Implements `prune` for each kind of object and for all at once.

mod requests;

use serde_json::Value;

use self::requests::{
    PruneReport, prune_builds, prune_containers, prune_images, prune_networks, prune_volumes,
};
use super::objects::confirm;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::json::elements;
use crate::output::bytes_decimal;

const QUESTION: &str = "Are you sure you want to continue?";

/// The filters of the command line, and those of `config.json` that do not contradict them.
fn all_filters(context: &Context, matches: &Matches) -> Vec<String> {
    let mut all = matches.list("filter").to_vec();
    let settled = elements(&context.config["pruneFilters"]);
    for filter in settled.filter_map(Value::as_str) {
        let opposite = match filter.split_once('=') {
            Some(("label", value)) => format!("label!={value}"),
            Some(("label!", value)) => format!("label={value}"),
            _ => String::new(),
        };
        if !all.contains(&opposite) && !all.iter().any(|given| given == filter) {
            all.push(filter.to_owned());
        }
    }
    all
}

fn confirm_prune(matches: &Matches, warning: &str) -> Result<bool, CliError> {
    Ok(matches.flag("force") || confirm(&format!("{warning}\n{QUESTION}"))?)
}

fn print_total(bytes: f64) {
    println!("Total reclaimed space: {}", bytes_decimal(bytes));
}

pub(super) async fn containers(context: &Context, matches: &Matches) -> Result<(), CliError> {
    if !confirm_prune(matches, "WARNING! This will remove all stopped containers.")? {
        return Ok(());
    }
    let gone = prune_containers(context, &all_filters(context, matches)).await?;
    gone.print();
    print_total(gone.bytes);
    Ok(())
}

pub(super) async fn images(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let all = matches.flag("all");
    let what = match all {
        true => "all images without at least one container associated to them",
        false => "all dangling images",
    };
    if !confirm_prune(matches, &format!("WARNING! This will remove {what}."))? {
        return Ok(());
    }
    let gone = prune_images(context, &all_filters(context, matches), all).await?;
    gone.print();
    print_total(gone.bytes);
    Ok(())
}

pub(super) async fn networks(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let warning =
        "WARNING! This will remove all custom networks not used by at least one container.";
    if !confirm_prune(matches, warning)? {
        return Ok(());
    }
    prune_networks(context, &all_filters(context, matches))
        .await?
        .print();
    Ok(())
}

pub(super) async fn volumes(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let all = matches.flag("all");
    let mut given = all_filters(context, matches);
    if all && given.iter().any(|filter| filter.starts_with("all=")) {
        return Err(CliError::new(
            "conflicting options: cannot specify both --all and --filter all=1",
        ));
    }
    // Older daemons do not distinguish anonymous volumes, so they prune all.
    let knows_all = !crate::daemon_support::is_older(&context.client.version().await?, "1.42");
    if all && !knows_all {
        return Err(CliError::new(format!(
            "\"--all\" requires API version 1.42, but the Docker daemon API version is {}",
            context.client.version().await?
        )));
    }
    let what = match all || !knows_all {
        true => "local volumes",
        false => "anonymous local volumes",
    };
    let warning = format!("WARNING! This will remove {what} not used by at least one container.");
    let warning = match all {
        true => warning.replace("local volumes", "all local volumes"),
        false => warning,
    };
    if !confirm_prune(matches, &warning)? {
        return Ok(());
    }
    if all {
        given.push("all=true".to_owned());
    }
    let gone = prune_volumes(context, &given).await?;
    gone.print();
    print_total(gone.bytes);
    Ok(())
}

pub(super) async fn builds(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let all = matches.flag("all");
    let warning = match all {
        true => "WARNING! This will remove all build cache.",
        false => "WARNING! This will remove all dangling build cache.",
    };
    if !confirm_prune(matches, warning)? {
        return Ok(());
    }
    let kept = matches.bytes("keep-storage").unwrap_or_default();
    let gone = prune_builds(context, &all_filters(context, matches), all, kept).await?;
    gone.print();
    print_total(gone.bytes);
    Ok(())
}

/// `system prune`.
pub(super) async fn system(context: &Context, matches: &Matches) -> Result<(), CliError> {
    let (all, with_volumes) = (matches.flag("all"), matches.flag("volumes"));
    let given = all_filters(context, matches);
    if with_volumes && given.iter().any(|filter| filter.starts_with("until=")) {
        return Err(CliError::new(
            "ERROR: The \"until\" filter is not supported with \"--volumes\"",
        ));
    }
    if !confirm_prune(matches, &system_warning(all, with_volumes, &given))? {
        return Ok(());
    }
    let mut bytes = 0.0;
    let mut tell = |gone: PruneReport| {
        gone.print();
        bytes += gone.bytes;
    };
    tell(prune_containers(context, &given).await?);
    tell(prune_networks(context, &given).await?);
    if with_volumes {
        tell(prune_volumes(context, &given).await?);
    }
    tell(prune_images(context, &given, all).await?);
    tell(prune_builds(context, &given, all, 0).await?);
    print_total(bytes);
    Ok(())
}

fn system_warning(all: bool, volumes: bool, given: &[String]) -> String {
    let mut lines = vec![
        "WARNING! This will remove:",
        "  - all stopped containers",
        "  - all networks not used by at least one container",
    ];
    if volumes {
        lines.push("  - all anonymous volumes not used by at least one container");
    }
    lines.extend(match all {
        true => [
            "  - all images without at least one container associated to them",
            "  - all build cache",
        ],
        false => ["  - all dangling images", "  - unused build cache"],
    });
    let mut text = lines.join("\n") + "\n";
    if !given.is_empty() {
        let mut given = given.to_vec();
        given.sort();
        text += "\n  Items to be pruned will be filtered with:\n";
        text += &given
            .iter()
            .map(|filter| format!("  - {filter}\n"))
            .collect::<String>();
    }
    text
}
