//! Parses `skep.http`: the domains that are routed to a service.

use std::collections::BTreeSet;

use skep_objects::labels::routes::parse_http as parse;
use skep_proxy::table::{Middleware, Redirect, Rule, Service};

use crate::builder::{Builder, HTTP, HTTPS, Listener};
use crate::domains::issuer;
use crate::{Backend, ServiceInfo};

pub(crate) const LABEL: &str = skep_objects::HTTP_LABEL;

/// Validates the label's value.
///
/// # Errors
/// A message for the user who wrote the label.
pub(crate) fn check(value: &str) -> Result<(), String> {
    parse(value).map(drop)
}

/// The ports of containers that the label names.
pub(crate) fn ports(value: &str) -> BTreeSet<u16> {
    let domains = parse(value).unwrap_or_default();
    domains.iter().filter_map(|domain| domain.port).collect()
}

pub(crate) fn read(service: &ServiceInfo, builder: &mut Builder) {
    let Some(value) = service.labels.get(LABEL) else {
        return;
    };
    let domains = match parse(value) {
        Ok(domains) => domains,
        Err(error) => return builder.problem(service, LABEL, error),
    };
    let ports: BTreeSet<Option<u16>> = domains.iter().map(|domain| domain.port).collect();
    for port in ports {
        let backend = Backend {
            service_ids: BTreeSet::from([service.id.clone()]),
            port: port.or(service.exposed_port),
        };
        builder.backend(&target(service, port), backend, Service::default());
    }
    for domain in &domains {
        let mut rule = Rule::Host(domain.name.clone());
        if !domain.path.is_empty() {
            let below = Rule::PathPrefix(format!("{}/", domain.path));
            let paths = Rule::Any(vec![Rule::Path(domain.path.clone()), below]);
            rule = Rule::All(vec![rule, paths]);
        }
        // A longer path wins over a shorter one, and an exact domain over a wildcard.
        let is_own_name = u64::from(!domain.name.starts_with("*."));
        let priority = 1_000 * is_own_name + domain.path.len() as u64 + 1;
        let secure = Listener {
            port: HTTPS,
            has_tls: true,
        };
        let plain = Listener {
            port: HTTP,
            has_tls: false,
        };
        let to_https = Middleware::RedirectScheme {
            scheme: "https".to_owned(),
            port: None,
            redirect: Redirect::Moved,
        };
        let target = target(service, domain.port);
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
        builder.certificate(&[&domain.name], issuer(&domain.name));
    }
}

fn target(service: &ServiceInfo, port: Option<u16>) -> String {
    match port {
        Some(port) => format!("{}:{port}", service.name),
        None => service.name.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn reads(value: &str, expected: &[(&str, &str, Option<u16>)]) {
        let domains = parse(value).unwrap();
        let domains: Vec<_> = domains
            .iter()
            .map(|domain| (domain.name.as_str(), domain.path.as_str(), domain.port))
            .collect();
        assert_eq!(domains, expected, "{value}");
    }

    #[test]
    fn domains_paths_and_ports_are_parsed() {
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
