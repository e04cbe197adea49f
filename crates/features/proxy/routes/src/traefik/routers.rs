//! Parses Traefik's HTTP routers: which requests go to which service, through which middlewares.

use std::collections::BTreeSet;

use skep_proxy::table::{Middleware, Rule, Service};

use super::arguments::Arguments;
use super::middlewares::{Middlewares, names};
use super::services::Services;
use super::tree::{Keys, Tree};
use super::{allow_list, boolean, list, rule};
use crate::builder::{Builder, HTTPS, Listener, default_listeners};
use crate::domains::issuer;
use crate::{Backend, Issuer, ServiceInfo};

pub(super) fn read(
    service: &ServiceInfo,
    tree: &Tree,
    arguments: &Arguments,
    definitions: &Middlewares,
    backends: &Services,
    builder: &mut Builder,
) {
    for label in tree
        .unknown
        .iter()
        .filter(|it| allow_list::has_label(it) || tree.routers.is_empty())
    {
        builder.problem(service, label, "is not supported and has no effect");
    }
    for (name, keys) in &tree.routers {
        let router = Router {
            service,
            tree,
            name,
            keys,
        };
        router.read(arguments, definitions, backends, builder);
    }
}

struct Router<'a> {
    service: &'a ServiceInfo,
    tree: &'a Tree,
    name: &'a str,
    keys: &'a Keys,
}

