//! Sends heartbeats while the thread that drives raft waits for the disk, so that a slow disk causes no election.
//!
//! A disk that exceeds its timeout hangs. Then the heartbeats end, and a leader's claim to lead is withdrawn before
//! the others can have elected another. The thread itself steps down when its disk responds again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::{JoinHandle, Thread};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::raftpb::Message;
use tokio::sync::watch;

use super::core::Role;
use super::status::{Health, RaftStatus};
use super::transport::Transport;
use crate::store::Store;
use crate::update::CommitError;

/// Ticks between checks, as between the heartbeats of an idle leader.
const CHECK_TICKS: u32 = 3;

/// State shared with the member's thread.
#[derive(Debug)]
pub(super) struct Watchdog {
    state: Mutex<State>,
    watcher: Thread,
}

/// What the watchdog does while the thread is busy.
#[derive(Debug, Default)]
pub(super) struct Settings {
    /// Empty if the member has neither a leader nor followers.
    pub(super) keep_alives: Vec<Message>,
    pub(super) tick: Duration,
    pub(super) disk_timeout: Duration,
    pub(super) leads_others: bool,
}

#[derive(Debug, Default)]
struct State {
    /// Since when the thread has been working, which includes waiting for the disk. None while it waits for
    /// work.
    busy: Option<Instant>,
    settings: Settings,
    withdrew_leadership: bool,
    is_over: bool,
}

impl Watchdog {
    /// Starts to watch a member. Ends with [`Watchdog::end`].
    pub(super) fn begin(
        store: Store,
        status: watch::Sender<RaftStatus>,
        transport: Arc<dyn Transport>,
        now: fn() -> Instant,
    ) -> std::io::Result<(Arc<Watchdog>, JoinHandle<()>)> {
        let (sender, receiver) = std::sync::mpsc::channel::<Arc<Watchdog>>();
        let watcher = std::thread::Builder::new()
            .name("raft-watchdog".to_owned())
            .spawn(move || {
                if let Ok(watchdog) = receiver.recv() {
                    watchdog.watch(&store, &status, &*transport, now);
                }
            })?;
        let watchdog = Arc::new(Watchdog {
            state: Mutex::default(),
            watcher: watcher.thread().clone(),
        });
        // The thread waits for this.
        let _ = sender.send(watchdog.clone());
        Ok((watchdog, watcher))
    }

    /// Records that the thread starts to work.
    pub(super) fn begin_work(&self, now: Instant) {
        self.state().busy = Some(now);
    }

    /// Records that the thread waits for work.
    pub(super) fn begin_waiting(&self) {
        self.state().busy = None;
    }

    pub(super) fn configure(&self, settings: Settings) {
        let mut state = self.state();
        let has_changed = state.settings.keep_alives.len() != settings.keep_alives.len();
        state.settings = settings;
        drop(state);
        if has_changed {
            self.watcher.unpark();
        }
    }

    /// Whether the member's claim to lead was withdrawn. True only once.
    pub(super) fn withdrew_leadership(&self, now: Instant) -> bool {
        let mut state = self.state();
        state.busy = Some(now);
        std::mem::take(&mut state.withdrew_leadership)
    }

    /// Records that the member's thread ends.
    pub(super) fn end(&self) {
        self.state().is_over = true;
        self.watcher.unpark();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    fn watch(
        &self,
        store: &Store,
        status: &watch::Sender<RaftStatus>,
        transport: &dyn Transport,
        now: fn() -> Instant,
    ) {
        loop {
            let pause = {
                let state = &mut *self.state();
                if state.is_over {
                    return;
                }
                let settings = &state.settings;
                let waited = state.busy.map_or(Duration::ZERO, |since| {
                    now().saturating_duration_since(since)
                });
                if (settings.tick..settings.disk_timeout).contains(&waited) {
                    for message in &settings.keep_alives {
                        transport.send(message.clone());
                    }
                } else if waited >= settings.disk_timeout
                    && settings.leads_others
                    && !state.withdrew_leadership
                {
                    state.withdrew_leadership = true;
                    tracing::error!("disk does not respond: this manager gives up leadership");
                    refuse(store);
                    status.send_modify(show_as_follower);
                }
                (!settings.keep_alives.is_empty()).then_some(settings.tick * CHECK_TICKS)
            };
            match pause {
                Some(pause) => std::thread::park_timeout(pause),
                None => std::thread::park(),
            }
        }
    }
}

/// Makes the store refuse writes. Whether proposals in flight take effect is unknown.
pub(super) fn refuse(store: &Store) {
    store.shared.state().refuse(CommitError::Hanging);
}

/// Changes the status to that of a leader whose disk hangs.
pub(super) fn show_as_follower(status: &mut RaftStatus) {
    status.role = Role::Follower;
    status.is_leading = false;
    status.leader = None;
    status.health = Health::Hanging;
    status.active = BTreeMap::new();
}
