//! What people are told of a volume with copies. Moments are in milliseconds since 1970.

use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Map, Value, json};
use skep_objects::api::encode::rfc3339_nano;

use crate::messages::{CopyReport, Reports};
use crate::{Ledger, Member};

/// The last moment of the year 9999.
const LAST_MOMENT: u64 = 253_402_300_799_999;

/// A moment as the API writes times.
#[must_use]
pub fn time(moment: u64) -> String {
    rfc3339_nano((UNIX_EPOCH + Duration::from_millis(moment.min(LAST_MOMENT))).into())
}

/// The field `Status` of `docker volume inspect`.
#[must_use]
pub fn of(ledger: &Ledger, copies: u8, reports: &Reports, now: u64) -> Value {
    let members = ledger.members.iter();
    let members: Vec<Value> = members.map(|it| member(ledger, it, reports, now)).collect();
    let mut status = json!({"Copies": members});
    if let Some(problem) = problem(ledger, copies, reports) {
        status["Problem"] = problem.into();
    }
    if let Some(takeover) = &ledger.takeover {
        status["Takeover"] = json!({"From": takeover.from, "Moment": time(takeover.at)});
    }
    status
}

fn seen<'a>(ledger: &Ledger, node: &str, reports: &'a Reports) -> Option<&'a CopyReport> {
    reports.get(ledger.holder()?)?.copies.get(node)
}

/// The moment of a node's copy, by the node itself or by the holder.
#[must_use]
pub fn moment_of(ledger: &Ledger, node: &str, reports: &Reports) -> Option<u64> {
    let own = reports.get(node).and_then(|report| report.moment);
    own.max(seen(ledger, node, reports).and_then(|seen| seen.moment))
}

/// Whether the holder says that a node's copy is no older than promised.
#[must_use]
pub fn is_fresh(ledger: &Ledger, node: &str, reports: &Reports) -> bool {
    seen(ledger, node, reports).is_some_and(|seen| seen.is_fresh)
}

fn problem_of<'a>(ledger: &Ledger, member: &Member, reports: &'a Reports) -> Option<&'a str> {
    if member.is_down {
        return Some("the node is down");
    }
    let own = reports.get(&member.node);
    let own = own.and_then(|report| report.problem.as_deref());
    own.or_else(|| seen(ledger, &member.node, reports)?.failure.as_deref())
}

fn member(ledger: &Ledger, member: &Member, reports: &Reports, now: u64) -> Value {
    let node = member.node.as_str();
    let is_holder = ledger.holder() == Some(node);
    let moment = moment_of(ledger, node, reports).filter(|_| !is_holder);
    let state = match moment {
        _ if is_holder => "writes",
        _ if member.is_leaving => "being removed",
        _ if ledger.lender() == Some(node) => "can take over",
        _ if is_fresh(ledger, node, reports) => "up to date",
        Some(_) => "behind",
        None => "being made",
    };
    let mut shown = Map::new();
    let mut show = |key: &str, value: Value| shown.insert(key.to_owned(), value);
    show("Node", member.host.as_str().into());
    show("NodeID", node.into());
    show("State", state.into());
    if let Some(moment) = moment {
        show("Moment", time(moment).into());
        show("AgeSeconds", (now.saturating_sub(moment) / 1000).into());
    }
    if let Some(seen) = seen(ledger, node, reports) {
        show("SentBytes", seen.sent_bytes.into());
        show("PauseMilliseconds", seen.pause_millis.into());
    }
    if let Some(problem) = problem_of(ledger, member, reports) {
        show("Problem", problem.into());
    }
    if let Some(report) = reports.get(node).filter(|it| !it.set_aside.is_empty()) {
        show("SetAside", report.set_aside.clone().into());
    }
    shown.into()
}

/// Why the volume is not as safe as it should be, if so.
#[must_use]
pub fn problem(ledger: &Ledger, copies: u8, reports: &Reports) -> Option<String> {
    let holder = ledger.holder()?;
    let Some(first) = ledger.member(holder).filter(|it| !it.is_leaving) else {
        let text = "the node that had the volume has left the swarm, and no other one has a copy";
        return Some(text.to_owned());
    };
    if let Some(problem) = problem_of(ledger, first, reports) {
        return Some(format!("{} has the volume, and {problem}", first.host));
    }
    let others = ledger.members.iter();
    let others: Vec<&Member> = others
        .filter(|it| it.node != holder && !it.is_leaving)
        .collect();
    let is_good = |it: &Member| {
        !it.is_down && (is_fresh(ledger, &it.node, reports) || ledger.lender() == Some(&it.node))
    };
    if others.iter().filter(|it| is_good(it)).count() + 1 >= usize::from(copies) {
        return None;
    }
    let Some(bad) = others.into_iter().find(|it| !is_good(it)) else {
        return Some("a copy is missing: no other node can have one".to_owned());
    };
    let state = match moment_of(ledger, &bad.node, reports) {
        Some(moment) => format!("is behind, of {}", time(moment)),
        None => "is missing".to_owned(),
    };
    let why = problem_of(ledger, bad, reports).map(|why| format!(": {why}"));
    let why = why.unwrap_or_default();
    Some(format!("the copy on {} {state}{why}", bad.host))
}
