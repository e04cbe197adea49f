//! The recent measurements of one service, and their comparison with a threshold. Pure.
//!
//! Time is counted in reading periods since the leader's election.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::Duration;

use skep_objects::thresholds::{Metric, Threshold};

use crate::messages::{READING_PERIOD, RecentTraffic};

/// Fewer errors in a threshold's period are no problem, whatever their share is.
const MIN_ERRORS: f64 = 10.0;

/// What all nodes have reported in one reading period.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Sample {
    /// The highest of any task, in per cent of what it may use.
    pub cpu: Option<f64>,
    pub memory: Option<f64>,
    pub traffic: RecentTraffic,
}

/// The oldest first.
#[derive(Debug, Default)]
pub(crate) struct Samples(VecDeque<(u64, Sample)>);

impl Samples {
    /// Adds a node's part, and drops what is older than `kept`.
    pub fn add(&mut self, now: u64, part: Sample, kept: Duration) {
        match self.0.back_mut().filter(|(time, _)| *time == now) {
            Some((_, sample)) => {
                sample.cpu = sample.cpu.into_iter().chain(part.cpu).reduce(f64::max);
                sample.memory = sample
                    .memory
                    .into_iter()
                    .chain(part.memory)
                    .reduce(f64::max);
                sample.traffic += part.traffic;
            }
            None => self.0.push_back((now, part)),
        }
        while self
            .0
            .front()
            .is_some_and(|(time, _)| time + periods(kept) <= now)
        {
            self.0.pop_front();
        }
    }

    pub fn traffic(&self, now: u64, length: Duration) -> RecentTraffic {
        self.traffic_in(&((now + 1).saturating_sub(periods(length))..=now))
    }

    /// The mean over the threshold's period, if it is above the limit in each third of that. So a spike is no problem.
    pub fn excess(&self, now: u64, metric: Metric, threshold: Threshold) -> Option<f64> {
        let length = periods(threshold.period);
        let first = (now + 1).checked_sub(length)?;
        let third =
            |number: u64| first + length * number / 3..=first + length * (number + 1) / 3 - 1;
        let is_lasting =
            (0..3).all(|number| self.mean(metric, &third(number)) > Some(threshold.limit));
        let is_enough =
            metric != Metric::Errors || self.traffic_in(&(first..=now)).errors >= MIN_ERRORS;
        self.mean(metric, &(first..=now))
            .filter(|_| is_lasting && is_enough)
    }

    fn mean(&self, metric: Metric, times: &RangeInclusive<u64>) -> Option<f64> {
        let (mut sum, mut count) = (0.0, 0.0);
        for sample in self.within(times) {
            let (value, weight) = match metric {
                Metric::Cpu => sample.cpu.map_or((0.0, 0.0), |percent| (percent, 1.0)),
                Metric::Memory => sample.memory.map_or((0.0, 0.0), |percent| (percent, 1.0)),
                Metric::Errors => (100.0 * sample.traffic.errors, sample.traffic.requests),
                Metric::Latency => (sample.traffic.wait_seconds, sample.traffic.requests),
            };
            sum += value;
            count += weight;
        }
        (count > 0.0).then(|| sum / count)
    }

    fn traffic_in(&self, times: &RangeInclusive<u64>) -> RecentTraffic {
        let mut sum = RecentTraffic::default();
        self.within(times).for_each(|sample| sum += sample.traffic);
        sum
    }

    fn within(&self, times: &RangeInclusive<u64>) -> impl Iterator<Item = &Sample> {
        self.0
            .iter()
            .filter(|(time, _)| times.contains(time))
            .map(|(_, sample)| sample)
    }
}

pub(crate) fn periods(length: Duration) -> u64 {
    length.as_secs() / READING_PERIOD.as_secs()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `values` are per cent of memory, and errors among `requests`, of one half minute each.
    fn excess(metric: Metric, label: &str, requests: f64, values: &[u8]) -> Option<f64> {
        let threshold = metric.parse(label).unwrap().unwrap();
        let mut samples = Samples::default();
        for (now, value) in (0..).zip(values) {
            let value = f64::from(*value);
            let traffic = RecentTraffic {
                requests,
                errors: value,
                wait_seconds: value,
            };
            samples.add(
                now,
                Sample {
                    cpu: None,
                    memory: Some(value),
                    traffic,
                },
                threshold.period,
            );
            // Another node, with an idle task.
            samples.add(
                now,
                Sample {
                    memory: Some(1.0),
                    ..Sample::default()
                },
                threshold.period,
            );
        }
        samples.excess(values.len() as u64 - 1, metric, threshold)
    }

    #[test]
    fn only_a_lasting_excess_of_the_largest_task_is_a_problem() {
        let memory = |values: &[u8]| excess(Metric::Memory, "90%/3m", 0.0, values);
        assert_eq!(memory(&[10, 95, 95, 89, 99, 96, 96]), Some(95.0));
        assert_eq!(memory(&[95, 95, 95, 95, 95]), None);
        assert_eq!(memory(&[95, 95, 95, 95, 95, 95, 20]), None);
        assert_eq!(excess(Metric::Cpu, "90%/3m", 0.0, &[95; 9]), None);
    }

    #[test]
    fn errors_count_by_their_share_unless_they_are_a_burst_or_few() {
        let errors = |requests, values: &[u8]| {
            excess(
                Metric::Errors,
                Metric::Errors.default_value(),
                requests,
                values,
            )
        };
        assert_eq!(errors(100.0, &[20; 6]), Some(20.0));
        assert_eq!(errors(100.0, &[0, 100, 100, 0, 0, 0]), None);
        assert_eq!(errors(100.0, &[9; 6]), None);
        assert_eq!(errors(1.0, &[1; 6]), None);
    }

    #[test]
    fn latency_is_the_mean_of_all_requests() {
        assert_eq!(
            excess(Metric::Latency, "500ms/4m", 10.0, &[6; 8]),
            Some(0.6)
        );
        assert_eq!(excess(Metric::Latency, "500ms/4m", 20.0, &[6; 8]), None);
    }
}
