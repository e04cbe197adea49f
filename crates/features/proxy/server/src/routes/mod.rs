//! Matches a request to a route, using an index by domain.

use std::collections::HashMap;
use std::sync::Arc;

use skep_middleware::matcher::{Matcher, RequestInfo};
use skep_middleware::middlewares::Action;
use skep_middleware::table::{Route as RouteSpec, Table, Target};

#[derive(Debug)]
pub(crate) struct Route {
    pub name: String,
    pub middlewares: Vec<Action>,
    /// Without one the route is disabled, and still keeps its requests from other routes.
    pub service: Option<String>,
    matcher: Matcher,
}

/// The routes of one port, with TLS or without, by falling priority.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    all: Vec<Arc<Route>>,
    by_host: HashMap<String, Vec<usize>>,
    /// Routes that are not limited to exact domains.
    others: Vec<usize>,
}

impl Routes {
    /// The routes of all ports. An invalid route is disabled.
    pub fn of_table(table: &Table) -> HashMap<(u16, bool), Self> {
        let mut specs: Vec<&RouteSpec> = table.routes.iter().collect();
        specs.sort_by(|a, b| b.priority.cmp(&a.priority).then(a.name.cmp(&b.name)));
        let mut ports: HashMap<(u16, bool), Self> = HashMap::new();
        for spec in specs {
            let routes = ports.entry((spec.port, spec.has_tls)).or_default();
            routes.add(spec);
        }
        ports
    }

    fn add(&mut self, spec: &RouteSpec) {
        let matcher = match Matcher::new(&spec.rule) {
            Ok(matcher) => matcher,
            Err(error) => {
                let error = &error as &dyn std::error::Error;
                tracing::warn!(route.name = %spec.name, error, "skipped a route with an invalid rule");
                return;
            }
        };
        let middlewares: Result<Vec<Action>, _> =
            spec.middlewares.iter().map(Action::new).collect();
        let service = match (&middlewares, &spec.target) {
            (Ok(_), Target::Service(service)) => Some(service.clone()),
            (Err(error), _) => {
                let error = error as &dyn std::error::Error;
                tracing::warn!(route.name = %spec.name, error, "disabled a route with an invalid middleware");
                None
            }
            (Ok(_), Target::Disabled) => None,
        };
        let index = self.all.len();
        match spec.rule.hosts() {
            Some(hosts) => {
                for host in hosts {
                    let listed = self.by_host.entry(host.to_owned()).or_default();
                    if listed.last() != Some(&index) {
                        listed.push(index);
                    }
                }
            }
            None => self.others.push(index),
        }
        self.all.push(Arc::new(Route {
            name: spec.name.clone(),
            middlewares: middlewares.unwrap_or_default(),
            service,
            matcher,
        }));
    }

    pub fn find(&self, request: &RequestInfo<'_>) -> Option<&Arc<Route>> {
        let matches = |index: &&usize| self.all[**index].matcher.matches(request);
        let named = self.by_host.get(request.host);
        let named = named.and_then(|listed| listed.iter().find(matches));
        // Lower numbers come first.
        let before = |index: &&usize| named.is_none_or(|named| *index < named);
        let other = self.others.iter().take_while(before).find(matches);
        other.or(named).map(|index| &self.all[*index])
    }

    /// Whether a route names this domain, or is not limited to exact domains.
    pub fn may_serve(&self, domain: &str) -> bool {
        self.by_host.contains_key(domain) || !self.others.is_empty()
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

#[cfg(test)]
mod tests;
