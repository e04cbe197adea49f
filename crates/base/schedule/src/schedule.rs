//! Parses schedules: `@daily` and its like, `@every 6h`, or the five fields of cron, in the host's time.

use std::str::FromStr;

use croner::Cron;
use croner::parser::CronParser;
use jiff::Timestamp;
use jiff::tz::Offset;
use time::{Duration, OffsetDateTime, Time, UtcOffset};

/// A text that is not a schedule.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid schedule {0:?}: expected @hourly, @daily, @weekly, @monthly, @every 6h or a five-field cron expression"
)]
pub struct InvalidSchedule(String);

/// The times at which something is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Schedule {
    /// An interval, counted from the last run.
    Every(Duration),
    /// A cron expression.
    At(Fields),
}

/// The five fields of a cron expression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fields(pub(crate) Box<Cron>);

const NAMED: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];

/// The highest second, minute, hour, day, month and weekday. Weekday 7 is Sunday, like 0.
const HIGHEST_VALUES: [u8; 6] = [59, 59, 23, 31, 12, 7];

impl FromStr for Schedule {
    type Err = InvalidSchedule;

    fn from_str(text: &str) -> Result<Self, InvalidSchedule> {
        let text = text.trim();
        if let Some(pause) = text.strip_prefix("@every ") {
            let pause = parse_pause(pause.trim());
            let pause = pause.ok_or_else(|| InvalidSchedule(text.to_owned()))?;
            return Ok(Self::Every(pause));
        }
        let fields: Vec<&str> = expand_name(text).split_whitespace().collect();
        let schedule = parse(&fields).filter(|it| fields.len() == 5 && it.is_ever_due());
        let schedule = schedule.map(Self::At);
        schedule.ok_or_else(|| InvalidSchedule(text.to_owned()))
    }
}

/// The fields that a name such as `@daily` stands for. Another text is returned unchanged.
pub(crate) fn expand_name(text: &str) -> &str {
    let named = NAMED.iter().find(|(name, _)| *name == text);
    named.map_or(text, |(_, fields)| fields)
}

/// `90m`, and with `s`, `h` or `d`.
pub(crate) fn parse_pause(text: &str) -> Option<Duration> {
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

/// Five fields, or six with the seconds first.
pub(crate) fn parse(fields: &[&str]) -> Option<Fields> {
    let ([_, _, days, _, weekdays] | [_, _, _, days, _, weekdays]) = fields else {
        return None;
    };
    let parser = CronParser::builder()
        // As in Vixie cron, a day has to match both fields if one begins with `*`, even `*/2`.
        .dom_and_dow(days.starts_with('*') || weekdays.starts_with('*'))
        .build();
    let highest_values = HIGHEST_VALUES
        .into_iter()
        .skip(HIGHEST_VALUES.len() - fields.len());
    let fields: Option<Vec<String>> = fields
        .iter()
        .zip(highest_values)
        .map(|(field, highest)| normalize(field, highest))
        .collect();
    let cron = parser.parse(&fields?.join(" ")).ok()?;
    Some(Fields(Box::new(cron)))
}

/// Checks that a field has only numbers, names, `*`, ranges, steps and lists. The parser's extensions (`L`, `W`, `#`,
/// `?`) are refused, because nodes of older releases cannot read them.
///
/// A step from a single value is written out as a range up to `highest`, so the minutes `5/10` become `5-59/10`. The parser's
/// own rule for this form would end weekdays at Saturday, and stored schedules would lose their Sunday.
fn normalize(field: &str, highest: u8) -> Option<String> {
    let is_value = |text: &str| {
        let is_name = text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_alphabetic());
        is_name || !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
    };
    let item = |item: &str| {
        let (range, step) = match item.split_once('/') {
            // All steps above a field's range mean the same, and the parser refuses very large ones.
            Some((range, step)) => (range, format!("/{}", step.parse::<usize>().ok()?.min(60))),
            None => (item, String::new()),
        };
        let is_standard = range == "*" || range.split('-').all(is_value);
        // `sun` is always 0, so `sat-sun` is refused as by older releases. The parser would read it as 7 there.
        let mut range = range.to_ascii_lowercase().replace("-sun", "-0");
        if is_value(&range) && !step.is_empty() {
            range = format!("{range}-{highest}");
        }
        is_standard.then(|| range + &step)
    };
    let items: Option<Vec<String>> = field.split(',').map(item).collect();
    Some(items?.join(","))
}

impl Fields {
    /// False for February 30. The parser searches day by day up to its last year, so this begins shortly before that:
    /// 28 years have every combination of date and weekday.
    pub(crate) fn is_ever_due(&self) -> bool {
        let year = i16::try_from(croner::YEAR_UPPER_LIMIT - 30).unwrap_or(2000);
        let start = jiff::civil::date(year, 1, 1).at(0, 0, 0, 0);
        self.0.find_next_occurrence(&start, true).is_ok()
    }

