//! Determines the type of a plain YAML scalar: null, boolean, number, time or text.

use base64::Engine as _;
use serde_json::{Number, Value};
use time::{Date, Month, Time, UtcOffset};

use super::{YamlError, yaml_error};

const STANDARD_TAG_PREFIX: &str = "tag:yaml.org,2002:";

/// Converts a text, which may have a tag such as `!!str`.
pub(super) fn tagged(text: &str, tag: Option<&str>, is_quoted: bool) -> Result<Value, YamlError> {
    let wanted = tag.and_then(|tag| tag.strip_prefix(STANDARD_TAG_PREFIX));
    match wanted {
        Some("str") => return Ok(text.into()),
        Some("binary") => return binary(text),
        None if is_quoted => return Ok(text.into()),
        _ => {}
    }
    let found = plain(text)?;
    let kind = match &found {
        Value::Null => "null",
        Value::Bool(_) => "bool",
        Value::Number(number) if number.is_f64() => "float",
        Value::Number(_) => "int",
        _ => "str",
    };
    match wanted {
        Some(wanted @ ("null" | "bool" | "int" | "float"))
            if wanted != kind && (wanted, kind) != ("float", "int") =>
        {
            Err(yaml_error(format!(
                "cannot decode !!{kind} `{text}` as a !!{wanted}"
            )))
        }
        _ => Ok(found),
    }
}

fn binary(text: &str) -> Result<Value, YamlError> {
    let digits: String = text.split_whitespace().collect();
    let bytes = base64::engine::general_purpose::STANDARD.decode(digits);
    let bytes = bytes.map_err(|_| yaml_error("!!binary value contains invalid base64 data"))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned().into())
}

pub(super) fn is_null(text: &str) -> bool {
    matches!(text, "" | "~" | "null" | "Null" | "NULL")
}

/// Finds out the type of a plain text.
pub(super) fn plain(text: &str) -> Result<Value, YamlError> {
    if is_null(text) {
        return Ok(Value::Null);
    }
    let value = match text {
        "true" | "True" | "TRUE" => true.into(),
        "false" | "False" | "FALSE" => false.into(),
        ".nan" | ".NaN" | ".NAN" => return Err(unsupported("NaN")),
        ".inf" | ".Inf" | ".INF" | "+.inf" | "+.Inf" | "+.INF" => return Err(unsupported("+Inf")),
        "-.inf" | "-.Inf" | "-.INF" => return Err(unsupported("-Inf")),
        _ => match text.as_bytes()[0] {
            b'.' => number(text.parse().ok()),
            b'0'..=b'9' | b'+' | b'-' => moment(text)
                .map(Value::from)
                .or_else(|| integer(&text.replace('_', "")))
                .or_else(|| number(fraction(&text.replace('_', "")))),
            _ => None,
        }
        .unwrap_or_else(|| text.into()),
    };
    Ok(value)
}

/// Docker converts the file to JSON, which has no such numbers.
fn unsupported(what: &str) -> YamlError {
    YamlError {
        message: format!("json: unsupported value: {what}"),
        hint: None,
    }
}

fn number(number: Option<f64>) -> Option<Value> {
    number.and_then(Number::from_f64).map(Value::Number)
}

/// A whole number: decimal, `0x1f`, `0b11`, `0o17`, or octal behind a zero.
fn integer(text: &str) -> Option<Value> {
    let (is_negative, digits) = match text.as_bytes()[0] {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    let (radix, digits) = match digits.as_bytes() {
        [b'0', b'x' | b'X', ..] => (16, &digits[2..]),
        [b'0', b'b' | b'B', ..] => (2, &digits[2..]),
        [b'0', b'o' | b'O', ..] => (8, &digits[2..]),
        [b'0', _, ..] => (8, &digits[1..]),
        _ => (10, digits),
    };
    if !digits.starts_with(|c: char| c.is_ascii_alphanumeric()) {
        return None;
    }
    match is_negative {
        true => i64::from_str_radix(&format!("-{digits}"), radix)
            .ok()
            .map(Value::from),
        false => u64::from_str_radix(digits, radix).ok().map(Value::from),
    }
}

/// A number with a point or an exponent, or one that is too large, or `08`.
fn fraction(text: &str) -> Option<f64> {
    let digits = text.strip_prefix(['+', '-']).unwrap_or(text);
    let begins = digits.starts_with(|c: char| c.is_ascii_digit())
        || digits.starts_with('.') && digits[1..].starts_with(|c: char| c.is_ascii_digit());
    let is_decimal = digits
        .bytes()
        .all(|byte| byte.is_ascii_digit() || matches!(byte, b'.' | b'e' | b'E' | b'+' | b'-'));
    (begins && is_decimal).then(|| text.parse().ok()).flatten()
}

/// `2001-12-14`, and a time behind it, as Go prints them.
fn moment(text: &str) -> Option<String> {
    if text.len() < 6 || text.as_bytes()[4] != b'-' {
        return None;
    }
    let (date, time) = match text.find(['T', 't', ' ']) {
        Some(at) => (&text[..at], Some((text.as_bytes()[at], &text[at + 1..]))),
        None => (text, None),
    };
    let mut parts = date.split('-');
    let year = parts.next().filter(|year| year.len() == 4)?;
    let month = Month::try_from(u8::try_from(digits(parts.next()?, 2)?).ok()?).ok()?;
    let day = u8::try_from(digits(parts.next()?, 2)?).ok()?;
    let date = Date::from_calendar_date(i32::try_from(digits(year, 4)?).ok()?, month, day).ok()?;
    if parts.next().is_some() {
        return None;
    }
    let (clock, offset) = match time {
        None => ("0:0:0", "Z"),
        // A time behind a space has no zone.
        Some((b' ', clock)) => (clock, "Z"),
        Some((_, rest)) => rest.split_at(rest.find(['Z', '+', '-'])?),
    };
    let zone = zone(offset)?;
    Some(format!("{date} {} {zone}", clock_of(clock)?))
}

fn digits(text: &str, most: usize) -> Option<u32> {
    let fits = (1..=most).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_digit());
    fits.then(|| text.parse().ok()).flatten()
}

