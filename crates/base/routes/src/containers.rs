//! Routes of containers outside services, such as those of `docker compose`. Only their own node serves them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_middleware::table::{Middleware, Route, Rule, Target};

use crate::{Peer, Problem, Routing, ServiceInfo, Settings, caddy, is_routed, is_traefik, read};

const PROJECT: &str = "com.docker.compose.project";
const SERVICE: &str = "com.docker.compose.service";

/// A container with routing labels, or the replicas of a Compose service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoutedContainer {
    /// For Compose, `PROJECT_SERVICE`.
    pub name: String,
    labels: BTreeMap<String, String>,
    exposed_port: Option<u16>,
}

impl RoutedContainer {
    /// What its id begins with, and no service's does.
    pub const ID_PREFIX: &str = "container ";

    /// None if it has no routing labels, or is a task or a one-off container of `docker compose run`.
    #[must_use]
    pub fn new(
        name: &str,
        labels: &BTreeMap<String, String>,
        exposed_port: Option<u16>,
    ) -> Option<Self> {
        let all = Settings::reading_all();
        let is_one_off = labels
            .get("com.docker.compose.oneoff")
            .is_some_and(|it| it == "True");
        if is_one_off
            || labels.contains_key(skep_objects::labels::SERVICE_ID)
            || !is_routed(labels, &all)
        {
            return None;
        }
        let mut kept = labels.clone();
        kept.retain(|label, _| {
            label.starts_with(skep_objects::HTTP_LABEL)
                || label.to_ascii_lowercase().starts_with("traefik.")
                || caddy::is_site(label)
        });
        kept.extend(
            labels
                .get(PROJECT)
                .map(|it| (skep_objects::labels::STACK.to_owned(), it.clone())),
        );
        let name = labels.get(PROJECT).zip(labels.get(SERVICE)).map_or_else(
            || name.to_owned(),
            |(project, service)| format!("{project}_{service}"),
        );
        Some(Self {
            name,
            labels: kept,
            exposed_port,
        })
    }

    /// Its id in backends and problems.
    #[must_use]
    pub fn id(&self) -> String {
        format!("{}{}", Self::ID_PREFIX, self.name)
    }
}

/// The routes of one node's containers, to be added to those of the `swarm`. The settings and middlewares of its
/// `services` apply to them. They get no secrets, since a worker chooses their labels, and no request that a service would get.
#[must_use]
pub fn read_containers(
    containers: &[RoutedContainer],
    services: &[ServiceInfo],
    settings: &Settings,
    swarm: &Routing,
) -> Routing {
    let mut settings = Settings {
        reads_traefik: settings.reads_traefik && settings.reads_containers,
        reads_caddy: settings.reads_caddy && settings.reads_containers,
        secrets: BTreeMap::new(),
        ..settings.clone()
    };
    settings
        .peers
        .retain(|it| swarm.auth_ports.contains_key(&it.id));
    settings.peers.splice(
        ..0,
        containers.iter().map(|it| Peer {
            id: it.id(),
            name: it.name.clone(),
            aliases: Vec::new(),
        }),
    );
    let definitions = services
        .iter()
        .filter(|_| settings.reads_traefik)
        .filter_map(without_routes);
    let own = containers.iter().map(|it| ServiceInfo {
        id: it.id(),
        name: it.name.clone(),
        labels: it.labels.clone(),
        exposed_port: it.exposed_port,
        ..ServiceInfo::default()
    });
    let mut routing = read(&own.chain(definitions).collect::<Vec<_>>(), &settings);
    routing
        .problems
        .retain(|it| it.service_id.starts_with(RoutedContainer::ID_PREFIX));
    report_conflicts(&mut routing, swarm);
    separate(&mut routing, swarm);
    routing
}

/// Reports what cannot be served, and drops certificates and TCP routes for the domains of the `swarm`.
fn report_conflicts(routing: &mut Routing, swarm: &Routing) {
    let host = |claim: &String| {
        claim
            .split(['/', ':'])
            .next()
            .unwrap_or_default()
            .to_owned()
    };
    let taken: BTreeSet<String> = swarm.owners.keys().map(host).collect();
    let mut report = |id: &String, text: String| {
        routing.problems.push(Problem {
            service_id: id.clone(),
            label: String::new(),
            text,
        })
    };
    for (claim, id) in &routing.owners {
        if let Some(taken) = swarm
            .owners
            .keys()
            .find(|it| std::path::Path::new(claim).starts_with(it))
        {
            report(
                id,
                format!("{taken} is in use by a service, which goes before containers"),
            );
        }
    }
    for (name, backend) in routing.backends.iter().filter(|(_, it)| it.port.is_none()) {
        routing
            .table
            .services
            .entry(name.clone())
            .or_default()
            .has_no_port = true;
        backend.service_ids.iter().for_each(|id| {
            report(
                id,
                "it exposes no port: its label has to name one".to_owned(),
            )
        });
    }
    routing
        .certificates
        .retain(|it| !it.names.iter().all(|name| taken.contains(name)));
    routing
        .table
        .streams
        .retain(|it| it.host.as_ref().is_some_and(|host| !taken.contains(host)));
}

/// A service that has Traefik's settings or defines middlewares, without its own routes.
fn without_routes(service: &ServiceInfo) -> Option<ServiceInfo> {
    let mut service = service.clone();
    let is_middleware = |label: &str| {
        label
            .to_ascii_lowercase()
            .starts_with("traefik.http.middlewares.")
    };
    let is_needed = is_traefik(&service.image, &service.arguments)
        || service.labels.keys().any(|it| is_middleware(it));
    let all = Settings::reading_all();
    service
        .labels
        .retain(|label, value| !is_routed(&[(label.clone(), value.clone())].into(), &all));
    is_needed.then_some(service)
}

/// Keeps the routes off the requests of the `swarm`, and renames the backends so that none has the name of a service's.
fn separate(routing: &mut Routing, swarm: &Routing) {
    let rename = |name: &str| format!("{name}@container");
    for route in &mut routing.table.routes {
        let hosts = route.rule.hosts();
        let overlaps = |other: &&Route| {
            other.port == route.port
                && other
                    .rule
                    .domains()
                    .iter()
                    .any(|it| hosts.as_ref().is_none_or(|hosts| hosts.contains(it)))
        };
        let others: Vec<Rule> = swarm
            .table
            .routes
            .iter()
            .filter(overlaps)
            .map(|it| it.rule.clone())
            .collect();
        crate::owners::exclude(&mut route.rule, Rule::Any(others));
        for middleware in &mut route.middlewares {
            match middleware {
                Middleware::ErrorPages { service, .. } => *service = rename(service),
                Middleware::ForwardAuth {
                    address, options, ..
                } => {
                    options.backend = options
                        .backend
                        .as_deref()
                        .or(address.split(['/', '?']).nth(2))
                        .map(rename);
                }
                _ => {}
            }
        }
    }
    let streams = routing.table.streams.iter_mut().map(|it| &mut it.target);
    for target in routing
        .table
        .routes
        .iter_mut()
        .map(|it| &mut it.target)
        .chain(streams)
    {
        if let Target::Service(name) = target {
            *name = rename(name);
        }
    }
    routing.backends = routing
        .backends
        .iter()
        .map(|(name, it)| (rename(name), it.clone()))
        .collect();
    routing.table.services = routing
        .table
        .services
        .iter()
        .map(|(name, it)| (rename(name), it.clone()))
        .collect();
}
