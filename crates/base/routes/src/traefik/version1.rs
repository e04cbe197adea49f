//! Parses Traefik 1 labels, for services that have none of the later ones.

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{Middleware, Redirect, Rule, Scheme, Service};

use super::arguments::Arguments;
use super::services::default_cookie;
use super::{boolean, list, rule, templates};
use crate::builder::{Builder, HTTPS, Listener, default_listeners};
use crate::domains::issuer;
use crate::{Backend, ServiceInfo};

/// Known labels that have no effect on what is served.
const IGNORED: [&str; 7] = [
    "enable",
    "docker.network",
    "tags",
    "weight",
    "backend",
    "frontend.passhostheader",
    "backend.loadbalancer.method",
];

pub(super) fn read(service: &ServiceInfo, arguments: &Arguments, builder: &mut Builder) {
    for (segment, keys) in frontends(service) {
        let read = Frontend {
            service,
            segment: &segment,
            keys: &keys,
        };
        if let Err((key, error)) = read.read(arguments, builder) {
            let label = format!("traefik.{key}");
            if let Some(rule) = keys.get("frontend.rule") {
                builder.disable_domains(&segment, &default_listeners(), rule);
            }
            builder.problem(service, &label, format!("{error}: the route is disabled"));
        }
    }
}

/// The labels of each frontend: those without a segment name, and those with one (`traefik.web.port`).
fn frontends(service: &ServiceInfo) -> BTreeMap<String, BTreeMap<String, String>> {
    let mut frontends: BTreeMap<String, BTreeMap<String, String>> = BTreeMap::new();
    let mut shared = BTreeMap::new();
    for (label, value) in &service.labels {
        let label = label.to_ascii_lowercase();
        let Some(key) = label.strip_prefix("traefik.") else {
            continue;
        };
        let (first, rest) = key.split_once('.').unwrap_or((key, ""));
        let has_segment = !["frontend", "backend", "docker"].contains(&first)
            && ["port", "protocol", "weight"].contains(&rest) | rest.starts_with("frontend.");
        match has_segment {
            true => {
                let keys = frontends.entry(first.to_owned()).or_default();
                keys.insert(rest.to_owned(), value.clone());
            }
            false => {
                shared.insert(key.to_owned(), value.clone());
            }
        }
    }
    let routes = |key: &String| key == "port" || key.starts_with("frontend.");
    if frontends.is_empty() && shared.keys().any(routes) {
        frontends.insert(String::new(), BTreeMap::new());
    }
    for keys in frontends.values_mut() {
        for (key, value) in &shared {
            keys.entry(key.clone()).or_insert_with(|| value.clone());
        }
    }
    frontends
}

struct Frontend<'a> {
    service: &'a ServiceInfo,
    segment: &'a str,
    keys: &'a BTreeMap<String, String>,
}

type LabelError = (String, String);

