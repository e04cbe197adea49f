//! Readings over time: the last hour, day and month, in steps that are the same on all nodes.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// The names of [`Reading::values`].
const COLUMNS: [&str; 10] = [
    "cpu", "memory", "disk", "received", "sent", "read", "written", "requests", "errors", "wait",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Span {
    Hour,
    Day,
    Month,
}

/// What was used in half a minute. Thousands of them are kept, and a graph needs no more digits.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub(super) struct Reading {
    /// Per cent of one processor.
    pub cpu: f32,
    pub memory: f32,
    /// The bytes in use on the file system of the data root. Only for a host.
    pub disk: f32,
    /// Bytes a second.
    pub received: f32,
    pub sent: f32,
    pub read: f32,
    pub written: f32,
    /// At this node's reverse proxy, each second: requests, those answered with 5xx, and the seconds until their responses began.
    pub requests: f32,
    pub errors: f32,
    pub wait: f32,
}

/// The start of a step in milliseconds since 1970, the number of its readings, and their sums. It is stored in this form.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
struct Step(u64, u16, [f32; COLUMNS.len()]);

/// The steps of one thing for each [`Span`], the newest last.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Series([VecDeque<Step>; 3]);

impl Span {
    pub(super) const ALL: [Self; 3] = [Self::Hour, Self::Day, Self::Month];

    fn step_ms(self) -> u64 {
        match self {
            Self::Hour => MINUTE_MS / 2,
            Self::Day => 15 * MINUTE_MS,
            Self::Month => 2 * HOUR_MS,
        }
    }

    fn length_ms(self) -> u64 {
        match self {
            Self::Hour => HOUR_MS,
            Self::Day => 24 * HOUR_MS,
            Self::Month => 30 * 24 * HOUR_MS,
        }
    }
}

impl Reading {
    fn values(self) -> [f32; COLUMNS.len()] {
        let Self {
            cpu,
            memory,
            disk,
            received,
            sent,
            read,
            written,
            requests,
            errors,
            wait,
        } = self;
        [
            cpu, memory, disk, received, sent, read, written, requests, errors, wait,
        ]
    }

    /// Adds what a container used at the same time.
    pub fn add_usage(&mut self, other: &Self) {
        self.cpu += other.cpu;
        self.memory += other.memory;
        self.received += other.received;
        self.sent += other.sent;
        self.read += other.read;
        self.written += other.written;
    }
}

impl Series {
    /// A step goes only to make room for a new one, so a wrong clock costs no more steps than it has lasted.
    pub fn add(&mut self, at: u64, reading: Reading, spans: &[Span]) {
        for span in spans {
            let steps = &mut self.0[*span as usize];
            let start = at / span.step_ms() * span.step_ms();
            match steps.binary_search_by_key(&start, |step| step.0) {
                Ok(index) => {
                    let Step(_, count, sums) = &mut steps[index];
                    *count = count.saturating_add(1);
                    sums.iter_mut()
                        .zip(reading.values())
                        .for_each(|(sum, value)| *sum += value);
                }
                Err(index) => steps.insert(index, Step(start, 1, reading.values())),
            }
            if steps.len() as u64 > span.length_ms() / span.step_ms() {
                let distance = |step: Option<&Step>| step.map(|step| step.0.abs_diff(start));
                if distance(steps.back()) > distance(steps.front()) {
                    steps.pop_back();
                } else {
                    steps.pop_front();
                }
            }
        }
    }

    pub fn sum(all: &[&Self]) -> Self {
        Self(Span::ALL.map(|span| {
            let mut steps = BTreeMap::<u64, Step>::new();
            for Step(start, count, values) in all.iter().flat_map(|series| &series.0[span as usize])
            {
                let Step(_, most, sums) =
                    steps
                        .entry(*start)
                        .or_insert(Step(*start, 0, Default::default()));
                *most = (*most).max(*count);
                sums.iter_mut()
                    .zip(values)
                    .for_each(|(sum, value)| *sum += value);
            }
            steps.into_values().collect()
        }))
    }

