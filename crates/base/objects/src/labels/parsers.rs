//! Checks the syntax of the values of labels. What depends on a node or a server shows in the feature's status.

use skep_schedule::{RetentionPolicy, Schedule, ZonedSchedule};

use super::extras::Extras;
use super::routes;
use crate::{Strategy, backup_destination, go_bool, go_duration};

type Checked = Result<(), String>;

fn require(is_valid: bool, wanted: &str) -> Checked {
    is_valid
        .then_some(())
        .ok_or_else(|| format!("must be {wanted}"))
}

pub(super) fn any(_: &str, _: &str) -> Checked {
    Ok(())
}

pub(super) fn extra(name: &str, value: &str) -> Checked {
    let labels = [(name.to_owned(), value.to_owned())].into();
    Extras::read(&labels, None)
        .map(drop)
        .map_err(|error| error.reason)
}

pub(super) fn ports(_: &str, value: &str) -> Checked {
    super::bound_ports::parse(value).map(drop)
}

pub(super) fn strategy(_: &str, value: &str) -> Checked {
    require(
        Strategy::from_name(value).is_some(),
        &format!("one of {}", Strategy::names()),
    )
}

pub(super) fn count(_: &str, value: &str) -> Checked {
    require(
        value.trim().parse::<u64>().is_ok_and(|it| it > 0),
        "a whole number from 1",
    )
}

pub(super) fn duration(_: &str, value: &str) -> Checked {
    require(
        go_duration::parse_length(value).is_some(),
        "a duration like 90s, 5m or 1h30m",
    )
}

pub(super) fn duration_or_never(_: &str, value: &str) -> Checked {
    require(
        super::data::parse_lost_after(value).is_some(),
        "a duration like 90s, 5m or 1h30m, or never",
    )
}

pub(super) fn data_sources(_: &str, value: &str) -> Checked {
    require(
        super::data::parse_sources(value).is_ok(),
        "volumes and absolute paths, with commas or as a JSON array",
    )
}

pub(super) fn http(_: &str, value: &str) -> Checked {
    routes::parse_http(value).and_then(|_| domains(value))
}

pub(super) fn tcp(_: &str, value: &str) -> Checked {
    routes::parse_tcp(value).and_then(|_| domains(value))
}

pub(super) fn rebalance(_: &str, value: &str) -> Checked {
    require(
        !matches!(value, "true" | "yes" | "on" | "1"),
        "auto to enable it",
    )
}

/// `true` and `8080` are valid host names, and never what was meant.
fn domains(value: &str) -> Checked {
    let is_mistake = |it: &str| matches!(it, "true" | "false") || it.parse::<u16>().is_ok();
    require(
        !value.split(',').map(str::trim).any(is_mistake),
        "domains, such as shop.example.com:8080",
    )
}

pub(super) fn url(_: &str, value: &str) -> Checked {
    require(
        value.starts_with("https://") || value.starts_with("http://"),
        "an http or https URL",
    )
}

pub(super) fn email(_: &str, value: &str) -> Checked {
    require(value.contains('@'), "an e-mail address")
}

pub(super) fn smtp_server(_: &str, value: &str) -> Checked {
    let (scheme, host) = value.split_once("://").unwrap_or_default();
    require(
        matches!(scheme, "smtp" | "smtps" | "smtp+insecure")
            && !host.is_empty()
            && !host.contains(['@', '/', '?', '#']),
        "smtp://, smtps:// or smtp+insecure:// and HOST[:PORT]. The login goes in --smtp-secret",
    )
}

pub(super) fn acme_server(name: &str, value: &str) -> Checked {
    require(
        value == "off" || url(name, value).is_ok(),
        "the URL of an ACME directory, or off",
    )
}

