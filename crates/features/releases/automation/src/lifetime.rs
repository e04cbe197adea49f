//! Decides when a preview has expired. Pure.
//!
//! The wall clock alone is no proof: it may have been set ahead, or be that of a new leader. So leaders also count the
//! lifetime on their monotonic clocks, and store their count now and then. A new leader continues from the stored count.

use skep_releases::preview::Preview;

/// The count is stored so often during a lifetime. An election delays the expiry by at most one such period.
const COUNTS_PER_LIFETIME: u32 = 20;
const MIN_COUNT_SECONDS: u32 = 10;
const MAX_COUNT_SECONDS: u32 = 600;
const UNCOUNTED_GRACE_SECONDS: u32 = 24 * 3600;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Wait { seconds: i64 },
    StoreCount { counted_seconds: u32 },
    Remove { overdue_seconds: i64 },
}

/// `watched_seconds` is for how long this leader has seen the record unchanged, and `now` is its wall clock.
pub(crate) fn step(preview: &Preview, watched_seconds: u32, now: i64) -> Step {
    let Some(counted) = preview.counted_seconds else {
        // Only the wall clock knows its age, so it gets some time in which a wrong one can be corrected.
        let shown = u32::try_from((preview.expires - now).max(0)).unwrap_or(u32::MAX);
        let left = shown.max(UNCOUNTED_GRACE_SECONDS);
        let counted_seconds = preview.lifetime_seconds.saturating_sub(left);
        return Step::StoreCount { counted_seconds };
    };
    let left = preview.lifetime_seconds.saturating_sub(counted);
    if left > 0 {
        let period = preview.lifetime_seconds / COUNTS_PER_LIFETIME;
        let due = period.clamp(MIN_COUNT_SECONDS, MAX_COUNT_SECONDS).min(left);
        if watched_seconds < due {
            let seconds = (due - watched_seconds).into();
            return Step::Wait { seconds };
        }
        let counted_seconds = counted + watched_seconds.min(left);
        return Step::StoreCount { counted_seconds };
    }
    // Users were shown this time, so nothing is removed before it.
    if now < preview.expires {
        let seconds = preview.expires - now;
        return Step::Wait { seconds };
    }
    let overdue_seconds = now - preview.expires;
    Step::Remove { overdue_seconds }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WEEK: u32 = 7 * 24 * 3600;

    /// The real time after which a preview of a week is removed. The wall clock is `ahead` from its deployment on, and a
    /// new leader is elected every `term_seconds`.
    fn removed_after(ahead: i64, term_seconds: u32) -> u32 {
        let mut preview = Preview::default();
        preview.lifetime_seconds = WEEK;
        preview.expires = WEEK.into();
        preview.counted_seconds = Some(0);
        let mut watched = 0;
        for second in 0..2 * WEEK {
            if second.is_multiple_of(term_seconds) {
                watched = 0;
            }
            match step(&preview, watched, i64::from(second) + ahead) {
                Step::Wait { .. } => {}
                Step::StoreCount { counted_seconds } => {
                    preview.counted_seconds = Some(counted_seconds);
                    watched = 0;
                }
                Step::Remove { .. } => return second,
            }
            watched += 1;
        }
        panic!("it is never removed");
    }

    #[test]
    fn a_clock_that_is_ahead_does_not_shorten_a_preview() {
        for ahead in [0, 10 * i64::from(WEEK)] {
            assert_eq!(removed_after(ahead, u32::MAX), WEEK + 1);
        }
    }

    #[test]
    fn a_preview_without_a_count_keeps_its_time_but_at_least_a_day() {
        let mut preview = Preview::default();
        preview.lifetime_seconds = WEEK;
        preview.expires = WEEK.into();
        let day = WEEK / 7;
        for (now, counted_seconds) in [(2 * day, 2 * day), (10 * WEEK, 6 * day)] {
            let first = step(&preview, 0, now.into());
            assert_eq!(first, Step::StoreCount { counted_seconds });
        }
    }

    #[test]
    fn a_new_leader_continues_the_count() {
        let after = removed_after(10 * i64::from(WEEK), 100_000);
        assert!((WEEK..WEEK + 3600).contains(&after), "{after}");
    }

    #[test]
    fn a_preview_is_not_removed_before_the_time_that_was_shown() {
        assert_eq!(removed_after(-3600, u32::MAX), WEEK + 3600);
    }
}
