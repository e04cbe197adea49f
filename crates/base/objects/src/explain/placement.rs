//! Why a task cannot be scheduled on any node.

use super::size;
use super::task::TaskFailure;

/// The scheduler's text begins with this; the reasons follow in brackets.
const BEGIN: &str = "no suitable node";

/// Whether a task's error says that no node can run it.
pub fn is_unschedulable(error: &str) -> bool {
    error.starts_with(BEGIN)
}

/// The scheduler's reasons in sentences; nothing for another text.
pub(super) fn explain(failure: &TaskFailure<'_>) -> Option<String> {
    let rest = failure.err.strip_prefix(BEGIN)?.trim();
    // A detail may follow the brackets.
    let (reasons, detail) = rest.split_once("): ").unwrap_or((rest, ""));
    let reasons = reasons.trim_start_matches('(').trim_end_matches(')');
    let reasons: Vec<&str> = reasons
        .split("; ")
        .filter(|text| !text.is_empty())
        .collect();
    let text = match reasons[..] {
        [] => "no node accepts tasks".to_owned(),
        [reason] => alone(reason, failure),
        _ => {
            let all: Vec<String> = reasons
                .iter()
                .map(|reason| one_of(reason, failure))
                .collect();
            format!("no node can take it: {}", all.join(", "))
        }
    };
    Some(match detail {
        "" => text,
        detail => format!("{text}: {detail}"),
    })
}

/// The reason of all nodes.
fn alone(reason: &str, failure: &TaskFailure<'_>) -> String {
    let (what, _) = split(reason);
    match what {
        "scheduling constraints not satisfied" => match constraints(failure) {
            Some(all) => format!("no node has {all}"),
            None => "no node meets its constraints".to_owned(),
        },
        "insufficient resources" => match reservation(failure) {
            Some(reserved) => format!("no node has {reserved} left to reserve"),
            None => "no node has enough free resources for its reservations".to_owned(),
        },
        "host-mode port already in use" => "its port is taken on every node".to_owned(),
        "max replicas per node limit exceed" => {
            "every node has reached its max replicas per node".to_owned()
        }
        "unsupported platform" => "its image does not support the nodes' platforms".to_owned(),
        "missing plugin" => "no node has the plugin that it needs".to_owned(),
        _ if is_unavailable(reason) => {
            "no node takes new tasks: they are down, drained or paused".to_owned()
        }
        _ => format!("no node can take it: {reason}"),
    }
}

/// The reason of some nodes, where others have another one.
fn one_of(reason: &str, failure: &TaskFailure<'_>) -> String {
    let (what, count) = split(reason);
    let nodes = |one: &str, many: &str| match count {
        1 => format!("1 node {one}"),
        _ => format!("{count} nodes {many}"),
    };
    match what {
        "scheduling constraints not satisfied" => {
            let all = constraints(failure);
            let all = all.as_deref().unwrap_or("what its constraints ask for");
            nodes(&format!("lacks {all}"), &format!("lack {all}"))
        }
        "insufficient resources" => {
            nodes("has insufficient resources", "have insufficient resources")
        }
        "host-mode port already in use" => nodes("uses its port already", "use its port already"),
        "max replicas per node limit exceed" => {
            "others have reached its max replicas per node".to_owned()
        }
        "unsupported platform" => nodes(
            "has a different CPU architecture",
            "have a different CPU architecture",
        ),
        "missing plugin" => nodes("lacks a plugin", "lack a plugin"),
        _ if is_unavailable(reason) => match reason.starts_with("1 ") {
            true => "1 node takes no new tasks".to_owned(),
            false => {
                let count = reason.split(' ').next().unwrap_or_default();
                format!("{count} nodes take no new tasks")
            }
        },
        _ => reason.to_owned(),
    }
}

fn is_unavailable(reason: &str) -> bool {
    reason.ends_with("not available for new tasks")
}

/// `insufficient resources on 3 nodes` as reason and count.
fn split(reason: &str) -> (&str, u64) {
    let parts = reason.rsplit_once(" on ");
    let count = parts.and_then(|(_, nodes)| nodes.split(' ').next()?.parse().ok());
    match (parts, count) {
        (Some((what, _)), Some(count)) => (what, count),
        _ => (reason, 0),
    }
}

fn constraints(failure: &TaskFailure<'_>) -> Option<String> {
    let all: Vec<String> = failure
        .constraints
        .iter()
        .map(|constraint| format!("`{}`", constraint.replace(' ', "")))
        .collect();
    (!all.is_empty()).then(|| all.join(" and "))
}

fn reservation(failure: &TaskFailure<'_>) -> Option<String> {
    let memory = failure.reserved_memory;
    let memory = (memory > 0).then(|| format!("{} of memory", size(memory)));
    let cpus = failure.reserved_nano_cpus;
    let cpus = (cpus > 0).then(|| {
        let tenths = cpus / 100_000_000;
        match (tenths / 10, tenths % 10) {
            (1, 0) => "1 processor".to_owned(),
            (whole, 0) => format!("{whole} processors"),
            (whole, part) => format!("{whole}.{part} processors"),
        }
    });
    let all: Vec<String> = memory.into_iter().chain(cpus).collect();
    (!all.is_empty()).then(|| all.join(" and "))
}
