//! Decides which idle connection to a task a request may use. Pure: times are arguments.
//!
//! A task may close an idle connection while a request is on its way, and the proxy cannot tell whether the task has read
//! that request. So one that cannot be sent again uses only a connection that no idle timeout is about to close.

use std::time::{Duration, Instant};

const MAX_IDLE_CONNECTIONS: usize = 256;
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Servers count their idle timeouts in seconds. The margin is for the network, and for a busy host.
pub(crate) const SAFE_IDLE_TIME: Duration = Duration::from_millis(100);

/// Whether a request is sent again if its connection breaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Attempt {
    Repeatable,
    Last,
}

pub(crate) trait Reusable {
    fn is_closed(&self) -> bool;
}

/// The idle HTTP/1 connections to one task.
#[derive(Debug)]
pub(crate) struct IdleConnections<C> {
    /// The most recently used is last, and is taken first, so that the others expire.
    all: Vec<Idle<C>>,
    /// Whether the task has been seen to leave a connection open. Some servers close each one after its response, and do
    /// not announce that.
    keeps_connections: bool,
}

#[derive(Debug)]
struct Idle<C> {
    connection: C,
    /// When the head of its last response arrived. The task's timer may have run while a slow client read the body.
    answered_at: Instant,
    released_at: Instant,
}

impl<C> Default for IdleConnections<C> {
    fn default() -> Self {
        Self {
            all: Vec::new(),
            keeps_connections: false,
        }
    }
}

impl<C: Reusable> IdleConnections<C> {
    pub fn put(&mut self, connection: C, answered_at: Instant, now: Instant) {
        if self.all.len() < MAX_IDLE_CONNECTIONS {
            self.all.push(Idle {
                connection,
                answered_at,
                released_at: now,
            });
        }
    }

    /// `None` if the request needs a new connection.
    pub fn take(&mut self, attempt: Attempt, now: Instant) -> Option<C> {
        if !self.keeps_connections {
            self.remove_unusable(now);
            let oldest = self.all.first();
            self.keeps_connections =
                oldest.is_some_and(|idle| now - idle.released_at > SAFE_IDLE_TIME);
        }
        let newest = std::iter::from_fn(|| self.all.pop()).find(|idle| idle.is_usable(now))?;
        let is_safe = self.keeps_connections && now - newest.answered_at <= SAFE_IDLE_TIME;
        if is_safe || attempt == Attempt::Repeatable {
            return Some(newest.connection);
        }
        // The new connection replaces this one, because each may occupy a thread of the task. Only the one stays that
        // will show whether the task keeps connections.
        if !self.keeps_connections && self.all.is_empty() {
            self.all.push(newest);
        }
        None
    }

    /// Notes that a connection from here broke under a request.
    pub fn distrust(&mut self) {
        self.all.clear();
        self.keeps_connections = false;
    }

    pub fn remove_unusable(&mut self, now: Instant) {
        self.all.retain(|idle| idle.is_usable(now));
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

impl<C: Reusable> Idle<C> {
    fn is_usable(&self, now: Instant) -> bool {
        now - self.released_at < IDLE_TIMEOUT && !self.connection.is_closed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Connection;

    impl Reusable for Connection {
        fn is_closed(&self) -> bool {
            false
        }
    }

    /// Sends requests after these pauses in milliseconds. `r` is a reused connection, and `n` a new one.
    #[track_caller]
    fn check(attempt: Attempt, pauses: &[u64], expected: &str) {
        let mut idle = IdleConnections::default();
        let mut now = Instant::now();
        let mut used = String::new();
        for pause in pauses {
            now += Duration::from_millis(*pause);
            let reused = idle.take(attempt, now);
            used.push(if reused.is_some() { 'r' } else { 'n' });
            idle.put(Connection, now, now);
            assert!(idle.all.len() <= 2, "connections pile up");
        }
        assert_eq!(used, expected);
    }

    #[test]
    fn a_last_attempt_uses_no_connection_that_an_idle_timeout_may_close() {
        check(Attempt::Last, &[0, 500, 990, 1990, 3990, 4990], "nnnnnn");
        check(Attempt::Repeatable, &[0, 1, 1990, 4990, 61_000], "nrrrn");
    }

    #[test]
    fn last_attempts_share_connections_once_the_task_has_kept_one() {
        check(Attempt::Last, &[0, 40, 40, 40, 1, 1, 2000, 1], "nnnrrrnr");
    }

    #[test]
    fn the_time_that_a_client_takes_to_read_counts_as_idle() {
        let mut idle = IdleConnections {
            keeps_connections: true,
            ..IdleConnections::default()
        };
        let answered_at = Instant::now();
        let now = answered_at + Duration::from_secs(2);
        idle.put(Connection, answered_at, now);
        assert!(idle.take(Attempt::Last, now).is_none());
    }
}
