//! The scales that a service needed lately.

use std::collections::VecDeque;
use std::time::Duration;

use crate::clock::MonotonicTime;

/// What the autoscaler remembers about a service between two checks.
#[derive(Debug, Default)]
pub(super) struct ScalingHistory {
    pub(super) next: MonotonicTime,
    /// When this leader last changed the scale.
    pub(super) changed: Option<MonotonicTime>,
    /// Recent numbers of tasks that the load needed, while that was fewer than there are. The
    /// numbers fall from front to back: a smaller number before a larger one can never be the
    /// maximum of a later period.
    lower: VecDeque<(MonotonicTime, u64)>,
    /// Since when the load has needed fewer tasks.
    lower_since: Option<MonotonicTime>,
}

impl ScalingHistory {
    pub(super) fn forget_lower(&mut self) {
        self.lower.clear();
        self.lower_since = None;
    }

    /// The highest number of tasks that the load needed during the last cooldown. None if it needed
    /// fewer than there are for a shorter time.
    pub(super) fn peak_in(
        &mut self,
        cooldown: Duration,
        wanted: u64,
        now: MonotonicTime,
    ) -> Option<u64> {
        let begun = *self.lower_since.get_or_insert(now);
        while self.lower.back().is_some_and(|(_, known)| *known <= wanted) {
            self.lower.pop_back();
        }
        self.lower.push_back((now, wanted));
        let since = now.checked_sub(cooldown)?;
        while self.lower.front().is_some_and(|(at, _)| *at < since) {
            self.lower.pop_front();
        }
        let (_, most) = self.lower.front()?;
        (begun <= since).then_some(*most)
    }
}
