//! Parses labels written for Traefik 2 and 3; [`version1`] has the older ones.
//!
//! Names of routers, services and middlewares are swarm-wide. Two services that define one identically share it; if
//! they differ, it is disabled.

mod allow_list;
mod arguments;
mod certificates;
mod constraints;
mod cors;
mod file;
mod guards;
mod headers;
mod middlewares;
mod options;
mod restrictions;
mod routers;
mod rule;
mod services;
mod static_file;
mod streams;
mod templates;
mod tls_options;
mod tree;
mod version1;
mod version3;

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::TlsPolicy;

use crate::ServiceInfo;
use crate::builder::{Builder, hosts_in};
use arguments::Arguments;
use middlewares::Middlewares;
use restrictions::{Ports, Scope};
use services::Services;
use tree::Tree;
use version3::Version3;

pub(crate) use guards::htpasswd;
pub(crate) use rule::range;

pub(crate) fn read(services: &[ServiceInfo], files: &[String], builder: &mut Builder) {
    let mut arguments = Arguments::read(services, builder);
    arguments.open_entries(builder);
    let trees: Vec<(&ServiceInfo, Tree)> = services
        .iter()
        .filter(|service| is_exposed(service, &arguments, builder))
        .map(|service| (service, Tree::new(&service.labels)))
        .collect();
    let mut middlewares = Middlewares::new(services, builder);
    for (service, tree) in &trees {
        middlewares.add(service, tree, builder);
        if let Some(version3) = &mut arguments.version3 {
            version3.add_service(service, tree);
        }
    }
    let labelled = files.iter().map(|file| ("", file));
    let (points, restrictions) = (&arguments.entry_points, &mut arguments.restrictions);
    for (id, file) in labelled.chain(arguments.files.iter().map(|(id, file)| (&**id, file))) {
        file::read(id, file, points, &mut middlewares, restrictions, builder);
        if let Some(version3) = &mut arguments.version3 {
            version3.add_file(file);
        }
    }
    let default = (Ports::ALL, "default".to_owned());
    for (ports, options) in arguments.tls_options.iter().cloned().chain([default]) {
        if let Err(reason) = restrictions.tls_policy(&options) {
            restrictions.disable(ports, Scope::Tls, reason);
        }
    }
    let mut backends = Services::default();
    for (service, tree) in &trees {
        backends.add(service, tree, arguments.version3_for(service), builder);
    }
    for (service, tree) in &trees {
        builder.begin(service, true);
        let rejected = || {
            arguments
                .version3_for(service)
                .and_then(|_| Version3::check_service(service, tree).err())
        };
        let unknown = unsupported_label(tree).or_else(rejected);
        arguments
            .restrictions
            .apply(service, unknown, builder, |builder| {
                streams::read(service, tree, &arguments, builder);
                if !tree.is_empty() {
                    routers::read(service, tree, &arguments, &middlewares, &backends, builder);
                } else if tree.streams.is_empty() {
                    version1::read(service, &arguments, builder);
                }
            });
    }
    if let Ok(policy) = arguments.restrictions.tls_policy("default")
        && policy != TlsPolicy::default()
    {
        for entry in builder.table().entries.values_mut() {
            entry.tls.0.insert(String::new(), policy.clone());
        }
    }
}

/// An unsupported label that cannot be attributed to one route, and so may protect any route of its service.
fn unsupported_label(tree: &Tree) -> Option<String> {
    // `traefik.http.router.a.middlewares` lacks one letter.
    let unknown = tree.unknown.iter().find(|it| !allow_list::has_label(it));
    let has_no_host = |text: &String| hosts_in(text).next().is_none() && rule::parse(text).is_err();
    let mut routers = tree.routers.iter();
    let router = routers.find(|(_, keys)| keys.get("rule").is_some_and(has_no_host));
    let rule = router.map(|(name, _)| format!("traefik.http.routers.{name}.rule"));
    let label = unknown.cloned().or(rule)?;
    Some(format!("{label} is not supported"))
}

/// Whether labels define a route, or how a service is reached. Case does not matter.
pub(crate) fn is_routed(labels: &BTreeMap<String, String>) -> bool {
    let is_off = |(label, value): (&String, &String)| {
        label.eq_ignore_ascii_case("traefik.enable") && boolean(value) == Some(false)
    };
    let routes = |label: &String| {
        let Some(key) = below(label, "traefik.") else {
            return false;
        };
        [
            "http.routers.",
            "http.services.",
            "tcp.routers.",
            "frontend.",
        ]
        .iter()
        .any(|start| below(key, start).is_some())
            || is_port_of_version1(key)
            || key
                .split_once('.')
                .is_some_and(|(_, rest)| below(rest, "frontend.").is_some())
    };
    labels.keys().any(routes) && !labels.iter().any(is_off)
}

