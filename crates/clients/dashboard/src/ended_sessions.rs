//! The sessions that a user has logged out of. They are in the user's record, so every manager refuses their cookies.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// It bounds the record. One more logout also ends the sessions that are older than all of these.
const MAX_SESSIONS: usize = 32;

/// A session, ordered by its expiry.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct SessionId {
    /// Seconds since 1970.
    pub until: u64,
    /// Random. It tells apart two logins within a second.
    #[serde(default)]
    pub nonce: u32,
}

/// Nothing is dropped for its age, so a wrong clock revives no session.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndedSessions {
    sessions: BTreeSet<SessionId>,
    /// All that expire at this time or before have ended too.
    through: u64,
}

impl EndedSessions {
    pub(crate) fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    pub(crate) fn contains(&self, session: &SessionId) -> bool {
        session.until <= self.through || self.sessions.contains(session)
    }

    pub(crate) fn insert(&mut self, session: SessionId) {
        self.sessions.insert(session);
        if self.sessions.len() > MAX_SESSIONS
            && let Some(oldest) = self.sessions.pop_first()
        {
            self.through = self.through.max(oldest.until);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ended_session_stays_ended_however_many_follow() {
        let session = |until, nonce| SessionId { until, nonce };
        let mut ended = EndedSessions::default();
        for until in 1..=100 {
            ended.insert(session(until, 0));
            assert!(!ended.contains(&session(until, 1)));
        }
        assert!((1..=100).all(|until| ended.contains(&session(until, 0))));
        assert_eq!(ended.sessions.len(), MAX_SESSIONS);
    }
}
