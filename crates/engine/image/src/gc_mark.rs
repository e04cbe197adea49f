//! Which images may be garbage collected, and when. An image without a mark is the user's, and stays.

use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// Covers a deployment that is not yet submitted, and a stack that is removed and deployed again while its registry is down.
const GRACE_PERIOD: Duration = Duration::from_secs(24 * 3600);

/// How far an image has come on its way to tasks. It never goes backwards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum GcState {
    /// Built here under a tag, perhaps not for tasks.
    Built,
    /// Built or fetched for a deployment that the leader may not know yet.
    Requested,
    /// The leader has needed it.
    Deployed,
    /// Built again after it had lost its tag. That the leader needs it does not prove that the new deployment was submitted.
    Rebuilt,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct GcMark {
    pub state: GcState,
    #[serde(skip)]
    pub unneeded_since: Option<Instant>,
}

impl GcMark {
    pub fn new(state: GcState) -> Self {
        Self {
            state,
            unneeded_since: None,
        }
    }

    pub fn advance(&mut self, state: GcState) {
        *self = Self::new(self.state.max(state));
    }

    /// Notes that nothing needs the image. Returns whether it is to be removed.
    pub fn note_unneeded(&mut self, is_replaced: bool, now: Instant) -> bool {
        let since = *self.unneeded_since.get_or_insert(now);
        let has_expired = now.duration_since(since) >= GRACE_PERIOD;
        match self.state {
            GcState::Built => false,
            GcState::Requested | GcState::Rebuilt => has_expired,
            GcState::Deployed => has_expired || is_replaced,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_image_that_was_deployed_and_replaced_has_no_grace_period() {
        let now = Instant::now();
        for (state, is_replaced, expected) in [
            (GcState::Built, true, [false, false]),
            (GcState::Requested, true, [false, true]),
            (GcState::Deployed, false, [false, true]),
            (GcState::Deployed, true, [true, true]),
            (GcState::Rebuilt, true, [false, true]),
        ] {
            let mut mark = GcMark::new(state);
            let found = [now, now + GRACE_PERIOD].map(|at| mark.note_unneeded(is_replaced, at));
            assert_eq!(found, expected, "{state:?}");
            mark.advance(GcState::Deployed);
            assert!(!mark.note_unneeded(false, now + GRACE_PERIOD), "{state:?}");
        }
    }
}
