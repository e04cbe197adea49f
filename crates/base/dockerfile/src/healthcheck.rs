//! The instruction `HEALTHCHECK`.

use serde_json::{Map, Value, json};
use skep_objects::go_duration;

use crate::flags::Flags;

/// Duration flags, and their names in an image's configuration.
const TIMES: [(&str, &str); 4] = [
    ("interval", "Interval"),
    ("timeout", "Timeout"),
    ("start-period", "StartPeriod"),
    ("start-interval", "StartInterval"),
];
const MIN_NANOS: i64 = 1_000_000;

/// `[--interval=1s …] CMD program`, or `NONE`, as an image's configuration has it.
pub(crate) fn parse(text: &str, escape: char) -> Result<Value, String> {
    let (mut flags, arguments) = Flags::take(text, escape);
    let times = TIMES.map(|(flag, field)| (flag, field, flags.text(flag)));
    let retries = flags.text("retries")?;
    flags.finish()?;
    let (kind, command) = arguments
        .split_once(char::is_whitespace)
        .unwrap_or((arguments, ""));
    let test = match (kind.to_uppercase().as_str(), command.trim()) {
        ("NONE", "") => return Ok(json!({"Test": ["NONE"]})),
        ("NONE", _) => return Err("HEALTHCHECK NONE takes no arguments".to_owned()),
        ("CMD", command) => program(command)?,
        ("", _) => return Err("HEALTHCHECK requires at least one argument".to_owned()),
        _ => return Err(format!("Unknown type {kind:?} in HEALTHCHECK (try CMD)")),
    };
    let mut check = Map::new();
    for (flag, field, value) in times {
        match nanos(flag, &value?)? {
            // Zero selects the engine's default.
            0 => {}
            nanos => drop(check.insert(field.to_owned(), nanos.into())),
        }
    }
    match retries.parse::<i64>() {
        _ if retries.is_empty() => {}
        Err(_) => {
            return Err(format!(
                "strconv.ParseInt: parsing {retries:?}: invalid syntax"
            ));
        }
        Ok(..0) => return Err(format!("--retries cannot be negative ({retries})")),
        Ok(0) => {}
        Ok(count) => drop(check.insert("Retries".to_owned(), count.into())),
    }
    check.insert("Test".to_owned(), test);
    Ok(Value::Object(check))
}

fn program(command: &str) -> Result<Value, String> {
    let words = serde_json::from_str::<Vec<String>>(command);
    match words {
        Ok(words) if !words.is_empty() => {
            let words = std::iter::once("CMD".to_owned()).chain(words);
            Ok(words.collect())
        }
        Err(_) if !command.is_empty() => Ok(json!(["CMD-SHELL", command])),
        _ => Err("Missing command after HEALTHCHECK CMD".to_owned()),
    }
}

fn nanos(flag: &str, value: &str) -> Result<i64, String> {
    if value.is_empty() {
        return Ok(0);
    }
    match go_duration::parse(value)? {
        nanos if nanos != 0 && nanos < MIN_NANOS => {
            Err(format!("Interval {flag:?} cannot be less than 1ms"))
        }
        nanos => Ok(nanos),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts are those of dockerd 28.5.
    #[test]
    fn a_check_has_flags_and_a_program() {
        let check = |text: &str, expect: Value| assert_eq!(parse(text, '\\').unwrap(), expect);
        check(
            "--interval=1m30s --retries=2 CMD curl -f http://localhost/ || exit 1",
            json!({
                "Interval": 90_000_000_000_i64,
                "Retries": 2,
                "Test": ["CMD-SHELL", "curl -f http://localhost/ || exit 1"],
            }),
        );
        check(
            r#"--timeout=0s --retries=0 cmd ["true"]"#,
            json!({"Test": ["CMD", "true"]}),
        );
        check("none", json!({"Test": ["NONE"]}));
        for (text, expect) in [
            ("", "HEALTHCHECK requires at least one argument"),
            ("--wat=1 CMD x", "unknown flag: --wat"),
            ("--interval CMD x", "missing a value on flag: --interval"),
            ("--timeout=x CMD x", "time: invalid duration \"x\""),
            (
                "--interval=1us CMD x",
                "Interval \"interval\" cannot be less than 1ms",
            ),
            (
                "--retries=x CMD x",
                "strconv.ParseInt: parsing \"x\": invalid syntax",
            ),
            ("--retries=-1 CMD x", "--retries cannot be negative (-1)"),
            ("CMD", "Missing command after HEALTHCHECK CMD"),
            ("CMD []", "Missing command after HEALTHCHECK CMD"),
            ("RUN x", "Unknown type \"RUN\" in HEALTHCHECK (try CMD)"),
            ("NONE x", "HEALTHCHECK NONE takes no arguments"),
        ] {
            assert_eq!(parse(text, '\\').unwrap_err(), expect, "{text}");
        }
    }
}
