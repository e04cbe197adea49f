//! Decides whether a canary has clearly more errors than the old tasks.

use skep_manager::support::CanaryState;
use skep_objects::problems::list;
use skep_proxy::TaskTraffic;

use super::counters::Period;

/// The highest chance with which a version that is as good as the old one fails.
const FALSE_ALARM_CHANCE: f64 = 0.01;
const MIN_ERRORS: u64 = 5;
/// With much traffic, a smaller difference of the error rates can be certain, and still does not break a site.
const MIN_RATE_DIFFERENCE: f64 = 0.01;
/// With fewer requests on either side, a pass says too little about the new version.
const ENOUGH_REQUESTS: u64 = 20;
/// A canary fails if so many periods in a row could not be read.
const MAX_PERIODS: u32 = 3;

/// The verdict after the period with this number, or `None` if another is needed. A part of the traffic can prove that a
/// canary is worse, but not that it is good.
pub(super) fn after(period: &Period, number: u32) -> Option<CanaryState> {
    let verdict = of(period.new, period.old);
    if period.unread.is_empty() || matches!(verdict, CanaryState::Failed(_)) {
        return Some(verdict);
    }
    let nodes = list(period.unread.iter().map(String::as_str));
    let reason = format!("its requests could not be read from the reverse proxy on {nodes}");
    (number >= MAX_PERIODS).then_some(CanaryState::Failed(reason))
}

fn of(new: TaskTraffic, old: TaskTraffic) -> CanaryState {
    let counts = format!(
        "{} of its {} requests failed, and {} of {} to the old tasks",
        new.errors, new.requests, old.errors, old.requests
    );
    if is_clearly_worse(new, old) {
        CanaryState::Failed(counts)
    } else if is_clearly_worse(with_waiting(new), with_waiting(old)) {
        CanaryState::Failed(format!(
            "{} of its requests have no response yet, and {} to the old tasks",
            new.waiting, old.waiting
        ))
    } else if new.requests.min(old.requests) < ENOUGH_REQUESTS {
        CanaryState::Passed(format!(
            "too little traffic to compare, so the health check has decided ({counts})"
        ))
    } else {
        CanaryState::Passed(format!("passed ({counts})"))
    }
}

/// A version that hangs has no errors until its clients give up.
fn with_waiting(traffic: TaskTraffic) -> TaskTraffic {
    TaskTraffic {
        requests: traffic.requests + traffic.waiting,
        errors: traffic.errors + traffic.waiting,
        waiting: 0,
    }
}

/// If both versions are equally good, each error is the canary's with the chance of its share of the requests. The Chernoff
/// bound limits the chance that it gets as many errors as it has.
#[allow(clippy::cast_precision_loss)] // Counts of requests are far below 2^52.
fn is_clearly_worse(new: TaskTraffic, old: TaskTraffic) -> bool {
    if new.errors < MIN_ERRORS {
        return false;
    }
    let rate = |traffic: TaskTraffic| traffic.errors as f64 / traffic.requests as f64;
    // Without enough to compare it with, a canary must at least answer most of its requests.
    if old.requests < ENOUGH_REQUESTS && rate(new) > 0.5 {
        return true;
    }
    if old.requests == 0 || rate(new) - rate(old) < MIN_RATE_DIFFERENCE {
        return false;
    }
    let all_errors = (new.errors + old.errors) as f64;
    let all_requests = (new.requests + old.requests) as f64;
    let surprise = |traffic: TaskTraffic| {
        let expected = all_errors * traffic.requests as f64 / all_requests;
        let errors = traffic.errors as f64;
        if traffic.errors == 0 {
            0.0
        } else {
            errors * (errors / expected).ln()
        }
    };
    (-surprise(new) - surprise(old)).exp() < FALSE_ALARM_CHANCE
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const RUNS: usize = 1000;

    /// How many of the runs fail, with 200 requests to the canary and to each old task.
    fn failures(new_rate: f64, old_rate: f64, old_tasks: u64) -> usize {
        let mut random = StdRng::seed_from_u64(old_tasks);
        let mut traffic = |requests: u64, rate: f64| TaskTraffic {
            requests,
            errors: (0..requests)
                .map(|_| u64::from(random.random_bool(rate)))
                .sum(),
            waiting: 0,
        };
        let verdicts =
            (0..RUNS).map(|_| of(traffic(200, new_rate), traffic(200 * old_tasks, old_rate)));
        verdicts
            .filter(|verdict| matches!(verdict, CanaryState::Failed(_)))
            .count()
    }

    #[test]
    fn equal_versions_fail_in_under_one_per_cent_of_the_runs() {
        for old_tasks in [1, 3] {
            for rate in [0.0, 0.01, 0.05, 0.2, 0.5, 1.0] {
                let failed = failures(rate, rate, old_tasks);
                assert!(failed < RUNS / 100, "{failed} at {rate} beside {old_tasks}");
            }
        }
    }

    #[test]
    fn a_fifth_of_errors_against_a_hundredth_is_caught_in_99_per_cent() {
        for old_tasks in [1, 3, 9] {
            for old_rate in [0.0, 0.01] {
                let failed = failures(0.2, old_rate, old_tasks);
                assert!(failed >= RUNS * 99 / 100, "{failed} beside {old_tasks}");
            }
        }
    }

    #[test]
    fn a_canary_whose_traffic_was_not_read_never_passes() {
        let mut period = Period::default();
        assert!(matches!(after(&period, 1), Some(CanaryState::Passed(_))));
        period.unread.insert("busy".to_owned());
        assert_eq!(after(&period, 1), None);
        let last = after(&period, MAX_PERIODS);
        assert!(matches!(last, Some(CanaryState::Failed(reason)) if reason.ends_with("on busy")));
        period.new.requests = 50;
        period.new.errors = 50;
        assert!(matches!(after(&period, 1), Some(CanaryState::Failed(_))));
    }

    #[test]
    fn little_traffic_passes_with_a_note_unless_it_is_proof_enough() {
        let traffic = |errors, requests| TaskTraffic {
            requests,
            errors,
            waiting: 0,
        };
        let waiting = |waiting, requests| TaskTraffic {
            requests,
            errors: 0,
            waiting,
        };
        for (new, old, expected) in [
            (traffic(0, 0), traffic(0, 0), "Passed(\"too little"),
            (traffic(3, 3), traffic(0, 9), "Passed(\"too little"),
            (traffic(9, 90), traffic(0, 0), "Passed(\"too little"),
            (traffic(90, 90), traffic(0, 0), "Failed("),
            (traffic(80, 80), traffic(16, 16), "Failed("),
            (
                waiting(26, 0),
                waiting(0, 52),
                "Failed(\"26 of its requests have no",
            ),
            // Long polling.
            (waiting(26, 100), waiting(50, 200), "Passed(\"passed"),
            (traffic(8, 8), traffic(0, 8), "Failed("),
            (
                traffic(900, 100_000),
                traffic(0, 100_000),
                "Passed(\"passed",
            ),
            (traffic(0, 200), traffic(200, 200), "Passed(\"passed"),
        ] {
            let verdict = format!("{:?}", of(new, old));
            assert!(verdict.starts_with(expected), "{verdict}");
        }
    }
}