impl Frontend<'_> {
    fn read(&self, arguments: &Arguments, builder: &mut Builder) -> Result<(), LabelError> {
        let name = match self.segment {
            "" => format!("{}@traefik1", self.service.name),
            segment => format!("{}.{segment}@traefik1", self.service.name),
        };
        let wrong = |key: &str| {
            let key = key.to_owned();
            move |error: String| (key, error)
        };
        let usual = format!("Host:{}", self.service.name.replace('_', "-"));
        let text = self.keys.get("frontend.rule").unwrap_or(&usual);
        let (rule, mut middlewares) = rule_of(text).map_err(wrong("frontend.rule"))?;
        rule::check_patterns(&rule).map_err(wrong("frontend.rule"))?;
        let priority = rule::priority(self.keys.get("frontend.priority"), text);
        let priority = priority.map_err(wrong("frontend.priority"))?;
        let listeners = self
            .listeners(arguments)
            .map_err(wrong("frontend.entryPoints"))?;
        let (backend, spec) = self.backend().map_err(wrong("port"))?;
        let guard = self.guard(arguments);
        let target = match guard {
            Ok(more) => {
                middlewares.extend(more);
                Some(name.as_str())
            }
            Err((key, error)) => {
                let label = format!("traefik.{key}");
                builder.problem(
                    self.service,
                    &label,
                    format!("{error}: the route is disabled"),
                );
                None
            }
        };
        builder.backend(&name, backend, spec);
        builder.route(&name, &listeners, &rule, priority, &middlewares, target);
        if listeners.iter().any(|listener| listener.has_tls) {
            for host in rule.domains() {
                builder.certificate(&[host], issuer(host));
            }
        }
        Ok(())
    }

    fn listeners(&self, arguments: &Arguments) -> Result<Vec<Listener>, String> {
        let named = self.keys.get("frontend.entrypoints");
        let named = list(named.unwrap_or(&arguments.default_entry_points));
        let listener = |name: &String| {
            let point = arguments.entry_points.0.get(&name.to_ascii_lowercase());
            let point = point.filter(|point| point.port != 0);
            let point =
                point.ok_or_else(|| format!("entry point {name:?} is unknown or not published"))?;
            let mut all = arguments.entry_points.0.values();
            if all.any(|it| it.port == point.port && !it.middlewares.is_empty()) {
                return Err(format!(
                    "the middlewares of entry point {name:?} need Traefik 2 labels"
                ));
            }
            Ok(Listener {
                port: point.port,
                has_tls: point.port == HTTPS || point.has_tls,
            })
        };
        named.iter().map(listener).collect()
    }

    fn backend(&self) -> Result<(Backend, Service), String> {
        let port = self.keys.get("port").map(|port| port.trim().parse::<u16>());
        let port = port.transpose().map_err(|_| "invalid port".to_owned())?;
        let is_sticky = [
            "backend.loadbalancer.stickiness",
            "backend.loadbalancer.sticky",
        ]
        .iter()
        .any(|key| {
            self.keys
                .get(*key)
                .is_some_and(|value| boolean(value) == Some(true))
        });
        let has_tls = self.keys.get("protocol").is_some_and(|it| it == "https");
        let service = Service {
            sticky: is_sticky.then(default_cookie),
            scheme: if has_tls { Scheme::Https } else { Scheme::Http },
            ..Service::default()
        };
        let backend = Backend {
            service_ids: BTreeSet::from([self.service.id.clone()]),
            port: port.or(self.service.exposed_port),
        };
        Ok((backend, service))
    }

    /// The frontend's middlewares. An unknown label may restrict access, so it disables the route.
    fn guard(&self, arguments: &Arguments) -> Result<Vec<Middleware>, LabelError> {
        let mut middlewares = Vec::new();
        for (key, value) in self.keys {
            match key.as_str() {
                "port"
                | "protocol"
                | "frontend.rule"
                | "frontend.entrypoints"
                | "frontend.priority" => {}
                "backend.loadbalancer.stickiness" | "backend.loadbalancer.sticky" => {}
                "frontend.auth.basic" | "frontend.auth.basic.users" => {
                    middlewares.push(Middleware::BasicAuth {
                        users: list(value).iter().map(|it| it.replace("$$", "$")).collect(),
                        realm: "traefik".to_owned(),
                        is_removed: false,
                        user_header: None,
                    })
                }
                "frontend.redirect.entrypoint" => {
                    let point = arguments.entry_points.0.get(&value.to_ascii_lowercase());
                    let missing = || (key.clone(), format!("entry point {value:?} not found"));
                    middlewares.push(Middleware::RedirectScheme {
                        accepts_any_port: true,
                        scheme: "https".to_owned(),
                        port: Some(point.ok_or_else(missing)?.port),
                        redirect: Redirect::Found,
                    });
                }
                key if IGNORED.contains(&key) => {}
                key => return Err((key.to_owned(), "unsupported label".to_owned())),
            }
        }
        Ok(middlewares)
    }
}

/// `Host:a.example,b.example;PathPrefixStrip:/api`
fn rule_of(text: &str) -> Result<(Rule, Vec<Middleware>), String> {
    let mut rules = Vec::new();
    let mut middlewares = Vec::new();
    for part in text.split(';').map(str::trim).filter(|it| !it.is_empty()) {
        let (name, values) = part
            .split_once(':')
            .ok_or_else(|| format!("{part:?} has no value"))?;
        let values = list(values);
        let path = |value: &String, is_whole: bool| {
            let plain = match is_whole {
                true => Rule::Path(value.clone()),
                false => Rule::PathPrefix(value.clone()),
            };
            Ok(templates::path(value, is_whole)?.unwrap_or(plain))
        };
        let one = |value: &String| match name.trim().to_ascii_lowercase().as_str() {
            "host" => rule::host(value),
            "hostregexp" => Ok(Rule::HostPattern(templates::host(value)?)),
            "path" | "pathstrip" => path(value, true),
            "pathprefix" | "pathprefixstrip" => path(value, false),
            "method" => Ok(Rule::Method(value.clone())),
            _ => Err(format!("unknown rule {name:?}")),
        };
        let found = values
            .iter()
            .map(one)
            .collect::<Result<Vec<Rule>, String>>()?;
        rules.push(Rule::Any(found));
        if name.trim().to_ascii_lowercase().ends_with("strip") {
            middlewares.push(Middleware::StripPrefix(values));
        }
    }
    match rules.is_empty() {
        true => Err("it is empty".to_owned()),
        false => Ok((Rule::All(rules), middlewares)),
    }
}
