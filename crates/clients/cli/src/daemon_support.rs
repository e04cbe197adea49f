//! Refuses what the connected daemon does not support before a request is sent, and hides it from the
//! help.

use std::time::Duration;

use skep_client::Ping;

use crate::caller::env;
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::{Command, FlagNotes, Matches};
use crate::program;
use crate::root_flags::open_context;

/// How long help waits for the daemon.
const PING_TIMEOUT: Duration = Duration::from_secs(1);

/// Groups of commands for swarms.
const SWARM_GROUPS: [&str; 7] = [
    "certificate",
    "config",
    "node",
    "secret",
    "service",
    "stack",
    "swarm",
];

/// API versions from which daemons know a command, or a group of them.
const SINCE: [(&str, &str); 15] = [
    ("builder", "1.31"),
    ("checkpoint", "1.25"),
    ("config", "1.30"),
    ("container prune", "1.25"),
    ("image prune", "1.25"),
    ("network prune", "1.25"),
    ("node", "1.24"),
    ("plugin", "1.24"),
    ("secret", "1.25"),
    ("service logs", "1.29"),
    ("service rollback", "1.31"),
    ("stack", "1.25"),
    ("system df", "1.25"),
    ("system prune", "1.25"),
    ("volume prune", "1.25"),
];

/// The API version from which daemons know a command.
fn since(path: &str) -> Option<&'static str> {
    SINCE
        .iter()
        .find(|(name, _)| {
            path.strip_prefix(name)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        })
        .map(|(_, version)| *version)
}

/// Refuses a command, or flags, that the daemon is too old for or does not have.
pub(crate) async fn check(
    context: &Context,
    command: &Command,
    shown: &str,
    matches: &Matches,
) -> Result<(), CliError> {
    let flags = command.flags();
    let given: Vec<(&str, FlagNotes)> = flags
        .iter()
        .filter(|flag| matches.given(flag.name))
        .map(|flag| (flag.name, flag.notes))
        .filter(|(_, notes)| notes.since.is_some() || notes.windows || notes.experimental)
        .collect();
    let needed = since(command.path);
    if needed.is_none() && given.is_empty() {
        return Ok(());
    }
    // An unreachable daemon refuses nothing here, because some commands need no daemon.
    let Ok(version) = context.client.version().await else {
        return Ok(());
    };
    if let Some(needed) = needed
        && is_older(&version, needed)
    {
        return Err(CliError::new(format!(
            "{} {shown} requires API version {needed}, but the Docker daemon API version is {version}",
            program::name()
        )));
    }
    // With a pinned API version the daemon is not contacted, but these two flags need its answer.
    let ping = match given
        .iter()
        .any(|(_, notes)| notes.windows || notes.experimental)
    {
        true => context.client.ping().await?,
        false => Ping::default(),
    };
    let refusals: Vec<String> = given
        .iter()
        .filter_map(|(name, notes)| refusal(name, notes, &version, &ping))
        .collect();
    if refusals.is_empty() {
        return Ok(());
    }
    Err(CliError::new(refusals.join("\n")))
}

/// Refuses Docker Content Trust, since skep does not check Notary's signatures.
pub(crate) fn refuse_signature_checks(
    command: &Command,
    matches: &Matches,
) -> Result<(), CliError> {
    const FLAG: &str = "disable-content-trust";
    if !command.flags().iter().any(|flag| flag.name == FLAG) {
        return Ok(());
    }
    let asked = match matches.given(FLAG) {
        true => (!matches.flag(FLAG)).then_some("--disable-content-trust=false"),
        false => env("DOCKER_CONTENT_TRUST")
            .filter(|value| matches!(value.as_str(), "1" | "t" | "T" | "true" | "TRUE" | "True"))
            .map(|_| "$DOCKER_CONTENT_TRUST"),
    };
    match asked {
        Some(how) => Err(CliError::new(format!(
            "{how}: signatures of images (Docker Content Trust) are not supported"
        ))),
        None => Ok(()),
    }
}

fn refusal(name: &str, notes: &FlagNotes, version: &str, ping: &Ping) -> Option<String> {
    if notes.windows && ping.os != "windows" {
        return Some(format!(
            "\"--{name}\" is only supported on a Docker daemon running on windows, but the Docker daemon is running on {}",
            ping.os
        ));
    }
    if notes.experimental && !ping.experimental {
        return Some(format!(
            "\"--{name}\" is only supported on a Docker daemon with experimental features enabled"
        ));
    }
    let needed = notes.since.filter(|needed| is_older(version, needed))?;
    Some(format!(
        "\"--{name}\" requires API version {needed}, but the Docker daemon API version is {version}"
    ))
}

/// Whether an API version comes before another.
pub(crate) fn is_older(version: &str, needed: &str) -> bool {
    let number = |text: &str| {
        let (major, minor) = text.split_once('.').unwrap_or((text, "0"));
        (
            major.parse::<u32>().unwrap_or(0),
            minor.parse::<u32>().unwrap_or(0),
        )
    };
    number(version) < number(needed)
}

/// The daemon's role in a swarm: `inactive`, `active/manager` and so on. `None` if it does not answer.
pub(crate) async fn swarm_role(root: &Matches) -> Option<String> {
    let context = open_context(root).ok()?;
    let ping = tokio::time::timeout(PING_TIMEOUT, context.client.ping());
    ping.await.ok()?.ok()?.swarm
}

pub(crate) fn is_about_swarm(group: &str) -> bool {
    SWARM_GROUPS.contains(&group)
}

/// Whether a daemon with this role in a swarm can use a group of commands.
pub(crate) fn is_useful(group: &str, role: Option<&str>) -> bool {
    match role {
        None => true,
        Some("active/manager") => true,
        Some("active/worker") => matches!(group, "swarm") || !is_about_swarm(group),
        Some(_) => group == "swarm" || !is_about_swarm(group),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_as_numbers() {
        assert!(is_older("1.24", "1.25") && is_older("1.9", "1.10") && !is_older("1.50", "1.50"));
    }

    #[test]
    fn a_host_outside_a_swarm_is_shown_how_to_make_one() {
        assert!(is_useful("swarm", Some("inactive")) && !is_useful("service", Some("inactive")));
        assert!(is_useful("service", None) && is_useful("container", Some("inactive")));
    }
}
