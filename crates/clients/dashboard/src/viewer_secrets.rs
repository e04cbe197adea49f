//! What viewers do not get: the values of variables, the secrets in logs, and other places to which containers copy them.

use http::Method;
use serde_json::Value;
use skep_client::{CliError, Client};
use skep_objects::kept_logs::MASK_PARAMETER;
use skep_objects::labels::TASK_ID;
use skep_objects::secret_variables::{self, MASK};
use skep_objects::{DASHBOARD_STACK_LABEL, DASHBOARD_VARIABLES_LABEL};
use url::form_urlencoded;

use crate::engine_routes::OTHER_NODE;
use crate::request_path::RequestPath;

/// The routes that answer with variables, the options of volumes or the output of health checks.
const WITH_VARIABLES: &[&str] = &[
    "GET services",
    "GET services/*",
    "GET tasks",
    "GET tasks/*",
    "GET containers/**/json",
    "GET stacks/*/releases/*/services",
    "GET volumes",
    "GET volumes/*",
    "GET system/df",
];

/// What removes the values of variables from the route's response.
pub(crate) fn filter(route: &str) -> Option<fn(&mut Value)> {
    match route {
        "GET configs" | "GET configs/*" => Some(remove_stack_files),
        "GET containers/**/top" => Some(mask_arguments),
        _ if WITH_VARIABLES.contains(&route) => Some(mask_variables),
        _ => None,
    }
}

fn mask_variables(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(mask_variables),
        Value::Object(fields) => {
            for (name, field) in fields {
                match (name.as_str(), field) {
                    ("Env", Value::Array(entries)) => entries.iter_mut().for_each(mask_variable),
                    ("Health", health) => mask_health_output(health),
                    ("o", Value::String(options)) => *options = without_password(options),
                    (_, field) => mask_variables(field),
                }
            }
        }
        _ => {}
    }
}

fn mask_variable(entry: &mut Value) {
    let text = entry.as_str().unwrap_or_default();
    if let (Some((name, _)), None) = (text.split_once('='), secret_variables::split(text)) {
        *entry = format!("{name}={MASK}").into();
    }
}

fn mask_health_output(health: &mut Value) {
    let checks = health.get_mut("Log").and_then(Value::as_array_mut);
    for output in checks
        .into_iter()
        .flatten()
        .filter_map(|it| it.get_mut("Output"))
    {
        *output = MASK.into();
    }
}

/// The mount options of a volume, as for CIFS. A password may have commas, so all that follows it is left out.
fn without_password(options: &str) -> String {
    let starts = ["pass=", "password=", "secret="].map(|key| Some(options.find(key)? + key.len()));
    match starts.into_iter().flatten().min() {
        Some(start) => format!("{}{MASK}", &options[..start]),
        None => options.to_owned(),
    }
}

/// A shell puts variables and secrets into the arguments of its programs. The command is the last column.
fn mask_arguments(top: &mut Value) {
    let processes = top.get_mut("Processes").and_then(Value::as_array_mut);
    for command in processes
        .into_iter()
        .flatten()
        .filter_map(|it| it.as_array_mut()?.last_mut())
    {
        if let Some((program, _)) = command.as_str().and_then(|it| it.split_once(' ')) {
            *command = format!("{program} {MASK}").into();
        }
    }
}

/// The editor keeps a stack's file and its variables as configs.
fn remove_stack_files(configs: &mut Value) {
    let all = match configs {
        Value::Array(all) => all.as_mut_slice(),
        one => std::slice::from_mut(one),
    };
    for spec in all.iter_mut().filter_map(|it| it.get_mut("Spec")) {
        let labels = [DASHBOARD_STACK_LABEL, DASHBOARD_VARIABLES_LABEL];
        if labels.iter().any(|it| !spec["Labels"][it].is_null()) {
            spec["Data"] = "".into();
        }
    }
}

/// The path and query with which the engine masks the route's logs. `None` if the route has no logs.
///
/// Only a manager has the secrets of a service, and another one may run a version that cannot mask. So this manager
/// answers, also for a task's container.
pub(crate) async fn masked_logs(
    client: &Client,
    route: &str,
    path: &RequestPath,
    query: &str,
) -> Result<Option<String>, CliError> {
    let source = match route {
        "GET logs" | "GET services/*/logs" | "GET tasks/*/logs" => {
            let is_remote = path.matches(&Method::GET, OTHER_NODE);
            path.skip(if is_remote { 3 } else { 0 }).to_string()
        }
        "GET containers/**/logs" => {
            let path = path.to_string();
            let container = path.strip_suffix("logs").unwrap_or(&path);
            let inspected = client.get(&format!("/{container}json")).await?;
            match inspected["Config"]["Labels"][TASK_ID].as_str() {
                Some(task) => format!("tasks/{}/logs", skep_client::escape(task)),
                None => return Ok(Some(format!("/{path}?{}", without_details(query)))),
            }
        }
        _ => return Ok(None),
    };
    Ok(Some(format!("/{source}?{MASK_PARAMETER}=1&{query}")))
}

/// The log option `env` puts variables into the details.
fn without_details(query: &str) -> String {
    let pairs = form_urlencoded::parse(query.as_bytes());
    form_urlencoded::Serializer::new(String::new())
        .extend_pairs(pairs.filter(|(name, _)| name != "details"))
        .finish()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_names_and_references_remain() {
        let spec = |env: Value| json!({"ContainerSpec": {"Env": env}, "Labels": {"Env": "a=b"}});
        let given = spec(json!(["A=x=secret://y", "B=secret://db", "C=", "D"]));
        let mut services = json!([{"Spec": given, "PreviousSpec": given}]);
        mask_variables(&mut services);
        let masked = spec(json!(["A=***", "B=secret://db", "C=***", "D"]));
        assert_eq!(services, json!([{"Spec": masked, "PreviousSpec": masked}]));
    }

    #[test]
    fn copies_of_secrets_are_masked() {
        let container = |output: &str, options: &str| json!({"State": {"Health": {"Log": [{"Output": output}]}}, "Options": {"o": options}});
        let mut given = container("x", "user=a,password=b,,c");
        mask_variables(&mut given);
        assert_eq!(given, container("***", "user=a,password=***"));
        let mut top = json!({"Processes": [["1", "redis --requirepass x"], ["2", "sh"]]});
        mask_arguments(&mut top);
        assert_eq!(top, json!({"Processes": [["1", "redis ***"], ["2", "sh"]]}));
    }

    #[test]
    fn the_editors_files_are_empty() {
        let config =
            |label: &str, data: &str| json!({"Spec": {"Labels": {label: "shop"}, "Data": data}});
        let mut one = config(DASHBOARD_VARIABLES_LABEL, "QT1i");
        let mut all = json!([one, config("other", "QT1i")]);
        remove_stack_files(&mut one);
        remove_stack_files(&mut all);
        assert_eq!(one, config(DASHBOARD_VARIABLES_LABEL, ""));
        assert_eq!(all, json!([one, config("other", "QT1i")]));
    }
}
