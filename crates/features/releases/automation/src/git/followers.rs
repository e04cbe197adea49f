//! The leader's loop: one follower for each stack that follows Git, woken by the changes of its records.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use skep_api::Program;
use skep_image::Proxies;
use skep_manager::Term;
use skep_objects::automation::{Activity, GitSource};
use skep_releases::triggers::{GitStack, Pause};
use skep_store::Event;
use skep_store::records::Record as _;

use super::follower::Follower;
use super::lost_images;
use super::repository::Repository;
use super::shared::{Shared, Signals};

/// Between the first checks of two stacks after an election, so that their checks stay spread over the minute.
const START_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub struct Followers {
    pub term: Term,
    pub program: Arc<dyn Program>,
    shared: Shared,
    by_stack: Mutex<BTreeMap<String, Arc<Signals>>>,
}

impl Followers {
    pub fn new(
        term: Term,
        program: Arc<dyn Program>,
        proxies: Proxies,
        checkouts: PathBuf,
    ) -> Self {
        Self {
            shared: Shared::new(term.store.clone(), program.clone(), proxies, checkouts),
            term,
            program,
            by_stack: Mutex::default(),
        }
    }

    pub async fn run(&self) {
        self.shared.remove_old_checkouts().await;
        let (view, mut watch) = self.term.store.watch();
        let mut running = FuturesUnordered::new();
        // The doctor reports unreadable records.
        for (index, git) in (0..).zip(GitStack::all(&view).flatten()) {
            running.extend(self.start(git.stack, START_DELAY * index));
        }
        drop(view);
        let mut repair = std::pin::pin!(lost_images::repair(&self.shared));
        loop {
            tokio::select! {
                event = watch.recv() => {
                    let Some(event) = event else {
                        return;
                    };
                    if let Some(Ok(pause)) = Pause::changed_by(&event) {
                        self.notify(&pause.stack);
                    }
                    if let Some(Ok(git)) = GitStack::changed_by(&event) {
                        if matches!(event, Event::Removed(_)) {
                            self.stop(&git.stack);
                        } else {
                            self.notify(&git.stack);
                            running.extend(self.start(git.stack, Duration::ZERO));
                        }
                    }
                }
                Some(()) = running.next() => {}
                never = &mut repair => match never {},
            }
        }
    }

    /// `None` if the stack has a follower.
    fn start(&self, stack: String, delay: Duration) -> Option<impl Future<Output = ()>> {
        let mut by_stack = self.by_stack.lock();
        if by_stack.contains_key(&stack) {
            return None;
        }
        let signals = Arc::new(Signals::default());
        by_stack.insert(stack.clone(), signals.clone());
        Some(async move {
            let follower = Follower {
                shared: &self.shared,
                signals: &signals,
                stack: &stack,
            };
            tokio::select! {
                () = follower.run(delay) => {}
                () = signals.removed.notified() => signals.update(|_| {}),
            }
        })
    }

    fn stop(&self, stack: &str) {
        if let Some(signals) = self.by_stack.lock().remove(stack) {
            signals.removed.notify_one();
        }
    }

    fn signals(&self, stack: &str) -> Option<Arc<Signals>> {
        self.by_stack.lock().get(stack).cloned()
    }

    fn notify(&self, stack: &str) {
        if let Some(signals) = self.signals(stack) {
            signals.update(|_| {});
            signals.changed.notify_one();
        }
    }

    pub fn check_now(&self, stack: &str) {
        if let Some(signals) = self.signals(stack) {
            signals.webhook.notify_one();
        }
    }

    pub fn repository(&self, source: &GitSource) -> Result<Repository, String> {
        self.shared.repository(source)
    }

    /// If the activity has the revision `after`, this waits for a change.
    pub async fn activity(&self, stack: &str, after: Option<u64>, timeout: Duration) -> Activity {
        let Some(signals) = self.signals(stack) else {
            return Activity::default();
        };
        let mut activity = signals.activity.subscribe();
        let change = activity.wait_for(|activity| Some(activity.revision) != after);
        let _ = tokio::time::timeout(timeout, self.term.stop.run_until_cancelled(change)).await;
        signals.activity.borrow().clone()
    }

    /// The stacks whose checks have failed for so long, with their errors.
    pub fn failing_for(&self, seconds: i64) -> Vec<(String, String)> {
        let begun_before = self.shared.now() - seconds;
        let failure = |(stack, signals): (&String, &Arc<Signals>)| {
            let check = signals.activity.borrow().check.clone()?;
            (check.failing_since? <= begun_before).then(|| (stack.clone(), check.error))
        };
        self.by_stack.lock().iter().filter_map(failure).collect()
    }
}
