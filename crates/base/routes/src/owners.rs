//! A domain and path stay with the service that had them first. Among themselves, Traefik's routers compete by priority.

use std::collections::BTreeMap;

use skep_middleware::table::{Middleware, Route, Rule, Stream, Target};
use skep_objects::labels::routes::parse_http;

use crate::addresses::hosts_and_paths;
use crate::{Problem, Routing};

/// The service whose labels define a route.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Origin {
    pub name: String,
    pub id: String,
    pub is_traefik: bool,
}

/// What a value of `skep.http` asks for, as keys of [`Routing::owners`].
#[must_use]
pub fn claims_of(label: &str) -> Vec<String> {
    parse_http(label)
        .unwrap_or_default()
        .into_iter()
        .map(|it| it.name + &it.path)
        .collect()
}

/// Chooses the owners, takes their requests from other services, and tells those. `before` has the previous owners.
pub(crate) fn settle(
    routing: &mut Routing,
    origins: &BTreeMap<String, Origin>,
    before: &BTreeMap<String, String>,
) {
    let table = &mut routing.table;
    // In the order in which the proxy tries them, so that an upgrade moves no domain.
    let streams = table
        .streams
        .iter()
        .filter_map(|it| Some((stream_claim(it)?, &it.name, Rule::Host(it.host.clone()?))));
    let mut routes: Vec<&Route> = table.routes.iter().collect();
    routes.sort_by_key(|it| (std::cmp::Reverse(it.priority), &it.name));
    let routes = routes.into_iter().flat_map(|it| {
        route_claims(it)
            .into_iter()
            .map(|claim| (claim, &it.name, it.rule.clone()))
    });
    let mut owners: BTreeMap<String, (&Origin, Rule)> = BTreeMap::new();
    for (claim, name, rule) in streams.chain(routes) {
        let Some(origin) = origins.get(name) else {
            continue;
        };
        if !owners.contains_key(&claim) || before.get(&claim) == Some(&origin.id) {
            owners.insert(claim, (origin, rule));
        }
    }
    // By the id of the service that loses, and the claim.
    let mut lost = BTreeMap::new();
    let mut is_kept = |name: &String, claim: String| {
        let Some((origin, (owner, rule))) = origins.get(name).zip(owners.get(&claim)) else {
            return true;
        };
        let is_kept = origin.id == owner.id || origin.is_traefik && owner.is_traefik;
        if !is_kept {
            lost.insert((&origin.id, claim), (&owner.name, rule));
        }
        is_kept
    };
    let traefik = |route: &Route| origins.get(&route.name).filter(|it| it.is_traefik);
    table
        .streams
        .retain(|it| stream_claim(it).is_none_or(|claim| is_kept(&it.name, claim)));
    table.routes.retain(|it| {
        route_claims(it)
            .into_iter()
            .filter(|claim| !is_kept(&it.name, claim.clone()))
            .count()
            == 0
            || traefik(it).is_some()
    });
    for ((id, claim), (owner, rule)) in lost {
        // A router may have other domains, or protect a path that another router of its service would then serve.
        for route in table
            .routes
            .iter_mut()
            .filter(|it| traefik(it).is_some_and(|it| it.id == *id))
        {
            exclude(&mut route.rule, rule.clone());
        }
        routing.problems.push(Problem {
            service_id: id.clone(),
            label: String::new(),
            text: format!("{claim} is in use by {owner}, which keeps it"),
        });
    }
    prefer_longer_paths(&mut table.routes, origins);
    routing.owners = owners
        .into_iter()
        .map(|(claim, (owner, _))| (claim, owner.id.clone()))
        .collect();
}

