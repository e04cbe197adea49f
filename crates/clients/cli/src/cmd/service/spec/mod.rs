//! Creates a service's spec from the flags of `service create`.

mod container;
mod update_config;

use serde_json::{Map, Value, json};

use self::container::container;
pub(super) use self::container::{capability, healthcheck};
use self::update_config::update_config;
pub(super) use self::update_config::{put_update, update_defaults, update_flag_given};
use super::extras;
use super::references::{credential_config, files, networks};
use super::values::{check_labels, generic_resources, preference, swappiness};
use crate::context::Context;
use crate::error::CliError;
use crate::grammar::Matches;
use crate::opts::{labels, pairs_to_object, ports};

/// Builds the spec. Names of networks, secrets and configs are looked up.
pub(super) async fn from_flags(context: &Context, matches: &Matches) -> Result<Value, CliError> {
    check_labels("-l, --label", matches.list("label"))?;
    check_labels("--container-label", matches.list("container-label"))?;
    let mode = mode(matches)?;
    let networks = networks(context, matches.list("network")).await?;
    let mut container = container(matches)?;
    let mut credential = credential_config(context, &mut container).await?;
    for (kind, field) in [("secret", "Secrets"), ("config", "Configs")] {
        let mut references = files(context, kind, matches.list(kind)).await?;
        if kind == "config" {
            references.extend(credential.take());
        }
        if !references.is_empty() {
            container[field] = references.into();
        }
    }
    let mut template = json!({
        "ContainerSpec": container,
        "Resources": resources(matches)?,
        "Placement": placement(matches)?,
        "ForceUpdate": 0,
    });
    if let Some(policy) = restart_policy(matches)? {
        template["RestartPolicy"] = policy;
    }
    if !networks.is_empty() {
        template["Networks"] = networks.into();
    }
    if let Some(driver) = log_driver(matches) {
        template["LogDriver"] = driver;
    }
    let mut spec = json!({
        "Labels": labels(&[], matches.list("label"))?,
        "TaskTemplate": template,
        "Mode": mode,
    });
    if !matches.text("name").is_empty() {
        spec["Name"] = matches.text("name").into();
    }
    for (prefix, field) in [("update", "UpdateConfig"), ("rollback", "RollbackConfig")] {
        if let Some(config) = update_config(matches, prefix)? {
            spec[field] = config;
        }
    }
    let mut endpoint = json!({"Mode": matches.text("endpoint-mode")});
    let ports = ports(matches.list("publish"))?;
    if !ports.is_empty() {
        endpoint["Ports"] = ports.into();
    }
    spec["EndpointSpec"] = endpoint;
    extras::create(&mut spec, matches)?;
    Ok(spec)
}

fn mode(matches: &Matches) -> Result<Value, CliError> {
    let mode = matches.text("mode");
    let replicas = matches.count("replicas");
    let at_once = matches.count("max-concurrent");
    let replicated = matches!(mode, "replicated" | "replicated-job");
    if replicas.is_some() && !replicated {
        return Err(CliError::new(
            "replicas can only be used with replicated or replicated-job mode",
        ));
    }
    if matches
        .count("replicas-max-per-node")
        .is_some_and(|most| most > 0)
        && !replicated
    {
        return Err(CliError::new(
            "replicas-max-per-node can only be used with replicated or replicated-job mode",
        ));
    }
    if at_once.is_some() && mode != "replicated-job" {
        return Err(CliError::new(
            "max-concurrent can only be used with replicated-job mode",
        ));
    }
    if mode.ends_with("-job")
        && ["update", "rollback"]
            .iter()
            .any(|prefix| update_flag_given(matches, prefix))
    {
        return Err(CliError::new(
            "update and rollback configuration is not supported for jobs",
        ));
    }
    Ok(match mode {
        "replicated" => match replicas {
            Some(replicas) => json!({"Replicated": {"Replicas": replicas}}),
            None => json!({"Replicated": {}}),
        },
        "global" => json!({"Global": {}}),
        "replicated-job" => {
            let mut job = json!({});
            if let Some(at_once) = at_once.or(replicas) {
                job["MaxConcurrent"] = at_once.into();
            }
            if let Some(replicas) = replicas {
                job["TotalCompletions"] = replicas.into();
            }
            json!({"ReplicatedJob": job})
        }
        "global-job" => json!({"GlobalJob": {}}),
        other => {
            return Err(CliError::new(format!(
                "Unknown mode: {other}, only replicated and global supported"
            )));
        }
    })
}

