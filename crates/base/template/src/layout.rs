//! Times as Go writes them: by a layout that shows how 2 January 2006, 15:04:05, would be written.

use serde_json::Value;
use time::format_description::well_known::Rfc3339;
use time::{OffsetDateTime, UtcOffset};

/// Parses a time of the API. An invalid one is the beginning of year 1.
pub(super) fn moment(value: &Value) -> OffsetDateTime {
    let told = value.as_str().unwrap_or_default();
    let first = time::macros::datetime!(0001-01-01 0:00 UTC);
    OffsetDateTime::parse(told, &Rfc3339).unwrap_or(first)
}

/// Formats a time as the API does.
pub(super) fn written(time: OffsetDateTime) -> String {
    shown(time, "2006-01-02T15:04:05.999999999Z07:00")
}

/// The parts of a layout. A longer one comes before any part that is its prefix.
const PARTS: [&str; 36] = [
    "January",
    "Jan",
    "Monday",
    "Mon",
    "MST",
    "002",
    "01",
    "02",
    "03",
    "04",
    "05",
    "06",
    "15",
    "1",
    "2006",
    "2",
    "__2",
    "_2006",
    "_2",
    "3",
    "4",
    "5",
    "PM",
    "pm",
    "-07:00:00",
    "-070000",
    "-07:00",
    "-0700",
    "-07",
    "Z07:00:00",
    "Z070000",
    "Z07:00",
    "Z0700",
    "Z07",
    ".",
    ",",
];

/// Formats a time with a layout.
pub(super) fn shown(time: OffsetDateTime, layout: &str) -> String {
    let mut out = String::new();
    let mut rest = layout;
    while let Some(letter) = rest.chars().next() {
        let found = PARTS.iter().find(|part| is_here(rest, part));
        let part = found.copied().unwrap_or_default();
        let length = match part {
            "." | "," => fraction(time, rest, &mut out),
            "" => 0,
            part => {
                out.push_str(&part_text(time, part));
                part.len()
            }
        };
        if length == 0 {
            out.push(letter);
            rest = &rest[letter.len_utf8()..];
        } else {
            rest = &rest[length..];
        }
    }
    out
}

/// Whether the text begins with this part. `Jan` and `Mon` must not continue as a longer word.
fn is_here(text: &str, part: &str) -> bool {
    let Some(behind) = text.strip_prefix(part) else {
        return false;
    };
    !matches!(part, "Jan" | "Mon") || !behind.starts_with(|c: char| c.is_ascii_lowercase())
}

fn part_text(time: OffsetDateTime, part: &str) -> String {
    let month = time.month().to_string();
    let day = time.weekday().to_string();
    let hour = match time.hour() % 12 {
        0 => 12,
        hour => hour,
    };
    match part {
        "January" => month,
        "Jan" => month[..3].to_owned(),
        "Monday" => day,
        "Mon" => day[..3].to_owned(),
        "2006" => format!("{:04}", time.year()),
        "_2006" => format!("_{:04}", time.year()),
        "06" => format!("{:02}", time.year().rem_euclid(100)),
        "01" => format!("{:02}", u8::from(time.month())),
        "1" => u8::from(time.month()).to_string(),
        "02" => format!("{:02}", time.day()),
        "_2" => format!("{:2}", time.day()),
        "2" => time.day().to_string(),
        "002" => format!("{:03}", time.ordinal()),
        "__2" => format!("{:3}", time.ordinal()),
        "15" => format!("{:02}", time.hour()),
        "03" => format!("{hour:02}"),
        "3" => hour.to_string(),
        "04" => format!("{:02}", time.minute()),
        "4" => time.minute().to_string(),
        "05" => format!("{:02}", time.second()),
        "5" => time.second().to_string(),
        "PM" => if time.hour() < 12 { "AM" } else { "PM" }.to_owned(),
        "pm" => if time.hour() < 12 { "am" } else { "pm" }.to_owned(),
        "MST" if time.offset().is_utc() => "UTC".to_owned(),
        // Go prints the name of the zone if it knows it, and the offset otherwise.
        "MST" => zone(time.offset(), "-0700"),
        part => zone(time.offset(), part),
    }
}

/// Formats an offset such as `-07:00`. With a `Z` in the layout, UTC is that letter.
fn zone(offset: UtcOffset, part: &str) -> String {
    if part.starts_with('Z') && offset.is_utc() {
        return "Z".to_owned();
    }
    let (hours, minutes, seconds) = offset.as_hms();
    let sign = if offset.is_negative() { '-' } else { '+' };
    let colon = if part.contains(':') { ":" } else { "" };
    let mut out = format!("{sign}{:02}", hours.unsigned_abs());
    let digits = part.chars().filter(char::is_ascii_digit).count();
    for (least, number) in [(4, minutes), (6, seconds)] {
        if digits >= least {
            out.push_str(&format!("{colon}{:02}", number.unsigned_abs()));
        }
    }
    out
}

/// `.000` and `.999`: that many fractional digits, with or without trailing zeros. Also returns the part's length.
fn fraction(time: OffsetDateTime, text: &str, out: &mut String) -> usize {
    let digits = &text[1..];
    let Some(digit) = digits.chars().next().filter(|c| matches!(c, '0' | '9')) else {
        return 0;
    };
    let behind = digits.trim_start_matches(digit);
    let count = digits.len() - behind.len();
    if behind.starts_with(|c: char| c.is_ascii_digit()) {
        return 0;
    }
    let all = format!("{:09}", time.nanosecond());
    let shown = &all[..count.min(9)];
    let shown = if digit == '9' {
        shown.trim_end_matches('0')
    } else {
        shown
    };
    if !shown.is_empty() {
        out.push_str(&text[..1]);
        out.push_str(shown);
    }
    1 + count
}
