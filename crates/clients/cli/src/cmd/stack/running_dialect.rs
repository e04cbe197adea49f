//! Keeps a deployment from changing a running stack's dialect, and with it passwords, tags and mounts.
//!
//! Docker's CLI and earlier releases record no dialect. So it is recognised by the settings in which the two differ.

use std::collections::BTreeMap;

use serde_json::Value;

use super::of_stack;
use super::remove::list;
use crate::cmd::objects::text;
use crate::compose::{Dialect, Project, Stack, StackFile, convert};
use crate::context::Context;
use crate::error::CliError;

/// By a name such as `variable PW of shop_db`. Empty values are left out.
type Settings = BTreeMap<String, Value>;

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Chosen,
    Other,
    /// The chosen dialect would change these settings, and the user may or may not want that.
    Refuse(Vec<String>),
}

/// Returns the stack in the other dialect if it was deployed with that.
pub(super) async fn keep(
    context: &Context,
    project: &Project<'_>,
    name: &str,
    dialect: Dialect,
    stack: &Stack,
) -> Result<Option<(StackFile, Stack)>, CliError> {
    let other = project
        .load_other(dialect)
        .map(|it| (convert(&it, name), it));
    let Some((Ok(other_stack), mut loaded)) = other else {
        return Ok(None);
    };
    let (chosen, other) = (settings(&stack.services), settings(&other_stack.services));
    if chosen == other {
        return Ok(None);
    }
    let services = list(context, "/services", &of_stack(name)).await?;
    let running = settings(services.iter().map(|it| &it["Spec"]));
    match decide(dialect, &chosen, &other, &running) {
        Decision::Chosen => Ok(None),
        Decision::Other => {
            loaded.warnings.push(format!(
                "Stack {name} keeps the rules of 'skep stack deploy', with which it was deployed. \
                 --dialect docker changes it to Docker's."
            ));
            Ok(Some((loaded, other_stack)))
        }
        Decision::Refuse(changed) => Err(CliError::new(format!(
            "stack {name} may have been deployed with another dialect, and this one would change: {}\n\
             Docker's format ignores .env, takes env_file literally and creates no host paths, unlike the Compose Specification. \
             Choose with --dialect docker or --dialect compose, and add --dry-run to see the result.",
            changed.join(", ")
        ))),
    }
}

fn decide(dialect: Dialect, chosen: &Settings, other: &Settings, running: &Settings) -> Decision {
    // The running settings on which the dialects disagree, by the reading that they match.
    let (mut as_chosen, mut as_other, mut edited) = (Vec::new(), Vec::new(), Vec::new());
    for (name, value) in running
        .iter()
        .filter(|it| chosen.get(it.0) != other.get(it.0))
    {
        match Some(value) {
            value if value == chosen.get(name) => as_chosen.push(name.clone()),
            value if value == other.get(name) => as_other.push(name.clone()),
            _ => edited.push(name.clone()),
        }
    }
    // Under the name `docker`, earlier releases chose the other dialect, so the same command may have deployed either.
    let is_named_docker = dialect == Dialect::Docker { exact: true };
    let other_adds = other
        .keys()
        .any(|it| !chosen.contains_key(it) && !running.contains_key(it));
    match (!as_chosen.is_empty(), !as_other.is_empty()) {
        (false, false) if is_named_docker && !edited.is_empty() => Decision::Refuse(edited),
        (_, false) => Decision::Chosen,
        (true, true) if !is_named_docker => Decision::Chosen,
        (false, true) if is_named_docker && !other_adds => Decision::Other,
        // A Compose stack whose `.env` newly overrides a default looks like one of Docker's, so the user has to choose.
        (_, true) => Decision::Refuse(as_other),
    }
}

fn settings<'a>(specs: impl IntoIterator<Item = &'a Value>) -> Settings {
    let mut all = Settings::new();
    for spec in specs {
        let mut add = |what: &str, value: &Value| {
            if !value.is_null() && value != "" {
                all.insert(format!("{what} of {}", text(spec, "/Name")), value.clone());
            }
        };
        let task = &spec["TaskTemplate"];
        let container = &task["ContainerSpec"];
        add("restart condition", &task["RestartPolicy"]["Condition"]);
        add("command", &container["Args"]);
        // Labels have the image as the file names it, and settings such as `privileged`.
        for (kind, labels) in [
            ("label", &spec["Labels"]),
            ("container label", &container["Labels"]),
        ] {
            for (key, value) in labels.as_object().into_iter().flatten() {
                add(&format!("{kind} {key}"), value);
            }
        }
        let variables = container["Env"].as_array().into_iter().flatten();
        for (key, value) in variables.filter_map(|it| it.as_str()?.split_once('=')) {
            add(&format!("variable {key}"), &value.into());
        }
        for mount in container["Mounts"].as_array().into_iter().flatten() {
            let creates = mount["BindOptions"]["CreateMountpoint"] == true;
            let target = text(mount, "/Target");
            add(&format!("source of mount {target}"), &mount["Source"]);
            add(
                &format!("create_host_path of mount {target}"),
                &creates.into(),
            );
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Decision::{Chosen, Other, Refuse};
    use super::*;

    #[test]
    fn no_running_value_changes_because_of_the_dialect() {
        let of = |variables: &str| {
            let container = json!({"Env": variables.split(' ').collect::<Vec<_>>()});
            settings([&json!({"Name": "s", "TaskTemplate": {"ContainerSpec": container}})])
        };
        let (docker, compose) = (of("A=d B=d C="), of("A=c B=c C=c"));
        let refuse = || Refuse(vec!["variable A of s".to_owned()]);
        for (running, by_docker, by_skep) in [
            ("", Chosen, Chosen),
            ("C=", Chosen, Chosen),
            ("A=old", refuse(), Chosen),
            ("A=c", refuse(), Chosen),
            ("A=d B=old", Chosen, refuse()),
            ("A=c B=old C=c", Other, Chosen),
            ("A=c B=d", refuse(), Chosen),
        ] {
            let exact = Dialect::Docker { exact: true };
            assert_eq!(
                decide(exact, &docker, &compose, &of(running)),
                by_docker,
                "{running}"
            );
            assert_eq!(
                decide(Dialect::Compose, &compose, &docker, &of(running)),
                by_skep,
                "{running}"
            );
        }
    }
}