fn resources(matches: &Matches) -> Result<Value, CliError> {
    let mut resources = json!({"Limits": {}, "Reservations": {}});
    for (group, cpu, memory) in [
        ("Limits", "limit-cpu", "limit-memory"),
        ("Reservations", "reserve-cpu", "reserve-memory"),
    ] {
        if let Some(cpus) = matches.cpus(cpu).filter(|cpus| *cpus != 0) {
            resources[group]["NanoCPUs"] = cpus.into();
        }
        if let Some(bytes) = matches.bytes(memory).filter(|bytes| *bytes != 0) {
            resources[group]["MemoryBytes"] = bytes.into();
        }
    }
    if let Some(pids) = matches.number("limit-pids").filter(|pids| *pids != 0) {
        resources["Limits"]["Pids"] = pids.into();
    }
    swap(&mut resources, matches)?;
    let generic = generic_resources("--generic-resource", matches.list("generic-resource"))?;
    put_list(&mut resources["Reservations"], "GenericResources", generic);
    Ok(resources)
}

/// `--memory-swap` and `--memory-swappiness`.
pub(super) fn swap(resources: &mut Value, matches: &Matches) -> Result<(), CliError> {
    if let Some(text) = matches.given_text("memory-swap") {
        let bytes = if text == "-1" {
            Some(-1)
        } else {
            matches.bytes("memory-swap")
        };
        resources["SwapBytes"] = bytes.into();
    }
    if let Some(value) = matches.number("memory-swappiness") {
        resources["MemorySwappiness"] = swappiness(value)?.into();
    }
    Ok(())
}

fn placement(matches: &Matches) -> Result<Value, CliError> {
    let mut placement = json!({});
    put_list(
        &mut placement,
        "Constraints",
        matches.list("constraint").to_vec(),
    );
    let preferences: Vec<Value> = matches
        .list("placement-pref")
        .iter()
        .map(|text| preference("--placement-pref", text))
        .collect::<Result<_, _>>()?;
    put_list(&mut placement, "Preferences", preferences);
    if let Some(most) = matches
        .count("replicas-max-per-node")
        .filter(|most| *most > 0)
    {
        placement["MaxReplicas"] = most.into();
    }
    Ok(placement)
}

fn restart_policy(matches: &Matches) -> Result<Option<Value>, CliError> {
    let mut policy = Map::new();
    put_restart(&mut policy, matches)?;
    if policy.is_empty() {
        return Ok(None);
    }
    policy.entry("Condition").or_insert_with(|| "any".into());
    policy
        .entry("Delay")
        .or_insert_with(|| 5_000_000_000_i64.into());
    policy.entry("MaxAttempts").or_insert_with(|| 0.into());
    Ok(Some(Value::Object(policy)))
}

pub(super) fn put_restart(
    policy: &mut Map<String, Value>,
    matches: &Matches,
) -> Result<(), CliError> {
    if let Some(condition) = matches.given_text("restart-condition") {
        policy.insert("Condition".to_owned(), condition.into());
    }
    if let Some(delay) = matches.duration("restart-delay") {
        policy.insert("Delay".to_owned(), delay.into());
    }
    if let Some(most) = matches.count("restart-max-attempts") {
        policy.insert("MaxAttempts".to_owned(), most.into());
    }
    if let Some(window) = matches.duration("restart-window") {
        policy.insert("Window".to_owned(), window.into());
    }
    Ok(())
}

pub(super) fn log_driver(matches: &Matches) -> Option<Value> {
    let name = matches
        .given_text("log-driver")
        .filter(|name| !name.is_empty())?;
    let mut driver = json!({"Name": name});
    put_map(
        &mut driver,
        "Options",
        pairs_to_object(matches.list("log-opt")),
    );
    Some(driver)
}

pub(super) fn put_list<T: Into<Value>>(object: &mut Value, field: &str, list: Vec<T>) {
    if !list.is_empty() {
        object[field] = Value::Array(list.into_iter().map(Into::into).collect());
    }
}

pub(super) fn put_map(object: &mut Value, field: &str, map: Map<String, Value>) {
    if !map.is_empty() {
        object[field] = Value::Object(map);
    }
}