/// The ports of containers that labels name.
pub(crate) fn ports(labels: &BTreeMap<String, String>) -> BTreeSet<u16> {
    let named = labels.iter().filter(|(label, _)| {
        let key = below(label, "traefik.");
        [".loadbalancer.server.port", ".healthcheck.port"]
            .iter()
            .any(|end| label.to_ascii_lowercase().ends_with(end))
            || key.is_some_and(is_port_of_version1)
    });
    let ports = named.filter_map(|(_, value)| value.trim().parse().ok());
    ports.filter(|port| *port != 0).collect()
}

/// `port`, `web.port`
fn is_port_of_version1(key: &str) -> bool {
    let last = key.split_once('.').map_or(key, |(_, last)| last);
    last.eq_ignore_ascii_case("port")
}

fn below<'a>(label: &'a str, start: &str) -> Option<&'a str> {
    let (before, rest) = label.split_at_checked(start.len())?;
    before.eq_ignore_ascii_case(start).then_some(rest)
}

/// A service without a router label is never served, whatever the default is: that would expose databases.
fn is_exposed(service: &ServiceInfo, arguments: &Arguments, builder: &mut Builder) -> bool {
    let labels: BTreeMap<String, &String> = service
        .labels
        .iter()
        .map(|(label, value)| (label.to_ascii_lowercase(), value))
        .collect();
    if !labels.keys().any(|label| label.starts_with("traefik.")) {
        return false;
    }
    let mut ports = arguments.entry_points.0.values().map(|point| point.port);
    if !ports.any(|port| port != 0 && arguments.restrictions.admits(service, port)) {
        if arguments.restrictions.is_selected(service) {
            let text = "two Traefik providers on the same ports have constraints that differ: the service is not served";
            builder.problem(service, "traefik", text);
        }
        return false;
    }
    match labels.get("traefik.enable").map(|value| boolean(value)) {
        Some(Some(is_enabled)) => is_enabled,
        Some(None) => {
            let text = "is neither true nor false: the service is not served";
            builder.problem(service, "traefik.enable", text);
            false
        }
        None => arguments.exposes_by_default,
    }
}

/// As Go reads them.
fn boolean(value: &str) -> Option<bool> {
    skep_objects::go_bool::parse(value.trim())
}

/// A list with commas.
pub(crate) fn list(value: &str) -> Vec<String> {
    let items = value.split(',').map(str::trim).filter(|it| !it.is_empty());
    items.map(str::to_owned).collect()
}

/// `10s`, `1m30s`, `500ms`; a bare number is seconds. In milliseconds, rounded up.
pub(crate) fn duration_ms(value: &str) -> Option<u64> {
    if let Ok(seconds) = value.trim().parse::<u64>() {
        return seconds.checked_mul(1_000);
    }
    match value.trim() {
        "" => Some(0),
        text => u64::try_from(skep_objects::go_duration::parse(text).ok()?)
            .ok()
            .map(|nanos| nanos.div_ceil(1_000_000)),
    }
}

/// A reference without its provider, as in `login@docker`. References to files keep it.
fn reference(name: &str) -> String {
    let name = name.trim().to_ascii_lowercase();
    match name.rsplit_once('@') {
        Some((name, "docker" | "swarm")) => name.to_owned(),
        _ => name,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_decide_whether_a_service_is_routed_and_to_which_port() {
        for (label, value, expected, port) in [
            ("traefik.http.routers.a.rule", "Host(`a`)", true, None),
            (
                "Traefik.HTTP.Services.a.LoadBalancer.Server.Port",
                "81",
                true,
                Some(81),
            ),
            ("traefik.port", "82", true, Some(82)),
            ("traefik.web.port", "83", true, Some(83)),
            ("traefik.web.frontend.rule", "Host:a", true, None),
            ("traefik.docker.network", "front", false, None),
            (
                "traefik.http.middlewares.a.redirectscheme.port",
                "443",
                false,
                None,
            ),
            ("traefik", "x", false, None),
        ] {
            let mut labels = BTreeMap::from([(label.to_owned(), value.to_owned())]);
            assert_eq!(is_routed(&labels), expected, "{label}");
            assert_eq!(ports(&labels).into_iter().next(), port, "{label}");
            labels.insert("traefik.enable".to_owned(), "false".to_owned());
            assert!(!is_routed(&labels), "{label}");
        }
    }

    #[test]
    fn durations_are_read_as_go_writes_them() {
        for (text, expected) in [
            ("5", Some(5_000)),
            ("1m30s", Some(90_000)),
            ("500ms", Some(500)),
            ("1.5s", Some(1_500)),
            ("500µs", Some(1)),
            ("-5s", None),
            ("", Some(0)),
            ("5 apples", None),
            ("s", None),
            ("99999999999999999999h", None),
        ] {
            assert_eq!(duration_ms(text), expected, "{text}");
        }
    }
}
