//! Watches the store without gaps. A slow watcher does not fill the memory.
//!
//! Each watcher has a queue of commits. When it falls [`BACKLOG`] commits behind, the whole queue
//! is replaced by the difference between the view that the watcher saw last and the newest one. The
//! watcher then sees each object's net change instead of every step, and still misses nothing.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use crate::tables::event::{Commit, Event};
use crate::tables::view::View;

/// The most commits in a queue. More are merged into one.
pub const BACKLOG: usize = 1024;

#[derive(Debug, Default)]
pub(crate) struct Watchers {
    queues: Vec<Weak<Queue>>,
    closed: bool,
}

#[derive(Debug, Default)]
struct Queue {
    state: Mutex<QueueState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct QueueState {
    commits: VecDeque<Commit>,
    /// Whether commits are missing before the first one here, because the watcher fell behind.
    merged: bool,
    closed: bool,
}

impl Queue {
    fn state(&self) -> MutexGuard<'_, QueueState> {
        self.state.lock()
    }
}

impl Watchers {
    pub(crate) fn len(&self) -> usize {
        let live = self.queues.iter().filter(|queue| queue.strong_count() > 0);
        live.count()
    }

    /// Creates a watcher of everything after `view`. The caller has the store's lock.
    pub(crate) fn subscribe(&mut self, view: View) -> Watch {
        let queue = Arc::new(Queue::default());
        queue.state().closed = self.closed;
        self.queues.push(Arc::downgrade(&queue));
        Watch {
            queue,
            seen: view,
            undelivered: VecDeque::new(),
        }
    }

    pub(crate) fn publish(&mut self, commit: &Commit) {
        self.queues.retain(|queue| {
            let Some(queue) = queue.upgrade() else {
                return false;
            };
            let mut state = queue.state();
            if state.commits.len() >= BACKLOG {
                state.commits.clear();
                state.merged = true;
            }
            state.commits.push_back(commit.clone());
            drop(state);
            queue.changed.notify_one();
            true
        });
    }

    /// Ends every watch after its queued events.
    pub(crate) fn close(&mut self) {
        self.closed = true;
        for queue in self.queues.drain(..).filter_map(|queue| queue.upgrade()) {
            queue.state().closed = true;
            queue.changed.notify_one();
        }
    }
}

/// A stream of the changes after a [`View`].
#[derive(Debug)]
pub struct Watch {
    queue: Arc<Queue>,
    seen: View,
    undelivered: VecDeque<Event>,
}

impl Watch {
    /// Returns the next change. After the last one of each transaction comes [`Event::Committed`].
    /// None if the store is closed. Cancelling loses nothing.
    pub async fn recv(&mut self) -> Option<Event> {
        loop {
            if let Some(event) = self.undelivered.pop_front() {
                return Some(event);
            }
            let commit = self.recv_commit().await?;
            self.queue_events(&commit);
        }
    }

    /// Returns the next whole transaction. Do not call [`Watch::recv`] in the middle of one.
    pub async fn recv_commit(&mut self) -> Option<Commit> {
        loop {
            match self.take() {
                QueueItem::Commit(commit) => return Some(commit),
                QueueItem::Closed => return None,
                QueueItem::Nothing => self.queue.changed.notified().await,
            }
        }
    }

    /// Returns the next change if it is available now.
    pub fn try_recv(&mut self) -> Option<Event> {
        if self.undelivered.is_empty()
            && let QueueItem::Commit(commit) = self.take()
        {
            self.queue_events(&commit);
        }
        self.undelivered.pop_front()
    }

    /// The store after the last transaction that this watch returned.
    pub fn view(&self) -> &View {
        &self.seen
    }

    fn queue_events(&mut self, commit: &Commit) {
        self.undelivered.extend(commit.events.iter().cloned());
        self.undelivered
            .push_back(Event::Committed(commit.view.version()));
    }

    fn take(&mut self) -> QueueItem {
        let mut state = self.queue.state();
        if state.merged {
            state.merged = false;
            let newest = state.commits.pop_back();
            state.commits.clear();
            drop(state);
            if let Some(newest) = newest {
                let events = self.seen.changes_to(&newest.view).into();
                self.seen = newest.view.clone();
                return QueueItem::Commit(Commit {
                    events,
                    view: newest.view,
                });
            }
            return QueueItem::Nothing;
        }
        match state.commits.pop_front() {
            Some(commit) => {
                self.seen = commit.view.clone();
                QueueItem::Commit(commit)
            }
            None if state.closed => QueueItem::Closed,
            None => QueueItem::Nothing,
        }
    }
}

enum QueueItem {
    Commit(Commit),
    Nothing,
    Closed,
}
