//! Parses `skep.http`: the domains that are routed to a service.

use std::collections::BTreeSet;

use skep_middleware::table::{Middleware, Redirect, Rule, Service};
use skep_objects::labels::routes::{Domain, parse_http as parse};

use crate::builder::{Builder, HTTP, HTTPS, Listener};
use crate::domains::issuer;
use crate::options::{self, Options, PlainHttp};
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
    let read = Options::parse(&service.labels)
        .and_then(|it| Ok((it, Some(options::middlewares(service, builder)?))));
    let (options, middlewares) = read.unwrap_or_else(|(label, error)| {
        builder.problem(service, label, format!("{error}: the routes are disabled"));
        (Options::parse(&service.labels).unwrap_or_default(), None)
    });
    for domain in &domains {
        let target = middlewares.is_some().then(|| target(service, domain.port));
        let mut middlewares = middlewares.clone().unwrap_or_default();
        if options.strips_prefix && !domain.path.is_empty() {
            middlewares.push(Middleware::StripPrefix(vec![domain.path.clone()]));
        }
        add(
            service,
            domain,
            options.plain,
            middlewares,
            target.as_deref(),
            builder,
        );
    }
    let scheme = if options.plain == PlainHttp::Only {
        "http"
    } else {
        "https"
    };
    let first = domains.first().map(|it| format!("{scheme}://{}", it.name));
    for (from, to) in &options.redirects {
        let to = to
            .as_ref()
            .or(first.as_ref())
            .map_or("", |it| it.trim_end_matches('/'));
        let redirect = Middleware::RedirectRegex {
            pattern: format!("^https?://[^/]*{}", regex::escape(&from.path)),
            replacement: to.replace('$', "$$"),
            redirect: Redirect::Moved,
        };
        let target = target(service, domains.first().and_then(|it| it.port));
        add(
            service,
            from,
            options.plain,
            vec![redirect, Middleware::status(404)],
            Some(&target),
            builder,
        );
    }
}

fn add(
    service: &ServiceInfo,
    domain: &Domain,
    plain: PlainHttp,
    mut middlewares: Vec<Middleware>,
    target: Option<&str>,
    builder: &mut Builder,
) {
    let mut rule = Rule::Host(domain.name.clone());
    if !domain.path.is_empty() {
        let below = Rule::PathPrefix(format!("{}/", domain.path));
        let paths = Rule::Any(vec![Rule::Path(domain.path.clone()), below]);
        rule = Rule::All(vec![rule, paths]);
    }
    // A longer path wins over a shorter one, and an exact domain over a wildcard.
    let is_own_name = u64::from(!domain.name.starts_with("*."));
    let priority = 1_000 * is_own_name + domain.path.len() as u64 + 1;
    if plain != PlainHttp::Only {
        builder.route(
            &service.name,
            &[Listener {
                port: HTTPS,
                has_tls: true,
            }],
            &rule,
            priority,
            &middlewares,
            target,
        );
        builder.certificate(&[&domain.name], issuer(&domain.name));
    }
    // The other middlewares stay: a request passes the redirect if a trusted proxy has terminated TLS.
    if plain == PlainHttp::Redirected {
        middlewares.insert(0, Middleware::to_https(Redirect::Moved));
    }
    builder.route(
        &service.name,
        &[Listener {
            port: HTTP,
            has_tls: false,
        }],
        &rule,
        priority,
        &middlewares,
        target,
    );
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
            (
                "a/b c",
                "invalid path \"/b c\": ' ' is not allowed in a URL",
            ),
        ] {
            assert_eq!(parse(value).unwrap_err(), reason, "{value}");
        }
    }
}
