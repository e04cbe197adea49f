//! The leader's loops. They start and stop together.
//!
//! One background task watches the store. It passes the events to every stage, then runs the stages
//! over one transaction until none of them has anything to add. So a new service gets from its spec
//! to assigned tasks in one commit.
//!
//! While a commit is in progress, events gather. The next transaction handles all of them. So
//! batches grow with the load, and nothing waits for a timer.

mod stages;

use std::collections::VecDeque;
use std::time::Duration;

use skep_rpc::Backoff;
use skep_store::{CommitError, Event, Store, TxError, UpdateError, Watch};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

pub use self::stages::Stages;
use crate::clock::{Clock, MonotonicTime};
use crate::pass::CAPACITY;
use crate::usage::UsageBook;

/// Pause after a failed commit, and the longest pause after several.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(2);
/// Events that one transaction handles.
const MAX_EVENTS: usize = 20_000;

/// What the loops need besides the store.
#[derive(Debug, Clone)]
pub struct LoopsConfig {
    pub clock: Clock,
    /// The seed for the random placement strategy.
    pub seed: u64,
    /// The load of tasks as nodes report it.
    pub usage: UsageBook,
}

impl LoopsConfig {
    pub fn new(store: &Store) -> Self {
        let clock = Clock::of(store);
        Self {
            usage: UsageBook::new(clock.clone()),
            clock,
            seed: rand::random(),
        }
    }
}

/// The running loops. Dropping this stops them without waiting.
#[derive(Debug)]
pub struct LeaderLoops {
    stop: CancellationToken,
    task: Option<JoinHandle<()>>,
}

impl LeaderLoops {
    /// Starts the loops. Only the leader may do so.
    #[must_use]
    pub fn spawn(store: Store, config: LoopsConfig) -> Self {
        let stop = CancellationToken::new();
        let task = skep_async::spawn(run(store, config, stop.clone()));
        Self {
            stop,
            task: Some(task),
        }
    }

    /// Stops the loops and waits until they have.
    pub async fn stop(mut self) {
        self.stop.cancel();
        if let Some(task) = self.task.take()
            && let Err(error) = task.await
            && error.is_panic()
        {
            tracing::error!(%error, "orchestration had crashed while this manager was the leader");
        }
    }
}

impl Drop for LeaderLoops {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

fn is_own(own: &VecDeque<u64>, event: &Event) -> bool {
    written_at(event).is_some_and(|version| own.contains(&version))
}

/// The version of the transaction that wrote the event's object.
fn written_at(event: &Event) -> Option<u64> {
    match event {
        Event::Created(object) | Event::Updated { new: object, .. } => object
            .meta()
            .and_then(|meta| meta.version)
            .map(|version| version.index),
        Event::Removed(_) | Event::Committed(_) => None,
    }
}

/// The size of transactions and the pause between them. Both adapt to failures.
struct Pace {
    /// The number of changes in a transaction.
    capacity: usize,
    backoff: Backoff,
}

impl Pace {
    fn new() -> Self {
        Self {
            capacity: CAPACITY,
            backoff: Backoff::doubling(RETRY_PAUSE, MAX_RETRY_PAUSE),
        }
    }

    /// Reduces the size of transactions, because the objects of this swarm are large.
    fn slow_down(&mut self) {
        self.capacity = (self.capacity / 2).max(1);
    }

    /// Records a successful transaction. The size grows back slowly, or it would soon be too large
    /// again.
    fn note_success(&mut self) {
        self.backoff.reset();
        self.capacity = (self.capacity + self.capacity / 8 + 1).min(CAPACITY);
    }
}

async fn run(store: Store, config: LoopsConfig, stop: CancellationToken) {
    let mut stages = Stages::new(config.seed, config.usage.clone());
    let mut pace = Pace::new();
    loop {
        let (view, watch) = store.watch();
        let now = config.clock.now();
        stages.load(&view, now);
        drop(view);
        tokio::select! {
            () = stop.cancelled() => return,
            end = follow(&store, &config.clock, &mut stages, watch, &mut pace) => match end {
                StopReason::Closed => return,
                StopReason::Livelock(part) => {
                    tracing::error!(part, "control loop makes no progress, restarting it from the stored state");
                }
                StopReason::Failed(error) => {
                    let too_large = matches!(error, UpdateError::Commit(CommitError::TooLarge { .. }));
                    if !stages.oversized.take_found() && too_large {
                        pace.slow_down();
                    }
                    tracing::warn!(%error, "restarting orchestration after an error");
                }
            },
        }
        tokio::select! {
            () = stop.cancelled() => return,
            () = tokio::time::sleep(pace.backoff.next_delay()) => {}
        }
    }
}

enum StopReason {
    Closed,
    /// The stage of this name works without progress.
    Livelock(&'static str),
    Failed(UpdateError<TxError>),
}

/// Runs passes until one fails. After a failure the stages know changes that the store does not
/// have.
async fn follow(
    store: &Store,
    clock: &Clock,
    stages: &mut Stages,
    mut watch: Watch,
    pace: &mut Pace,
) -> StopReason {
    let mut events = Vec::new();
    loop {
        let now = clock.now();
        let batch = std::mem::take(&mut events);
        let result = store
            .update(|tx| stages.pass(tx, &batch, now, pace.capacity))
            .await;
        let wake = match result {
            Ok(next) => next,
            Err(UpdateError::Commit(CommitError::Stopped)) => return StopReason::Closed,
            Err(error) => return StopReason::Failed(error),
        };
        if let Some(stage) = stages.livelocked(now.monotonic) {
            return StopReason::Livelock(stage);
        }
        pace.note_success();
        while events.is_empty() {
            tokio::select! {
                event = watch.recv() => match event {
                    Some(event) => keep(&mut events, event),
                    None => return StopReason::Closed,
                },
                () = sleep_until(clock, wake) => break,
            }
        }
        while events.len() < MAX_EVENTS
            && let Some(event) = watch.try_recv()
        {
            keep(&mut events, event);
        }
    }
}

fn keep(events: &mut Vec<Event>, event: Event) {
    if !matches!(event, Event::Committed(_)) {
        events.push(event);
    }
}

async fn sleep_until(clock: &Clock, wake: Option<MonotonicTime>) {
    match wake {
        Some(at) => clock.sleep_until(at).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
