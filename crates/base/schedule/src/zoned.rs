//! The schedule of a service. It has a time zone of its own, so that every manager computes the same ticks.

use croner::Cron;
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};

use crate::schedule::{expand_name, parse, parse_pause};

const SECOND: SignedDuration = SignedDuration::from_secs(1);
const MAX_INTERVAL_SECONDS: i64 = 10 * 366 * 24 * 60 * 60;
const SYNTAX: &str =
    "must be a cron expression such as \"0 3 * * *\", a name such as @daily, or \"every 10m\"";

/// All times are seconds since 1970.
#[derive(Debug, Clone)]
pub struct ZonedSchedule {
    rule: Rule,
    zone: TimeZone,
}

#[derive(Debug, Clone)]
enum Rule {
    Interval(i64),
    /// The hour is `*`: it keeps its pace when the clocks change.
    EveryHour(Box<Cron>),
    /// A time of day that a clock change repeats is due once. One that it skips is due at the change.
    TimeOfDay(Box<Cron>),
}

impl ZonedSchedule {
    /// `zone` is an IANA name, or empty for UTC. A `CRON_TZ=` or `TZ=` before the expression overrides it.
    pub fn parse(text: &str, zone: &str) -> Result<Self, String> {
        let text = text.trim();
        let with_zone = text.strip_prefix("CRON_TZ=").or(text.strip_prefix("TZ="));
        let (zone, text) = with_zone
            .and_then(|it| it.split_once(' '))
            .unwrap_or((zone, text));
        let zone = match zone.trim() {
            "" => TimeZone::UTC,
            name => TimeZone::get(name).map_err(|_| {
                format!("unknown time zone {name:?}: must be a name such as Europe/Berlin")
            })?,
        };
        let rule = Rule::parse(text.trim())?;
        Ok(Self { rule, zone })
    }

    #[must_use]
    pub fn zone_name(&self) -> &str {
        self.zone.iana_name().unwrap_or("UTC")
    }

    /// The first tick after `now`. Intervals are counted from `origin`, so that a late run does not shift the next one.
    #[must_use]
    pub fn next_after(&self, now: i64, origin: i64) -> Option<i64> {
        let after = Timestamp::from_second(now).ok()?;
        match &self.rule {
            Rule::Interval(length) => Some(now + length - (now - origin).rem_euclid(*length)),
            Rule::EveryHour(cron) => self.next_in_any_hour(cron, after).map(Timestamp::as_second),
            Rule::TimeOfDay(cron) => self.next_time_of_day(cron, after).map(Timestamp::as_second),
        }
    }

    fn next_in_any_hour(&self, cron: &Cron, after: Timestamp) -> Option<Timestamp> {
        let mut from = after.checked_add(SECOND).ok()?;
        loop {
            let offset = self.zone.to_offset(from);
            let local = cron
                .find_next_occurrence(&offset.to_datetime(from), true)
                .ok()?;
            let tick = offset.to_timestamp(local).ok()?;
            match self.zone.following(from).next().map(|it| it.timestamp()) {
                Some(change) if change <= tick => from = change,
                _ => return Some(tick),
            }
        }
    }

    fn next_time_of_day(&self, cron: &Cron, after: Timestamp) -> Option<Timestamp> {
        let mut local = self.zone.to_datetime(after);
        loop {
            local = cron.find_next_occurrence(&local, false).ok()?;
            let candidates = self.zone.to_ambiguous_timestamp(local);
            let mut tick = candidates.earlier().ok()?;
            if let AmbiguousOffset::Gap { .. } = candidates.offset() {
                tick = self.zone.following(tick).next()?.timestamp();
            }
            if tick > after {
                return Some(tick);
            }
        }
    }
}

