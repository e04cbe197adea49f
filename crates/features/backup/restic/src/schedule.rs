//! When backups are due: `@daily` and its like, `@every 6h`, or the five fields of cron, in the host's time.

use std::str::FromStr;

use time::{Date, Duration, OffsetDateTime, Time, UtcOffset, Weekday};

use crate::error::BackupError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    /// So long after the last one.
    Every(Duration),
    At(Fields),
}

/// Those of cron, with a bit for each value that a field allows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fields {
    minutes: u64,
    hours: u64,
    days: u64,
    months: u64,
    weekdays: u64,
    /// Whether a day has to fit in both ways. If both are given, one is enough.
    both_days: bool,
}

/// A leap day that is no Monday may be so far.
const MOST_DAYS: u32 = 366 * 41;

const NAMED: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const WEEKDAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

impl FromStr for Schedule {
    type Err = BackupError;

    fn from_str(text: &str) -> Result<Self, BackupError> {
        let text = text.trim();
        if let Some(pause) = text.strip_prefix("@every ") {
            let pause = parse_pause(pause.trim());
            let pause = pause.ok_or_else(|| BackupError::Schedule(text.to_owned()))?;
            return Ok(Self::Every(pause));
        }
        let named = NAMED.iter().find(|(name, _)| *name == text);
        let fields = named.map_or(text, |(_, fields)| fields);
        let schedule = parse(fields).filter(|schedule| {
            let now = OffsetDateTime::UNIX_EPOCH;
            schedule.next(now, |_| UtcOffset::UTC).is_some()
        });
        let schedule = schedule.map(Self::At);
        schedule.ok_or_else(|| BackupError::Schedule(text.to_owned()))
    }
}

/// `90m`, and with `s`, `h` or `d`.
fn parse_pause(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "s" => 1,
        "m" => 60,
        "h" => 60 * 60,
        "d" => 24 * 60 * 60,
        _ => return None,
    };
    let number = number.parse::<u32>().ok().filter(|number| *number > 0)?;
    Some(Duration::seconds(unit * i64::from(number)))
}

fn parse(text: &str) -> Option<Fields> {
    let fields: Vec<&str> = text.split_whitespace().collect();
    let [minutes, hours, days, months, weekdays] = fields.as_slice() else {
        return None;
    };
    let mut on = field(weekdays, (0, 7), &WEEKDAYS, 0)?;
    // Sunday is both.
    if on & (1 << 7) != 0 {
        on |= 1;
    }
    Some(Fields {
        minutes: field(minutes, (0, 59), &[], 0)?,
        hours: field(hours, (0, 23), &[], 0)?,
        days: field(days, (1, 31), &[], 0)?,
        months: field(months, (1, 12), &MONTHS, 1)?,
        weekdays: on,
        both_days: days.starts_with('*') || weekdays.starts_with('*'),
    })
}

/// `*`, `5`, `1-5`, `*/15`, `10-40/10`, and several of them with commas. Names begin at `first`.
fn field(text: &str, (low, high): (u32, u32), names: &[&str], first: u32) -> Option<u64> {
    let value = |text: &str| {
        let text = text.to_ascii_lowercase();
        let named = names.iter().position(|name| *name == text);
        let number = match named {
            Some(at) => first + u32::try_from(at).ok()?,
            None if text.bytes().all(|byte| byte.is_ascii_digit()) => text.parse().ok()?,
            None => return None,
        };
        (low..=high).contains(&number).then_some(number)
    };
    let mut bits = 0;
    for part in text.split(',') {
        let (range, step) = match part.split_once('/') {
            Some((range, step)) => (range, Some(step.parse::<usize>().ok()?)),
            None => (part, None),
        };
        let (from, to) = match range.split_once('-') {
            _ if range == "*" => (low, high),
            Some((from, to)) => (value(from)?, value(to)?),
            None => {
                let only = value(range)?;
                (only, if step.is_some() { high } else { only })
            }
        };
        let step = step.unwrap_or(1);
        if step == 0 || from > to {
            return None;
        }
        bits |= (from..=to).step_by(step).fold(0, |bits, at| bits | 1 << at);
    }
    Some(bits)
}

fn has(bits: u64, value: u8) -> bool {
    bits & (1 << value) != 0
}

impl Fields {
    /// The first moment after `after`. `zone` tells how far the host's time is from UTC at a moment.
    fn next(
        &self,
        after: OffsetDateTime,
        zone: impl Fn(OffsetDateTime) -> UtcOffset,
    ) -> Option<OffsetDateTime> {
        let mut date = after.to_offset(zone(after)).date();
        for _ in 0..MOST_DAYS {
            if self.has_day(date) {
                for time in self.times() {
                    let local = date.with_time(time);
                    // The offset of a moment near by tells the moment, and that its own.
                    let near = local.assume_offset(zone(local.assume_utc()));
                    let moment = local.assume_offset(zone(near));
                    if moment > after {
                        return Some(moment);
                    }
                }
            }
            date = date.next_day()?;
        }
        None
    }

    fn has_day(&self, date: Date) -> bool {
        let weekday = match date.weekday() {
            Weekday::Sunday => 0,
            other => other.number_from_monday(),
        };
        let (by_date, by_weekday) = (has(self.days, date.day()), has(self.weekdays, weekday));
        let is_on = match self.both_days {
            true => by_date && by_weekday,
            false => by_date || by_weekday,
        };
        is_on && has(self.months, date.month().into())
    }

