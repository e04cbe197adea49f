//! Keeps a deployment from changing a running stack's dialect, and with it passwords, tags and mounts.
//!
//! The label of a Compose project's services decides, or else the stack's record. Docker's CLI and earlier releases
//! record no dialect, so theirs is inferred from the settings in which the two differ.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use skep_objects::DIALECT_LABEL;
use skep_objects::stack::Dialect as StackDialect;

use crate::cmd::objects::text;
use crate::compose::{Dialect, NETWORK_MODE, Project, Stack, StackFile, convert};
use crate::error::CliError;

const DOTENV_WARNING: &str = "WARNING: .env has values for this stack, and Docker's format ignores it. --dialect compose reads it.";
const DOCKER_LIMITS: &str = "This file has settings for a swarm. So, as in Docker, no mounted files are copied to the nodes, and \
    each update empties an image's VOLUME unless `volumes` names it. For a Compose project, add --dialect compose.";
pub(super) const COMPOSE: &str = "compose";
/// A Compose project whose file is read in Docker's format.
const COMPOSE_V3: &str = "compose-v3";
const RESTART_SETTING: &str = "restart condition";
const CREATE_SETTING: &str = "create_host_path";
const DOCKER: Dialect = Dialect::Docker { exact: true };
const VERSION_3: Dialect = Dialect::Docker { exact: false };

/// By a name such as `variable PW of shop_db`. Empty values are left out.
type Settings = BTreeMap<String, Value>;

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Chosen,
    Other,
    /// The chosen dialect would change these settings, and the user may or may not want that.
    Refuse(Vec<String>),
}

/// Whether the running stack has the label. `names` are the services of its file: others may be left from before a change
/// of the dialect, so they count only if there is nothing else.
pub(super) fn is_compose(running: &[Value], names: &[String]) -> bool {
    has_label(running, names, COMPOSE)
}

/// Also says whether the stack is deployed as a Compose project: with its files, lasting volumes, and labels for local data.
/// A running stack in Docker's format does not become one, because that would replace its tasks.
pub(super) fn of_stack(dialect: Dialect, stack: &Stack, running: &[Value]) -> StackDialect {
    match dialect {
        Dialect::Compose => StackDialect::Compose,
        VERSION_3 if running.is_empty() && stack.is_for_compose => StackDialect::ComposeV3,
        VERSION_3 if has_label(running, &service_names(stack), COMPOSE_V3) => {
            StackDialect::ComposeV3
        }
        VERSION_3 => StackDialect::V3,
        DOCKER => StackDialect::Docker,
    }
}

fn has_label(running: &[Value], names: &[String], value: &str) -> bool {
    let is_named = |it: &Value| names.iter().any(|name| it["Spec"]["Name"] == *name);
    let has_named = running.iter().any(is_named);
    running
        .iter()
        .any(|it| it["Spec"]["Labels"][DIALECT_LABEL] == value && (!has_named || is_named(it)))
}

pub(super) fn service_names(stack: &Stack) -> Vec<String> {
    stack
        .services
        .iter()
        .map(|it| text(it, "/Name").to_owned())
        .collect()
}

fn label_of(dialect: StackDialect) -> Option<&'static str> {
    match dialect {
        StackDialect::Compose => Some(COMPOSE),
        StackDialect::ComposeV3 => Some(COMPOSE_V3),
        StackDialect::Docker | StackDialect::V3 => None,
    }
}

pub(super) fn has_any_label(running: &[Value]) -> bool {
    let mut labels = running.iter().map(|service| &service["Spec"]["Labels"]);
    labels.any(|labels| labels[DIALECT_LABEL].is_string())
}

/// Docker's CLI removes the label, but cannot change the record.
pub(super) fn restore_label(running: &mut [Value], recorded: Option<StackDialect>) {
    if let Some(value) = recorded
        .and_then(label_of)
        .filter(|_| !has_any_label(running))
    {
        for service in running {
            service["Spec"]["Labels"][DIALECT_LABEL] = value.into();
        }
    }
}

/// Labels the services of a Compose project. Returns a notice if the running stack has no label yet.
pub(super) fn record(
    name: &str,
    dialect: StackDialect,
    stack: &mut Stack,
    running: &[Value],
) -> Option<String> {
    let value = label_of(dialect)?;
    for spec in &mut stack.services {
        spec["Labels"][DIALECT_LABEL] = value.into();
    }
    (!running.is_empty() && !has_label(running, &service_names(stack), value)).then(|| {
        format!("This deployment records the Compose Specification as the dialect of stack {name}.")
    })
}