impl Rule {
    fn parse(text: &str) -> Result<Self, &'static str> {
        if let Some(length) = text.strip_prefix("every ").or(text.strip_prefix("@every ")) {
            let seconds = match length.trim().parse::<SignedDuration>() {
                Ok(length) if length.subsec_nanos() == 0 => length.as_secs(),
                _ => parse_pause(length.trim()).ok_or(SYNTAX)?.whole_seconds(),
            };
            return (1..=MAX_INTERVAL_SECONDS)
                .contains(&seconds)
                .then_some(Self::Interval(seconds))
                .ok_or(SYNTAX);
        }
        let fields = expand_name(text).split_whitespace();
        let fields: Vec<&str> = fields.map(|it| if it == "?" { "*" } else { it }).collect();
        let cron = parse(&fields).ok_or(SYNTAX)?;
        if !cron.is_ever_due() {
            return Err("no date matches it");
        }
        Ok(match fields[fields.len() - 4] {
            "*" | "*/1" => Self::EveryHour(cron.0),
            _ => Self::TimeOfDay(cron.0),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ticks(text: &str, zone: &str, from: &str) -> impl Iterator<Item = i64> + use<> {
        let schedule = ZonedSchedule::parse(text, zone).unwrap();
        let origin = from.parse::<Timestamp>().unwrap().as_second();
        std::iter::successors(Some(origin), move |last| schedule.next_after(*last, origin)).skip(1)
    }

    fn in_berlin(text: &str, from: &str) -> Vec<String> {
        let utc = |tick| {
            Timestamp::from_second(tick)
                .unwrap()
                .strftime("%d %H:%M:%S")
                .to_string()
        };
        ticks(text, "Europe/Berlin", from)
            .take(3)
            .map(utc)
            .collect()
    }

    #[test]
    fn a_time_of_day_is_due_once_when_the_clocks_change() {
        assert_eq!(
            in_berlin("30 2 * * *", "2027-03-27T00:00Z"),
            ["27 01:30:00", "28 01:00:00", "29 00:30:00"]
        );
        assert_eq!(
            in_berlin("30 2 * * *", "2027-10-30T00:00Z"),
            ["30 00:30:00", "31 00:30:00", "01 01:30:00"]
        );
        assert_eq!(
            in_berlin("30 2 * * *", "2027-10-31T01:10Z")[0],
            "01 01:30:00"
        );
    }

    #[test]
    fn a_year_has_a_tick_for_each_day_and_each_hour_in_any_zone() {
        let start = "2027-01-01T00:00Z";
        for zone in [
            "America/New_York",
            "America/Santiago",
            "Australia/Sydney",
            "Asia/Kolkata",
        ] {
            for hour in [0, 1, 2, 3, 23] {
                let days: Vec<i64> = ticks(&format!("15 {hour} * * *"), zone, start)
                    .take(366)
                    .collect();
                assert_eq!(days[365] - days[0], 365 * 86_400, "{zone} {hour}");
            }
            let hours: Vec<i64> = ticks("@hourly", zone, start).take(365 * 24).collect();
            assert!(hours.windows(2).all(|it| it[1] - it[0] == 3600), "{zone}");
        }
    }

    #[test]
    fn seconds_zone_prefixes_and_intervals_are_read() {
        let first = |text| in_berlin(text, "2027-01-01T00:00Z").remove(0);
        assert_eq!(first("*/20 * * * * ?"), "01 00:00:20");
        assert_eq!(first("CRON_TZ=Asia/Tokyo @daily"), "01 15:00:00");
        assert_eq!(first("@every 1h30m"), "01 01:30:00");
        assert_eq!(first("every 2d"), "03 00:00:00");
        assert_eq!(
            ZonedSchedule::parse("every 10m", "")
                .unwrap()
                .next_after(1900, 5),
            Some(2405)
        );
    }

    #[test]
    fn what_is_never_due_is_refused() {
        assert_eq!(
            ZonedSchedule::parse("0 0 30 2 *", "").unwrap_err(),
            "no date matches it"
        );
        for text in [
            "",
            "every 0s",
            "every -5m",
            "every 1500ms",
            "* * * *",
            "61 * * * *",
            "TZ=Mars @daily",
        ] {
            assert!(ZonedSchedule::parse(text, "").is_err(), "{text}");
        }
    }
}
