//! Ports with a host address, such as `127.0.0.1:5432:5432`. See [`bound_ports`].

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde_json::{Map, Value};
use skep_objects::{PORTS_LABEL, bound_ports};

use super::long_forms::scalar_text;
use crate::error::CliError;

/// Removes brackets, and the addresses that mean all addresses.
pub(super) fn normalise(services: &mut Map<String, Value>) {
    let lists = services
        .values_mut()
        .filter_map(|it| it.get_mut("ports")?.as_array_mut());
    for port in lists.flatten().filter_map(Value::as_object_mut) {
        let given = port.shift_remove("host_ip").unwrap_or_default();
        let given = scalar_text(&given);
        let ip = given.trim_matches(['[', ']']);
        if !ip.is_empty() && !ip.parse::<IpAddr>().is_ok_and(|it| it.is_unspecified()) {
            port.insert("host_ip".to_owned(), ip.into());
        }
    }
}

/// For `stack config`: in Docker's format, only a port's short form can have an address.
pub(super) fn to_short_form(services: &mut Map<String, Value>) {
    normalise(services);
    let lists = services
        .values_mut()
        .filter_map(|service| service.get_mut("ports")?.as_array_mut());
    for port in lists.flatten().filter(|port| port["host_ip"].is_string()) {
        *port = entry(port).into();
    }
}

/// Moves the ports that still have an address to the label. Returns a notice for each service that has some.
pub(super) fn move_to_label(services: &mut Map<String, Value>) -> Result<Vec<String>, CliError> {
    let mut notices = Vec::new();
    for (name, service) in services {
        let Some(ports) = service.get_mut("ports").and_then(Value::as_array_mut) else {
            continue;
        };
        let mut bound: Vec<Value> = ports
            .extract_if(.., |it| it["host_ip"].is_string())
            .collect();
        // The same port on all addresses includes this one, and both cannot be bound.
        let open: BTreeSet<String> = ports.iter().map(mapping).collect();
        bound.retain(|it| !open.contains(&mapping(it)));
        if bound.is_empty() {
            continue;
        }
        let mut entries: BTreeSet<String> = bound.iter().map(entry).collect();
        entries.extend(service["labels"][PORTS_LABEL].as_str().map(str::to_owned));
        let label = Vec::from_iter(entries).join(",");
        bound_ports::parse(&label).map_err(|why| {
            CliError::new(format!("service {name}: a port with a host address {why}"))
        })?;
        if service["deploy"]["placement"]["constraints"].is_null() {
            notices.push(format!(
                "Service {name} publishes {label} only on the nodes that run its tasks. A placement constraint chooses them."
            ));
        }
        service["labels"][PORTS_LABEL] = label.into();
    }
    Ok(notices)
}

fn entry(port: &Value) -> String {
    match scalar_text(&port["host_ip"]) {
        ip if ip.contains(':') => format!("[{ip}]:{}", mapping(port)),
        ip => format!("{ip}:{}", mapping(port)),
    }
}

/// `PUBLISHED:TARGET/PROTOCOL`.
fn mapping(port: &Value) -> String {
    let protocol = port["protocol"].as_str().filter(|it| !it.is_empty());
    let protocol = protocol.unwrap_or("tcp").to_lowercase();
    let published = port["published"].as_u64().unwrap_or(0);
    format!("{published}:{}/{protocol}", scalar_text(&port["target"]))
}
