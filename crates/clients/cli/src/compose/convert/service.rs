//! Converts a service to the spec of `POST /services/create`.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use skep_objects::extras::Extra;
use skep_objects::joined_services::JoinedServices;
use skep_objects::{HTTP_LABEL, JOINS_LABEL};

use super::container::container;
use super::{IMAGE_LABEL, Parts, deploy};
use crate::compose::joins;
use crate::compose::long_forms::scalar_text;
use crate::error::CliError;
use crate::grammar::parse_bytes;
use crate::opts::{set_devices, set_extra, set_gpus, set_ipc, set_pid, set_security};

pub(super) fn convert(parts: &Parts<'_>, key: &str, service: &Value) -> Result<Value, CliError> {
    let image = service["image"].as_str().unwrap_or_default();
    let mut labels = service["deploy"]["labels"]
        .as_object()
        .cloned()
        .unwrap_or_default();
    labels.insert(IMAGE_LABEL.to_owned(), image.into());
    labels.extend(route_labels(key, service)?);
    labels.extend(parts.namespace.clone());
    let mut template = json!({
        "ContainerSpec": container(parts, service)?,
        "Resources": deploy::resources(service)?,
        "Placement": deploy::placement(service),
        "Networks": networks(parts, key, service)?,
        "ForceUpdate": 0,
    });
    let joined = joined_services(parts, service);
    if joined != JoinedServices::default() {
        template["ContainerSpec"]["Labels"][JOINS_LABEL] = json!(joined).to_string().into();
    }
    if joined.network.is_some() {
        template["Networks"] = json!([]);
    }
    if let Some(policy) = deploy::restart_policy(service)? {
        template["RestartPolicy"] = policy;
    }
    if service["logging"].is_object() {
        template["LogDriver"] = log_driver(&service["logging"]);
    }
    let mut spec = json!({
        "Name": parts.dns_name(key),
        "Labels": sorted(labels),
        "TaskTemplate": template,
        "Mode": deploy::mode(service)?,
        "EndpointSpec": deploy::endpoint(service)?,
    });
    for (from, to) in [
        ("update_config", "UpdateConfig"),
        ("rollback_config", "RollbackConfig"),
    ] {
        if let Some(config) = deploy::update_config(&service["deploy"][from], from)? {
            spec[to] = config;
        }
    }
    Ok(spec)
}

/// With the names that they have in the swarm.
fn joined_services(parts: &Parts<'_>, service: &Value) -> JoinedServices {
    let mut joined = joins::of(service);
    let namespaces = [&mut joined.network, &mut joined.ipc, &mut joined.pid];
    let volumes = joined.volumes.iter_mut().map(|from| &mut from.service);
    for name in namespaces.into_iter().flatten().chain(volumes) {
        *name = parts.dns_name(name);
    }
    joined
}

/// Options without a driver are for the default driver of the node.
fn log_driver(logging: &Value) -> Value {
    let mut driver = json!({});
    if let Some(name) = logging["driver"].as_str().filter(|name| !name.is_empty()) {
        driver["Name"] = name.into();
    }
    let options = logging["options"].as_object().into_iter().flatten();
    let options: Map<_, _> = options
        .map(|(key, value)| (key.clone(), scalar_text(value).into()))
        .collect();
    if !options.is_empty() {
        driver["Options"] = options.into();
    }
    driver
}

/// What services have beyond Docker's API.
pub(super) fn extras(service: &Value, container: &mut Value) -> Result<(), CliError> {
    if service["privileged"] == true {
        set_extra(container, Extra::Privileged, "true");
    }
    let devices = strings(&service["devices"]);
    if !devices.is_empty() {
        set_devices(container, &devices)?;
    }
    if let Some(gpus) = deploy::gpus(service)? {
        set_gpus(container, &gpus)?;
    }
    if let Some(mode) = service["pid"].as_str() {
        set_pid(container, mode)?;
    }
    if let Some(mode) = service["ipc"].as_str() {
        set_ipc(container, mode)?;
    }
    if !service["shm_size"].is_null() {
        let bytes = parse_bytes(&scalar_text(&service["shm_size"])).map_err(CliError::new)?;
        set_extra(container, Extra::ShmSize, &bytes.to_string());
    }
    let options = strings(&service["security_opt"]);
    if !options.is_empty() {
        set_security(container, &options)?;
    }
    if let Some(labels) = container["Labels"].as_object_mut() {
        *labels = sorted(std::mem::take(labels));
    }
    Ok(())
}

