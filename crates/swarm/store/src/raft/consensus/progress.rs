//! What a leader knows of a member's log, and how it sends entries there.
//!
//! ```text
//!            an answer: the logs agree up to here
//!  Probe  -------------------------------------> Stream
//!    ^  ^--- refused, or a message was lost ------  |
//!    |                                              |  entries that the leader has no more
//!    +---- the snapshot was sent, or not --- Snapshot <-- (from Probe too)
//! ```

use std::collections::VecDeque;

/// How entries go to a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Flow {
    /// It is unknown where the logs diverge. One message with entries is sent, and the next one follows its
    /// response, or the response to a heartbeat.
    Probe { is_waiting: bool },
    /// Entries follow each other without waiting for answers.
    Stream,
    /// The member gets a snapshot up to this entry, and nothing else until that is over.
    Snapshot { index: u64 },
}

/// A member, as its leader sees it.
#[derive(Debug)]
pub(super) struct Progress {
    /// The last entry that the member is known to have as the leader has it (`matchIndex` in the paper).
    pub(super) matched: u64,
    /// The next entry to send (`nextIndex`).
    pub(super) next: u64,
    pub(super) flow: Flow,
    /// The last entry of each message that was not answered yet.
    unanswered: VecDeque<u64>,
    /// The commit index that the member has confirmed.
    pub(super) known_commit: u64,
    /// Whether it has responded since the leader's last quorum check.
    pub(super) is_active: bool,
}

impl Progress {
    /// What is known at first: nothing. The next entry to send is a guess.
    pub(super) fn new(next: u64) -> Self {
        Progress {
            matched: 0,
            next,
            flow: Flow::Probe { is_waiting: false },
            unanswered: VecDeque::new(),
            known_commit: 0,
            is_active: false,
        }
    }

    /// Whether entries must wait for an answer.
    pub(super) fn is_blocked(&self, max_unanswered: usize) -> bool {
        match self.flow {
            Flow::Probe { is_waiting } => is_waiting,
            Flow::Stream => self.unanswered.len() >= max_unanswered,
            Flow::Snapshot { .. } => true,
        }
    }

    /// Notes that entries up to `last` were sent.
    pub(super) fn sent(&mut self, last: u64) {
        match &mut self.flow {
            Flow::Probe { is_waiting } => *is_waiting = true,
            Flow::Stream => {
                self.next = last + 1;
                self.unanswered.push_back(last);
            }
            Flow::Snapshot { .. } => {}
        }
    }

    /// The member has all entries up to `index`. Returns false if that was known.
    pub(super) fn accept(&mut self, index: u64) -> bool {
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        match self.flow {
            Flow::Stream => {
                self.next = self.next.max(index + 1);
                while self.unanswered.front().is_some_and(|last| *last <= index) {
                    self.unanswered.pop_front();
                }
            }
            Flow::Snapshot { index: awaited } if index < awaited => {}
            Flow::Probe { .. } | Flow::Snapshot { .. } => {
                self.next = index + 1;
                self.begin(Flow::Stream);
            }
        }
        true
    }

    /// The member lacks the entry `refused`, or has another one there. `hint` is the last entry on which the
    /// two may agree. Returns false if the rejection is stale.
    pub(super) fn refuse(&mut self, refused: u64, hint: u64) -> bool {
        if refused <= self.matched {
            return false;
        }
        match self.flow {
            Flow::Stream => self.probe(),
            Flow::Probe { .. } if self.next == refused + 1 => {
                self.next = refused.min(hint + 1).max(self.matched + 1);
                self.flow = Flow::Probe { is_waiting: false };
            }
            Flow::Probe { .. } | Flow::Snapshot { .. } => return false,
        }
        true
    }

    /// The member has answered a heartbeat, so what it did not answer before may be lost. One more message finds out.
    pub(super) fn unblock(&mut self, max_unanswered: usize) {
        if let Flow::Probe { is_waiting } = &mut self.flow {
            *is_waiting = false;
        }
        if self.unanswered.len() >= max_unanswered {
            self.unanswered.pop_front();
        }
    }

    /// A message did not arrive, so those after it are useless.
    pub(super) fn message_lost(&mut self) {
        if self.flow == Flow::Stream {
            self.probe();
        }
    }

    /// Sends one message at a time, starting after the last entry that the member is known to have.
    pub(super) fn probe(&mut self) {
        self.next = self.matched + 1;
        self.begin(Flow::Probe { is_waiting: false });
    }

    /// Sends a snapshot up to this entry.
    pub(super) fn send_snapshot(&mut self, index: u64) {
        self.begin(Flow::Snapshot { index });
    }

    /// Sending a snapshot has succeeded or failed. Further messages wait for a response.
    pub(super) fn snapshot_sent(&mut self, was_sent: bool) {
        let Flow::Snapshot { index } = self.flow else {
            return;
        };
        self.next = if was_sent {
            index.max(self.matched)
        } else {
            self.matched
        } + 1;
        self.begin(Flow::Probe { is_waiting: true });
    }

    fn begin(&mut self, flow: Flow) {
        self.flow = flow;
        self.unanswered.clear();
    }
}