impl Router<'_> {
    fn read(
        &self,
        arguments: &Arguments,
        definitions: &Middlewares,
        backends: &Services,
        builder: &mut Builder,
    ) {
        let text = match self.keys.get("rule") {
            Some(rule) => rule.clone(),
            None => format!("Host(`{}`)", self.service.name.replace('_', "-")),
        };
        let priority = rule::priority(self.keys.get("priority"), &text);
        let (rule, priority) = match rule::parse(&text).and_then(|rule| Ok((rule, priority?))) {
            Ok(read) => read,
            Err(error) => {
                // Another router may serve what this one was meant to protect.
                let listeners = self
                    .listeners(arguments)
                    .unwrap_or_else(|_| default_listeners());
                builder.disable_domains(self.name, &listeners, &text);
                return self.problem(builder, "rule", &format!("{error}: the route is disabled"));
            }
        };
        let listeners = match self.listeners(arguments) {
            Ok(listeners) => listeners,
            Err(error) => {
                builder.disable_domains(self.name, &default_listeners(), &text);
                let text = format!("{error}: the route is disabled");
                return self.problem(builder, "entrypoints", &text);
            }
        };
        let mut middlewares = Vec::new();
        let mut target = None;
        let guarded = self
            .unknown()
            .and_then(|()| self.resolve_middlewares(arguments, definitions, &listeners))
            .map_err(|error| ("middlewares", error))
            .and_then(|middlewares| self.check_settings(arguments).map(|()| middlewares));
        let served = guarded.and_then(|read| {
            middlewares = read;
            self.target(backends, builder)
                .map_err(|error| ("service", error))
        });
        match served {
            Ok(found) => target = found,
            Err((key, error)) => {
                self.problem(builder, key, &format!("{error}: the route is disabled"))
            }
        }
        self.add_helpers(&middlewares, arguments, backends, builder);
        let name = format!("{}@traefik", self.name);
        builder.route(
            &name,
            &listeners,
            &rule,
            priority,
            &middlewares,
            target.as_deref(),
        );
        if listeners.iter().any(|listener| listener.has_tls) {
            self.certificates(&rule, builder);
        }
    }

    fn problem(&self, builder: &mut Builder, key: &str, text: &str) {
        let label = format!("traefik.http.routers.{}.{key}", self.name);
        builder.problem(self.service, &label, text);
    }

    /// Every key has to be known: a typo in `middlewares` would expose what it was meant to protect.
    fn unknown(&self) -> Result<(), String> {
        let is_known = |key: &str| {
            [
                "rule",
                "rulesyntax",
                "entrypoints",
                "middlewares",
                "service",
                "priority",
                "tls",
            ]
            .contains(&key)
                || ["tls.certresolver", "tls.options"].contains(&key)
                || key.starts_with("tls.domains")
                || key.starts_with("observability.")
        };
        match self.keys.keys().find(|key| !is_known(key)) {
            Some(unknown) => Err(format!("{unknown:?} is not supported")),
            None => Ok(()),
        }
    }

    /// Checks that what the router takes from Traefik's own configuration is supported. The error has the key and the
    /// reason.
    fn check_settings(&self, arguments: &Arguments) -> Result<(), (&'static str, String)> {
        if arguments.has_default_rule && !self.keys.contains_key("rule") {
            return Err((
                "rule",
                "the provider's defaultRule is not supported".to_owned(),
            ));
        }
        let options = self.keys.get("tls.options").map_or("", String::as_str);
        let checked = arguments.restrictions.check_tls_options(options);
        checked.map_err(|error| ("tls.options", error))
    }

    fn listeners(&self, arguments: &Arguments) -> Result<Vec<Listener>, String> {
        let wants_tls = self
            .keys
            .iter()
            .any(|(key, value)| key.starts_with("tls") && boolean(value) != Some(false));
        let points = &arguments.entry_points.0;
        let named = self.keys.get("entrypoints").map(|value| list(value));
        let mut listeners = Vec::new();
        let mut add = |point: &crate::builder::EntryPoint| {
            let has_tls = wants_tls || point.has_tls || point.port == HTTPS;
            let port = point.port;
            let listener = Listener { port, has_tls };
            // Clients do not reach every port of Traefik's container.
            if port != 0 && !listeners.contains(&listener) {
                listeners.push(listener);
            }
        };
        match named {
            Some(names) => {
                for name in names {
                    let point = points.get(&name.to_ascii_lowercase());
                    add(point.ok_or_else(|| format!("entry point {name:?} not found"))?);
                }
            }
            None => {
                let has_default = points.values().any(|point| point.is_default);
                let usual = points.values().filter(|it| it.is_default || !has_default);
                usual.for_each(add);
            }
        }
        Ok(listeners)
    }

    fn resolve_middlewares(
        &self,
        arguments: &Arguments,
        definitions: &Middlewares,
        listeners: &[Listener],
    ) -> Result<Vec<Middleware>, String> {
        let ports: BTreeSet<u16> = listeners.iter().map(|listener| listener.port).collect();
        let mut middlewares = Vec::new();
        for point in arguments.entry_points.0.values() {
            if ports.contains(&point.port) {
                middlewares.extend(definitions.resolve(&point.middlewares.join(","))?);
            }
        }
        let own = self.keys.get("middlewares").map_or("", String::as_str);
        middlewares.extend(definitions.resolve(own)?);
        Ok(middlewares)
    }

    /// None: Traefik's own pages, which are not served.
    fn target(&self, backends: &Services, builder: &mut Builder) -> Result<Option<String>, String> {
        let name = match self.keys.get("service") {
            Some(name) if name.ends_with("@internal") => return Ok(None),
            Some(name) => name.clone(),
            None => {
                let mut own = self.tree.services.keys();
                match (own.next(), own.next()) {
                    (Some(only), None) => only.clone(),
                    (None, _) => self.service.name.clone(),
                    _ => {
                        return Err(
                            "several services are defined, and the router names none".to_owned()
                        );
                    }
                }
            }
        };
        let served = backends.serve(&name, builder);
        served
            .map(Some)
            .ok_or_else(|| format!("service {name:?} not found"))
    }

    /// Adds the services that middlewares call, which need no router of their own.
    fn add_helpers(
        &self,
        middlewares: &[Middleware],
        arguments: &Arguments,
        backends: &Services,
        builder: &mut Builder,
    ) {
        for middleware in middlewares {
            match middleware {
                Middleware::ErrorPages { service, .. } => {
                    let name = service.trim_end_matches("@traefik").to_owned();
                    if backends.serve(&name, builder).is_none() {
                        let text = format!("error page service {name:?} not found");
                        self.problem(builder, "middlewares", &text);
                    }
                }
                Middleware::ForwardAuth { address, .. } => {
                    let authority = address.split("//").nth(1).unwrap_or_default();
                    let authority = authority.split('/').next().unwrap_or_default();
                    let (host, port) = authority.split_once(':').unwrap_or((authority, "80"));
                    let id = arguments.service_named(self.service, host);
                    if id.is_none() && !host.contains('.') {
                        let text = format!(
                            "forwardAuth host {host:?} is not a service with routing labels, such as skep.http: all \
                             requests are denied"
                        );
                        self.problem(builder, "middlewares", &text);
                    }
                    // Any other host is contacted directly.
                    if let Some(id) = id {
                        let backend = Backend {
                            service_ids: BTreeSet::from([id.to_owned()]),
                            port: port.parse().ok(),
                        };
                        builder.backend(authority, backend, Service::default());
                    }
                }
                _ => {}
            }
        }
    }

    fn certificates(&self, rule: &Rule, builder: &mut Builder) {
        let domains = self.keys.iter().filter(|(key, _)| {
            key.starts_with("tls.domains") && (key.ends_with(".main") || key.ends_with(".sans"))
        });
        let mut domains: Vec<String> = domains.flat_map(|(_, value)| list(value)).collect();
        if domains.is_empty() {
            domains = names(rule).into_iter().map(str::to_owned).collect();
        }
        for wanted in [Issuer::Acme, Issuer::SelfSigned] {
            let names = domains.iter().map(String::as_str);
            let names: Vec<&str> = names.filter(|name| issuer(name) == wanted).collect();
            builder.certificate(&names, wanted);
        }
    }
}
