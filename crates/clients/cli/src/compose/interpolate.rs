//! Substitutes variables in the values of a file.

use serde_json::Value;

use super::cast::cast;
use super::dotenv::Variables;
use super::substitute::{Problem, SubstitutionRules};
use crate::error::CliError;

pub(super) fn interpolate(
    section: &mut Value,
    name: &str,
    variables: &Variables,
) -> Result<(), CliError> {
    interpolate_below(section, &mut vec![name.to_owned()], variables)
}

fn interpolate_below(
    value: &mut Value,
    path: &mut Vec<String>,
    variables: &Variables,
) -> Result<(), CliError> {
    match value {
        Value::String(text) if text.contains('$') => {
            *value = interpolate_text(text, path, variables)?;
            Ok(())
        }
        Value::Array(items) => {
            path.push("[]".to_owned());
            items
                .iter_mut()
                .try_for_each(|item| interpolate_below(item, path, variables))?;
            path.pop();
            Ok(())
        }
        Value::Object(fields) => fields.iter_mut().try_for_each(|(name, item)| {
            path.push(name.clone());
            interpolate_below(item, path, variables)?;
            path.pop();
            Ok(())
        }),
        _ => Ok(()),
    }
}

fn interpolate_text(text: &str, path: &[String], variables: &Variables) -> Result<Value, CliError> {
    let substitution = SubstitutionRules {
        lookup: &|name| variables.get(name),
        unset: &|name| variables.note_unset(name),
        has_docker_syntax: variables.has_docker_syntax,
        budget: &variables.budget,
        depth: 0,
    };
    let done = substitution
        .of(text)
        .map_err(|problem| CliError::new(problem_text(&problem, text, path)))?;
    for problem in &done.ignored_mistakes {
        let mistake = problem_text(problem, text, path);
        variables.budget.spend(mistake.len())?;
        variables.note_ignored_mistake(mistake);
    }
    match variables.has_docker_syntax && done.text != *text {
        true => cast(path, done.text),
        false => Ok(done.text.into()),
    }
}

fn problem_text(problem: &Problem, text: &str, path: &[String]) -> String {
    let what = match problem {
        Problem::Limit(why) => return format!("{}: {why}", path.join(".")),
        Problem::Invalid => text.to_owned(),
        Problem::Required(name, message) => {
            format!("required variable {name} is missing a value: {message}")
        }
    };
    format!(
        "invalid interpolation format for {}: \"{what}\"; write $$ for a literal $",
        path.join(".")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistake_names_its_place() {
        let mut value = serde_json::json!({"web": {"image": "${ x", "command": ["a"]}});
        let error = interpolate(&mut value, "services", &Variables::default()).unwrap_err();
        assert_eq!(
            error.message,
            "invalid interpolation format for services.web.image: \"${ x\"; write $$ for a literal $"
        );
    }

    #[test]
    fn a_mistake_that_docker_passes_over_is_reported() {
        let mut value = serde_json::json!({"web": {"command": ["echo $? ${SKEP_UNSET:-x}"]}});
        let variables = Variables::for_docker_format(Default::default());
        interpolate(&mut value, "services", &variables).unwrap();
        assert_eq!(value["web"]["command"][0], "echo ? x");
        let told = variables.ignored_mistakes();
        assert!(
            told[0].contains("services.web.command.[]: \"echo $?"),
            "{told:?}"
        );
    }
}
