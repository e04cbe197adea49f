//! Parses Traefik's TCP routers, which are selected by SNI or have a port of their own.

use std::collections::BTreeSet;

use skep_middleware::table::{Rule, Service, Stream, Target};

use super::arguments::Arguments;
use super::tree::{Keys, Tree};
use super::{boolean, list, rule};
use crate::builder::Builder;
use crate::{Backend, ServiceInfo};

pub(super) fn read(
    service: &ServiceInfo,
    tree: &Tree,
    arguments: &Arguments,
    builder: &mut Builder,
) {
    for (name, keys) in &tree.streams.routers {
        if let Err((key, error)) = router(service, tree, name, keys, arguments, builder) {
            let label = format!("traefik.tcp.routers.{name}.{key}");
            builder.problem(service, &label, format!("{error}: the route is disabled"));
        }
    }
}

const SUPPORTED_KEYS: [&str; 7] = [
    "rule",
    "entrypoints",
    "service",
    "tls",
    "tls.passthrough",
    "tls.certresolver",
    "priority",
];

type LabelError = (&'static str, String);

fn router(
    service: &ServiceInfo,
    tree: &Tree,
    name: &str,
    keys: &Keys,
    arguments: &Arguments,
    builder: &mut Builder,
) -> Result<(), LabelError> {
    if let Some(unknown) = keys
        .keys()
        .find(|key| !SUPPORTED_KEYS.contains(&key.as_str()))
    {
        return Err(("rule", format!("{unknown:?} is not supported")));
    }
    let is_true = |key: &str| keys.get(key).and_then(|value| boolean(value)) == Some(true);
    let has_tls = is_true("tls") || keys.keys().any(|key| key.starts_with("tls."));
    let is_passthrough = is_true("tls.passthrough");
    let text = keys
        .get("rule")
        .ok_or(("rule", "it is missing".to_owned()))?;
    let hosts = hosts(text).map_err(|error| ("rule", error))?;
    if !has_tls && hosts.iter().any(Option::is_some) {
        let error = "there is no SNI without TLS: use HostSNI(`*`)";
        return Err(("rule", error.to_owned()));
    }
    let port = port(tree, keys)?;
    let priority =
        rule::priority(keys.get("priority"), text).map_err(|error| ("priority", error))?;
    builder
        .stream_priorities
        .insert(format!("{name}@traefik"), priority);
    let points = keys.get("entrypoints").map(|value| list(value));
    let points = points
        .or_else(|| default_entry_points(arguments))
        .ok_or(("entrypoints", "it is missing".to_owned()))?;
    let target = format!("{name}@traefik/tcp");
    let backend = Backend {
        service_ids: BTreeSet::from([service.id.clone()]),
        port: port.or(service.exposed_port),
    };
    builder.backend(&target, backend, Service::default());
    for point in points {
        let known = arguments.entry_points.0.get(&point.to_ascii_lowercase());
        let known = known.filter(|known| known.port != 0);
        let missing = || {
            (
                "entrypoints",
                format!("entry point {point:?} is unknown or not published"),
            )
        };
        let outer = known.ok_or_else(missing)?.port;
        for host in &hosts {
            builder.stream(Stream {
                name: format!("{name}@traefik"),
                port: outer,
                host: host.clone(),
                ends_tls: has_tls && !is_passthrough,
                passes_any_tls: host.is_none() && is_passthrough,
                target: Target::Service(target.clone()),
            });
        }
    }
    for host in hosts.iter().flatten().filter(|_| !is_passthrough) {
        let resolver = keys.get("tls.certresolver");
        let is_ordered =
            resolver.is_some() || !arguments.entry_points.0.values().any(|it| it.is_defined);
        let account = arguments.resolver(resolver).map_err(|error| {
            builder.problem(
                service,
                &format!("traefik.tcp.routers.{name}.tls.certresolver"),
                error,
            )
        });
        super::certificates::request(
            &[host],
            is_ordered && account.is_ok(),
            account.unwrap_or_default(),
            builder,
        );
    }
    Ok(())
}

/// Those with `asDefault`, or else all. None without a Traefik service.
fn default_entry_points(arguments: &Arguments) -> Option<Vec<String>> {
    let points = &arguments.entry_points.0;
    let has_default = points.values().any(|it| it.is_default);
    let usual = points
        .iter()
        .filter(|(_, it)| it.is_defined && it.port != 0 && (it.is_default || !has_default));
    Some(Vec::from_iter(usual.map(|(name, _)| name.clone()))).filter(|it| !it.is_empty())
}

/// The port of the router's service, if a label names one.
fn port(tree: &Tree, keys: &Keys) -> Result<Option<u16>, LabelError> {
    let services = &tree.streams.services;
    let keys = match keys.get("service") {
        Some(name) => services.get(&super::reference(name)),
        None => services.values().next(),
    };
    let port = keys.and_then(|keys| keys.get("loadbalancer.server.port"));
    let port = port.map(|port| port.trim().parse::<u16>());
    port.transpose()
        .map_err(|_| ("service", "its port is not a number".to_owned()))
}

/// ``HostSNI(`a`) || HostSNI(`b`)``. `None` matches any client.
pub(super) fn hosts(text: &str) -> Result<Vec<Option<String>>, String> {
    if text
        .replace([' ', '"', '`'], "")
        .eq_ignore_ascii_case("HostSNI(*)")
    {
        return Ok(vec![None]);
    }
    let as_http = text.replace("HostSNI", "Host").replace("hostsni", "Host");
    let rule = rule::parse(&as_http)?;
    let host = |rule: &Rule| match rule {
        Rule::Host(name) => Ok(Some(name.clone())),
        _ => Err("only HostSNI is supported".to_owned()),
    };
    match &rule {
        Rule::Any(rules) => rules.iter().map(host).collect(),
        rule => Ok(vec![host(rule)?]),
    }
}
