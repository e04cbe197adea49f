//! Compares a host with its earlier record, until everything is back or the time is up.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant, SystemTime};

use super::others;
use super::record::Record;
use crate::error::Result;
use crate::fact::{Fact, Subject};
use crate::host::Api;
use crate::leftovers;

const RETURN_TIMEOUT: Duration = Duration::from_secs(30);
/// The same while a task is still starting.
const START_TIMEOUT: Duration = Duration::from_secs(180);
/// A task that fails at each start runs for a moment too.
const MIN_TASK_UPTIME: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What a record covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    Host,
    /// Only the swarm's tasks, while another host is migrated.
    Tasks,
}

pub(crate) struct Comparison {
    /// When the downtime ended, or the wait did.
    pub back_at: Instant,
    /// Containers and tasks that did not serve by then, announced or not.
    pub late: BTreeSet<Subject>,
    /// Those that were not announced.
    pub differences: Vec<Fact>,
}

/// Changes that the engine's API was asked for from `since` on are those of other programs.
pub(crate) fn compare(
    before: &Record,
    announced: &BTreeSet<Fact>,
    engine: &Api,
    scope: Scope,
    since: SystemTime,
) -> Result<Comparison> {
    let has_tasks = before
        .facts
        .iter()
        .any(|fact| matches!(fact.subject, Subject::Task { .. }));
    let begun = Instant::now();
    let mut back_at = None;
    let mut last_missed: BTreeMap<Fact, Instant> = BTreeMap::new();
    let mut differences = loop {
        let observed_at = Instant::now();
        let now = observe(engine, scope)?;
        let is_awaited = |fact: &Fact| fact.needs_time() && !now.unstarted.contains(&fact.subject);
        let mut differences = before.differences(&now);
        if !differences.is_empty() {
            let changed = others::changed_since(engine, since);
            differences.retain(|fact| !changed.contains(&fact.subject));
            last_missed.retain(|fact, _| !changed.contains(&fact.subject));
        }
        if differences.iter().any(is_awaited) {
            back_at = None;
            last_missed.extend(differences.iter().map(|fact| (fact.clone(), observed_at)));
        } else if back_at.get_or_insert(observed_at).elapsed() >= MIN_TASK_UPTIME || !has_tasks {
            break differences;
        }
        let is_starting = |fact: &Fact| {
            now.starting.contains(&fact.subject) && !now.unstable.contains(&fact.subject)
        };
        let timeout = if differences.iter().any(is_starting) {
            START_TIMEOUT
        } else {
            RETURN_TIMEOUT
        };
        if back_at.is_none() && begun.elapsed() > timeout {
            // The timeout may fall into the moment in which a failing task runs.
            last_missed.retain(|_, at| observed_at - *at < MIN_TASK_UPTIME);
            break last_missed.into_keys().collect();
        }
        std::thread::sleep(POLL_INTERVAL);
    };
    let late = differences
        .iter()
        .filter(|fact| back_at.is_none() && fact.needs_time());
    let late = late.map(|fact| fact.subject.clone()).collect();
    differences.retain(|fact| !announced.contains(fact));
    Ok(Comparison {
        back_at: back_at.unwrap_or_else(Instant::now),
        late,
        differences,
    })
}

fn observe(engine: &Api, scope: Scope) -> Result<Record> {
    match scope {
        Scope::Tasks => Record::of_swarm(engine),
        Scope::Host => {
            let mut record = Record::of(engine)?;
            record.add_firewall_rules(leftovers::all_rules());
            Ok(record)
        }
    }
}