/// Loads the files in the dialect of the running services. The result is that of [`Project::load_and`].
pub(super) fn load(
    project: &Project<'_>,
    name: &str,
    running: &[Value],
    recorded: Option<StackDialect>,
) -> Result<(StackFile, Result<Stack, CliError>), CliError> {
    let names = project.service_names(name);
    if is_compose(running, &names) {
        let loaded = project.load_in(Dialect::Compose)?;
        let stack = convert(&loaded, name);
        return Ok((loaded, stack));
    }
    let (mut loaded, stack) = match as_recorded(project, name, recorded) {
        Some((loaded, stack)) => (loaded, Ok(stack)),
        None => by_running_services(project, name, running)?,
    };
    // A removed stack shows no dialect, and its volumes or passwords may have come from that file.
    if loaded.dialect != Dialect::Compose && project.needs_dotenv(name) {
        loaded.warnings.push(DOTENV_WARNING.to_owned());
    }
    Ok((loaded, stack))
}

/// `None` also for a file that only the specification can read. 0.2.0 accepted that if no running value changed.
fn as_recorded(
    project: &Project<'_>,
    name: &str,
    recorded: Option<StackDialect>,
) -> Option<(StackFile, Stack)> {
    let dialect = match recorded? {
        StackDialect::Docker => DOCKER,
        StackDialect::V3 => VERSION_3,
        // The label of their services decides.
        StackDialect::Compose | StackDialect::ComposeV3 => return None,
    };
    let loaded = project.load_in(dialect).ok()?;
    let stack = convert(&loaded, name).ok()?;
    Some((loaded, stack))
}

fn by_running_services(
    project: &Project<'_>,
    name: &str,
    running: &[Value],
) -> Result<(StackFile, Result<Stack, CliError>), CliError> {
    Ok(match project.load_and(|it| convert(it, name))? {
        (first, _) if has_label(running, &project.service_names(name), COMPOSE_V3) => {
            refuse_fallback(name, first.fallback_reason.as_deref())?;
            let loaded = project.load_in(VERSION_3)?;
            let stack = convert(&loaded, name);
            (loaded, stack)
        }
        (loaded, Ok(stack)) if !running.is_empty() => {
            refuse_fallback(name, loaded.fallback_reason.as_deref())?;
            infer(project, name, (loaded, stack), running).map(|it| (it.0, Ok(it.1)))?
        }
        (loaded, Ok(stack)) if loaded.dialect == VERSION_3 => {
            let (loaded, stack) = choose_for_new_stack(project, name, (loaded, stack));
            (loaded, Ok(stack))
        }
        new => new,
    })
}

/// Older Compose projects have a `version`, and need `restart`, `depends_on` and `links` like newer ones. But a removed
/// stack may have left a database, so no variable, image or command may get another value than in Docker's format.
fn choose_for_new_stack(
    project: &Project<'_>,
    name: &str,
    (mut loaded, stack): (StackFile, Stack),
) -> (StackFile, Stack) {
    let compose = project
        .load_in(Dialect::Compose)
        .ok()
        .filter(|it| it.defect.is_none());
    let Some((Ok(other_stack), mut other)) = compose.map(|it| (convert(&it, name), it)) else {
        return (loaded, stack);
    };
    let key = project.compose_only_key();
    let Some(key) = key.filter(|_| !project.is_for_swarm()) else {
        if !loaded.is_for_compose && (key.is_some() || !stack.project_paths.is_empty()) {
            loaded.warnings.push(format!("WARNING: {DOCKER_LIMITS}"));
        }
        return (loaded, stack);
    };
    let (own, theirs) = (settings(&stack.services), settings(&other_stack.services));
    let is_value = |it: &str| !it.starts_with(RESTART_SETTING) && !it.starts_with(CREATE_SETTING);
    let mut changed = own
        .iter()
        .filter(|it| is_value(it.0) && theirs.get(it.0) != Some(it.1));
    if let Some((setting, _)) = changed.next().filter(|_| key != NETWORK_MODE) {
        loaded.warnings.push(format!(
            "WARNING: the Compose Specification would give the {setting} another value, so this file is read in Docker's format. \
             --dialect compose changes that."
        ));
        return (loaded, stack);
    }
    other.warnings.push(format!(
        "Using the Compose Specification, because the file has `{key}` and no settings for a swarm. --dialect docker changes that."
    ));
    (other, other_stack)
}

