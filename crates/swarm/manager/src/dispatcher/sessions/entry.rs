//! What the dispatcher knows of one node.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

use super::{Session, SessionError};
use crate::dispatcher::timing::Timing;

pub(super) const RATE_WINDOW: Duration = Duration::from_secs(8);

/// Whether a node is down.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Up,
    Down,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) session: Option<Session>,
    pub(super) state: State,
    pub(super) deadline: Instant,
    pub(super) called: Instant,
    /// Whether its host answered in this session.
    pub(super) host_answers: bool,
    /// Whether the stream of its session is open.
    pub(super) is_connected: bool,
    /// Whether a follower forwards its calls.
    pub(super) is_forwarded: bool,
    /// It is not down before this time, because it was silent together with most others.
    pub(super) excused_until: Instant,
    /// Since when no heartbeat was overdue.
    pub(super) steady_since: Instant,
    /// The node's valid entry in the queue. It is never later than the deadline.
    pub(super) queued: Option<Instant>,
    pub(super) registrations: Rate,
    /// When the node changed its description.
    pub(super) descriptions: Rate,
}

/// When a node did something that is limited within [`RATE_WINDOW`].
#[derive(Debug, Default)]
pub(super) struct Rate(VecDeque<Instant>);

impl Entry {
    pub(super) fn new(state: State, deadline: Instant, now: Instant) -> Self {
        Self {
            session: None,
            state,
            deadline,
            called: now,
            host_answers: false,
            is_connected: false,
            is_forwarded: false,
            excused_until: now,
            steady_since: now,
            queued: None,
            registrations: Rate::default(),
            descriptions: Rate::default(),
        }
    }

    /// How long the node may be silent.
    pub(super) fn max_silence(&self, timing: &Timing) -> Duration {
        match self.host_answers {
            // If that follower hangs, the node needs this time to notice it, and then to reach another manager.
            true if self.is_forwarded && self.is_connected => {
                timing.reconnect + skep_rpc::CALL_TIMEOUT
            }
            true => timing.reconnect,
            false => timing.grace,
        }
    }

    /// Records a call. Regular calls for a grace period show that the session has survived a common break.
    pub(super) fn note_call(&mut self, timing: &Timing, now: Instant) {
        if self.is_silent(timing, now) {
            self.steady_since = now;
        }
        self.called = now;
        if self.excused_until > now && now >= self.steady_since + timing.grace {
            self.excused_until = now;
            self.deadline = now + self.max_silence(timing);
        }
    }

    /// Time between its heartbeats.
    pub(super) fn period(&self, timing: &Timing) -> Duration {
        let probe = timing.probe.filter(|_| self.host_answers);
        probe.map_or(timing.period, |probe| probe.period)
    }

    /// Whether a heartbeat is overdue.
    pub(super) fn is_silent(&self, timing: &Timing, now: Instant) -> bool {
        now >= self.called + timing.overdue()
    }

    pub(super) fn go_down(&mut self) {
        self.state = State::Down;
        if let Some(session) = self.session.take() {
            session.ended.cancel();
        }
    }
}

impl Rate {
    pub(super) fn admit(&mut self, limit: usize, now: Instant) -> Result<(), SessionError> {
        let Self(times) = self;
        while times
            .front()
            .is_some_and(|at| now.duration_since(*at) > RATE_WINDOW)
        {
            times.pop_front();
        }
        if times.len() >= limit {
            return Err(SessionError::TooMany);
        }
        times.push_back(now);
        Ok(())
    }
}
