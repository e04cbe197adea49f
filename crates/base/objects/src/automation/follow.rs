//! The labels `skep.follow*`: which images a service takes by itself, and when.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::go_duration::parse_with_days;
use crate::{FOLLOW_AFTER_LABEL, FOLLOW_EVERY_LABEL, FOLLOW_LABEL};

const DEFAULT_PERIOD: Duration = Duration::from_secs(3600);
const MIN_PERIOD: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follow {
    pub rule: Rule,
    /// How long a new digest waits.
    pub delay: Duration,
    pub period: Duration,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// New digests of the running tag.
    Tag,
    /// The highest version that begins with these numbers.
    Range(Vec<u64>),
}

/// A tag such as `v1.2.3-alpine`.
#[derive(Debug)]
struct Version<'a> {
    prefix: &'a str,
    numbers: Vec<u64>,
    suffix: &'a str,
}

impl Follow {
    /// `None` for a service that follows nothing. The error names the label.
    pub fn of(labels: &BTreeMap<String, String>) -> Result<Option<Self>, String> {
        fn read<T>(
            labels: &BTreeMap<String, String>,
            name: &str,
            parse: fn(&str) -> Result<T, String>,
        ) -> Result<Option<T>, String> {
            let value = labels.get(name).filter(|value| !value.is_empty());
            value
                .map(|value| parse(value).map_err(|why| format!("label {name}: {why}")))
                .transpose()
        }
        let Some(rule) = read(labels, FOLLOW_LABEL, Rule::parse)? else {
            return Ok(None);
        };
        Ok(Some(Self {
            rule,
            delay: read(labels, FOLLOW_AFTER_LABEL, parse_delay)?.unwrap_or_default(),
            period: read(labels, FOLLOW_EVERY_LABEL, parse_period)?.unwrap_or(DEFAULT_PERIOD),
        }))
    }
}

impl Rule {
    pub fn parse(value: &str) -> Result<Self, String> {
        if value == "tag" {
            return Ok(Self::Tag);
        }
        let mut parts = Vec::from_iter(value.strip_prefix('v').unwrap_or(value).split('.'));
        let numbers = (parts.pop() == Some("x"))
            .then(|| parts.into_iter().map(|part| part.parse().ok()).collect());
        numbers
            .flatten()
            .map(Self::Range)
            .ok_or_else(|| "must be tag, or a range such as 17.x".to_owned())
    }

    /// Whether a service with this tag can follow the rule.
    #[must_use]
    pub fn allows(&self, tag: &str) -> bool {
        match self {
            Self::Tag => true,
            Self::Range(start) => {
                Version::parse(tag).is_some_and(|version| version.numbers.starts_with(start))
            }
        }
    }

    /// The tag that a service should have. It is never a lower version than the running one.
    #[must_use]
    pub fn choose<'a>(&self, running: &'a str, tags: &'a [String]) -> &'a str {
        let (Self::Range(start), Some(current)) = (self, Version::parse(running)) else {
            return running;
        };
        let versions = tags
            .iter()
            .filter_map(|tag| Some((Version::parse(tag)?, tag)));
        versions
            .filter(|(version, _)| {
                version.has_form_of(&current)
                    && version.numbers.starts_with(start)
                    && version.numbers > current.numbers
            })
            .max_by(|(one, _), (other, _)| one.numbers.cmp(&other.numbers))
            .map_or(running, |(_, tag)| tag)
    }
}

impl<'a> Version<'a> {
    fn parse(tag: &'a str) -> Option<Self> {
        let (prefix, rest) = tag.split_at(tag.find(|letter: char| letter.is_ascii_digit())?);
        let end = rest
            .find(|letter: char| !letter.is_ascii_digit() && letter != '.')
            .unwrap_or(rest.len());
        let digits = rest[..end].trim_end_matches('.');
        let numbers = digits.split('.').map(|part| part.parse().ok());
        Some(Self {
            prefix,
            numbers: numbers.collect::<Option<_>>()?,
            suffix: &rest[digits.len()..],
        })
    }

    fn has_form_of(&self, other: &Self) -> bool {
        self.prefix == other.prefix
            && self.suffix == other.suffix
            && self.numbers.len() == other.numbers.len()
    }
}

pub fn parse_delay(value: &str) -> Result<Duration, String> {
    parse_with_days(value).ok_or_else(|| "must be a duration such as 3d or 12h".to_owned())
}

pub fn parse_period(value: &str) -> Result<Duration, String> {
    let period = parse_with_days(value).filter(|period| *period >= MIN_PERIOD);
    period.ok_or_else(|| "must be a duration of at least 5s, such as 10m or 1d".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_takes_the_highest_tag_of_the_same_form() {
        let tags = "16.9 17 17.2 17.9 17.10 17.11rc1 17.3-alpine 17.10.1 18.0 v17.12 latest";
        let tags = Vec::from_iter(tags.split(' ').map(str::to_owned));
        for (rule, running, expected) in [
            ("17.x", "17.2", "17.10"),
            ("17.x", "17.2-alpine", "17.3-alpine"),
            ("17.x", "v17.2", "v17.12"),
            ("17.x", "17", "17"),
            ("17.x", "17.20", "17.20"),
            ("17.10.x", "17.10.0", "17.10.1"),
            ("x", "17.2", "18.0"),
            ("tag", "17.2", "17.2"),
        ] {
            assert_eq!(
                Rule::parse(rule).unwrap().choose(running, &tags),
                expected,
                "{rule} {running}"
            );
        }
    }

    #[test]
    fn a_rule_is_tag_or_ends_with_x_and_contains_the_running_tag() {
        for value in ["17", "17.x.1", "^17", "true", ".x"] {
            assert!(Rule::parse(value).is_err(), "{value}");
        }
        let rule = Rule::parse("17.x").unwrap();
        assert!(rule.allows("17.2-alpine"));
        assert!(!rule.allows("16.4") && !rule.allows("latest") && !rule.allows("170.1"));
    }
}
