//! Readings over time: the last hour, and the last day in steps of a quarter of an hour.

use std::collections::VecDeque;

use serde::Serialize;

/// Readings of an hour.
const MAX_READINGS: usize = 120;
/// Readings that make a step of a day, and steps of a day.
const READINGS_PER_STEP: usize = 30;
const MAX_STEPS: usize = 96;
const DAY_MS: u64 = 24 * 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Span {
    Hour,
    Day,
}

/// What was used in half a minute, or on average in a step. Thousands of them are kept, and a graph needs no more digits.
#[derive(Debug, Default, Clone, Copy, PartialEq)]
pub(super) struct Reading {
    /// Milliseconds since 1970.
    pub at: u64,
    /// Per cent of one processor.
    pub cpu: f32,
    pub memory: f32,
    /// Bytes a second, as what follows.
    received: f32,
    sent: f32,
    read: f32,
    written: f32,
}

/// Monotonic counters at one point in time.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Counters {
    pub at: u64,
    pub cpu_nanos: u64,
    pub received: u64,
    pub sent: u64,
    pub read: u64,
    pub written: u64,
}

/// Readings of one thing, the newest last.
#[derive(Debug, Default)]
pub(super) struct Series {
    hour: VecDeque<Reading>,
    day: VecDeque<Reading>,
    /// Readings since the last step of the day.
    since_step: usize,
    last: Option<Counters>,
}

/// Readings as they are answered, a column for each metric.
#[derive(Debug, Default, Serialize)]
pub(super) struct Columns {
    at: Vec<u64>,
    cpu: Vec<f32>,
    memory: Vec<u64>,
    received: Vec<u64>,
    sent: Vec<u64>,
    read: Vec<u64>,
    written: Vec<u64>,
}

impl Reading {
    /// Adds what another one used at the same time.
    pub fn sum_up(&mut self, other: &Self) {
        let mut other = *other;
        self.at = other.at;
        for (sum, more) in self.values().into_iter().zip(other.values()) {
            *sum += *more;
        }
    }

    fn values(&mut self) -> [&mut f32; 6] {
        [
            &mut self.cpu,
            &mut self.memory,
            &mut self.received,
            &mut self.sent,
            &mut self.read,
            &mut self.written,
        ]
    }
}

impl Series {
    /// Adds what was used since the counters before. A container that was restarted starts from zero.
    pub fn add(&mut self, at: u64, now: Counters, memory: u64) {
        let before = self.last.replace(now);
        let Some(before) = before.filter(|before| before.at < now.at) else {
            return;
        };
        let millis = now.at - before.at;
        let rate = |now: u64, before: u64| float(now.saturating_sub(before) * 1000 / millis);
        self.push(Reading {
            at,
            cpu: (rate(now.cpu_nanos, before.cpu_nanos) / 100_000.0).round() / 100.0,
            memory: float(memory),
            received: rate(now.received, before.received),
            sent: rate(now.sent, before.sent),
            read: rate(now.read, before.read),
            written: rate(now.written, before.written),
        });
    }

    pub fn push(&mut self, reading: Reading) {
        push(&mut self.hour, reading, MAX_READINGS);
        self.since_step += 1;
        if self.since_step >= READINGS_PER_STEP {
            self.since_step = 0;
            let mut step = Reading::default();
            let last = self.hour.len().saturating_sub(READINGS_PER_STEP);
            self.hour
                .range(last..)
                .for_each(|reading| step.sum_up(reading));
            let count = float(u64::try_from(READINGS_PER_STEP).unwrap_or(1));
            step.values().into_iter().for_each(|value| *value /= count);
            push(&mut self.day, step, MAX_STEPS);
        }
    }

    pub fn newest(&self) -> Option<&Reading> {
        self.hour.back()
    }

    /// When the newest reading was taken; 0 before the first.
    pub fn last_at(&self) -> u64 {
        self.newest().map_or(0, |reading| reading.at)
    }

    /// Whether nothing has been used for a day.
    pub fn is_over(&self, now: u64) -> bool {
        now.saturating_sub(self.last_at()) > DAY_MS
    }

    pub fn columns(&self, span: Span) -> Columns {
        let readings = match span {
            Span::Hour => &self.hour,
            Span::Day => &self.day,
        };
        let mut columns = Columns::default();
        for reading in readings {
            columns.at.push(reading.at);
            columns.cpu.push(reading.cpu);
            columns.memory.push(whole(reading.memory));
            columns.received.push(whole(reading.received));
            columns.sent.push(whole(reading.sent));
            columns.read.push(whole(reading.read));
            columns.written.push(whole(reading.written));
        }
        columns
    }
}

fn push(readings: &mut VecDeque<Reading>, reading: Reading, most: usize) {
    if readings.len() >= most {
        readings.pop_front();
    }
    readings.push_back(reading);
}

#[allow(clippy::cast_precision_loss)] // a graph needs no 64 bits
fn float(number: u64) -> f32 {
    number as f32
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss)] // it was a whole number, and not below zero
fn whole(number: f32) -> u64 {
    number as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_hour_and_a_day_are_kept_and_a_restart_does_no_harm() {
        let mut series = Series::default();
        let reading = |at: u64, cpu_nanos: u64| Counters {
            at,
            cpu_nanos,
            received: at,
            written: 2 * at,
            ..Counters::default()
        };
        series.add(1000, reading(1000, 0), 5);
        assert!(series.newest().is_none());
        series.add(3000, reading(3000, 1_000_000_000), 6);
        let first = series.columns(Span::Hour);
        assert_eq!((first.cpu[0], first.memory[0]), (50.0, 6));
        assert_eq!(
            (first.received[0], first.written[0], first.sent[0]),
            (1000, 2000, 0)
        );
        series.add(4000, reading(4000, 0), 7);
        assert_eq!(series.newest().unwrap().cpu, 0.0);
        for at in 0..4000 {
            series.add(5000 + at * 1000, reading(5000 + at * 1000, 0), 7);
        }
        assert_eq!(series.columns(Span::Hour).at.len(), MAX_READINGS);
        let day = series.columns(Span::Day);
        assert_eq!(
            (day.at.len(), day.memory[3], day.received[3]),
            (MAX_STEPS, 7, 1000)
        );
    }
}