/// Removes Traefik's TCP routers that would take the requests of an HTTP route: one without TLS on a port with routes of
/// another label syntax, and, as in Traefik, one for the domain of an HTTPS route.
pub(crate) fn protect_http_routes(routing: &mut Routing, origins: &BTreeMap<String, Origin>) {
    let table = &mut routing.table;
    table.streams.retain(|stream| {
        let Some(origin) = origins.get(&stream.name).filter(|it| it.is_traefik) else {
            return true;
        };
        let is_hidden = |route: &&Route| {
            route.port == stream.port
                && match &stream.host {
                    Some(host) => route.has_tls && route.rule.domains().contains(&host.as_str()),
                    None => {
                        stream.is_plain()
                            && !route.has_tls
                            && origins.get(&route.name).is_some_and(|it| !it.is_traefik)
                    }
                }
        };
        let hidden = table.routes.iter().find(is_hidden);
        routing.problems.extend(hidden.map(|route| Problem {
            service_id: origin.id.clone(),
            label: format!(
                "traefik.tcp.routers.{}.rule",
                stream.name.trim_end_matches("@traefik")
            ),
            text: format!(
                "it would take the requests of route {}: it is disabled on port {}",
                route.name, route.port
            ),
        }));
        hidden.is_none()
    });
}

/// Priorities of different label syntaxes are not comparable. Between them, the longer path of a domain wins. Within one
/// service a protected route goes first, so that adding a label removes no protection.
fn prefer_longer_paths(routes: &mut [Route], origins: &BTreeMap<String, Origin>) {
    let mut by_domain: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (index, route) in routes.iter().enumerate() {
        for (host, path) in hosts_and_paths(&route.rule) {
            by_domain
                .entry((host, route.port, route.has_tls))
                .or_default()
                .push((index, route, path.trim_end_matches('/')));
        }
    }
    let is_traefik = |route: &Route| origins.get(&route.name).is_some_and(|it| it.is_traefik);
    let service = |route: &Route| origins.get(&route.name).map(|it| &it.id);
    let is_protected = |route: &Route| {
        route.target == Target::Disabled && !is_traefik(route)
            || route.middlewares.iter().any(|it| {
                matches!(
                    it,
                    Middleware::BasicAuth { .. }
                        | Middleware::ForwardAuth { .. }
                        | Middleware::IpAllowList { .. }
                        | Middleware::ClientCertificate(_)
                )
            })
    };
    let mut exceptions = Vec::new();
    for ((host, ..), rivals) in &by_domain {
        for (index, route, path) in rivals {
            let hidden = rivals.iter().filter(|(_, other, longer)| {
                let wins = match service(route) == service(other)
                    && is_protected(route) != is_protected(other)
                {
                    true => is_protected(other),
                    false => longer != path && longer.starts_with(path),
                };
                wins && other.priority <= route.priority
                    && other.name != route.name
                    && !(is_traefik(route) && is_traefik(other))
            });
            exceptions.extend(hidden.map(|(_, other, longer)| {
                (
                    *index,
                    vec![
                        Rule::Host((*host).to_owned()),
                        Rule::PathPrefix((*longer).to_owned()),
                        other.rule.clone(),
                    ],
                )
            }));
        }
    }
    for (index, rules) in exceptions {
        exclude(&mut routes[index].rule, Rule::All(rules));
    }
}

/// Keeps the rule flat, because the depth of the table's JSON is limited.
pub(crate) fn exclude(rule: &mut Rule, excluded: Rule) {
    let excluded = Rule::Not(Box::new(excluded));
    match rule {
        Rule::All(rules) => rules.push(excluded),
        other => *other = Rule::All(vec![other.clone(), excluded]),
    }
}

fn claim(host: &str, port: u16, path: &str) -> String {
    let path = path.trim_end_matches('/');
    match port {
        80 | 443 => format!("{host}{path}"),
        port => format!("{host}:{port}{path}"),
    }
}

fn route_claims(route: &Route) -> Vec<String> {
    hosts_and_paths(&route.rule)
        .into_iter()
        .map(|(host, path)| claim(host, route.port, path))
        .collect()
}

fn stream_claim(stream: &Stream) -> Option<String> {
    Some(claim(stream.host.as_ref()?, stream.port, ""))
}
