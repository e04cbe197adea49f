//! A circuit breaker with Traefik's expressions. It refuses all requests for a while after the responses of the last ten
//! seconds have met its condition, and then admits a growing share.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::table::BreakerOptions;

const WINDOW: Duration = Duration::from_secs(10);
const BUCKET: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct CircuitBreaker {
    options: BreakerOptions,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// It opens if all comparisons of any group hold.
    groups: Vec<Vec<Comparison>>,
    checked_at: Option<Instant>,
    opened_at: Option<Instant>,
    /// While recovering, a request is admitted each time this reaches 1.
    credit: f64,
}

/// Compares the ratio of two counts of responses with a number.
#[derive(Debug)]
struct Comparison {
    metric: Metric,
    holds: fn(&f64, &f64) -> bool,
    threshold: f64,
    /// The start of each bucket, with its numerator and denominator.
    buckets: VecDeque<(Instant, f64, f64)>,
}

#[derive(Debug)]
enum Metric {
    NetworkErrors,
    Statuses(Range<f64>, Range<f64>),
    SlowerThanMs(f64),
}

impl CircuitBreaker {
    /// None: the expression is not supported.
    pub fn new(options: &BreakerOptions) -> Option<Self> {
        let text: String = options.expression.split_whitespace().collect();
        let group = |text: &str| text.split("&&").map(Comparison::parse).collect();
        let groups = text.split("||").map(group).collect::<Option<_>>()?;
        Some(Self {
            options: options.clone(),
            state: Mutex::new(State {
                groups,
                ..State::default()
            }),
        })
    }

    pub fn admits(&self, now: Instant) -> bool {
        let mut state = self.state.lock();
        if self.is_open(&state, now) {
            return false;
        }
        let Some(opened_at) = state.opened_at else {
            return true;
        };
        let recovering =
            (now - opened_at).saturating_sub(Duration::from_millis(self.options.fallback_ms));
        let recovery = Duration::from_millis(self.options.recovery_ms);
        if recovering >= recovery {
            state.opened_at = None;
            return true;
        }
        state.credit = state.credit.fract() + recovering.div_duration_f64(recovery) / 2.0;
        state.credit >= 1.0
    }

    /// Counts the response to a request that was admitted.
    pub fn record(&self, status: u16, admitted_at: Instant, now: Instant) {
        let mut state = self.state.lock();
        if self.is_open(&state, now) {
            return;
        }
        for comparison in state.groups.iter_mut().flatten() {
            comparison.count(status, now - admitted_at, now);
        }
        if state
            .checked_at
            .is_some_and(|at| now - at < Duration::from_millis(self.options.check_ms))
        {
            return;
        }
        state.checked_at = Some(now);
        if state
            .groups
            .iter()
            .any(|it| it.iter().all(Comparison::is_met))
        {
            (state.opened_at, state.credit) = (Some(now), 0.0);
            state
                .groups
                .iter_mut()
                .flatten()
                .for_each(|it| it.buckets.clear());
        }
    }

    fn is_open(&self, state: &State, now: Instant) -> bool {
        state
            .opened_at
            .is_some_and(|at| now - at < Duration::from_millis(self.options.fallback_ms))
    }
}

impl Comparison {
    /// `ResponseCodeRatio(500,600,0,600)>0.25`
    fn parse(text: &str) -> Option<Self> {
        let text = text
            .strip_prefix('(')
            .and_then(|it| it.strip_suffix(')'))
            .unwrap_or(text);
        let (function, rest) = text.split_once('(')?;
        let (arguments, rest) = rest.split_once(')')?;
        let arguments: Vec<f64> = arguments
            .split_terminator(',')
            .map(|it| it.parse().ok())
            .collect::<Option<_>>()?;
        let (operator, number) = rest.split_at(rest.find(|it| !"<>=!".contains(it))?);
        let holds = match operator {
            ">" => f64::gt,
            ">=" => f64::ge,
            "<" => f64::lt,
            "<=" => f64::le,
            "==" => f64::eq,
            "!=" => f64::ne,
            _ => return None,
        };
        // Traefik wants a decimal point in a ratio, and none in milliseconds.
        let (is_ratio, number) = (number.contains('.'), number.parse().ok()?);
        let (metric, threshold) = match (function, &arguments[..], is_ratio) {
            ("NetworkErrorRatio", [], true) => (Metric::NetworkErrors, number),
            ("ResponseCodeRatio", &[from, to, all_from, all_to], true) => {
                (Metric::Statuses(from..to, all_from..all_to), number)
            }
            ("LatencyAtQuantileMS", [percent], false)
                if operator.starts_with(['<', '>']) && text.contains('.') =>
            {
                (Metric::SlowerThanMs(number), 1.0 - percent / 100.0)
            }
            _ => return None,
        };
        Some(Self {
            metric,
            holds,
            threshold,
            buckets: VecDeque::new(),
        })
    }

    fn count(&mut self, status: u16, latency: Duration, now: Instant) {
        let (is_part, is_counted) = match &self.metric {
            Metric::NetworkErrors => ([502, 504].contains(&status), true),
            Metric::Statuses(part, all) => (
                part.contains(&f64::from(status)),
                all.contains(&f64::from(status)),
            ),
            Metric::SlowerThanMs(limit) => (latency.as_secs_f64() * 1_000.0 > *limit, true),
        };
        let (part, all) = (f64::from(is_part), f64::from(is_counted));
        self.buckets.retain(|it| now - it.0 < WINDOW);
        match self.buckets.back_mut().filter(|it| now - it.0 < BUCKET) {
            Some(last) => *last = (last.0, last.1 + part, last.2 + all),
            None => self.buckets.push_back((now, part, all)),
        }
    }

    fn is_met(&self) -> bool {
        let (part, all) = self
            .buckets
            .iter()
            .fold((0.0, 0.0), |sum, it| (sum.0 + it.1, sum.1 + it.2));
        (self.holds)(&if all > 0.0 { part / all } else { 0.0 }, &self.threshold)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn breaker(expression: &str) -> Option<CircuitBreaker> {
        CircuitBreaker::new(&BreakerOptions {
            expression: expression.to_owned(),
            check_ms: 0,
            fallback_ms: 10_000,
            recovery_ms: 10_000,
            status: 503,
        })
    }

    #[test]
    fn it_opens_when_its_condition_holds_and_recovers_gradually() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        for expression in [
            "NetworkErrorRatio() > 0.5",
            "LatencyAtQuantileMS(50.0) > 100",
            "NetworkErrorRatio() > 0.9 || (ResponseCodeRatio(500, 600, 0, 600) >= 0.6) && NetworkErrorRatio() != 0.0",
        ] {
            let breaker = breaker(expression).unwrap();
            // The first has left the window when the errors come.
            for (status, from, to) in [(200, 0, 0), (200, 19, 19), (502, 19, 20), (502, 19, 20)] {
                assert!(breaker.admits(at(to)), "{expression}");
                breaker.record(status, at(from), at(to));
            }
            let admitted =
                [29, 35, 40].map(|it| (0..100).filter(|_| breaker.admits(at(it))).count());
            assert_eq!(admitted, [0, 25, 100], "{expression}");
        }
        for wrong in [
            "",
            "NetworkErrorRatio() > 1",
            "Errors() > 0.5",
            "NetworkErrorRatio() >",
        ] {
            assert!(breaker(wrong).is_none(), "{wrong}");
        }
    }
}
