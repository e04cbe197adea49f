//! Durations of stack files.

use serde_json::Value;

use crate::error::CliError;
use crate::grammar::parse_duration;

/// In nanoseconds. `None` if the key is missing.
pub(super) fn duration(value: &Value, at: &str) -> Result<Option<i64>, CliError> {
    match value {
        Value::Null => Ok(None),
        Value::String(text) => parse_with_days(text)
            .map(Some)
            .map_err(|_| CliError::new(format!("{at} Does not match format 'duration'"))),
        other => Err(CliError::new(format!("{at}: invalid duration {other}"))),
    }
}

/// A duration as Compose reads it, in nanoseconds: Go's, with the units `d` and `w`.
pub(super) fn parse_with_days(text: &str) -> Result<i64, String> {
    let mut in_hours = String::new();
    for piece in text.split_inclusive(['d', 'w']) {
        let mut units = [('d', 24.0), ('w', 168.0)].into_iter();
        let Some((rest, hours)) =
            units.find_map(|(unit, hours)| Some((piece.strip_suffix(unit)?, hours)))
        else {
            in_hours += piece;
            continue;
        };
        let before = rest.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let number = rest[before.len()..]
            .parse::<f64>()
            .map_err(|error| error.to_string())?;
        in_hours += &format!("{before}{}h", number * hours);
    }
    parse_duration(&in_hours)
}
