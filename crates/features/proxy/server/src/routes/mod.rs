//! Matches a request to a route, using an index by domain.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use http::{HeaderMap, Method};

use crate::middlewares::Action;
use crate::pattern::{Pattern, PatternError};
use crate::request_path::normalize_encoding;
use crate::table::{Middleware, Route as RouteSpec, Rule, Table, Target};

/// The parts of a request that rules match.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestInfo<'a> {
    /// In lower case, without port.
    pub host: &'a str,
    pub path: &'a str,
    pub query: &'a str,
    pub method: &'a Method,
    pub headers: &'a HeaderMap,
    pub client: IpAddr,
}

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
        let middlewares: Result<Vec<Action>, _> = spec.middlewares.iter().map(compile).collect();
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

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }
}

fn compile(middleware: &Middleware) -> Result<Action, crate::middlewares::MiddlewareError> {
    Action::new(middleware)
}

/// A rule with its expressions compiled.
#[derive(Debug)]
enum Matcher {
    All(Vec<Matcher>),
    Any(Vec<Matcher>),
    Not(Box<Matcher>),
    /// The part from the first dot on.
    AnyBelow(String),
    HostPattern(Pattern),
    PathPattern(Pattern),
    HeaderPattern(String, Pattern),
    QueryPattern(String, Pattern),
    Plain(Rule),
}

impl Matcher {
    fn new(rule: &Rule) -> Result<Self, PatternError> {
        let all = |rules: &[Rule]| rules.iter().map(Self::new).collect::<Result<Vec<_>, _>>();
        Ok(match rule {
            Rule::All(rules) => Self::All(all(rules)?),
            Rule::Any(rules) => Self::Any(all(rules)?),
            Rule::Not(rule) => Self::Not(Box::new(Self::new(rule)?)),
            Rule::Host(name) if name.starts_with("*.") => Self::AnyBelow(name[1..].to_owned()),
            Rule::HostPattern(pattern) => Self::HostPattern(Pattern::new(pattern)?),
            Rule::PathPattern(pattern) => Self::PathPattern(Pattern::new(pattern)?),
            Rule::HeaderPattern { name, pattern } => {
                Self::HeaderPattern(name.to_ascii_lowercase(), Pattern::new(pattern)?)
            }
            Rule::QueryPattern { name, pattern } => {
                Self::QueryPattern(name.clone(), Pattern::new(pattern)?)
            }
            Rule::Path(path) => Self::Plain(Rule::Path(normalize_encoding(path).into())),
            Rule::PathPrefix(path) => {
                Self::Plain(Rule::PathPrefix(normalize_encoding(path).into()))
            }
            plain => Self::Plain(plain.clone()),
        })
    }

    fn matches(&self, request: &RequestInfo<'_>) -> bool {
        match self {
            Self::All(matchers) => matchers.iter().all(|matcher| matcher.matches(request)),
            Self::Any(matchers) => matchers.iter().any(|matcher| matcher.matches(request)),
            Self::Not(matcher) => !matcher.matches(request),
            Self::AnyBelow(parent) => {
                let below = request.host.strip_suffix(parent.as_str());
                below.is_some_and(|name| !name.is_empty() && !name.contains('.'))
            }
            Self::HostPattern(pattern) => pattern.matches(request.host),
            // An expression may be written for `/bücher` or for `/b%C3%BCcher`.
            Self::PathPattern(pattern) => {
                let decoded =
                    || percent_encoding::percent_decode_str(request.path).decode_utf8_lossy();
                pattern.matches(request.path)
                    || request.path.contains('%') && pattern.matches(&decoded())
            }
            Self::HeaderPattern(name, pattern) => {
                values(request, name).any(|value| pattern.matches(value))
            }
            Self::QueryPattern(name, pattern) => {
                parameters(request, name).any(|value| pattern.matches(&value))
            }
            Self::Plain(rule) => matches_plain(rule, request),
        }
    }
}

fn matches_plain(rule: &Rule, request: &RequestInfo<'_>) -> bool {
    match rule {
        Rule::Host(name) => request.host == name,
        Rule::Path(path) => request.path == path,
        Rule::PathPrefix(prefix) => request.path.starts_with(prefix.as_str()),
        Rule::Method(method) => request.method.as_str().eq_ignore_ascii_case(method),
        Rule::Header { name, value } => values(request, name).any(|has| has == value),
        Rule::Query { name, value } => {
            parameters(request, name).any(|has| value.as_ref().is_none_or(|value| has == *value))
        }
        Rule::Client(ranges) => ranges.iter().any(|range| range.contains(&request.client)),
        // The others are compiled.
        Rule::All(_)
        | Rule::Any(_)
        | Rule::Not(_)
        | Rule::HostPattern(_)
        | Rule::PathPattern(_)
        | Rule::HeaderPattern { .. }
        | Rule::QueryPattern { .. } => false,
    }
}

fn values<'a>(request: &RequestInfo<'a>, name: &str) -> impl Iterator<Item = &'a str> {
    let values = request.headers.get_all(name).iter();
    values.filter_map(|value| value.to_str().ok())
}

fn parameters<'a>(request: &RequestInfo<'a>, name: &str) -> impl Iterator<Item = String> {
    let name = name.to_owned();
    let pairs = request.query.split('&').filter(|pair| !pair.is_empty());
    let pairs = pairs.map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs
        .filter(move |(key, _)| decode(key) == name)
        .map(|(_, value)| decode(value))
}

fn decode(text: &str) -> String {
    let spaced = text.replace('+', " ");
    percent_encoding::percent_decode_str(&spaced)
        .decode_utf8_lossy()
        .into_owned()
}

#[cfg(test)]
mod tests;
