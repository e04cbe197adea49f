//! Builds one routing table from the labels of all services.

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{
    Entry, Middleware, Route, Rule, Service, Stream, Table, Target, TlsPolicy, ToHttps,
};

use crate::domains::check_domain;
use crate::owners::{self, Origin};
use crate::{Backend, CertificateRequest, Issuer, Problem, Routing, ServiceInfo, Settings};

pub(crate) const HTTP: u16 = 80;
pub(crate) const HTTPS: u16 = 443;
/// The target of routes that a middleware answers.
const NO_BACKEND: &str = "noop@internal";

#[derive(Debug, Default)]
pub(crate) struct Builder {
    pub sites: Routing,
    pub settings: Settings,
    /// Whose labels are being read.
    pub current: Origin,
    /// By the name of a route.
    origins: BTreeMap<String, Origin>,
    /// Of Traefik's TCP routers, by name. The highest wins among those for the same domain.
    pub stream_priorities: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Listener {
    pub port: u16,
    pub has_tls: bool,
}

/// The default listeners: HTTP on port 80 and HTTPS on port 443.
pub(crate) fn default_listeners() -> Vec<Listener> {
    let listener = |port: u16| Listener {
        port,
        has_tls: port == HTTPS,
    };
    vec![listener(HTTP), listener(HTTPS)]
}

/// The words of a label that look like domain names.
pub(crate) fn hosts_in(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|char: char| !char.is_ascii_alphanumeric() && !"._-*".contains(char));
    words.filter(|it| it.contains('.') && check_domain(it).is_ok())
}

impl Builder {
    pub fn new(settings: &Settings) -> Self {
        Self {
            settings: settings.clone(),
            ..Self::default()
        }
    }

    /// The routes that follow are this service's.
    pub fn begin(&mut self, service: &ServiceInfo, is_traefik: bool) {
        self.current = Origin {
            name: service.name.clone(),
            id: service.id.clone(),
            is_traefik,
        };
    }

    pub fn no_backend(&mut self) -> String {
        self.table()
            .services
            .entry(NO_BACKEND.to_owned())
            .or_default()
            .has_no_port = true;
        NO_BACKEND.to_owned()
    }

    pub fn problem(&mut self, service: &ServiceInfo, label: &str, text: impl Into<String>) {
        self.problem_of(&service.id, label, text);
    }

    pub fn problem_of(&mut self, service_id: &str, label: &str, text: impl Into<String>) {
        self.sites.problems.push(Problem {
            service_id: service_id.to_owned(),
            label: label.to_owned(),
            text: text.into(),
        });
    }

    pub fn backend(&mut self, name: &str, backend: Backend, service: Service) {
        self.sites.backends.insert(name.to_owned(), backend);
        self.sites.table.services.insert(name.to_owned(), service);
    }

    pub fn table(&mut self) -> &mut Table {
        &mut self.sites.table
    }

    pub fn entry(&mut self, port: u16) -> &mut Entry {
        self.sites.table.entries.entry(port).or_default()
    }

    /// Adds a route at each of these listeners. It is disabled if `target` is `None`.
    pub fn route(
        &mut self,
        name: &str,
        listeners: &[Listener],
        rule: &Rule,
        priority: u64,
        middlewares: &[Middleware],
        target: Option<&str>,
    ) {
        self.origins.insert(name.to_owned(), self.current.clone());
        for listener in listeners {
            self.entry(listener.port);
            self.sites.table.routes.push(Route {
                name: name.to_owned(),
                port: listener.port,
                has_tls: listener.has_tls,
                rule: rule.clone(),
                priority,
                middlewares: middlewares.to_vec(),
                target: target.map_or(Target::Disabled, |it| Target::Service(it.to_owned())),
            });
        }
    }

    /// Adds a TCP route, selected by SNI.
    pub fn stream(&mut self, stream: Stream) {
        self.origins
            .insert(stream.name.clone(), self.current.clone());
        self.entry(stream.port);
        self.sites.table.streams.push(stream);
    }

    /// Disables the domains in a label that cannot be parsed: another route might serve what it was meant to protect.
    pub fn disable_domains(&mut self, name: &str, listeners: &[Listener], text: &str) {
        for host in hosts_in(text) {
            let rule = Rule::Host(host.to_ascii_lowercase());
            self.route(name, listeners, &rule, u64::MAX, &[], None);
        }
    }

