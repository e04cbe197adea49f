//! Rate-limits failed logins.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Failed logins from one address for one user before it is locked out.
const MAX_PER_USER: u32 = 5;
/// Failed logins from one address for all users together.
const MAX_PER_ADDRESS: u32 = 20;
/// How long a wrong password counts.
const LOCKOUT: Duration = Duration::from_secs(15 * 60);
/// Entries that are kept; more are an attack by many addresses, and the oldest go first.
const MAX_ENTRIES: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct FailedPasswords(Mutex<HashMap<(IpAddr, String), Count>>);

#[derive(Debug, Clone, Copy)]
struct Count {
    wrong: u32,
    last: Instant,
}

impl FailedPasswords {
    /// The remaining lockout of this address for this user.
    pub(crate) fn wait(&self, from: IpAddr, user: &str, now: Instant) -> Option<Duration> {
        let known = self.0.lock();
        let late = |name: &str, most: u32| {
            let count = known.get(&(from, name.to_owned()))?;
            let left = LOCKOUT.checked_sub(now.saturating_duration_since(count.last))?;
            (count.wrong >= most).then_some(left)
        };
        late(user, MAX_PER_USER).max(late("", MAX_PER_ADDRESS))
    }

    pub(crate) fn record_failure(&self, from: IpAddr, user: &str, now: Instant) {
        let mut known = self.0.lock();
        for name in [user, ""] {
            let count = known.entry((from, name.to_owned())).or_insert(Count {
                wrong: 0,
                last: now,
            });
            if now.saturating_duration_since(count.last) > LOCKOUT {
                count.wrong = 0;
            }
            count.wrong = count.wrong.saturating_add(1);
            count.last = now;
        }
        if known.len() > MAX_ENTRIES {
            let mut times: Vec<Instant> = known.values().map(|count| count.last).collect();
            let (_, middle, _) = times.select_nth_unstable(MAX_ENTRIES / 2);
            let middle = *middle;
            known.retain(|_, count| count.last > middle);
        }
    }

    /// Clears the failures after a successful login.
    pub(crate) fn forget(&self, from: IpAddr, user: &str) {
        let mut known = self.0.lock();
        known.remove(&(from, user.to_owned()));
        if let Some(count) = known.get_mut(&(from, String::new())) {
            count.wrong = count.wrong.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_failures_lock_an_address_out() {
        let (failures, now) = (FailedPasswords::default(), Instant::now());
        let one = IpAddr::from([192, 0, 2, 1]);
        let other = IpAddr::from([192, 0, 2, 2]);
        for _ in 0..MAX_PER_USER {
            assert_eq!(failures.wait(one, "ann", now), None);
            failures.record_failure(one, "ann", now);
        }
        assert_eq!(failures.wait(one, "ann", now), Some(LOCKOUT));
        assert_eq!(failures.wait(one, "bob", now), None);
        assert_eq!(failures.wait(other, "ann", now), None);
        assert_eq!(
            failures.wait(one, "ann", now + LOCKOUT + Duration::from_secs(1)),
            None
        );
        failures.forget(one, "ann");
        assert_eq!(failures.wait(one, "ann", now), None);
        for name in 0..MAX_PER_ADDRESS {
            failures.record_failure(one, &name.to_string(), now);
        }
        assert!(failures.wait(one, "eve", now).is_some());
    }

    #[test]
    fn memory_is_bounded_with_many_addresses() {
        let (failures, now) = (FailedPasswords::default(), Instant::now());
        for number in 0..12_000_u32 {
            let from = IpAddr::from(number.to_be_bytes());
            failures.record_failure(from, "ann", now + Duration::from_millis(number.into()));
        }
        assert!(failures.0.lock().len() <= MAX_ENTRIES);
    }
}
