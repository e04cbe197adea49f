//! Ports of services: the short form, and ranges.

use serde_json::{Value, json};

use super::dialect::Dialect;
use super::limits::Budget;
use crate::error::CliError;
use crate::opts::port_spec;

pub(super) fn long_ports(
    ports: &[Value],
    dialect: Dialect,
    budget: &Budget,
) -> Result<Vec<Value>, CliError> {
    let mut all = Vec::new();
    for (number, port) in ports.iter().enumerate() {
        let invalid = || CliError::new(format!("ports.{number} Does not match format 'ports'"));
        let text = match port {
            Value::String(text) => text.clone(),
            Value::Number(number) => number.to_string(),
            Value::Bool(_) | Value::Array(_) => return Err(invalid()),
            long => {
                all.extend(expand_published_range(long, dialect, budget)?);
                continue;
            }
        };
        let (ip, text) = split_address(&text);
        let specs = port_spec(&text).map_err(|_| invalid())?;
        for spec in specs {
            let mut port = json!({"mode": "ingress", "target": spec["TargetPort"], "protocol": spec["Protocol"]});
            if let Some(published) = spec.get("PublishedPort") {
                port["published"] = published.clone();
            }
            if !ip.is_empty() {
                port["host_ip"] = ip.clone().into();
            }
            all.push(counted(port, budget)?);
        }
    }
    Ok(all)
}

/// Returns a port for each number of a published range.
fn expand_published_range(
    port: &Value,
    dialect: Dialect,
    budget: &Budget,
) -> Result<Vec<Value>, CliError> {
    let mut port = port.clone();
    if dialect == Dialect::Compose {
        for (key, usual) in [("mode", "ingress"), ("protocol", "tcp")] {
            if port[key].is_null() {
                port[key] = usual.into();
            }
        }
    }
    let Some(text) = port["published"].as_str().map(str::to_owned) else {
        return Ok(vec![port]);
    };
    if text.is_empty() {
        port["published"] = Value::Null;
        return Ok(vec![port]);
    }
    let (first, last) = text.split_once('-').unwrap_or((&text, &text));
    match (first.parse::<u16>(), last.parse::<u16>()) {
        (Ok(first), Ok(last)) if first <= last => (first..=last)
            .map(|number| {
                port["published"] = number.into();
                counted(port.clone(), budget)
            })
            .collect(),
        _ => Err(CliError::new(format!(
            "ports: invalid published port: {text}"
        ))),
    }
}

/// A range of a few bytes becomes up to 65535 ports.
fn counted(port: Value, budget: &Budget) -> Result<Value, CliError> {
    match budget.spend_on(&port) {
        Ok(()) => Ok(port),
        Err(error) => Err(CliError::new(format!("ports: {}", error.message))),
    }
}

/// Splits `[address:][published:]target` behind the address.
fn split_address(text: &str) -> (String, String) {
    let (ports, protocol) = text.split_once('/').unwrap_or((text, ""));
    let parts: Vec<_> = ports.rsplitn(3, ':').collect();
    let (ip, ports) = match parts[..] {
        [target, published, ip] => (ip, format!("{published}:{target}")),
        _ => ("", ports.to_owned()),
    };
    let slash = if protocol.is_empty() { "" } else { "/" };
    (ip.to_owned(), format!("{ports}{slash}{protocol}"))
}
