//! Parses Traefik's HTTP routers: which requests go to which service, through which middlewares.

use skep_middleware::table::{Middleware, Rule};

use super::arguments::Arguments;
use super::middlewares::Middlewares;
use super::services::Services;
use super::tree::{Keys, Tree};
use super::{allow_list, boolean, certificates, list, rule};
use crate::ServiceInfo;
use crate::builder::{Builder, HTTPS, Listener, default_listeners};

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
        let name = format!("{}@traefik", self.name);
        let mut errors = std::collections::BTreeSet::new();
        for listener in &listeners {
            let served = self
                .unknown()
                .and_then(|()| {
                    self.resolve_middlewares(arguments, definitions, listener.port, builder)
                })
                .map_err(|error| ("middlewares", error));
            let served = served.and_then(|mut middlewares| {
                self.check_settings(arguments)?;
                add_error_pages(&middlewares, backends, builder)
                    .map_err(|error| ("middlewares", error))?;
                let target = self
                    .target(backends, &mut middlewares, builder)
                    .map_err(|error| ("service", error))?;
                Ok((middlewares, target))
            });
            let (middlewares, target) = served
                .map_err(|error| errors.insert(error))
                .unwrap_or_default();
            builder.route(
                &name,
                &[*listener],
                &rule,
                priority,
                &middlewares,
                target.as_deref(),
            );
            if listener.has_tls {
                self.certificates(&rule, arguments, listener.port, builder);
                self.set_tls_policy(&rule, arguments, listener.port, builder);
            }
        }
        for (key, error) in errors {
            self.problem(builder, key, &format!("{error}: the route is disabled"));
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
        if let Some(version3) = arguments.version3_for(self.service) {
            version3.check_router(self.name, self.keys)?;
        }
        let options = self.keys.get("tls.options").map_or("", String::as_str);
        let checked = arguments.restrictions.tls_policy(options);
        checked.map(drop).map_err(|error| ("tls.options", error))
    }

    fn listeners(&self, arguments: &Arguments) -> Result<Vec<Listener>, String> {
        let wants_tls = self
            .keys
            .iter()
            .any(|(key, value)| key.starts_with("tls") && boolean(value) != Some(false));
        let points = &arguments.entry_points.0;
        let named = self.keys.get("entrypoints").map(|value| list(value));
        let mut listeners = Vec::new();
        let add = |point: &crate::builder::EntryPoint| {
            let has_tls = wants_tls || point.has_tls || point.port == HTTPS && !point.is_defined;
            let port = point.port;
            let listener = Listener { port, has_tls };
            // Clients do not reach every port of Traefik's container.
            if port != 0 && !listeners.contains(&listener) {
                listeners.push(listener);
            }
        };
        match named {
            Some(names) => {
                let known: Vec<_> = names
                    .iter()
                    .filter_map(|it| points.get(&it.to_ascii_lowercase()))
                    .collect();
                // Without Traefik's own settings, an unknown name may be that of any port.
                let is_enough = !known.is_empty() && points.values().any(|it| it.is_defined);
                if let Some(name) = names
                    .iter()
                    .find(|it| !is_enough && !points.contains_key(&it.to_ascii_lowercase()))
                {
                    return Err(format!("entry point {name:?} not found"));
                }
                known.into_iter().for_each(add);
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
        port: u16,
        builder: &mut Builder,
    ) -> Result<Vec<Middleware>, String> {
        let points = arguments
            .entry_points
            .0
            .values()
            .filter(|it| it.port == port);
        let names: Vec<&str> = points
            .flat_map(|it| &it.middlewares)
            .chain(self.keys.get("middlewares"))
            .map(String::as_str)
            .collect();
        definitions.resolve(&names.join(","), self.service.stack(), builder)
    }

    /// None: Traefik's own pages, which are not served.
    fn target(
        &self,
        backends: &Services,
        middlewares: &mut Vec<Middleware>,
        builder: &mut Builder,
    ) -> Result<Option<String>, String> {
        let name = match self.keys.get("service") {
            Some(name) if name == "noop@internal" => {
                middlewares.push(Middleware::status(418));
                return Ok(Some(builder.no_backend()));
            }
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

    /// Of the routers of a domain, the first one with options of its own decides.
    fn set_tls_policy(&self, rule: &Rule, arguments: &Arguments, port: u16, builder: &mut Builder) {
        let mut inherited = arguments
            .tls_options
            .iter()
            .filter(|_| !self.keys.keys().any(|key| key.starts_with("tls")));
        let inherited = inherited
            .find(|(ports, _)| ports.contains(port))
            .map(|(_, name)| name);
        let name = self
            .keys
            .get("tls.options")
            .or(inherited)
            .filter(|it| !it.is_empty());
        let Some(Ok(policy)) = name.map(|it| arguments.restrictions.tls_policy(it)) else {
            return;
        };
        for domain in rule.domains() {
            if *builder
                .entry(port)
                .tls
                .0
                .entry(domain.to_owned())
                .or_insert_with(|| policy.clone())
                != policy
            {
                self.problem(
                    builder,
                    "tls.options",
                    &format!("the options of another router of {domain} apply"),
                );
            }
        }
    }

    /// A router without TLS settings has those of its entry point.
    fn certificates(&self, rule: &Rule, arguments: &Arguments, port: u16, builder: &mut Builder) {
        let point = arguments
            .entry_points
            .0
            .values()
            .find(|it| it.port == port && it.is_defined);
        let inherited = point.filter(|_| !self.keys.keys().any(|key| key.starts_with("tls")));
        let mut domains: Vec<String> = self
            .keys
            .iter()
            .flat_map(|(key, value)| certificates::domains(key, value))
            .collect();
        domains.extend(inherited.into_iter().flat_map(|it| it.domains.clone()));
        let resolver = self
            .keys
            .get("tls.certresolver")
            .or(inherited.and_then(|it| it.resolver.as_ref()));
        let account = arguments
            .resolver(resolver)
            .map_err(|error| self.problem(builder, "tls.certresolver", &error));
        let is_ordered = account.is_ok() && (resolver.is_some() || point.is_none());
        let account = account.unwrap_or_default();
        let domains: Vec<&str> = domains.iter().map(String::as_str).collect();
        certificates::request(&domains, is_ordered, account, builder);
        certificates::request(
            &rule.domains(),
            is_ordered && domains.is_empty(),
            account,
            builder,
        );
    }
}

/// Adds the services with error pages, which need no router of their own.
fn add_error_pages(
    middlewares: &[Middleware],
    backends: &Services,
    builder: &mut Builder,
) -> Result<(), String> {
    for middleware in middlewares {
        if let Middleware::ErrorPages { service, .. } = middleware {
            let name = service.trim_end_matches("@traefik");
            backends
                .serve(name, builder)
                .ok_or_else(|| format!("error page service {name:?} not found"))?;
        }
    }
    Ok(())
}
