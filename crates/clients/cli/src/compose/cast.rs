//! Converts the value of a variable, which is text, to the number or flag that Docker's format expects.

use serde_json::{Number, Value};

use crate::error::CliError;

/// The expected type.
#[derive(Clone, Copy)]
enum Kind {
    Whole,
    Fraction,
    Flag,
}

/// The paths of values that are not strings. `*` stands for any name, `[]` for an item of a list.
const PLACES: [(Kind, &str); 29] = [
    (Kind::Whole, "services.*.configs.[].mode"),
    (Kind::Whole, "services.*.secrets.[].mode"),
    (
        Kind::Whole,
        "services.*.deploy.placement.max_replicas_per_node",
    ),
    (Kind::Whole, "services.*.deploy.replicas"),
    (Kind::Whole, "services.*.deploy.restart_policy.max_attempts"),
    (Kind::Whole, "services.*.deploy.rollback_config.parallelism"),
    (Kind::Whole, "services.*.deploy.update_config.parallelism"),
    (
        Kind::Fraction,
        "services.*.deploy.rollback_config.max_failure_ratio",
    ),
    (
        Kind::Fraction,
        "services.*.deploy.update_config.max_failure_ratio",
    ),
    (Kind::Whole, "services.*.healthcheck.retries"),
    (Kind::Flag, "services.*.healthcheck.disable"),
    (Kind::Whole, "services.*.oom_score_adj"),
    (Kind::Whole, "services.*.ports.[].published"),
    (Kind::Whole, "services.*.ports.[].target"),
    (Kind::Flag, "services.*.privileged"),
    (Kind::Flag, "services.*.read_only"),
    (Kind::Flag, "services.*.stdin_open"),
    (Kind::Flag, "services.*.tty"),
    (Kind::Whole, "services.*.ulimits.*"),
    (Kind::Whole, "services.*.ulimits.*.hard"),
    (Kind::Whole, "services.*.ulimits.*.soft"),
    (Kind::Flag, "services.*.volumes.[].read_only"),
    (Kind::Flag, "services.*.volumes.[].volume.nocopy"),
    (Kind::Flag, "networks.*.attachable"),
    (Kind::Flag, "networks.*.external"),
    (Kind::Flag, "networks.*.internal"),
    (Kind::Flag, "volumes.*.external"),
    (Kind::Flag, "secrets.*.external"),
    (Kind::Flag, "configs.*.external"),
];

/// Converts a text to the type of its place.
pub(super) fn cast(path: &[String], text: String) -> Result<Value, CliError> {
    let is_here = |place: &str| {
        let mut parts = place.split('.');
        let fits = |part: &String| parts.next().is_some_and(|p| p == "*" || p == part);
        path.iter().all(fits) && parts.next().is_none()
    };
    let Some((kind, _)) = PLACES.iter().find(|(_, place)| is_here(place)) else {
        return Ok(text.into());
    };
    let cast = match kind {
        Kind::Whole => integer(&text),
        Kind::Fraction => fraction(&text),
        Kind::Flag => flag(&text),
    };
    cast.map_err(|why| {
        CliError::new(format!(
            "error while interpolating {}: failed to cast to expected type: {why}",
            path.join(".")
        ))
    })
}

fn integer(text: &str) -> Result<Value, String> {
    use std::num::IntErrorKind::{NegOverflow, PosOverflow};
    text.parse::<i64>().map(Value::from).map_err(|error| {
        let why = match error.kind() {
            PosOverflow | NegOverflow => "value out of range",
            _ => "invalid syntax",
        };
        format!("strconv.Atoi: parsing {text:?}: {why}")
    })
}

fn fraction(text: &str) -> Result<Value, String> {
    let number = text.parse().ok().and_then(Number::from_f64);
    number
        .map(Value::Number)
        .ok_or_else(|| format!("strconv.ParseFloat: parsing {text:?}: invalid syntax"))
}

fn flag(text: &str) -> Result<Value, String> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "y" | "yes" | "on" => Ok(true.into()),
        "false" | "n" | "no" | "off" => Ok(false.into()),
        _ => Err(format!("invalid boolean: {text}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(path: &str, text: &str, expected: Result<Value, &str>) {
        let parts: Vec<String> = path.split('.').map(str::to_owned).collect();
        let expected = expected.map_err(|why| {
            format!("error while interpolating {path}: failed to cast to expected type: {why}")
        });
        let got = cast(&parts, text.to_owned()).map_err(|error| error.message);
        assert_eq!(got, expected);
    }

    #[test]
    fn what_a_variable_gives_is_of_the_kind_that_is_wanted() {
        check("services.a.ports.[].published", "8080", Ok(8080.into()));
        // Without a variable, a mode may be octal; with one, Docker reads it as it stands.
        check("services.a.secrets.[].mode", "0440", Ok(440.into()));
        check("services.a.tty", "Yes", Ok(true.into()));
        check("services.a.ulimits.n.soft", "5", Ok(5.into()));
        let ratio = "services.a.deploy.update_config.max_failure_ratio";
        check(ratio, "0.5", Ok(0.5.into()));
        let other = [
            "services.a.labels.tty",
            "services.a.environment.deploy.replicas",
            "services.a.volumes.[].target",
            "services.a.deploy.mode",
        ];
        for path in other {
            check(path, "1", Ok("1".into()));
        }
    }

    #[test]
    fn what_does_not_fit_is_refused_in_dockers_words() {
        let no_number = |text: &str| format!("strconv.Atoi: parsing {text:?}: invalid syntax");
        check("services.a.deploy.replicas", "", Err(&no_number("")));
        check("services.a.ports.[].target", "x", Err(&no_number("x")));
        check("services.a.ulimits.n", "x", Err(&no_number("x")));
        check("services.a.tty", "1", Err("invalid boolean: 1"));
        check("networks.n.external", "x", Err("invalid boolean: x"));
    }
}