pub(super) fn dns_hook(name: &str, value: &str) -> Checked {
    const PROVIDERS: [&str; 6] = [
        "cloudflare",
        "desec",
        "digitalocean",
        "hetzner",
        "rfc2136",
        "route53",
    ];
    let is_provider = value
        .split_once(':')
        .is_some_and(|(provider, secret)| PROVIDERS.contains(&provider) && !secret.is_empty());
    require(
        is_provider || value.starts_with('/') || url(name, value).is_ok(),
        &format!(
            "a URL, the absolute path of a program on the managers, or PROVIDER:SECRET with one of {}",
            PROVIDERS.join(", ")
        ),
    )
}

pub(super) fn schedule(_: &str, value: &str) -> Checked {
    require(
        matches!(value.trim(), "" | "false" | "none") || value.parse::<Schedule>().is_ok(),
        "@hourly, @daily, @weekly, @monthly, @every 6h, the five fields of cron, or none",
    )
}

pub(super) fn retention(_: &str, value: &str) -> Checked {
    require(
        value.parse::<RetentionPolicy>().is_ok(),
        "a retention policy like 7d,4w,12m",
    )
}

pub(super) fn destination(_: &str, value: &str) -> Checked {
    let parsed = backup_destination::parse(value.trim());
    parsed.map(drop).map_err(str::to_owned)
}

pub(super) fn boolean(_: &str, value: &str) -> Checked {
    require(go_bool::parse(value).is_some(), "true or false")
}

pub(super) fn timeout(_: &str, value: &str) -> Checked {
    require(
        go_duration::parse_length(value).is_some_and(|it| it.as_secs() > 0),
        "a duration of at least 1s, like 90s or 5m",
    )
}

/// No shell runs it, so `a && b` would pass `&& b` to `a`, and succeed.
pub(super) fn command(_: &str, value: &str) -> Checked {
    let words = shell_words::split(value).map_err(|error| error.to_string())?;
    require(
        !words.is_empty() && !value.trim_start().starts_with("[\""),
        "a command, such as ./migrate up",
    )?;
    // Outside quotes, words in place of an operator add to the number of words.
    let operators = ['&', '|', ';', '<', '>', '\n'];
    let marked = shell_words::split(&value.trim().replace(operators, " x x "));
    require(
        marked.is_ok_and(|it| it.len() == words.len()),
        "a single command. For shell syntax, write sh -c '...'",
    )
}

pub(super) fn zoned_schedule(_: &str, value: &str) -> Checked {
    ZonedSchedule::parse(value, "").map(drop)
}

pub(super) fn time_zone(_: &str, value: &str) -> Checked {
    ZonedSchedule::parse("@daily", value).map(drop)
}

pub(super) fn overlap(_: &str, value: &str) -> Checked {
    require(
        matches!(value, "skip" | "wait" | "replace"),
        "skip, wait or replace",
    )
}

pub(super) fn schedule_labels(_: &str, value: &str) -> Checked {
    require(
        matches!(value, "swarm-cronjob" | "off"),
        "swarm-cronjob or off",
    )
}

pub(super) fn canary(_: &str, value: &str) -> Checked {
    crate::canary::CanaryMode::parse(value).map(drop)
}

pub(super) fn follow(_: &str, value: &str) -> Checked {
    crate::automation::follow::Rule::parse(value).map(drop)
}

pub(super) fn follow_delay(_: &str, value: &str) -> Checked {
    crate::automation::follow::parse_delay(value).map(drop)
}

pub(super) fn follow_period(_: &str, value: &str) -> Checked {
    crate::automation::follow::parse_period(value).map(drop)
}

pub(super) fn log_age(_: &str, value: &str) -> Checked {
    crate::kept_logs::parse_keep(value).map(drop)
}

pub(super) fn disk_limit(_: &str, value: &str) -> Checked {
    crate::kept_logs::DiskLimit::parse(value).map(drop)
}

pub(super) fn threshold(name: &str, value: &str) -> Checked {
    let mut metrics = crate::thresholds::Metric::ALL.into_iter();
    let metric = metrics.find(|metric| metric.label() == name);
    metric.map_or(Ok(()), |metric| metric.parse(value).map(drop))
}