/// `9:5:3.50` as `09:05:03.5`.
fn clock_of(text: &str) -> Option<String> {
    let (whole, subsecond) = text.split_once('.').unwrap_or((text, ""));
    let mut parts = whole.split(':').map(|part| digits(part, 2));
    let mut part = || u8::try_from(parts.next()??).ok();
    let time = Time::from_hms(part()?, part()?, part()?).ok()?;
    if parts.next().is_some() || text.contains('.') && digits(subsecond, 9).is_none() {
        return None;
    }
    let (hour, minute, second) = time.as_hms();
    let fraction = subsecond.trim_end_matches('0');
    let point = if fraction.is_empty() { "" } else { "." };
    Some(format!(
        "{hour:02}:{minute:02}:{second:02}{point}{fraction}"
    ))
}

/// `Z` or `+02:00`, as Go names a zone that it has no table for.
fn zone(text: &str) -> Option<String> {
    if text == "Z" {
        return Some("+0000 UTC".to_owned());
    }
    let (hours, minutes) = text.get(1..)?.split_once(':')?;
    let is_full = hours.len() == 2 && minutes.len() == 2;
    let hours = i8::try_from(digits(hours, 2).filter(|_| is_full)?).ok()?;
    let minutes = i8::try_from(digits(minutes, 2)?).ok()?;
    UtcOffset::from_hms(hours, minutes, 0).ok()?;
    let offset = format!("{}{hours:02}{minutes:02}", &text[..1]);
    Some(format!("{offset} {offset}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::{plain, tagged};

    fn check(text: &str, expected: Value) {
        assert_eq!(plain(text).unwrap(), expected, "{text}");
    }

    #[test]
    fn numbers_are_read_as_docker_reads_them() {
        check("012", json!(10));
        check("08", json!(8.0));
        check("0o17", json!(15));
        check("-0o17", json!(-15));
        check("0x1F", json!(31));
        check("0b11", json!(3));
        check("1_000", json!(1000));
        check("+5", json!(5));
        check("18446744073709551615", json!(u64::MAX));
        check("1.", json!(1.0));
        check("+.5", json!(0.5));
        check("1.5e3", json!(1500.0));
        for text in [
            "0x", ".", "_1", "-", "+", "0b2", "0o8", "1e999", "1:30", "yes", "on", "1.2.3", "0x_",
        ] {
            check(text, json!(text));
        }
        assert!(plain(".inf").is_err());
    }

    #[test]
    fn times_are_formatted_as_go_prints_them() {
        check("2020-1-2", json!("2020-01-02 00:00:00 +0000 UTC"));
        check(
            "2001-12-14t21:59:43.10-05:00",
            json!("2001-12-14 21:59:43.1 -0500 -0500"),
        );
        check(
            "2001-12-14 21:59:43.10",
            json!("2001-12-14 21:59:43.1 +0000 UTC"),
        );
        for text in [
            "2020-13-01",
            "2020-01-02 10:00",
            "2020-01-02-03",
            "2020-é-1",
        ] {
            check(text, json!(text));
        }
    }

    #[test]
    fn a_tag_says_what_a_text_is() {
        let text = |tag: &str| format!("tag:yaml.org,2002:{tag}");
        let read = |value: &str, tag: &str| tagged(value, Some(&text(tag)), true).unwrap();
        assert_eq!(read("012", "str"), "012");
        assert_eq!(read("12", "int"), 12);
        assert_eq!(read("3", "float"), 3);
        assert_eq!(read("aGVs\nbG8=", "binary"), "hello");
        assert_eq!(tagged("012", None, true).unwrap(), "012");
        assert_eq!(tagged("a", Some("!own"), false).unwrap(), "a");
    }
}
