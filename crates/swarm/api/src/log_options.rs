//! The query parameters that all routes of logs have.

use std::time::{Duration, SystemTime};

use skep_engine::LogOptions;

use crate::error::{ApiError, Result};
use crate::query::Query;

/// Seconds since 1970, with a fraction or not, or a date, as `since` and `until` come.
pub fn time_parameter(name: &str, text: &str) -> Result<Option<SystemTime>> {
    if text.is_empty() || text == "0" {
        return Ok(None);
    }
    let (seconds, fraction) = text.split_once('.').unwrap_or((text, ""));
    let digits: String = fraction
        .chars()
        .chain("000000000".chars())
        .take(9)
        .collect();
    if let (Ok(seconds), Ok(nanos)) = (seconds.parse::<i64>(), digits.parse::<u32>()) {
        let Ok(seconds) = u64::try_from(seconds) else {
            return Ok(None);
        };
        return Ok(SystemTime::UNIX_EPOCH.checked_add(Duration::new(seconds, nanos)));
    }
    match skep_objects::api::encode::parse_time(text) {
        Some(time) => Ok(Some(time.into())),
        None => Err(ApiError::invalid(format!(
            "invalid value for {name:?}: {text:?}"
        ))),
    }
}

/// What the query asks of a log.
pub fn options(query: &Query) -> Result<LogOptions> {
    let (stdout, stderr) = (query.flag("stdout"), query.flag("stderr"));
    if !stdout && !stderr {
        let text = "Bad parameters: you must choose at least one stream";
        return Err(ApiError::invalid(text));
    }
    Ok(LogOptions {
        stdout,
        stderr,
        since: time_parameter("since", query.get("since"))?,
        until: time_parameter("until", query.get("until"))?,
        // As in Docker, a non-numeric or negative value means all.
        tail: query.number("tail"),
        follow: query.flag("follow"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_come_as_seconds_or_dates() {
        let at = |text: &str| time_parameter("since", text).expect(text);
        let expect = SystemTime::UNIX_EPOCH + Duration::new(12, 500_000_000);
        assert_eq!(at("12.5"), Some(expect));
        assert_eq!(at("12.500000000"), Some(expect));
        assert_eq!(at("1970-01-01T00:00:12.5Z"), Some(expect));
        assert_eq!(at("0"), None);
        assert!(time_parameter("since", "yesterday").is_err());
    }
}