fn networks(parts: &Parts<'_>, key: &str, service: &Value) -> Result<Vec<Value>, CliError> {
    let default = Map::from_iter([("default".to_owned(), Value::Null)]);
    let wanted = service["networks"]
        .as_object()
        .filter(|networks| !networks.is_empty())
        .unwrap_or(&default);
    let mut all = Vec::new();
    for (name, options) in wanted {
        let entry = match parts.networks.get(name) {
            Some(entry) => entry.clone(),
            None if name == "default" => json!({}),
            None => return Err(CliError::new(format!("undefined network \"{name}\""))),
        };
        let target = parts.network_name(&entry, name);
        let mut attachment = json!({"Target": target});
        let mut aliases = strings(&options["aliases"]);
        // The predefined networks do not resolve aliases.
        if !super::PREDEFINED.contains(&target.as_str()) {
            aliases.push(key.to_owned());
        }
        if !aliases.is_empty() {
            attachment["Aliases"] = aliases.into();
        }
        if let Some(driver_opts) = options["driver_opts"].as_object() {
            let texts = driver_opts.iter();
            attachment["DriverOpts"] = texts
                .map(|(key, value)| (key.clone(), scalar_text(value).into()))
                .collect::<Map<_, _>>()
                .into();
        }
        all.push(attachment);
    }
    all.sort_by_key(|attachment| attachment["Target"].as_str().unwrap_or_default().to_owned());
    Ok(all)
}

pub(super) fn strings(list: &Value) -> Vec<String> {
    list.as_array()
        .into_iter()
        .flatten()
        .map(scalar_text)
        .collect()
}

pub(super) fn sorted(map: Map<String, Value>) -> Map<String, Value> {
    map.into_iter()
        .collect::<BTreeMap<_, _>>()
        .into_iter()
        .collect()
}

/// The labels of the `x-http*` keys, which other tools ignore. A misspelt one is an error: it may be meant to restrict access.
fn route_labels(name: &str, service: &Value) -> Result<Vec<(String, Value)>, CliError> {
    let text = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.to_string(), str::to_owned)
    };
    if let Some((key, _)) = service["deploy"]
        .as_object()
        .into_iter()
        .flatten()
        .find(|(key, _)| key.starts_with("x-http"))
    {
        return Err(CliError::new(format!(
            "services.{name}.deploy.{key} must be a key of the service, beside deploy"
        )));
    }
    let mut labels = Vec::new();
    for (key, value) in service
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| key.starts_with("x-http"))
    {
        let known = || skep_objects::labels::all().filter(|it| it.stack_key.starts_with("x-http"));
        let Some(label) = known().find(|it| it.stack_key == key) else {
            match skep_objects::similar_word::nearest(key, known().map(|it| it.stack_key)) {
                Some(meant) => {
                    return Err(CliError::new(format!(
                        "services.{name}: unknown key {key}; did you mean {meant}?"
                    )));
                }
                None => continue,
            }
        };
        let value = match value {
            Value::Object(_) => {
                return Err(CliError::new(format!(
                    "services.{name}.{key} must be a string or a list"
                )));
            }
            Value::Array(items) => items.iter().map(text).collect::<Vec<_>>().join(","),
            Value::Null => String::new(),
            scalar => text(scalar),
        };
        if !value.is_empty() || label.name != HTTP_LABEL {
            labels.push((label.name.to_owned(), value.into()));
        }
    }
    Ok(labels)
}
