//! Resolves the keys by which a service uses another one's namespaces or volumes.

use serde_json::{Map, Value, json};
use skep_objects::joined_services::{JoinedServices, VolumesFrom};

use super::limits::Budget;
use crate::error::CliError;

/// An internal key of a service: its [`JoinedServices`], with the names that the file has.
const JOINS: &str = "x-joined-services";
const SERVICE: &str = "service:";
/// The owner of the network decides these.
const NETWORK_KEYS: [&str; 5] = ["networks", "ports", "dns", "extra_hosts", "hostname"];

pub(super) fn of(service: &Value) -> JoinedServices {
    serde_json::from_value(service[JOINS].clone()).unwrap_or_default()
}

/// Call it after inactive profiles are removed. What no service can have stays, and is refused or reported later.
pub(super) fn resolve(services: &mut Map<String, Value>, budget: &Budget) -> Result<(), CliError> {
    for name in Vec::from_iter(services.keys().cloned()) {
        let failed = |why: String| CliError::new(format!("services.{name}.{why}"));
        let mut service = services[&name].as_object().cloned().unwrap_or_default();
        let mut namespace = |key| take_namespace(&mut service, key, services).map_err(failed);
        let mut joined = JoinedServices {
            network: namespace("network_mode")?,
            ipc: namespace("ipc")?,
            pid: namespace("pid")?,
            volumes: Vec::new(),
        };
        check_network(&mut service, &joined).map_err(failed)?;
        joined.volumes = take_volumes_from(&mut service, services, budget)?;
        let mut service = Value::Object(service);
        for other in joined.namespaces() {
            if service["depends_on"][other].is_null() {
                service["depends_on"][other] = json!({"condition": "service_started"});
            }
        }
        if joined != JoinedServices::default() {
            service[JOINS] = json!(joined);
        }
        services[&name] = service;
    }
    Ok(())
}

fn take_namespace(
    service: &mut Map<String, Value>,
    key: &str,
    services: &Map<String, Value>,
) -> Result<Option<String>, String> {
    let mode = service.get(key).and_then(Value::as_str);
    let Some(other) = mode
        .and_then(|mode| mode.strip_prefix(SERVICE))
        .map(str::to_owned)
    else {
        return Ok(None);
    };
    if !services.contains_key(&other) {
        return Err(format!(
            "{key}: service {other:?} is not defined, or none of its profiles is active"
        ));
    }
    service.shift_remove(key);
    Ok(Some(other))
}

fn check_network(service: &mut Map<String, Value>, joined: &JoinedServices) -> Result<(), String> {
    if let Some(Value::String(mode)) = service.shift_remove("network_mode")
        && !mode.is_empty()
    {
        return Err(format!(
            "network_mode: a service cannot have the mode {mode:?} (only \"host\", \"none\", \"bridge\" or \"service:NAME\")"
        ));
    }
    let is_set = |key: &&str| match service.get(*key) {
        None | Some(Value::Null) => false,
        Some(Value::Array(items)) => !items.is_empty(),
        Some(Value::Object(entries)) => !entries.is_empty(),
        Some(_) => true,
    };
    match (&joined.network, NETWORK_KEYS.into_iter().find(is_set)) {
        (Some(other), Some(key)) => Err(format!(
            "{key}: the service has the network of {other:?}, so set {key} there"
        )),
        _ => Ok(()),
    }
}

/// Copies the mounts that have a source, so that they count as this service's data and files too. The node adds the others.
fn take_volumes_from(
    service: &mut Map<String, Value>,
    services: &Map<String, Value>,
    budget: &Budget,
) -> Result<Vec<VolumesFrom>, CliError> {
    let (mut joined, mut others) = (Vec::new(), Vec::new());
    let entries = service.shift_remove("volumes_from").unwrap_or_default();
    let mut mounts = service
        .get("volumes")
        .and_then(Value::as_array)
        .cloned()
        .unwrap_or_default();
    for entry in entries.as_array().into_iter().flatten() {
        let text = entry.as_str().unwrap_or_default();
        let text = text.strip_prefix(SERVICE).unwrap_or(text);
        let (name, access) = text.split_once(':').unwrap_or((text, ""));
        let Some(other) = services.get(name).filter(|_| name != "container") else {
            others.push(entry.clone());
            continue;
        };
        let is_read_only = access == "ro";
        for mount in other["volumes"].as_array().into_iter().flatten() {
            let has_source = mount["source"]
                .as_str()
                .is_some_and(|source| !source.is_empty());
            if has_source && mounts.iter().all(|own| own["target"] != mount["target"]) {
                budget.spend_on(mount)?;
                let mut mount = mount.clone();
                mount["read_only"] = (is_read_only || mount["read_only"] == true).into();
                mounts.push(mount);
            }
        }
        let service = name.to_owned();
        joined.push(VolumesFrom {
            service,
            is_read_only,
        });
    }
    if !mounts.is_empty() {
        service.insert("volumes".to_owned(), mounts.into());
    }
    if !others.is_empty() {
        service.insert("volumes_from".to_owned(), others.into());
    }
    Ok(joined)
}

/// For a file that is only printed: removes the mark that `host`, `none` and `bridge` have left.
pub(super) fn remove_empty_modes(services: &mut Map<String, Value>) {
    for service in services.values_mut().filter_map(Value::as_object_mut) {
        if service.get("network_mode").is_some_and(|mode| mode == "") {
            service.shift_remove("network_mode");
        }
    }
}
