//! Per-client rate limiting.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};
use std::time::{Duration, Instant};

use http::request::Parts;
use parking_lot::Mutex;

use crate::context::{RequestContext, addresses};
use crate::table::RateKey;

/// Clients that are tracked. Beyond that, idle ones are forgotten.
const MAX_CLIENTS: usize = 65_536;

#[derive(Debug)]
pub struct RateLimiter {
    /// The time that one request costs.
    cost: Duration,
    /// The burst: how far ahead of its rate a client may be.
    ahead: Duration,
    /// When the client will have paid for all its requests, by the hash of its key.
    paid: Mutex<HashMap<u64, Instant>>,
}

impl RateLimiter {
    pub fn new(average: u64, period_ms: u64, burst: u64) -> Self {
        let period = Duration::from_millis(period_ms.max(1));
        // No average: no limit.
        let cost = period
            .checked_div(u32::try_from(average).unwrap_or(u32::MAX))
            .unwrap_or_default();
        let more = u32::try_from(burst.max(1) - 1).unwrap_or(u32::MAX);
        Self {
            cost,
            ahead: cost.saturating_mul(more),
            paid: Mutex::default(),
        }
    }

    /// Counts a request; the time to wait if it is one too many.
    pub fn take(&self, key: &RateKey, parts: &Parts, context: &RequestContext) -> Option<Duration> {
        let now = Instant::now();
        match key {
            RateKey::Client => self.take_at(context.client, now),
            RateKey::Depth(depth) => self.take_at(context.client_at(parts, *depth), now),
            RateKey::Except(ranges) => {
                let mut clients = addresses(&parts.headers).rev().flatten();
                self.take_at(
                    clients.find(|it| !ranges.iter().any(|range| range.contains(it))),
                    now,
                )
            }
            RateKey::Header(name) => self.take_at(parts.headers.get(name), now),
            RateKey::Host => self.take_at(&context.host, now),
        }
    }

    fn take_at(&self, client: impl Hash, now: Instant) -> Option<Duration> {
        if self.cost.is_zero() {
            return None;
        }
        let mut paid = self.paid.lock();
        if paid.len() >= MAX_CLIENTS {
            paid.retain(|_, paid| *paid > now);
            if paid.len() >= MAX_CLIENTS {
                paid.clear();
            }
        }
        let client = paid.hasher().hash_one(client);
        let due = paid.entry(client).or_insert(now);
        let start = (*due).max(now);
        let early = start.duration_since(now).saturating_sub(self.ahead);
        if !early.is_zero() {
            return Some(early);
        }
        *due = start + self.cost;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_may_send_a_burst_and_then_the_average() {
        let limiter = RateLimiter::new(2, 1_000, 3);
        let client = |host: u8| [192, 0, 2, host];
        let start = Instant::now();
        let at = |host: u8, millis: u64| {
            limiter
                .take_at(client(host), start + Duration::from_millis(millis))
                .is_none()
        };
        assert_eq!(
            [at(1, 0), at(1, 0), at(1, 0), at(1, 0)],
            [true, true, true, false]
        );
        assert!(at(2, 0));
        assert_eq!([at(1, 500), at(1, 500)], [true, false]);
        assert!(
            RateLimiter::new(0, 1_000, 1)
                .take_at(client(1), start)
                .is_none()
        );
    }
}
