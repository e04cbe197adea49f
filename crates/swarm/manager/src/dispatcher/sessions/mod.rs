//! Sessions of the nodes, and which nodes are down. A pure state machine: times are arguments.
//!
//! Each node has at most one session; a new one ends the old. A node is down when it sends nothing
//! for its grace period. The orchestrator's node watch decides what happens to its tasks.
//!
//! - The leader's own node is never down, since the leader runs there.
//! - A node whose host answers may be silent for longer, and one whose host does not for less
//!   ([`silence`]).
//! - If most nodes are silent at once, the leader itself is probably cut off, and they get a long period.
//! - If the leader itself was held up, nodes get their whole grace period again.
//! - After a change of leader, nodes of the previous leader get a long period to find the new one.
//!   Once most have found it, the others get only as long as nodes whose connection ended, counted from the
//!   last one that arrived. A node whose host no longer answers gets none.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::Arc;
use std::time::Duration;

use skep_objects::ids::new_id;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{Span, info_span};

use self::entry::{Entry, State};
use super::timing::Timing;

/// Registrations that a node may make within [`RATE_WINDOW`].
const RATE_LIMIT: usize = 3;
/// Descriptions that a node may store within [`RATE_WINDOW`].
const DESCRIPTION_LIMIT: usize = 10;

/// Why a node's call is refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SessionError {
    /// The node has no session with this manager.
    #[error("node not registered")]
    NotRegistered,
    /// The session id is not that of the node's current session.
    #[error("session invalid")]
    Invalid,
    /// The node registers too often.
    #[error("node exceeded rate limit count of registrations")]
    TooMany,
}

/// A node's session.
#[derive(Debug, Clone)]
pub struct Session {
    pub id: Arc<str>,
    /// The context of log messages about this session.
    pub span: Span,
    /// Cancelled when the session ends.
    pub ended: CancellationToken,
    /// Signals each heartbeat.
    pub heard: Arc<Notify>,
}

impl Session {
    fn new(node: &str) -> Self {
        let id = new_id();
        Self {
            span: info_span!("session", node.id = node, session.id = id),
            id: id.into(),
            ended: CancellationToken::new(),
            heard: Arc::default(),
        }
    }
}

/// The sessions of all nodes.
#[derive(Debug)]
pub struct Sessions {
    nodes: BTreeMap<Arc<str>, Entry>,
    /// Deadlines as they were when queued. A node's real deadline may be later, never earlier.
    queue: BinaryHeap<Reverse<(Instant, Arc<str>)>>,
    timing: Timing,
    /// The leader's own node.
    own: Arc<str>,
    /// Nodes that had a session with the previous leader.
    inherited: InheritedNodes,
    /// Nodes that are down, which [`Sessions::expire`] has not returned yet.
    absent: Vec<Arc<str>>,
}

/// Nodes of the previous leader, after a change of leader.
#[derive(Debug, Default)]
struct InheritedNodes {
    all: usize,
    /// The nodes that have not found this leader yet.
    left: BTreeSet<Arc<str>>,
    /// When the last of the others did.
    last_arrival: Option<Instant>,
}

impl InheritedNodes {
    /// Records that a node has found this leader. Returns true for the node that completes the
    /// majority.
    fn note(&mut self, node: &str, now: Instant) -> bool {
        let before = self.all - self.left.len();
        if !self.left.remove(node) {
            return false;
        }
        self.last_arrival = Some(now);
        2 * before <= self.all && 2 * (before + 1) > self.all
    }

    /// While other nodes still arrive, one that is missing may only be waiting its turn.
    fn awaited_until(&self, node: &str, since: Instant, timing: &Timing) -> Option<Instant> {
        let last = self.last_arrival.filter(|_| self.left.contains(node))?;
        Some((last + timing.reconnect).min(since + timing.unknown))
    }
}

impl Sessions {
    /// Creates an empty set. `own` is the leader's node.
    pub fn new(timing: Timing, own: &str) -> Self {
        Self {
            nodes: BTreeMap::new(),
            queue: BinaryHeap::new(),
            timing,
            own: own.into(),
            inherited: InheritedNodes::default(),
            absent: Vec::new(),
        }
    }

    /// Records that another manager led until now, so that most of the expected nodes should find
    /// this one soon. After a start of all managers the nodes may be starting too.
    pub fn take_over(&mut self) {
        let up = self
            .nodes
            .iter()
            .filter(|(_, entry)| entry.state == State::Up);
        let left: BTreeSet<Arc<str>> = up.map(|(node, _)| node.clone()).collect();
        self.inherited = InheritedNodes {
            all: left.len(),
            left,
            last_arrival: None,
        };
    }

    /// Adds a node that was connected to the previous leader, or down.
    pub fn expect(&mut self, node: &str, down: bool, now: Instant) {
        let state = if down { State::Down } else { State::Up };
        if !self.nodes.contains_key(node) {
            self.nodes.insert(
                node.into(),
                Entry::new(state, now + self.timing.unknown, now),
            );
            self.queue_deadline(node);
        }
    }

    /// Sets the timing for all further deadlines.
    pub fn set_timing(&mut self, timing: Timing) {
        self.timing = timing;
    }

