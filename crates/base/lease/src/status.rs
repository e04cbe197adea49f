//! The status that users see of a replicated volume. Snapshot times are in milliseconds since 1970.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Map, Value, json};
use skep_objects::api::encode::rfc3339_nano;

use crate::messages::{ReplicaReport, Reports};
use crate::{Member, ReplicaSet};

/// The last millisecond of the year 9999.
const MAX_TIME: u64 = 253_402_300_799_999;

/// A snapshot time as the API writes times.
#[must_use]
pub fn time(snapshot_time: u64) -> String {
    rfc3339_nano((UNIX_EPOCH + Duration::from_millis(snapshot_time.min(MAX_TIME))).into())
}

/// The field `Status` of `docker volume inspect`.
#[must_use]
pub fn of(replica_set: &ReplicaSet, copies: u8, reports: &Reports, now: u64) -> Value {
    let members = replica_set.members.iter();
    let members: Vec<Value> = members
        .map(|it| member(replica_set, it, reports, now))
        .collect();
    let mut status = json!({"Copies": members});
    if let Some(problem) = problem(replica_set, copies, reports) {
        status["Problem"] = problem.into();
    }
    if let Some(conversion) = &replica_set.conversion {
        let host = replica_set.host(&conversion.node);
        status["Conversion"] = conversion.describe(host).into();
    }
    if let Some(failover) = &replica_set.failover {
        status["Takeover"] = json!({"From": failover.from, "Moment": time(failover.at)});
    }
    status
}

fn seen<'a>(
    replica_set: &ReplicaSet,
    node: &str,
    reports: &'a Reports,
) -> Option<&'a ReplicaReport> {
    reports.get(replica_set.primary()?)?.replicas.get(node)
}

/// The snapshot time of a node's replica, by the node itself or by the primary.
#[must_use]
pub fn snapshot_time_of(replica_set: &ReplicaSet, node: &str, reports: &Reports) -> Option<u64> {
    let own = reports.get(node).and_then(|report| report.snapshot_time);
    own.max(seen(replica_set, node, reports).and_then(|seen| seen.snapshot_time))
}

/// Whether the primary says that a node's replica is within the maximum lag.
#[must_use]
pub fn is_fresh(replica_set: &ReplicaSet, node: &str, reports: &Reports) -> bool {
    seen(replica_set, node, reports).is_some_and(|seen| seen.is_fresh)
}

fn problem_of<'a>(
    replica_set: &ReplicaSet,
    member: &Member,
    reports: &'a Reports,
) -> Option<&'a str> {
    if member.is_down {
        return Some("the node is down");
    }
    let own = reports.get(&member.node);
    let own = own.and_then(|report| report.problem.as_deref());
    own.or_else(|| seen(replica_set, &member.node, reports)?.failure.as_deref())
}

fn member(replica_set: &ReplicaSet, member: &Member, reports: &Reports, now: u64) -> Value {
    let node = member.node.as_str();
    let is_primary = replica_set.primary() == Some(node);
    let snapshot_time = snapshot_time_of(replica_set, node, reports).filter(|_| !is_primary);
    let state = match snapshot_time {
        _ if is_primary => "writes",
        _ if member.is_leaving => "being removed",
        _ if replica_set.standby() == Some(node) => "can take over",
        _ if is_fresh(replica_set, node, reports) => "up to date",
        Some(_) => "behind",
        None => "being made",
    };
    let mut shown = Map::new();
    let mut show = |key: &str, value: Value| shown.insert(key.to_owned(), value);
    show("Node", member.host.as_str().into());
    show("NodeID", node.into());
    show("State", state.into());
    if let Some(snapshot_time) = snapshot_time {
        show("Moment", time(snapshot_time).into());
        show(
            "AgeSeconds",
            (now.saturating_sub(snapshot_time) / 1000).into(),
        );
    }
    if let Some(seen) = seen(replica_set, node, reports) {
        show("SentBytes", seen.sent_bytes.into());
        show("PauseMilliseconds", seen.pause_millis.into());
        if seen.scrub.has_finished {
            show("ScrubbedAt", time(seen.scrub.since).into());
        }
        if seen.scrub.repaired_bytes > 0 {
            show("RepairedBytes", seen.scrub.repaired_bytes.into());
        }
    }
    if let Some(problem) = problem_of(replica_set, member, reports) {
        show("Problem", problem.into());
    }
    if let Some(report) = reports.get(node).filter(|it| !it.set_aside.is_empty()) {
        show("SetAside", report.set_aside.clone().into());
    }
    shown.into()
}

/// Whether a replica is receiving its first copy or the volume is being converted, and nothing has failed.
#[must_use]
pub fn is_first_copy(replica_set: &ReplicaSet, reports: &Reports) -> bool {
    let members = || replica_set.members.iter();
    let is_empty = |it: &Member| {
        replica_set.primary() != Some(&it.node)
            && snapshot_time_of(replica_set, &it.node, reports).is_none()
    };
    let is_copying = match &replica_set.conversion {
        Some(conversion) => conversion.failure.is_none(),
        None => members().any(is_empty),
    };
    is_copying && members().all(|it| problem_of(replica_set, it, reports).is_none())
}

/// Why the volume is not as safe as it should be, if so.
#[must_use]
pub fn problem(replica_set: &ReplicaSet, copies: u8, reports: &Reports) -> Option<String> {
    if let Some(why) = replica_set.conversion_blocker() {
        return Some(why);
    }
    let primary = replica_set.primary()?;
    let Some(first) = replica_set.member(primary).filter(|it| !it.is_leaving) else {
        let text = "the primary has left the swarm, and no other node has a usable replica: continue from a set-aside \
                    volume or a restored backup with `skep volume promote`";
        return Some(text.to_owned());
    };
    if let Some(problem) = problem_of(replica_set, first, reports) {
        return Some(format!("{} is the primary, and {problem}", first.host));
    }
    let others = replica_set.members.iter();
    let others: Vec<&Member> = others
        .filter(|it| it.node != primary && !it.is_leaving)
        .collect();
    let is_good = |it: &Member| {
        !it.is_down
            && (is_fresh(replica_set, &it.node, reports) || replica_set.standby() == Some(&it.node))
    };
    if others.iter().filter(|it| is_good(it)).count() + 1 >= usize::from(copies) {
        let mut up = replica_set.members.iter().filter(|it| !it.is_down);
        return up.find_map(|member| {
            let why = reports.get(&member.node)?.problem.as_ref()?;
            Some(format!("the replica on {} has failed: {why}", member.host))
        });
    }
    let Some(bad) = others.into_iter().find(|it| !is_good(it)) else {
        return Some("a replica is missing: no other node can store one".to_owned());
    };
    let state = match snapshot_time_of(replica_set, &bad.node, reports) {
        Some(snapshot_time) => format!("is behind, as of {}", time(snapshot_time)),
        None => "is missing".to_owned(),
    };
    let why = problem_of(replica_set, bad, reports).map(|why| format!(": {why}"));
    let why = why.unwrap_or_default();
    Some(format!("the replica on {} {state}{why}", bad.host))
}
