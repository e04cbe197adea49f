//! The replicated state of a service's schedule and of its hook. Times are seconds since 1970.

use serde::{Deserialize, Serialize};
use skep_objects::jobs::{Run, RunResult};
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::{Json, Protobuf, Record};
use skep_store::{Event, Tx, TxError, View};

const MAX_RUNS: usize = 20;
/// The last failures stay, however many runs have followed.
const KEPT_FAILURES: usize = 5;
/// Skipped ticks must not push the runs out of the history.
const MAX_SKIPPED: usize = 5;

/// A record of which each service has at most one. The default value is not stored.
pub trait ServiceRecord: Record + Default + PartialEq {
    const PREFIX: &str;

    fn load(view: &View, service: &str) -> Result<Self, TxError> {
        Ok(Self::get(view, &[Self::PREFIX, service].concat())?.unwrap_or_default())
    }

    fn is_stored(view: &View, service: &str) -> bool {
        Self::exists(view, &[Self::PREFIX, service].concat())
    }

    fn save(&self, tx: &mut Tx, service: &str) -> Result<(), TxError> {
        let name = [Self::PREFIX, service].concat();
        match *self == Self::default() {
            true => Self::remove_named(tx, &name),
            false => self.put_as(tx, &name),
        }
    }

    fn service_in(event: &Event) -> Option<&str> {
        Self::name_in(event)?.strip_prefix(Self::PREFIX)
    }
}

/// Runs that have ended, the newest first.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History(pub Vec<Run>);

impl History {
    pub fn add(&mut self, run: Run) {
        self.0.insert(0, run);
        let mut skipped = 0;
        self.0.retain(|it| {
            skipped += usize::from(it.result == RunResult::Skipped);
            it.result != RunResult::Skipped || skipped <= MAX_SKIPPED
        });
        let (mut runs, mut failures) = (0, 0);
        self.0.retain(|it| {
            runs += 1;
            failures += usize::from(it.result == RunResult::Failed);
            runs <= MAX_RUNS || it.result == RunResult::Failed && failures <= KEPT_FAILURES
        });
    }
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ScheduleState {
    /// The schedule and time zone from which `next` was computed, and when.
    pub definition: String,
    pub computed_at: i64,
    pub next: Option<i64>,
    pub waiting: Option<Run>,
    pub current: Option<Run>,
    /// The tasks of the current run have been asked to stop.
    pub is_replacing: bool,
    /// The same because of the time limit.
    pub has_timed_out: bool,
    pub history: History,
}

impl Record for ScheduleState {
    const KIND: &str = "skep.schedule-state";
    type Encoding = Json;
}

impl ServiceRecord for ScheduleState {
    const PREFIX: &str = "schedule/";
}

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct HookState {
    /// Applied when its hook has succeeded.
    pub pending: Option<Protobuf<ServiceSpec>>,
    /// The service has no tasks yet, because no hook has succeeded.
    pub is_first: bool,
    /// A client that has read an older version of the service has not seen the last change of `pending`.
    pub min_version: u64,
    pub job: Option<HookJob>,
    /// Why the last update was not applied.
    pub failure: Option<String>,
    pub history: History,
    /// Set if a stack's release has started the last hook. Then `pending` is neither shown nor applied.
    pub for_release: Option<ReleaseHook>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReleaseHook {
    Started,
    Succeeded,
}

/// The one-off job of a hook. No other hook of the service starts while it is recorded.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HookJob {
    pub id: String,
    pub started: i64,
    pub timeout_seconds: i64,
    pub has_timed_out: bool,
    /// The spec that it was started for is no longer the pending one.
    pub is_outdated: bool,
    /// It counts as failed, but its node is down, so it may still run.
    pub is_lost: bool,
    /// How many of its tasks were rejected and replaced.
    #[serde(default)]
    pub retries: usize,
}

impl Record for HookState {
    const KIND: &str = "skep.hook-state";
    type Encoding = Json;
}

impl ServiceRecord for HookState {
    const PREFIX: &str = "hook/";
}
