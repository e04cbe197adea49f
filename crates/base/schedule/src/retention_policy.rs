//! Retention policies: `7d,4w,12m` keeps the last backup of each of seven days, four weeks and twelve months.

use std::collections::BTreeSet;
use std::str::FromStr;

use time::{Date, OffsetDateTime};

/// A text that is not a retention policy.
#[derive(Debug, thiserror::Error)]
#[error("invalid retention policy {0:?}: expected a value like 7d,4w,12m")]
pub struct InvalidRetentionPolicy(String);

/// For each kind of period, the number of periods whose last backup is kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetentionPolicy(Vec<(Unit, usize)>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unit {
    Backup,
    Hour,
    Day,
    Week,
    Month,
    Year,
}

impl FromStr for RetentionPolicy {
    type Err = InvalidRetentionPolicy;

    fn from_str(text: &str) -> Result<Self, InvalidRetentionPolicy> {
        let rules: Option<Vec<_>> = text.split(',').map(|rule| read(rule.trim())).collect();
        let rules = rules.filter(|rules| rules.iter().any(|(_, count)| *count > 0));
        rules
            .map(Self)
            .ok_or_else(|| InvalidRetentionPolicy(text.to_owned()))
    }
}

fn read(rule: &str) -> Option<(Unit, usize)> {
    let digits = rule.trim_end_matches(|c: char| c.is_ascii_alphabetic());
    let unit = match &rule[digits.len()..] {
        "" => Unit::Backup,
        "h" => Unit::Hour,
        "d" => Unit::Day,
        "w" => Unit::Week,
        "m" => Unit::Month,
        "y" => Unit::Year,
        _ => return None,
    };
    let is_number = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    is_number.then(|| Some((unit, digits.parse().ok()?)))?
}

impl Unit {
    /// A key that two times share only if they are in the same period.
    fn of(self, time: OffsetDateTime, number: usize) -> (i64, i64) {
        let day = |date: Date| i64::from(date.to_julian_day());
        match self {
            // Each backup is a period of its own.
            Self::Backup => (i64::try_from(number).unwrap_or(i64::MAX), 0),
            Self::Hour => (day(time.date()), time.hour().into()),
            Self::Day => (day(time.date()), 0),
            Self::Week => {
                let (year, week, _) = time.to_iso_week_date();
                (year.into(), week.into())
            }
            Self::Month => (time.year().into(), u8::from(time.month()).into()),
            Self::Year => (time.year().into(), 0),
        }
    }
}

impl RetentionPolicy {
    /// Which of these backups are kept, the newest first. As in restic, a rule that has not reached its count keeps the
    /// oldest backup too.
    #[must_use]
    pub fn of(&self, newest_first: &[OffsetDateTime]) -> Vec<bool> {
        let mut kept = vec![false; newest_first.len()];
        for (unit, count) in &self.0 {
            let mut seen = BTreeSet::new();
            for (number, time) in newest_first.iter().enumerate() {
                if seen.len() == *count {
                    break;
                }
                let is_oldest = number + 1 == newest_first.len();
                if seen.insert(unit.of(*time, number)) || is_oldest {
                    kept[number] = true;
                }
            }
        }
        kept
    }
}

#[cfg(test)]
mod tests {
    use time::format_description::well_known::Rfc3339;

    use super::*;

    #[test]
    fn the_last_one_of_each_day_week_and_month_is_kept() {
        let times = [
            "2026-05-13T18:00:00Z",
            "2026-05-13T06:00:00Z",
            "2026-05-12T18:00:00Z",
            "2026-05-11T18:00:00Z",
            "2026-05-10T18:00:00Z",
            "2026-04-30T18:00:00Z",
            "2026-04-29T18:00:00Z",
            "2025-04-29T18:00:00Z",
        ];
        let times = times.map(|text| OffsetDateTime::parse(text, &Rfc3339).unwrap());
        let check = |rule: &str, expect: &[usize]| {
            let kept = rule.parse::<RetentionPolicy>().unwrap().of(&times);
            let kept = kept.iter().enumerate().filter(|(_, kept)| **kept);
            let kept: Vec<usize> = kept.map(|(number, _)| number).collect();
            assert_eq!(kept, expect, "{rule}");
        };
        check("2", &[0, 1]);
        check("2d", &[0, 2]);
        check("2w", &[0, 4]);
        check("3m", &[0, 5, 7]);
        check("1d, 2m", &[0, 5]);
        check("9y", &[0, 7]);
        check("3h", &[0, 1, 2]);
        let one_day = &times[..2];
        assert_eq!(
            "7d".parse::<RetentionPolicy>().unwrap().of(one_day),
            [true, true]
        );
        assert_eq!(
            "1d".parse::<RetentionPolicy>().unwrap().of(one_day),
            [true, false]
        );
        for wrong in ["", "0d", "7x", "d", "-1d", "7d,,", "1.5d"] {
            assert!(wrong.parse::<RetentionPolicy>().is_err(), "{wrong}");
        }
    }
}
