//! Parses `skep.http`: the domains that are routed to a service.

use std::collections::BTreeSet;

use skep_proxy::table::{Redirect, Rule, Service, Step};

use crate::builder::{Builder, Door, HTTP, HTTPS};
use crate::domains::{authority, check_name, read_port};
use crate::{Backend, Labelled};

pub(crate) const LABEL: &str = skep_objects::HTTP_LABEL;

#[derive(Debug, PartialEq, Eq)]
struct Site {
    name: String,
    path: String,
    port: Option<u16>,
}

/// Validates the label's value.
///
/// # Errors
/// A message for the user who wrote the label.
pub(crate) fn check(value: &str) -> Result<(), String> {
    parse(value).map(drop)
}

/// The ports of containers that the label names.
pub(crate) fn ports(value: &str) -> BTreeSet<u16> {
    let sites = parse(value).unwrap_or_default();
    sites.iter().filter_map(|site| site.port).collect()
}

pub(crate) fn read(service: &Labelled, builder: &mut Builder) {
    let Some(value) = service.labels.get(LABEL) else {
        return;
    };
    let sites = match parse(value) {
        Ok(sites) => sites,
        Err(error) => return builder.problem(service, LABEL, error),
    };
    let ports: BTreeSet<Option<u16>> = sites.iter().map(|site| site.port).collect();
    for port in ports {
        let backend = Backend {
            service_ids: BTreeSet::from([service.id.clone()]),
            port: port.or(service.exposed_port),
        };
        builder.backend(&target(service, port), backend, Service::default());
    }
    for site in &sites {
        let mut rule = Rule::Host(site.name.clone());
        if !site.path.is_empty() {
            let below = Rule::PathPrefix(format!("{}/", site.path));
            let paths = Rule::Any(vec![Rule::Path(site.path.clone()), below]);
            rule = Rule::All(vec![rule, paths]);
        }
        // A longer path wins over a shorter one, and an exact domain over a wildcard.
        let is_own_name = u64::from(!site.name.starts_with("*."));
        let priority = 1_000 * is_own_name + site.path.len() as u64 + 1;
        let secure = Door {
            port: HTTPS,
            has_tls: true,
        };
        let plain = Door {
            port: HTTP,
            has_tls: false,
        };
        let to_https = Step::ToScheme {
            scheme: "https".to_owned(),
            port: None,
            redirect: Redirect::Moved,
        };
        let target = target(service, site.port);
        let target = Some(target.as_str());
        builder.route(&service.name, &[secure], &rule, priority, &[], target);
        builder.route(
            &service.name,
            &[plain],
            &rule,
            priority,
            &[to_https],
            target,
        );
        builder.certificate(&[&site.name], authority(&site.name));
    }
}

fn target(service: &Labelled, port: Option<u16>) -> String {
    match port {
        Some(port) => format!("{}:{port}", service.name),
        None => service.name.clone(),
    }
}

fn parse(value: &str) -> Result<Vec<Site>, String> {
    let mut sites = Vec::new();
    let mut port_of_all = None;
    for item in value.split(',').map(str::trim).filter(|it| !it.is_empty()) {
        if let Some(port) = item.strip_prefix(':') {
            port_of_all = Some(read_port(port)?);
            continue;
        }
        if let Some((_, rest)) = item.split_once("://") {
            return Err(format!(
                "write {rest:?} without a scheme: HTTP and HTTPS are both served"
            ));
        }
        let (host, path) = item.split_once('/').unwrap_or((item, ""));
        let (name, port) = match host.split_once(':') {
            Some((name, port)) => (name, Some(read_port(port)?)),
            None => (host, None),
        };
        let (path, port) = match path.rsplit_once(':') {
            Some((path, last)) if port.is_none() => (path, Some(read_port(last)?)),
            _ => (path, port),
        };
        let name = name.to_ascii_lowercase();
        check_name(&name)?;
        let path = path.trim_matches('/');
        let path = match path {
            "" => String::new(),
            path => format!("/{path}"),
        };
        if let Some(odd) = path.chars().find(|char| !char.is_ascii_graphic()) {
            return Err(format!(
                "invalid path {path:?}: {odd:?} is not allowed in a URL"
            ));
        }
        sites.push(Site { name, path, port });
    }
    if sites.is_empty() {
        return Err("needs a domain, such as shop.example.com".to_owned());
    }
    for site in &mut sites {
        site.port = site.port.or(port_of_all);
    }
    Ok(sites)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn reads(value: &str, expected: &[(&str, &str, Option<u16>)]) {
        let sites = parse(value).unwrap();
        let sites: Vec<_> = sites
            .iter()
            .map(|site| (site.name.as_str(), site.path.as_str(), site.port))
            .collect();
        assert_eq!(sites, expected, "{value}");
    }

    #[test]
    fn names_paths_and_ports_are_told_apart() {
        reads("shop.example.com", &[("shop.example.com", "", None)]);
        reads("Example.com/shop/", &[("example.com", "/shop", None)]);
        reads("*.example.com", &[("*.example.com", "", None)]);
        reads(
            "a.b:8080/x, c",
            &[("a.b", "/x", Some(8080)), ("c", "", None)],
        );
        reads("a.b/x:81", &[("a.b", "/x", Some(81))]);
        reads(
            "a, b:1, :8080",
            &[("a", "", Some(8080)), ("b", "", Some(1))],
        );
    }

    #[test]
    fn what_cannot_be_served_is_refused_with_its_reason() {
        for (value, reason) in [
            ("", "needs a domain, such as shop.example.com"),
            (":8080", "needs a domain, such as shop.example.com"),
            (
                "https://a.b",
                "write \"a.b\" without a scheme: HTTP and HTTPS are both served",
            ),
            ("a..b", "invalid domain \"a..b\""),
            ("*", "invalid domain \"*\""),
            ("a.b:0", "invalid port \"0\""),
            ("a/ä", "invalid path \"/ä\": 'ä' is not allowed in a URL"),
        ] {
            assert_eq!(parse(value).unwrap_err(), reason, "{value}");
        }
    }
}
