//! The delay before a retry. The caller decides which errors to retry, and when to give up.

use std::time::Duration;

/// Grows with each failure, and starts again after a success.
#[derive(Clone, Debug)]
pub struct Backoff {
    growth: Growth,
    max: Duration,
    attempts: u32,
    current: Duration,
}

#[derive(Clone, Debug)]
enum Growth {
    Random { base: Duration },
    Linear { base: Duration, step: Duration },
    Exact { first: Duration },
}

impl Backoff {
    /// Its limit is below the 5 s that a new leader gives the remaining nodes once most have found it.
    pub fn session() -> Self {
        Self::doubling(Duration::from_millis(100), Duration::from_secs(3))
    }

    /// Doubles: `b ← min(base + 2 b, max)`. The delay is random in [0, b), which keeps many nodes from
    /// coming back at the same moment.
    pub fn doubling(base: Duration, max: Duration) -> Self {
        Self::new(Growth::Random { base }, max)
    }

    /// Grows in steps: `base`, `base + step`, `base + 2 step`, … up to `max`. The delay is not
    /// random.
    pub fn linear(base: Duration, step: Duration, max: Duration) -> Self {
        Self::new(Growth::Linear { base, step }, max)
    }

    /// Polling interval for something on this host that has no change notification: `first`, `2 first`,
    /// `4 first`, … up to `max`. No other client polls the same thing, so there is no jitter.
    pub fn polling(first: Duration, max: Duration) -> Self {
        Self::new(Growth::Exact { first }, max)
    }

    fn new(growth: Growth, max: Duration) -> Self {
        Self {
            growth,
            max,
            attempts: 0,
            current: Duration::ZERO,
        }
    }

    /// Records a failure. Returns the delay before the next try.
    pub fn next_delay(&mut self) -> Duration {
        let grown = match self.growth {
            Growth::Random { base } => base + 2 * self.current,
            Growth::Linear { base, step } => base + step.saturating_mul(self.attempts),
            Growth::Exact { first } => first.max(2 * self.current),
        };
        self.attempts = self.attempts.saturating_add(1);
        self.current = grown.min(self.max);
        match self.growth {
            Growth::Random { .. } => self.current.mul_f64(rand::random::<f64>()),
            Growth::Linear { .. } | Growth::Exact { .. } => self.current,
        }
    }

    /// Records a success.
    pub fn reset(&mut self) {
        self.attempts = 0;
        self.current = Duration::ZERO;
    }

    /// The number of failures since the last success.
    pub fn attempts(&self) -> u32 {
        self.attempts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_never_waits_longer_than_three_seconds() {
        let mut backoff = Backoff::session();
        for _ in 0..50 {
            assert!(backoff.next_delay() < Duration::from_secs(3));
        }
        assert_eq!(backoff.current, Duration::from_secs(3));
        backoff.reset();
        assert!(backoff.next_delay() <= Duration::from_millis(100));
    }

    #[test]
    fn linear_grows_by_its_step_up_to_its_end() {
        let s = Duration::from_secs;
        let mut backoff = Backoff::linear(s(5), s(5), s(12));
        assert_eq!([(); 3].map(|()| backoff.next_delay()), [s(5), s(10), s(12)]);
    }

    #[test]
    fn polling_doubles_up_to_its_end() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::polling(ms(2), ms(7));
        assert_eq!(
            [(); 3].map(|()| backoff.next_delay()),
            [ms(2), ms(4), ms(7)]
        );
    }
}
