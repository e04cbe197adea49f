//! The URLs at which clients reach services, for display.

use std::collections::BTreeSet;

use skep_middleware::table::{Middleware, Rule, Target};

use crate::Routing;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// `https://shop.example.com/api`, or `db.example.com:443` for what is not HTTP.
    pub url: String,
    pub host: String,
    /// The key of its request counters.
    pub backend: String,
    pub service_ids: BTreeSet<String>,
}

impl Routing {
    /// All addresses. Redirects to HTTPS and disabled routes have none.
    #[must_use]
    pub fn addresses(&self) -> Vec<Address> {
        let services = |target: &Target| match target {
            Target::Service(name) => {
                Some((name.clone(), self.backends.get(name)?.service_ids.clone()))
            }
            Target::Disabled => None,
        };
        let mut addresses = BTreeSet::new();
        // A router with TLS and all entry points is on port 80 too, where no client looks for it.
        for route in self
            .table
            .routes
            .iter()
            .filter(|it| !it.has_tls || it.port != 80)
        {
            let is_redirect = route
                .middlewares
                .iter()
                .any(|middleware| matches!(middleware, Middleware::RedirectScheme { .. }));
            let local = || {
                let id = self
                    .local_routes
                    .get(&route.name)
                    .filter(|_| route.target != Target::Disabled)?;
                Some((String::new(), [id.clone()].into()))
            };
            let Some((backend, service_ids)) = services(&route.target)
                .or_else(local)
                .filter(|_| route.has_tls || !is_redirect)
            else {
                continue;
            };
            let scheme = if route.has_tls { "https" } else { "http" };
            let port = match (route.has_tls, route.port) {
                (true, 443) | (false, 80) => String::new(),
                (_, port) => format!(":{port}"),
            };
            for (host, path) in hosts_and_paths(&route.rule) {
                addresses.insert(Address {
                    url: format!("{scheme}://{host}{port}{path}"),
                    host: host.to_owned(),
                    backend: backend.clone(),
                    service_ids: service_ids.clone(),
                });
            }
        }
        for stream in &self.table.streams {
            if let (Some((backend, service_ids)), Some(host)) =
                (services(&stream.target), &stream.host)
            {
                addresses.insert(Address {
                    url: format!("{host}:{}", stream.port),
                    host: host.clone(),
                    backend,
                    service_ids,
                });
            }
        }
        addresses.into_iter().collect()
    }

    /// Ids of the services whose clients use this node port, if only to be redirected to HTTPS.
    #[must_use]
    pub fn services_at(&self, port: u16) -> BTreeSet<String> {
        let entry = self.table.entries.get(&port);
        let secure = entry.and_then(|entry| entry.to_https).map(|to| to.port);
        let routes = self.table.routes.iter().map(|it| (it.port, &it.target));
        let streams = self.table.streams.iter().map(|it| (it.port, &it.target));
        let backends = routes
            .chain(streams)
            .filter_map(|(at, target)| match target {
                Target::Service(name) if at == port || Some(at) == secure => {
                    self.backends.get(name)
                }
                Target::Service(_) | Target::Disabled => None,
            });
        backends.flat_map(|it| it.service_ids.clone()).collect()
    }
}

/// The domains of a rule, each with its first path.
pub(crate) fn hosts_and_paths(rule: &Rule) -> Vec<(&str, &str)> {
    match rule {
        Rule::Host(name) => vec![(name.as_str(), "")],
        Rule::Any(rules) => rules.iter().flat_map(hosts_and_paths).collect(),
        Rule::All(rules) => {
            let path = rules.iter().find_map(path).unwrap_or_default();
            let hosts = rules.iter().flat_map(hosts_and_paths);
            hosts
                .map(|(host, own)| (host, if own.is_empty() { path } else { own }))
                .collect()
        }
        _ => Vec::new(),
    }
}

fn path(rule: &Rule) -> Option<&str> {
    match rule {
        Rule::Path(path) | Rule::PathPrefix(path) => Some(path),
        Rule::Any(rules) => rules.first().and_then(path),
        _ => None,
    }
}
