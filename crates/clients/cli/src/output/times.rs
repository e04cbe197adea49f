//! Prints times as Go does, and reads those that users type.

use time::format_description::well_known::Rfc3339;
use time::macros::format_description;
use time::{OffsetDateTime, PrimitiveDateTime, UtcOffset};

use skep_objects::go_duration;

use crate::grammar::parse_with_days;

/// A Unix time in the local zone: `2026-11-28 01:22:05 +0000 UTC`.
pub fn of_unix(seconds: i64) -> String {
    match OffsetDateTime::from_unix_timestamp(seconds) {
        Ok(then) => local(then),
        Err(_) => String::new(),
    }
}

/// An RFC 3339 time as `version` prints it: `Tue Sep  8 11:02:57 2026`. Another text stays.
pub fn of_build(timestamp: &str) -> String {
    let format = format_description!(
        "[weekday repr:short] [month repr:short] [day padding:space] [hour]:[minute]:[second] [year]"
    );
    let then = OffsetDateTime::parse(timestamp, &Rfc3339).ok();
    let text = then.and_then(|then| then.format(&format).ok());
    text.unwrap_or_else(|| timestamp.to_owned())
}

/// An RFC 3339 time in the local zone, as Go prints times. Empty if it is invalid.
pub fn local_text(timestamp: &str) -> String {
    OffsetDateTime::parse(timestamp, &Rfc3339).map_or_else(
        |_| timestamp.to_owned(),
        |then| {
            let text = local(then);
            match then.nanosecond() {
                0 => text,
                nanos => {
                    let (head, zone) = text.split_at(19);
                    let digits = format!("{nanos:09}");
                    format!("{head}.{}{zone}", digits.trim_end_matches('0'))
                }
            }
        },
    )
}

fn local(then: OffsetDateTime) -> String {
    let offset = UtcOffset::local_offset_at(then).unwrap_or(UtcOffset::UTC);
    let then = then.to_offset(offset);
    let format = format_description!(
        "[year]-[month]-[day] [hour]:[minute]:[second] [offset_hour sign:mandatory][offset_minute]"
    );
    let text = then.format(&format).unwrap_or_default();
    // Go prints the name of the zone. Without a table of zones, the offset replaces it.
    match offset.is_utc() {
        true => format!("{text} UTC"),
        false => format!("{text} {}", &text[text.len() - 5..]),
    }
}

/// `--since` and `--until` as the daemon takes them: Unix seconds, with a fraction where the user
/// gave a time. A duration, also in days, counts back from now.
pub fn unix_query(name: &str, text: &str) -> Result<String, String> {
    if text.is_empty() {
        return Ok(String::new());
    }
    if let Ok(nanos) = parse_with_days(text) {
        let now = OffsetDateTime::now_utc().unix_timestamp_nanos();
        let then = (now - i128::from(nanos)).div_euclid(1_000_000_000);
        return Ok(then.to_string());
    }
    if text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.')
    {
        return Ok(text.to_owned());
    }
    match read_time(text) {
        Some(then) => Ok(format!(
            "{}.{:09}",
            then.unix_timestamp(),
            then.nanosecond()
        )),
        None => Err(format!(
            "invalid value for \"{name}\": failed to parse value as time or duration: \"{text}\""
        )),
    }
}

/// A past time as RFC 3339: a time, or a duration that counts back from now. `None` for other texts.
pub fn moment(text: &str) -> Option<String> {
    let then = match go_duration::parse(text) {
        Ok(nanos) => OffsetDateTime::now_utc() - time::Duration::nanoseconds(nanos),
        Err(_) => read_time(&text.replacen(' ', "T", 1))?,
    };
    then.to_offset(UtcOffset::UTC).format(&Rfc3339).ok()
}

/// RFC 3339, or a local date or time without a zone.
fn read_time(text: &str) -> Option<OffsetDateTime> {
    if let Ok(then) = OffsetDateTime::parse(text, &Rfc3339) {
        return Some(then);
    }
    let full = match text.len() {
        10 => format!("{text}T00:00:00"),
        13 => format!("{text}:00:00"),
        16 => format!("{text}:00"),
        _ => text.to_owned(),
    };
    let with_fraction =
        format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond]");
    let whole = format_description!("[year]-[month]-[day]T[hour]:[minute]:[second]");
    let then = PrimitiveDateTime::parse(&full, &whole)
        .or_else(|_| PrimitiveDateTime::parse(&full, &with_fraction))
        .ok()?;
    let offset = UtcOffset::local_offset_at(then.assume_utc()).unwrap_or(UtcOffset::UTC);
    Some(then.assume_offset(offset))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_s_time_is_go_s_ansi_c() {
        assert_eq!(of_build("2026-09-08T11:02:57Z"), "Tue Sep  8 11:02:57 2026");
        assert_eq!(of_build("library-import"), "library-import");
    }

    #[test]
    fn a_moment_is_a_time_or_so_long_ago() {
        let text = |text| moment(text).unwrap();
        assert_eq!(text("2026-01-02T10:00:00+01:00"), "2026-01-02T09:00:00Z");
        assert!(text("2026-01-02 10:00").starts_with("2026-01-0"));
        assert!(text("2h") < text("1h"));
        for id in ["4f2a91c3", "20261222", "yesterday"] {
            assert_eq!(moment(id), None, "{id}");
        }
    }

    #[test]
    fn times_go_to_the_daemon_as_unix_seconds() {
        assert_eq!(unix_query("since", "1700000000").unwrap(), "1700000000");
        assert_eq!(
            unix_query("since", "2026-01-02T10:00:00.5Z").unwrap(),
            "1767348000.500000000"
        );
        let seconds = |text| unix_query("since", text).unwrap().parse::<i64>().unwrap();
        let (earlier, later) = (seconds("72h"), seconds("3d"));
        assert!((earlier..earlier + 60).contains(&later));
        assert!(
            unix_query("since", "yesterday")
                .unwrap_err()
                .contains("\"yesterday\"")
        );
    }
}
