//! The status of one service, and how the service reports it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::{debug, info, warn};

/// A service counts as failed when it has had only errors for this long.
pub const FAILURE_GRACE: Duration = Duration::from_secs(10);
/// More causes are counted, and not named.
const MAX_CAUSES: usize = 3;
/// Limits the size of a report.
const MAX_OBJECTS: usize = 1_000;

/// The health of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ServiceState {
    Running,
    /// It runs, and part of its work fails for this cause.
    Degraded(String),
    /// It keeps exiting with this error, and is restarted.
    Failed(String),
}

/// A service as its supervisor sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceStatus {
    pub name: &'static str,
    pub state: ServiceState,
    pub last_success: Option<SystemTime>,
    pub restarts: u64,
}

/// A service's status without the causes that concern objects, and those causes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StatusParts {
    pub own: ServiceStatus,
    pub objects: Vec<ObjectCause>,
}

/// The cause of a [`Degradation::about`] an object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectCause {
    /// `kind/id`.
    pub object: String,
    pub cause: String,
    /// False until the delay of [`StatusHandle::degrade_after`] has passed.
    pub is_due: bool,
}

/// The handle by which a service reports its status. A cheap clone.
#[derive(Debug, Clone)]
pub struct StatusHandle(pub(crate) Arc<Entry>);

/// Keeps a service degraded until it is dropped.
#[derive(Debug)]
#[must_use = "the service is degraded only while this exists"]
pub struct Degradation(StatusHandle, u64);

#[derive(Debug)]
pub(crate) struct Entry {
    name: &'static str,
    state: Mutex<State>,
    /// The supervisor's, for all of its services.
    changes: watch::Sender<()>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.changes.send_replace(());
    }
}

#[derive(Debug, Default)]
struct State {
    failure: Option<Failure>,
    /// Each cause with the time from which it counts.
    degradations: BTreeMap<u64, (Instant, String)>,
    next_degradation: u64,
    /// The objects that degradations concern.
    objects: BTreeMap<u64, Vec<String>>,
    last_success: Option<SystemTime>,
    restarts: u64,
}

/// The errors since the last success.
#[derive(Debug)]
struct Failure {
    since: Instant,
    last_error: String,
    is_logged: bool,
}

impl StatusHandle {
    pub(crate) fn new(name: &'static str, changes: watch::Sender<()>) -> Self {
        let state = Mutex::default();
        Self(Arc::new(Entry {
            name,
            state,
            changes,
        }))
    }

    /// Records that the service has done its work. That ends a failure, and resets the backoff.
    pub fn succeeded(&self) {
        let mut state = self.0.state.lock();
        state.last_success = Some(SystemTime::now());
        let failure = state.failure.take().inspect(|_| self.notify());
        if failure.is_some_and(|it| it.is_logged) {
            info!(part = self.0.name, "background service has recovered");
        }
    }

    /// Reports that part of the work fails. The caller logs the cause.
    pub fn degrade(&self, cause: impl Into<String>) -> Degradation {
        self.degrade_after(Duration::ZERO, cause)
    }

    /// The same for work that may hang: it counts only if it is still held after `delay`.
    pub fn degrade_after(&self, delay: Duration, cause: impl Into<String>) -> Degradation {
        let mut state = self.0.state.lock();
        let key = state.next_degradation;
        state.next_degradation += 1;
        state
            .degradations
            .insert(key, (Instant::now() + delay, cause.into()));
        self.notify();
        Degradation(self.clone(), key)
    }

    fn notify(&self) {
        self.0.changes.send_replace(());
    }

    /// When a cause that does not count yet begins to.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        let state = self.0.state.lock();
        let causes = state.degradations.values().map(|(due, _)| *due);
        let failure = state.failure.as_ref().map(|it| it.since + FAILURE_GRACE);
        causes
            .chain(failure)
            .filter(|due| *due > Instant::now())
            .min()
    }

    /// Records an error that ends a run. Returns whether it is the first one since a success.
    pub(crate) fn failed(&self, error: String) -> bool {
        let mut state = self.0.state.lock();
        let is_first = state.failure.is_none();
        let failure = state.failure.get_or_insert_with(|| Failure {
            since: Instant::now(),
            last_error: String::new(),
            is_logged: false,
        });
        if !failure.is_logged && failure.since.elapsed() >= FAILURE_GRACE {
            failure.is_logged = true;
            warn!(
                part = self.0.name,
                error, "background service failed, restarting it"
            );
        } else {
            debug!(part = self.0.name, error, "restarting background service");
        }
        failure.last_error = error;
        self.notify();
        is_first
    }

    /// Ends a failure without a success: there is nothing to do.
    pub(crate) fn finished(&self) {
        self.0.state.lock().failure = None;
        self.notify();
    }

    /// Counts a restart of the service, or of one of its processes.
    pub fn restarted(&self) {
        self.0.state.lock().restarts += 1;
    }

    #[must_use]
    pub fn status(&self) -> ServiceStatus {
        self.status_of(&self.0.state.lock(), |_| true)
    }

    pub(crate) fn parts(&self) -> StatusParts {
        let state = self.0.state.lock();
        let objects = state.objects.iter().flat_map(|(key, objects)| {
            let (due, cause) = &state.degradations[key];
            objects.iter().map(|object| ObjectCause {
                object: object.clone(),
                cause: cause.clone(),
                is_due: *due <= Instant::now(),
            })
        });
        StatusParts {
            own: self.status_of(&state, |key| !state.objects.contains_key(key)),
            objects: objects.take(MAX_OBJECTS).collect(),
        }
    }

    /// `counts` selects the degradations by their keys.
    fn status_of(&self, state: &State, counts: impl Fn(&u64) -> bool) -> ServiceStatus {
        let failure = state.failure.as_ref();
        let mut due: Vec<&str> = Vec::new();
        for (key, (time, cause)) in &state.degradations {
            if counts(key) && *time <= Instant::now() && !due.contains(&cause.as_str()) {
                due.push(cause);
            }
        }
        ServiceStatus {
            name: self.0.name,
            state: match failure.filter(|it| it.since.elapsed() >= FAILURE_GRACE) {
                Some(failure) => ServiceState::Failed(failure.last_error.clone()),
                None if due.is_empty() => ServiceState::Running,
                None => ServiceState::Degraded(causes(&due)),
            },
            last_success: state.last_success,
            restarts: state.restarts,
        }
    }
}

impl Degradation {
    /// Also shows the cause on an object, at once. `kind` is `tasks`, `services` or `volumes`.
    pub fn about(self, kind: &str, id: &str) -> Self {
        let mut state = self.0.0.state.lock();
        let objects = state.objects.entry(self.1).or_default();
        objects.push(format!("{kind}/{id}"));
        drop(state);
        self.0.notify();
        self
    }
}

impl Drop for Degradation {
    fn drop(&mut self) {
        let mut state = self.0.0.state.lock();
        state.degradations.remove(&self.1);
        state.objects.remove(&self.1);
        drop(state);
        self.0.notify();
    }
}

fn causes(all: &[&str]) -> String {
    let mut causes: Vec<String> = all
        .iter()
        .take(MAX_CAUSES)
        .map(|it| (*it).to_owned())
        .collect();
    if all.len() > MAX_CAUSES {
        causes.push(format!("and {} more", all.len() - MAX_CAUSES));
    }
    causes.join("; ")
}
