//! Watches a leader's thread from outside, in case its disk hangs.
//!
//! The thread that drives raft waits for the disk. Meanwhile it sends no heartbeats, so the other members
//! elect a leader, and this member does not hear of it. So another thread must withdraw its claim to lead.
//! The watchdog does so before the others can have elected a leader. The thread itself steps down when its
//! disk responds again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::thread::{JoinHandle, Thread};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::core::Role;
use super::status::{Health, RaftStatus};
use crate::store::Store;
use crate::update::CommitError;

/// State shared with the member's thread.
#[derive(Debug)]
pub(super) struct Watchdog {
    state: Mutex<State>,
    watcher: Thread,
}

#[derive(Debug, Default)]
struct State {
    /// Since when the thread has been working, which includes waiting for the disk. None while it waits for
    /// work.
    busy: Option<Instant>,
    /// The longest time that the thread may work. None for a member that leads no other.
    disk_timeout: Option<Duration>,
    withdrew_leadership: bool,
    is_over: bool,
}

impl Watchdog {
    /// Starts to watch a member. Ends with [`Watchdog::end`].
    pub(super) fn begin(
        store: Store,
        status: watch::Sender<RaftStatus>,
        now: fn() -> Instant,
    ) -> std::io::Result<(Arc<Watchdog>, JoinHandle<()>)> {
        let (sender, receiver) = std::sync::mpsc::channel::<Arc<Watchdog>>();
        let watcher = std::thread::Builder::new()
            .name("raft-watchdog".to_owned())
            .spawn(move || {
                if let Ok(watchdog) = receiver.recv() {
                    watchdog.watch(&store, &status, now);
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

    /// Sets how long the thread may wait for the disk before the member must stop leading.
    pub(super) fn set_disk_timeout(&self, disk_timeout: Option<Duration>) {
        let mut state = self.state();
        let has_changed = state.disk_timeout != disk_timeout;
        state.disk_timeout = disk_timeout;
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

    fn watch(&self, store: &Store, status: &watch::Sender<RaftStatus>, now: fn() -> Instant) {
        loop {
            let pause = {
                let mut state = self.state();
                if state.is_over {
                    return;
                }
                let waited = state
                    .busy
                    .map(|since| now().saturating_duration_since(since));
                let is_late = waited > state.disk_timeout;
                if state.disk_timeout.is_some() && is_late && !state.withdrew_leadership {
                    state.withdrew_leadership = true;
                    tracing::error!("disk does not respond: this manager gives up leadership");
                    refuse(store);
                    status.send_modify(show_as_follower);
                }
                // The thread cannot be late any sooner.
                let waited = waited.filter(|_| !is_late).unwrap_or_default();
                state.disk_timeout.map(|it| it.saturating_sub(waited))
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