/// For a running stack without the label: one new key must not change how the whole file is read.
pub(super) fn refuse_fallback(name: &str, reason: Option<&str>) -> Result<(), CliError> {
    reason.map_or(Ok(()), |reason| {
        Err(CliError::new(format!(
            "{reason}\n(stack {name} is deployed in Docker's format: correct the file, or deploy it once with --dialect compose)"
        )))
    })
}

fn infer(
    project: &Project<'_>,
    name: &str,
    (mut loaded, stack): (StackFile, Stack),
    running: &[Value],
) -> Result<(StackFile, Stack), CliError> {
    // A new service has no settings to lose.
    let is_running = |spec: &&Value| running.iter().any(|it| it["Spec"]["Name"] == spec["Name"]);
    let of = |stack: &Stack| settings(stack.services.iter().filter(is_running));
    let (chosen, running) = (of(&stack), settings(running.iter().map(|it| &it["Spec"])));
    if loaded.dialect == VERSION_3
        && let Ok(exact) = project.load_in(DOCKER).and_then(|it| convert(&it, name))
    {
        for added in additions(&chosen, &of(&exact), &running) {
            loaded.warnings.push(format!("WARNING: adding {added}, for a key that Docker ignores. --dialect docker leaves it out."));
        }
    }
    let other = project.load_other(loaded.dialect);
    let Some((Ok(other_stack), mut other)) = other.map(|it| (convert(&it, name), it)) else {
        return Ok((loaded, stack));
    };
    match decide(loaded.dialect, &chosen, &of(&other_stack), &running) {
        Decision::Chosen => Ok((loaded, stack)),
        Decision::Other => {
            other.warnings.push(format!(
                "Stack {name} keeps the rules of 'skep stack deploy', with which it was deployed. \
                 --dialect docker changes it to Docker's."
            ));
            Ok((other, other_stack))
        }
        Decision::Refuse(changed) => Err(CliError::new(format!(
            "stack {name} may have been deployed with another dialect, and this one would change: {}\n\
             Docker's format ignores .env, tmpfs and privileged, takes env_file literally and creates no host paths, unlike the Compose Specification. \
             Choose with --dialect docker or --dialect compose, and add --dry-run to see the result.",
            changed.join(", ")
        ))),
    }
}

/// A setting on which the dialects disagree changes only if the other such settings show which dialect the stack has.
fn decide(dialect: Dialect, chosen: &Settings, other: &Settings, running: &Settings) -> Decision {
    let differs = |name: &&String| chosen.get(*name) != other.get(*name);
    let shows = |reading: &Settings| {
        running
            .keys()
            .filter(differs)
            .any(|it| running.get(it) == reading.get(it))
    };
    let mut changed: BTreeSet<&String> = running
        .keys()
        .filter(differs)
        .filter(|it| running.get(*it) != chosen.get(*it))
        .collect();
    changed.extend(additions(chosen, other, running).filter(|_| dialect == Dialect::Compose));
    match (shows(chosen), shows(other)) {
        _ if changed.is_empty() => Decision::Chosen,
        (true, false) => Decision::Chosen,
        // The file's `version` shows it too.
        (false, false) if dialect == VERSION_3 => Decision::Chosen,
        // Under the name `docker`, earlier releases chose the other dialect.
        (false, true) if dialect == DOCKER && additions(other, chosen, running).count() == 0 => {
            Decision::Other
        }
        _ => Decision::Refuse(changed.into_iter().cloned().collect()),
    }
}

/// The settings that only `reading` has.
fn additions<'a>(
    reading: &'a Settings,
    other: &Settings,
    running: &Settings,
) -> impl Iterator<Item = &'a String> {
    reading
        .keys()
        .filter(|it| !other.contains_key(*it) && !running.contains_key(*it))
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
        add(RESTART_SETTING, &task["RestartPolicy"]["Condition"]);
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
            add(&format!("mount {target}"), &mount["Type"]);
            if mount["Type"] == "bind" {
                add(
                    &format!("{CREATE_SETTING} of mount {target}"),
                    &creates.into(),
                );
            }
        }
    }
    all
}

#[cfg(test)]
mod tests;
