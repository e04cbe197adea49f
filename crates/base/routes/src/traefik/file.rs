//! A dynamic configuration in Traefik's YAML. Its middlewares are served (`login@file`); its routers and TLS options
//! restrict the routes that labels define.

use serde_json::Value;

use super::middlewares::Middlewares;
use super::restrictions::{Ports, Restrictions, Scope};
use super::tree::Keys;
use super::{allow_list, list, rule, streams};
use crate::builder::{Builder, EntryPoints};

/// `service_id` is the Traefik that has the file, if one has.
pub(super) fn read(
    service_id: &str,
    text: &str,
    entry_points: &EntryPoints,
    middlewares: &mut Middlewares,
    restrictions: &mut Restrictions,
    builder: &mut Builder,
) {
    match parse(text) {
        Ok(file) => {
            restrict(&file, entry_points, restrictions);
            define_middlewares(service_id, &file, middlewares, builder);
        }
        Err(error) => {
            let text = format!("a file with middlewares cannot be read: {error}");
            builder.problem_of(service_id, "file", &text);
            restrictions.disable(Ports::ALL, Scope::Everything, text);
        }
    }
}

pub(super) fn parse(text: &str) -> Result<Value, String> {
    let document = skep_yaml::read(text).map_err(|error| error.to_string())?;
    match document.value {
        file @ (Value::Object(_) | Value::Null) => Ok(file),
        _ => Err("it is not a YAML mapping".to_owned()),
    }
}

fn restrict(file: &Value, entry_points: &EntryPoints, restrictions: &mut Restrictions) {
    let mut keys = Keys::new();
    flatten(file, "", &mut keys);
    if let Some(key) = keys.keys().find(|key| !allow_list::has_dynamic(key)) {
        let reason = format!("{key} in Traefik's dynamic configuration is not supported");
        restrictions.disable(Ports::ALL, Scope::Everything, reason);
    }
    for (name, keys) in members(file, "tls", "options") {
        restrictions.define_tls_options(&name, super::tls_options::read(&keys));
    }
    for protocol in ["http", "tcp"] {
        for (name, keys) in members(file, protocol, "routers") {
            let ports = keys
                .get("entrypoints")
                .map(|names| list(&names.to_ascii_lowercase()));
            let ports = ports
                .filter(|names| !names.is_empty())
                .map_or(Ports::ALL, |names| {
                    let points = names.iter().filter_map(|name| entry_points.0.get(name));
                    Ports::Only(points.map(|point| point.port).collect())
                });
            let scope = scope_of_router(protocol, &keys).unwrap_or(Scope::Everything);
            let reason = format!("{protocol}.routers.{name} in a file is not supported");
            restrictions.disable(ports, scope, reason);
        }
    }
}

/// `None`: it may match anything. TCP routers take precedence over all HTTP routers.
fn scope_of_router(protocol: &str, keys: &Keys) -> Option<Scope> {
    let text = keys.get("rule")?;
    if protocol == "tcp" {
        let hosts: Option<Vec<String>> = streams::hosts(text).ok()?.into_iter().collect();
        return hosts.map(Scope::Hosts);
    }
    Some(Scope::Router {
        rule: rule::parse(text).ok()?,
        priority: rule::priority(keys.get("priority"), text).ok()?,
    })
}

/// What a file defines below `section.kind`, by name.
pub(super) fn members(file: &Value, section: &str, kind: &str) -> Vec<(String, Keys)> {
    let defined = get(file, section).and_then(|section| get(section, kind));
    let members = defined.and_then(Value::as_object).into_iter().flatten();
    let member = |(name, value): (&String, &Value)| {
        let mut keys = Keys::new();
        flatten(value, "", &mut keys);
        (name.to_ascii_lowercase(), keys)
    };
    members.map(member).collect()
}

fn define_middlewares(
    service_id: &str,
    file: &Value,
    middlewares: &mut Middlewares,
    builder: &mut Builder,
) {
    for (name, mut keys) in members(file, "http", "middlewares") {
        // A name without a provider refers to the same file.
        if let Some(chain) = keys.get_mut("chain.middlewares") {
            let names = list(chain).into_iter();
            let names = names.map(|name| match name.contains('@') {
                true => name,
                false => format!("{name}@file"),
            });
            *chain = names.collect::<Vec<_>>().join(",");
        }
        let name = format!("{name}@file");
        if !middlewares.define(&name, &keys) {
            builder.problem_of(
                service_id,
                &name,
                "two files define it differently, so it is disabled",
            );
        }
    }
}

pub(super) fn get<'a>(value: &'a Value, key: &str) -> Option<&'a Value> {
    let mut members = value.as_object()?.iter();
    members
        .find(|(name, _)| name.eq_ignore_ascii_case(key))
        .map(|(_, value)| value)
}

/// Writes a tree as labels have it: `basicauth.users` with commas.
pub(super) fn flatten(value: &Value, path: &str, keys: &mut Keys) {
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    match value {
        Value::Object(members) => {
            for (name, value) in members {
                let name = name.to_ascii_lowercase();
                let path = match path {
                    "" => name,
                    path => format!("{path}.{name}"),
                };
                flatten(value, &path, keys);
            }
        }
        Value::Array(items) => {
            let items: Vec<String> = items.iter().map(text).collect();
            keys.insert(path.to_owned(), items.join(","));
        }
        Value::Null => {}
        scalar => {
            keys.insert(path.to_owned(), text(scalar));
        }
    }
}