    /// Opens a session. A node that offers its current session keeps it.
    pub fn register(
        &mut self,
        node: &str,
        offered: &str,
        now: Instant,
    ) -> Result<Session, SessionError> {
        let deadline = now + self.timing.grace;
        let entry = self
            .nodes
            .entry(node.into())
            .or_insert_with(|| Entry::new(State::Up, deadline, now));
        let current = entry
            .session
            .clone()
            .filter(|session| *session.id == *offered);
        let session = match current {
            Some(session) => session,
            None => {
                entry.registrations.admit(RATE_LIMIT, now)?;
                let session = Session::new(node);
                if let Some(old) = entry.session.replace(session.clone()) {
                    old.ended.cancel();
                }
                entry.host_answers = false;
                session
            }
        };
        entry.state = State::Up;
        entry.note_call(&self.timing, now);
        entry.is_connected = true;
        entry.deadline = now + entry.max_silence(&self.timing);
        self.queue_deadline(node);
        if self.inherited.note(node, now) {
            self.shorten_deadlines(now);
        }
        Ok(session)
    }

    /// Shortens the deadlines of the remaining nodes, because most of the others have found this
    /// leader.
    fn shorten_deadlines(&mut self, now: Instant) {
        let deadline = now + self.timing.reconnect;
        for node in self.inherited.left.clone() {
            if let Some(entry) = self.nodes.get_mut(&node) {
                entry.deadline = entry.deadline.min(deadline);
                self.queue_deadline(&node);
            }
        }
    }

    /// Refuses a new description of a node that changes it too often, since every manager stores
    /// it. The node reports its latest description later.
    pub fn admit_description(&mut self, node: &str, now: Instant) -> Result<(), SessionError> {
        let deadline = now + self.timing.grace;
        let entry = self
            .nodes
            .entry(node.into())
            .or_insert_with(|| Entry::new(State::Up, deadline, now));
        entry.descriptions.admit(DESCRIPTION_LIMIT, now)
    }

    /// Records a heartbeat. Returns when the next one is due.
    pub fn beat(
        &mut self,
        node: &str,
        session: &str,
        now: Instant,
    ) -> Result<Duration, SessionError> {
        let timing = self.timing;
        let entry = self
            .nodes
            .get_mut(node)
            .ok_or(SessionError::NotRegistered)?;
        let current = entry.session.as_ref().ok_or(SessionError::NotRegistered)?;
        if *current.id != *session {
            return Err(SessionError::Invalid);
        }
        current.heard.notify_one();
        entry.note_call(&timing, now);
        // The stream that ended may have been an earlier one of this session, at a follower that hung.
        entry.is_connected = true;
        let deadline = now + entry.max_silence(&timing);
        if deadline > entry.deadline {
            entry.deadline = deadline;
        }
        let period = timing.jittered_period(entry.host_answers);
        self.queue_deadline(node);
        Ok(period)
    }

    /// Returns the node's session if it has this id.
    pub fn find(&self, node: &str, session: &str) -> Result<Session, SessionError> {
        let current = self
            .nodes
            .get(node)
            .and_then(|entry| entry.session.as_ref());
        let current = current.ok_or(SessionError::NotRegistered)?;
        if *current.id == *session {
            Ok(current.clone())
        } else {
            Err(SessionError::Invalid)
        }
    }

    /// Returns the node's session, whatever its id.
    pub fn current(&self, node: &str) -> Result<Session, SessionError> {
        let entry = self.nodes.get(node);
        let current = entry.and_then(|entry| entry.session.as_ref());
        current.cloned().ok_or(SessionError::NotRegistered)
    }

    /// Whether the node has another session than the offered one, which is connected and sends heartbeats.
    pub fn is_in_use(&self, node: &str, offered: &str, now: Instant) -> bool {
        self.nodes.get(node).is_some_and(|entry| {
            entry.session.as_ref().is_some_and(|it| *it.id != *offered)
                && entry.is_connected
                && now < entry.called + entry.period(&self.timing) * 2
        })
    }

    /// Whether the node is down.
    pub fn is_down(&self, node: &str) -> bool {
        self.nodes
            .get(node)
            .is_some_and(|entry| entry.state != State::Up)
    }

    /// Records that the session's connection ended: the host responds, but the daemon does not run.
    pub fn disconnected(&mut self, node: &str, session: &str, now: Instant) {
        let Some(entry) = self.nodes.get_mut(node) else {
            return;
        };
        let current = entry
            .session
            .as_ref()
            .is_some_and(|current| *current.id == *session);
        if current && entry.state == State::Up {
            entry.is_connected = false;
            entry.deadline = match entry.is_forwarded && entry.host_answers {
                // Its follower does not hang.
                true => now + self.timing.reconnect,
                false => entry.deadline.max(now + self.timing.reconnect),
            };
            self.queue_deadline(node);
        }
    }

    /// Ends the session of a node that was removed.
    pub fn forget(&mut self, node: &str) {
        if let Some(Entry {
            session: Some(session),
            ..
        }) = self.nodes.remove(node)
        {
            session.ended.cancel();
        }
    }

    /// Ends every session.
    pub fn end_all(&mut self) {
        for entry in self.nodes.values_mut() {
            if let Some(session) = entry.session.take() {
                session.ended.cancel();
            }
        }
    }
}

mod deadlines;
mod entry;
mod silence;
#[cfg(test)]
mod tests;
