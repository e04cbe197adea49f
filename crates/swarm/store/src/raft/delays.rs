//! The longest recent delay of a member's disk, thread and network. Raft's timeouts grow with it.

use std::time::{Duration, Instant};

use skep_objects::raftpb::{Message, MessageType};

/// A timeout is this many times the longest recent delay.
const MARGIN: u32 = 3;
/// The longest election timeout, in multiples of the shortest. By default that is dockerd's 10 s.
const MAX_FACTOR: u32 = 10;
/// A delay counts for one to two such periods.
const PERIOD: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Delays {
    min_timeout: Duration,
    period_start: Instant,
    /// The longest delays of the previous and the current period.
    longest: [Duration; 2],
    /// Term and time of the last message between this member and its leader or followers.
    last_contact: Option<(u64, Instant)>,
    /// Term and time of the last request for votes, until the first response.
    vote_request: Option<(u64, Instant)>,
}

impl Delays {
    pub(super) fn new(min_timeout: Duration, now: Instant) -> Self {
        Self {
            min_timeout,
            period_start: now,
            longest: Default::default(),
            last_contact: None,
            vote_request: None,
        }
    }

    pub(super) fn note(&mut self, delay: Duration, now: Instant) {
        if now >= self.period_start + PERIOD {
            self.period_start = now;
            self.longest = [self.longest[1], Duration::ZERO];
        }
        // A longer one was an outage, which no timeout should hide.
        if delay <= self.max_timeout() {
            self.longest[1] = self.longest[1].max(delay);
        }
    }

    pub(super) fn note_sent(&mut self, message: &Message, now: Instant) {
        if message.r#type() == MessageType::Vote {
            self.vote_request = Some((message.term(), now));
        }
    }

    pub(super) fn note_received(&mut self, message: &Message, now: Instant) {
        use MessageType::{App, AppResp, Heartbeat, HeartbeatResp, VoteResp};
        let expected = if message.r#type() == VoteResp {
            self.vote_request.take()
        } else if matches!(message.r#type(), App | AppResp | Heartbeat | HeartbeatResp) {
            let idle_heartbeat = self.min_timeout / 3;
            let last = self.last_contact.replace((message.term(), now));
            last.map(|(term, at)| (term, at + idle_heartbeat))
        } else {
            None
        };
        if let Some((_, at)) = expected.filter(|(term, _)| *term == message.term()) {
            self.note(now.saturating_duration_since(at), now);
        }
    }

    pub(super) fn election_timeout(&self) -> Duration {
        self.with_margin()
            .clamp(self.min_timeout, self.max_timeout())
    }

    /// How long the disk may take before it counts as hanging.
    pub(super) fn disk_timeout(&self) -> Duration {
        self.with_margin().max(self.max_timeout())
    }

    fn with_margin(&self) -> Duration {
        self.longest[0].max(self.longest[1]) * MARGIN
    }

    fn max_timeout(&self) -> Duration {
        self.min_timeout * MAX_FACTOR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn timeouts_grow_with_a_delay_and_return_after_it() {
        // The delay, the election timeout and the disk timeout.
        for (delay, election, disk) in [(0, 1, 10), (2, 6, 10), (8, 10, 24), (60, 1, 10)] {
            let start = crate::metrics::now();
            let mut delays = Delays::new(SECOND, start);
            delays.note(delay * SECOND, start);
            delays.note(Duration::ZERO, start + PERIOD);
            assert_eq!(delays.election_timeout(), election * SECOND);
            assert_eq!(delays.disk_timeout(), disk * SECOND);
            delays.note(Duration::ZERO, start + 2 * PERIOD);
            assert_eq!(delays.election_timeout(), SECOND);
        }
    }

    #[test]
    fn a_late_vote_is_a_delay_and_a_change_of_leader_is_not() {
        let message = |kind: MessageType, term| Message {
            r#type: Some(kind.into()),
            term: Some(term),
            ..Message::default()
        };
        let start = crate::metrics::now();
        let mut delays = Delays::new(SECOND, start);
        delays.note_received(&message(MessageType::Heartbeat, 1), start);
        delays.note_received(&message(MessageType::Heartbeat, 2), start + 2 * SECOND);
        assert_eq!(delays.election_timeout(), SECOND);
        delays.note_sent(&message(MessageType::Vote, 3), start + 3 * SECOND);
        delays.note_received(&message(MessageType::VoteResp, 3), start + 5 * SECOND);
        assert_eq!(delays.election_timeout(), 6 * SECOND);
    }
}
