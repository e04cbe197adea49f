//! `--update-*` and `--rollback-*`.

use serde_json::{Map, Value};

use crate::error::CliError;
use crate::grammar::Matches;

const UPDATE_PARTS: [&str; 6] = [
    "parallelism",
    "delay",
    "monitor",
    "failure-action",
    "max-failure-ratio",
    "order",
];

pub(crate) fn update_flag_given(matches: &Matches, prefix: &str) -> bool {
    UPDATE_PARTS
        .iter()
        .any(|part| matches.given(&format!("{prefix}-{part}")))
}

/// `None` if no flag with the prefix `update` or `rollback` was given.
pub(super) fn update_config(matches: &Matches, prefix: &str) -> Result<Option<Value>, CliError> {
    if !update_flag_given(matches, prefix) {
        return Ok(None);
    }
    let mut config = Map::new();
    put_update(&mut config, matches, prefix)?;
    update_defaults(&mut config);
    Ok(Some(Value::Object(config)))
}

/// The values that Docker's command line writes if there is no flag.
pub(crate) fn update_defaults(config: &mut Map<String, Value>) {
    let defaults = [
        ("Parallelism", Value::from(1)),
        ("FailureAction", "pause".into()),
        ("Monitor", 5_000_000_000_i64.into()),
        ("MaxFailureRatio", 0.into()),
        ("Order", "stop-first".into()),
    ];
    for (field, value) in defaults {
        config.entry(field).or_insert(value);
    }
}

pub(crate) fn put_update(
    config: &mut Map<String, Value>,
    matches: &Matches,
    prefix: &str,
) -> Result<(), CliError> {
    let name = |part: &str| format!("{prefix}-{part}");
    if let Some(count) = matches.count(&name("parallelism")) {
        config.insert("Parallelism".to_owned(), count.into());
    }
    if let Some(delay) = matches.duration(&name("delay")) {
        config.insert("Delay".to_owned(), delay.into());
    }
    if let Some(monitor) = matches.duration(&name("monitor")) {
        config.insert("Monitor".to_owned(), monitor.into());
    }
    if let Some(ratio) = matches.fraction(&name("max-failure-ratio")) {
        config.insert("MaxFailureRatio".to_owned(), number(ratio));
    }
    for (part, field) in [("failure-action", "FailureAction"), ("order", "Order")] {
        if let Some(given) = matches.given_text(&name(part)) {
            config.insert(field.to_owned(), given.into());
        }
    }
    Ok(())
}

/// A whole number has no decimal point, as in Go's JSON.
pub(super) fn number(value: f64) -> Value {
    #[allow(clippy::cast_possible_truncation)] // it has no fraction and is small
    if value.fract() == 0.0 && value.abs() < 1e15 {
        (value as i64).into()
    } else {
        value.into()
    }
}