    /// Requests a certificate, unless others already cover all its domains.
    pub fn certificate(&mut self, names: &[&str], from: Issuer) {
        let mut names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        names.dedup();
        if !names.is_empty() {
            self.sites
                .certificates
                .insert(CertificateRequest { names, from });
        }
    }

    /// The redirect and the default TLS options of Traefik's entry points are for its routers.
    fn exempt_from_entry_points(&mut self) {
        let Table {
            routes,
            streams,
            entries,
            ..
        } = &mut self.sites.table;
        let routes = routes
            .iter()
            .map(|it| (&it.name, it.port, it.rule.domains()));
        let streams = streams
            .iter()
            .map(|it| (&it.name, it.port, Vec::from_iter(it.host.as_deref())));
        let (traefik, others): (Vec<_>, Vec<_>) = routes
            .chain(streams)
            .partition(|it| self.origins.get(it.0).is_none_or(|it| it.is_traefik));
        for (name, port, _) in &others {
            if let Some(entry) = entries.get_mut(port).filter(|it| it.to_https.is_some()) {
                entry.not_redirected.insert(String::clone(name));
            }
        }
        // Traefik's come first, because they may share a domain with the others.
        for (routes, is_exempt) in [(traefik, false), (others, true)] {
            for (_, port, domains) in routes {
                let Some(entry) = entries
                    .get_mut(&port)
                    .filter(|it| it.tls.0.contains_key(""))
                else {
                    continue;
                };
                for domain in domains {
                    let policy: TlsPolicy = entry
                        .tls
                        .of(domain)
                        .filter(|_| !is_exempt)
                        .cloned()
                        .unwrap_or_default();
                    entry.tls.0.entry(domain.to_owned()).or_insert(policy);
                }
            }
        }
    }

    pub fn finish(mut self) -> Routing {
        owners::settle(&mut self.sites, &self.origins, &self.settings.owners);
        owners::protect_http_routes(&mut self.sites, &self.origins);
        self.sites.table.streams.sort_by_key(|it| {
            std::cmp::Reverse(self.stream_priorities.get(&it.name).unwrap_or(&u64::MAX))
        });
        // A router has the same problem at each of its entry points.
        self.sites.problems.dedup();

        // Without routes, no port is opened.
        if self.sites.table.routes.is_empty() && self.sites.table.streams.is_empty() {
            self.sites.table.entries.clear();
        }
        // The CA validates HTTP-01 challenges on this port.
        if self
            .sites
            .certificates
            .iter()
            .any(|wanted| wanted.from == Issuer::Acme)
        {
            self.entry(HTTP);
        }
        self.exempt_from_entry_points();
        let mut covered = BTreeSet::new();
        let mut requests = Vec::from_iter(self.sites.certificates);
        requests.sort_by_key(|it| (it.from.clone(), std::cmp::Reverse(it.names.len())));
        requests.retain(|wanted| {
            let is_new = wanted.names.iter().any(|name| {
                [Issuer::Acme, wanted.from.clone()]
                    .into_iter()
                    .all(|from| !covered.contains(&(name.clone(), from)))
            });
            covered.extend(
                wanted
                    .names
                    .iter()
                    .map(|name| (name.clone(), wanted.from.clone())),
            );
            is_new
        });
        self.sites.certificates = requests.into_iter().collect();
        self.sites
    }
}

/// Traefik's entry points, by name.
#[derive(Debug, Clone)]
pub(crate) struct EntryPoints(pub BTreeMap<String, EntryPoint>);

#[derive(Debug, Clone, Default)]
pub(crate) struct EntryPoint {
    /// As clients see it; 0 if they do not reach it.
    pub port: u16,
    pub has_tls: bool,
    pub is_default: bool,
    /// A Traefik in the swarm defines it. Otherwise its settings are assumed from its name.
    pub is_defined: bool,
    pub resolver: Option<String>,
    /// The domains of its certificates.
    pub domains: Vec<String>,
    pub to_https: Option<ToHttps>,
    pub middlewares: Vec<String>,
}

impl Default for EntryPoints {
    fn default() -> Self {
        let usual = [
            ("web", HTTP),
            ("http", HTTP),
            ("websecure", HTTPS),
            ("web-secure", HTTPS),
            ("https", HTTPS),
        ];
        let point = |(name, port): (&str, u16)| {
            let point = EntryPoint {
                port,
                ..EntryPoint::default()
            };
            (name.to_owned(), point)
        };
        Self(usual.into_iter().map(point).collect())
    }
}