    /// The first time after `after`. `zone` returns the host's offset from UTC at a time.
    ///
    /// The search runs on wall clock time. So a time that a clock change repeats is due once, and one that it skips is
    /// still due.
    fn next(
        &self,
        after: OffsetDateTime,
        zone: impl Fn(OffsetDateTime) -> UtcOffset,
    ) -> Option<OffsetDateTime> {
        let midnight = after.to_offset(zone(after)).replace_time(Time::MIDNIGHT);
        let start = midnight.replace_offset(UtcOffset::UTC).unix_timestamp() - 1;
        let mut wall_clock = Offset::UTC.to_datetime(Timestamp::from_second(start).ok()?);
        loop {
            wall_clock = self.0.find_next_occurrence(&wall_clock, false).ok()?;
            let seconds = Offset::UTC.to_timestamp(wall_clock).ok()?.as_second();
            let local = OffsetDateTime::from_unix_timestamp(seconds).ok()?;
            // The offset at a nearby time gives an estimate, and the offset at that estimate the exact time.
            let near = local.replace_offset(zone(local));
            let time = local.replace_offset(zone(near));
            if time > after {
                return Some(time);
            }
        }
    }
}

impl Schedule {
    /// The first scheduled time after `after`, in the host's time zone.
    #[must_use]
    pub fn next_after(&self, after: OffsetDateTime) -> Option<OffsetDateTime> {
        match self {
            Self::Every(pause) => after.checked_add(*pause),
            Self::At(fields) => fields.next(after, |at| {
                UtcOffset::local_offset_at(at).unwrap_or(UtcOffset::UTC)
            }),
        }
    }

    /// The delay after a scheduled time, so that not all jobs start at once: up to a tenth of the interval,
    /// at most 15 minutes, and always the same for a `name`.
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
        check("0 3 31 2 1", now, "2027-02-01T03:00:00Z");
        check("0 0 29 2 */7", now, "2032-02-29T00:00:00Z");
        check("10-40/10 2 * jan *", now, "2027-01-01T02:10:00Z");
        check("@midnight", now, "2026-05-14T00:00:00Z");
        check("0 0 */2 * mon", now, "2026-05-25T00:00:00Z");
        check("0 0 1-31/2 * mon", now, "2026-05-15T00:00:00Z");
        check("0 0 * * sun-sun", now, "2026-05-17T00:00:00Z");
        check(
            "0 0 * * 5-7",
            "2026-05-16T12:00:00Z",
            "2026-05-17T00:00:00Z",
        );
        check("5/20 * * * *", now, "2026-05-13T18:45:00Z");
        check(
            "0 0 * * 1/3",
            "2026-05-15T12:00:00Z",
            "2026-05-17T00:00:00Z",
        );
        check("*/100000 007 * * *", now, "2026-05-14T07:00:00Z");
        for wrong in [
            "",
            "0 0 L * *",
            "0 0 ? * 1#2",
            "0 0 0 * * *",
            "1,,2 * * * *",
            "jan * * * *",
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
    fn a_step_from_a_single_value_goes_on_to_the_end_of_its_field() {
        let first_times = |position: usize, field: &str| {
            let mut fields = ["0", "0", "0", "*", "*", "*"];
            fields[position] = field;
            if position == 4 {
                // One run a month, so that the first times cover a year.
                fields[3] = "1";
            }
            let schedule = parse(&fields).unwrap_or_else(|| panic!("{fields:?} is refused"));
            let next = |after: &OffsetDateTime| schedule.next(*after, |_| UtcOffset::UTC);
            let times = std::iter::successors(Some(datetime!(2025-12-31 23:59:59 UTC)), next);
            times.take(32).collect::<Vec<_>>()
        };
        let ranges = [0..=59, 0..=59, 0..=23, 1..=31, 1..=12, 0..=7];
        for (position, range) in ranges.into_iter().enumerate() {
            for start in range.clone() {
                for step in [1, 2, 3, 7] {
                    let values = (start..=*range.end()).step_by(step);
                    let list: Vec<String> = values.map(|value| value.to_string()).collect();
                    assert_eq!(
                        first_times(position, &format!("{start}/{step}")),
                        first_times(position, &list.join(",")),
                        "{start}/{step} in field {position}"
                    );
                }
            }
        }
        assert_eq!(first_times(5, "Mon/2"), first_times(5, "mon,wed,fri,sun"));
        assert_eq!(first_times(5, "sun/3"), first_times(5, "sun,wed,sat"));
        assert_eq!(first_times(4, "feb/5"), first_times(4, "feb,jul,dec"));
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
    fn a_skipped_time_is_still_due_and_a_repeated_one_is_due_once() {
        let summer = datetime!(2026-03-29 1:00 UTC)..datetime!(2026-10-25 1:00 UTC);
        let zone = |at| match summer.contains(&at) {
            true => offset!(+2),
            false => offset!(+1),
        };
        let next = |after| fields("30 2 * * *").next(after, zone).unwrap();
        assert_eq!(
            next(datetime!(2026-03-28 12:00 UTC)),
            datetime!(2026-03-29 1:30 UTC)
        );
        let once = next(datetime!(2026-10-24 12:00 UTC));
        assert_eq!(once, datetime!(2026-10-25 1:30 UTC));
        assert_eq!(next(once), datetime!(2026-10-26 1:30 UTC));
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
