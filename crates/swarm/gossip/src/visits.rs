//! Pending visits to members: this member introduces itself, and both exchange their full state.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

/// Visits under way at once.
const MAX_AT_ONCE: usize = 8;
const MAX_WAITING: usize = 10_000;
/// Attempts before giving up on the member until it is discovered again.
const ATTEMPTS: u32 = 5;
const PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug)]
struct Visit {
    due: Instant,
    attempts: u32,
    is_under_way: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Visits(BTreeMap<SocketAddr, Visit>);

impl Visits {
    /// Plans a visit, unless there is one planned.
    pub fn plan(&mut self, now: Instant, address: SocketAddr) {
        if self.0.len() < MAX_WAITING {
            self.0.entry(address).or_insert(Visit {
                due: now,
                attempts: 0,
                is_under_way: false,
            });
        }
    }

    /// Members to visit now.
    pub fn start(&mut self, now: Instant) -> Vec<SocketAddr> {
        let busy = self.0.values().filter(|visit| visit.is_under_way).count();
        let due = self.0.iter_mut();
        let due = due.filter(|(_, visit)| !visit.is_under_way && visit.due <= now);
        let due = due.take(MAX_AT_ONCE.saturating_sub(busy));
        due.map(|(address, visit)| {
            visit.is_under_way = true;
            visit.attempts += 1;
            *address
        })
        .collect()
    }

    /// A visit has ended. One that failed is repeated.
    pub fn end(&mut self, now: Instant, address: SocketAddr, succeeded: bool) {
        let Some(visit) = self.0.get_mut(&address) else {
            return;
        };
        if succeeded || visit.attempts >= ATTEMPTS {
            self.0.remove(&address);
            return;
        }
        visit.is_under_way = false;
        visit.due = now + PAUSE * visit.attempts;
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn visits_are_few_at_once_and_repeated_for_a_while() {
        let mut visits = Visits::default();
        let mut now = Instant::now();
        for port in 1..=20 {
            visits.plan(now, ([192, 0, 2, 1], port).into());
            visits.plan(now, ([192, 0, 2, 1], port).into());
        }
        let first = visits.start(now);
        assert_eq!(first.len(), 8);
        assert_eq!(visits.start(now), []);
        visits.end(now, first[0], true);
        visits.end(now, first[1], false);
        assert_eq!(visits.start(now).len(), 2);
        let mut visits = Visits::default();
        visits.plan(now, first[0]);
        let mut count = 0;
        while !visits.is_empty() {
            now += Duration::from_secs(3);
            count += visits.start(now).len();
            visits.end(now, first[0], false);
        }
        assert_eq!(count, 5);
    }
}