    fn times(&self) -> impl Iterator<Item = Time> {
        let hours = (0..24).filter(|hour| has(self.hours, *hour));
        hours.flat_map(|hour| {
            let minutes = (0..60).filter(|minute| has(self.minutes, *minute));
            minutes.filter_map(move |minute| Time::from_hms(hour, minute, 0).ok())
        })
    }
}

impl Schedule {
    /// The first moment after `after`, in the host's time.
    #[must_use]
    pub fn next_after(&self, after: OffsetDateTime) -> Option<OffsetDateTime> {
        match self {
            Self::Every(pause) => after.checked_add(*pause),
            Self::At(fields) => fields.next(after, |at| {
                UtcOffset::local_offset_at(at).unwrap_or(UtcOffset::UTC)
            }),
        }
    }

    /// How much later than a moment of the schedule something starts, so that not all start at once: up to a tenth of
    /// the pause and a quarter of an hour, and always the same for a `name`.
    #[must_use]
    pub fn delay_of(&self, name: &str) -> Duration {
        let first = self.next_after(OffsetDateTime::UNIX_EPOCH);
        let second = first.and_then(|first| self.next_after(first));
        let pause = first.zip(second).map(|(first, second)| second - first);
        let most: Duration = pause.unwrap_or_default() / 10;
        let most = most.min(Duration::minutes(15)).whole_seconds().max(1);
        let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
        let number = digest.as_ref().iter().take(4);
        let number = number.fold(0_i64, |number, byte| number << 8 | i64::from(*byte));
        Duration::seconds(number % most)
    }
}

#[cfg(test)]
mod tests {
    use time::format_description::well_known::Rfc3339;
    use time::macros::{datetime, offset};

    use super::*;

    fn fields(text: &str) -> Fields {
        match text.parse() {
            Ok(Schedule::At(fields)) => fields,
            other => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn a_pause_counts_from_the_last_one() {
        let schedule: Schedule = "@every 90m".parse().unwrap();
        let next = schedule.next_after(datetime!(2026-03-28 1:00 UTC));
        assert_eq!(next, Some(datetime!(2026-03-28 2:30 UTC)));
        for wrong in [
            "@every",
            "@every 0s",
            "@every 5",
            "@every -1h",
            "@every 1é",
            "@every h",
        ] {
            assert!(wrong.parse::<Schedule>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn the_next_moment_is_that_of_cron() {
        let check = |schedule: &str, after: &str, expect: &str| {
            let fields = fields(schedule);
            let after = OffsetDateTime::parse(after, &Rfc3339).unwrap();
            let next = fields.next(after, |_| UtcOffset::UTC).unwrap();
            assert_eq!(next.format(&Rfc3339).unwrap(), expect, "{schedule}");
        };
        let now = "2026-05-13T18:30:00Z";
        check("@hourly", now, "2026-05-13T19:00:00Z");
        check("@daily", now, "2026-05-14T00:00:00Z");
        check("@weekly", now, "2026-05-17T00:00:00Z");
        check("@monthly", now, "2026-06-01T00:00:00Z");
        check("*/15 * * * *", now, "2026-05-13T18:45:00Z");
        check("30 18 * * *", now, "2026-05-14T18:30:00Z");
        check(
            "5 4 * * mon-fri",
            "2026-05-15T12:00:00Z",
            "2026-05-18T04:05:00Z",
        );
        check("0 3 1,15 * 7", now, "2026-05-15T03:00:00Z");
        check("0 0 29 2 *", now, "2028-02-29T00:00:00Z");
        check("10-40/10 2 * jan *", now, "2027-01-01T02:10:00Z");
        for wrong in [
            "",
            "daily",
            "* * * *",
            "60 * * * *",
            "0 0 31 2 *",
            "5-1 * * * *",
            "*/0 * * * *",
        ] {
            assert!(wrong.parse::<Schedule>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn it_goes_by_the_host_s_time_also_when_the_clock_changes() {
        let schedule = fields("0 3 * * *");
        let change = datetime!(2026-03-29 1:00 UTC);
        let zone = |at| {
            if at < change {
                offset!(+1)
            } else {
                offset!(+2)
            }
        };
        let next = |after| schedule.next(after, zone).unwrap();
        assert_eq!(
            next(datetime!(2026-03-28 1:00 UTC)),
            datetime!(2026-03-28 2:00 UTC)
        );
        assert_eq!(
            next(datetime!(2026-03-28 2:00 UTC)),
            datetime!(2026-03-29 1:00 UTC)
        );
        assert_eq!(
            next(datetime!(2026-03-29 1:00 UTC)),
            datetime!(2026-03-30 1:00 UTC)
        );
    }

    #[test]
    fn not_all_start_at_the_same_second() {
        let daily: Schedule = "@daily".parse().unwrap();
        let delays: std::collections::BTreeSet<_> = (0..50)
            .map(|number| daily.delay_of(&format!("host/volume{number}")))
            .collect();
        assert!(delays.len() > 40 && *delays.last().unwrap() < Duration::minutes(15));
        let often: Schedule = "* * * * *".parse().unwrap();
        assert!(often.delay_of("x") < Duration::seconds(6));
    }
}