    /// Keeps only the steps within the times that `whole` has.
    pub fn trim_to(&mut self, whole: &Self) {
        for (steps, all) in self.0.iter_mut().zip(&whole.0) {
            if let Some((first, last)) = all.front().zip(all.back()) {
                steps.retain(|step| (first.0..=last.0).contains(&step.0));
            }
        }
    }

    /// The steps of the spans that end at `now`.
    pub fn shown_at(&self, now: u64) -> Self {
        Self(Span::ALL.map(|span| {
            let steps = self.0[span as usize].iter().copied();
            let is_shown = |step: &Step| step.0 <= now && now < step.0 + span.length_ms();
            steps.filter(is_shown).collect()
        }))
    }

    /// When its newest step began. `None` if it has none.
    pub fn last_at(&self) -> Option<u64> {
        self.0
            .iter()
            .filter_map(|steps| Some(steps.back()?.0))
            .max()
    }

    /// A column of means for each metric. They are taken over the readings of `whole`, so a service counts as zero while it
    /// has no task here, and the nodes' columns can be added up.
    pub fn columns(&self, span: Span, whole: &Self) -> Value {
        let (steps, all) = (&self.0[span as usize], &whole.0[span as usize]);
        let readings = |Step(start, own, _): &Step| {
            let found = all.binary_search_by_key(start, |step| step.0);
            f64::from(found.map_or(*own, |index| all[index].1.max(*own)))
        };
        let mut columns = Map::new();
        columns.insert("at".to_owned(), steps.iter().map(|step| step.0).collect());
        for (index, name) in COLUMNS.into_iter().enumerate() {
            let means = steps
                .iter()
                .map(|step| f64::from(step.2[index]) / readings(step));
            let shown = means.map(|mean| match name {
                "cpu" => json!((mean * 100.0).round() / 100.0),
                "requests" | "errors" | "wait" => json!(mean),
                _ => json!(whole_bytes(mean)),
            });
            columns.insert(name.to_owned(), shown.collect());
        }
        columns.into()
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // It is a mean of whole numbers from zero.
fn whole_bytes(mean: f64) -> u64 {
    mean.round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn memory(memory: f32) -> Reading {
        Reading {
            memory,
            ..Reading::default()
        }
    }

    #[test]
    fn forty_days_of_readings_leave_an_hour_a_day_and_a_month() {
        let mut series = Series::default();
        for number in 0..40 * 2880 {
            series.add(number * 30_000, memory(7.0), &Span::ALL);
        }
        for (span, steps) in Span::ALL.into_iter().zip([120, 96, 360]) {
            assert_eq!(
                series.columns(span, &series)["memory"],
                json!(vec![7; steps])
            );
        }
    }

    #[test]
    fn a_service_that_ran_for_half_a_step_counts_half() {
        let (mut host, mut service) = (Series::default(), Series::default());
        for number in 0..30 {
            host.add(number * 30_000, memory(100.0), &Span::ALL);
            if number >= 15 {
                service.add(number * 30_000, memory(8.0), &Span::ALL);
            }
        }
        assert_eq!(service.columns(Span::Day, &host)["memory"], json!([4]));
    }

    #[test]
    fn steps_stay_in_order_when_the_clock_is_set_back() {
        let mut series = Series::default();
        for at in [30_000, 90_000, 120_000, 60_000] {
            series.add(at, memory(1.0), &Span::ALL);
        }
        assert_eq!(
            series.shown_at(60_000).columns(Span::Hour, &series)["at"],
            json!([30_000, 60_000])
        );
    }

    #[test]
    fn a_clock_that_is_wrong_for_a_moment_erases_no_graph() {
        let year = 365 * 24 * HOUR_MS;
        let mut series = Series::default();
        for at in [year, 0, 2 * year, year + 30_000] {
            series.add(at, memory(1.0), &Span::ALL);
        }
        let shown = series.shown_at(year + 30_000);
        assert_eq!(
            shown.columns(Span::Hour, &series)["at"],
            json!([year, year + 30_000])
        );
    }
}
