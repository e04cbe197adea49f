//! Reads the routes of all services from their labels in the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::support::{exposed_port, ingress_network, is_routed_by_domain};
use skep_objects::skep_v1::{FrontBackend, FrontSites};
use skep_objects::swarmkit::{Service, TaskState};
use skep_routes::{
    AcmeAccount, CertificateRequest, Problem, ROUTE_LABELS, Routing, ServiceInfo, Settings,
};
use skep_store::records::Record as _;
use skep_store::{Event, Object, Store, View};
use skep_supervisor::StatusHandle;
use tokio_util::sync::CancellationToken;

use crate::ca::CaConfig;
use crate::closed_ports::{self, ClosedPorts};
use crate::containers::NodeContainers;
use crate::inputs::{self, Sites};
use crate::inventory::Inventory;
use crate::maintenance::{self, Maintenance};
use crate::server::FrontStates;
use crate::unreadable::Unreadable;
use crate::{attempts, derived, stored, wanted};

pub(super) const BLOCKED: &str =
    "another program has ports 80 and 443, and it is ordered as soon as they are free";

#[derive(Debug, Default)]
pub(super) struct RouteState {
    pub sites: FrontSites,
    pub certificates: BTreeSet<CertificateRequest>,
    /// The CA settings of a Traefik in the swarm.
    pub account: AcmeAccount,
    /// What is wrong, by the services' ids.
    pub problems: BTreeMap<String, String>,
    /// Services whose tasks have not reported their port yet.
    portless: BTreeSet<String>,
    /// Instead of `sites`, for the nodes whose containers have routes.
    pub node_sites: BTreeMap<String, Arc<FrontSites>>,
    pub taken_ports: BTreeSet<u16>,
    /// The texts of the services under maintenance, by their ids.
    pub maintenance: BTreeMap<String, String>,
    pub resolvers: BTreeMap<Vec<String>, AcmeAccount>,
    owners: BTreeMap<String, String>,
    auth_ports: BTreeMap<String, BTreeSet<u16>>,
    has_forward_auth: bool,
}

impl RouteState {
    /// Each certificate that is needed, with its CA.
    pub fn requests(
        &self,
        view: &View,
        inventory: &Inventory,
    ) -> Vec<(&CertificateRequest, CaConfig)> {
        let default = CaConfig::of(view, &self.account);
        let requests = self.certificates.iter().map(|request| {
            let account = self
                .resolvers
                .get(&request.names)
                .filter(|it| **it != self.account);
            let mut ca = account.map_or_else(|| default.clone(), |it| CaConfig::of(view, it));
            // A resolver's own CA goes before the swarm's: its domains may not be meant for a public one.
            let own = self
                .resolvers
                .get(&request.names)
                .and_then(|it| it.server.clone());
            ca.directory = ca.directory.map(|it| own.unwrap_or(it));
            ca.directory
                .take_if(|_| !wanted::is_for_acme(inventory, request));
            (request, ca)
        });
        requests.collect()
    }

    /// Whether no challenge of this CA can succeed.
    pub fn is_blocked(&self, ca: &CaConfig) -> bool {
        ca.directory.is_some() && ca.dns.is_none() && self.taken_ports.len() == 2
    }
}

/// Publishes the routes from services' labels, until `stop` is cancelled.
pub async fn run(
    store: Store,
    states: Arc<FrontStates>,
    status: &StatusHandle,
    stop: CancellationToken,
) {
    let (_, mut watch) = store.watch();
    let mut logged = BTreeMap::new();
    loop {
        let names = read(&store.view());
        for (service, problem) in &names.problems {
            if logged.get(service) != Some(problem) {
                tracing::warn!(
                    service.id = %service,
                    reason = %problem,
                    "a service is not routed as its labels specify"
                );
            }
        }
        logged.clone_from(&names.problems);
        let (portless, has_auth) = (names.portless.clone(), names.has_forward_auth);
        let saved = derived::save(&store, names.owners.clone(), names.auth_ports.clone());
        states.set_names(names);
        let failure = stop
            .run_until_cancelled(saved)
            .await
            .and_then(Result::err)
            .map(|error| {
                tracing::warn!(error, "storing the owners of domains failed");
                status.degrade(format!("storing the owners of domains failed: {error}"))
            });
        let retry_at = tokio::time::Instant::now() + stored::RETRY_DELAY;
        loop {
            tokio::select! {
                () = tokio::time::sleep_until(retry_at), if failure.is_some() => break,
                () = stop.cancelled() => return,
                event = watch.recv() => match event {
                    Some(event) if concerns(&event, &portless, has_auth) => break,
                    Some(_) => {}
                    None => return,
                },
            }
        }
        // The next reading has all of them.
        while watch.try_recv().is_some() {}
    }
}

/// Whether an event can change what is served.
fn concerns(event: &Event, portless: &BTreeSet<String>, has_forward_auth: bool) -> bool {
    let is_meant = |service: &Service| {
        let mut ports = service.endpoint.iter().flat_map(|it| &it.ports);
        is_routed_by_domain(service, &Settings::reading_all())
            || inputs::traefik(service).is_some()
            || ports.any(|it| [80, 443].contains(&it.published_port))
    };
    match event {
        // Its port conflicts no longer matter.
        Event::Removed(Object::Node(_)) => true,
        Event::Updated {
            old: Object::Service(old),
            new: Object::Service(new),
        } => {
            (is_meant(old) || is_meant(new))
                && (old.spec != new.spec || old.endpoint != new.endpoint)
        }
        Event::Updated {
            old: Object::Cluster(old),
            new: Object::Cluster(new),
        } => old.spec != new.spec,
        Event::Updated {
            old: Object::Task(old),
            new: Object::Task(new),
        } => {
            let has_begun = |state: TaskState| state == TaskState::Running;
            portless.contains(new.service_id.as_str())
                && has_begun(new.observed_state()) != has_begun(old.observed_state())
        }
        Event::Created(object) | Event::Removed(object) | Event::Updated { new: object, .. } => {
            match object {
                Object::Service(service) => has_forward_auth || is_meant(service),
                Object::Config(_) | Object::Secret(_) | Object::Cluster(_) => true,
                Object::Network(network) => network.spec.as_ref().is_some_and(|spec| spec.ingress),
                _ => attempts::Attempt::name_in(event)
                    .or(stored::StoredCertificate::name_in(event))
                    .or(ClosedPorts::name_in(event))
                    .or(NodeContainers::name_in(event))
                    .or(Maintenance::name_in(event))
                    .is_some(),
            }
        }
        Event::Committed(_) => false,
    }
}

/// What all services' labels ask for.
pub(super) fn read(view: &View) -> RouteState {
    let mut all = inputs::sites(view);
    let maintenance = Maintenance::texts(view);
    maintenance::apply(&maintenance, &mut all.swarm);
    let (sites, services) = (&mut all.swarm, &all.services);
    let mut portless = BTreeSet::new();
    for (name, backend) in &sites.backends {
        if backend.port.is_some() {
            continue;
        }
        for id in &backend.service_ids {
            portless.insert(id.clone());
            let published = services
                .get(id)
                .and_then(|service| service.published.keys().next());
            if published.is_none() && exposes_nothing(view, id) {
                if let Some(service) = sites.table.services.get_mut(name) {
                    service.has_no_port = true;
                }
                let labels = services.get(id).map(|service| &service.labels);
                sites.problems.push(no_port(id, labels));
            }
        }
    }
    let of_containers = all.nodes.iter().flat_map(|(node, it)| {
        it.owners
            .iter()
            .map(move |(claim, owner)| (format!("{node} {claim}"), owner.clone()))
    });
    let node_sites = all.nodes.iter().map(|(node, own)| {
        (
            node.clone(),
            Arc::new(encode(view, &merged(&all.swarm, own), services)),
        )
    });
    let mut state = RouteState {
        sites: encode(view, &all.swarm, services),
        node_sites: node_sites.collect(),
        certificates: all.all().flat_map(|it| it.certificates.clone()).collect(),
        resolvers: all.all().flat_map(|it| it.resolvers.clone()).collect(),
        account: all.swarm.account.clone(),
        taken_ports: closed_ports::taken(view),
        owners: of_containers.chain(all.swarm.owners.clone()).collect(),
        auth_ports: all.swarm.auth_ports.clone(),
        has_forward_auth: all.has_forward_auth,
        problems: BTreeMap::new(),
        portless,
        maintenance,
    };
    state.problems = problems(view, &all, &state);
    state
}

/// The table and backends of the swarm, with those of a node's containers.
fn merged(swarm: &Routing, containers: &Routing) -> Routing {
    let (mut merged, swarm) = (containers.clone(), swarm.clone());
    merged.backends.extend(swarm.backends);
    for (port, mut entry) in swarm.table.entries {
        entry.not_redirected.extend(
            containers
                .table
                .routes
                .iter()
                .filter(|it| !it.name.contains("@traefik"))
                .map(|it| it.name.clone()),
        );
        let own = merged.table.entries.remove(&port).unwrap_or_default().tls.0;
        entry.tls.0 = own.into_iter().chain(entry.tls.0).collect();
        merged.table.entries.insert(port, entry);
    }
    merged.table.services.extend(swarm.table.services);
    merged.table.routes.extend(swarm.table.routes);
    merged.table.streams.extend(swarm.table.streams);
    merged
}

fn encode(view: &View, sites: &Routing, services: &BTreeMap<String, ServiceInfo>) -> FrontSites {
    let backends = sites.backends.iter().map(|(name, backend)| {
        let ids = &backend.service_ids;
        let published = ids
            .iter()
            .filter_map(|id| services.get(id)?.published.keys().next());
        let told = FrontBackend {
            service_ids: ids.iter().cloned().collect(),
            port: backend.port.unwrap_or(0).into(),
            published_port: published.copied().next().unwrap_or(0).into(),
        };
        (name.clone(), told)
    });
    FrontSites {
        // Plain data, which can always be written.
        table: serde_json::to_string(&sites.table).unwrap_or_default(),
        backends: backends.collect(),
        network_id: ingress_network(view)
            .map(|it| it.id.clone())
            .unwrap_or_default(),
    }
}

fn no_port(service_id: &str, labels: Option<&BTreeMap<String, String>>) -> Problem {
    let own = ROUTE_LABELS
        .iter()
        .find(|own| labels.is_some_and(|it| it.contains_key(**own)));
    let (label, text) = match own {
        Some(own) => (
            *own,
            "the label has to name one, as in shop.example.com:8080",
        ),
        None => ("traefik.http.services", "it needs loadbalancer.server.port"),
    };
    Problem {
        service_id: service_id.to_owned(),
        label: label.to_owned(),
        text: format!("the image exposes no port: {text}"),
    }
}

/// Labels that are wrong, certificates that are missing and ports that are in use, in one line for each service.
fn problems(view: &View, sites: &Sites, state: &RouteState) -> BTreeMap<String, String> {
    let removed = sites
        .services
        .values()
        .filter(|it| view.service(&it.id).is_none());
    let removed = removed
        .map(|it| it.name.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    let mut problems: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for problem in sites.all().flat_map(|it| &it.problems) {
        let mut text = match problem.label.as_str() {
            "" => problem.text.clone(),
            label => format!("label {label}: {}", problem.text),
        };
        if problem.label == "traefik" && !removed.is_empty() {
            text = format!(
                "{text} (the settings of the removed service {removed} stay in force until --http-labels is set without traefik)"
            );
        }
        problems
            .entry(problem.service_id.clone())
            .or_default()
            .push(text);
    }
    let failed = attempts::all(view)
        .into_iter()
        .filter(|it| !it.cause.is_empty());
    for attempt in failed {
        for id in services_of(sites, &attempt.names) {
            problems.entry(id).or_default().push(attempt.explain());
        }
    }
    if !state.taken_ports.is_empty() {
        let inventory = Inventory::of(view);
        let mut blocked = state.requests(view, &inventory);
        blocked.retain(|(it, ca)| {
            state.is_blocked(ca)
                && wanted::is_missing(&inventory, &it.names, ca.directory.as_deref())
        });
        for (request, _) in blocked {
            for id in services_of(sites, &request.names) {
                problems.entry(id).or_default().push(format!(
                    "no new certificate for {}: {BLOCKED}",
                    request.names.join(", ")
                ));
            }
        }
    }
    let unreadable = Unreadable::of(view);
    for wanted in &state.certificates {
        let Some(record) = unreadable.about(&wanted.names) else {
            continue;
        };
        let names = wanted.names.join(", ");
        let text = format!(
            "the stored record {record:?} cannot be decoded: no certificate is ordered for {names}"
        );
        for id in services_of(sites, &wanted.names) {
            problems.entry(id).or_default().push(text.clone());
        }
    }
    for (port, text) in closed_ports::explain(view) {
        for id in sites.swarm.services_at(port) {
            problems.entry(id).or_default().push(text.clone());
        }
    }
    let joined = problems
        .into_iter()
        .map(|(id, texts)| (id, texts.join("; ")));
    joined.filter(|(id, _)| !id.is_empty()).collect()
}

/// Ids of the services that are routed by one of these domains.
fn services_of(sites: &Sites, names: &[String]) -> BTreeSet<String> {
    let routes = sites.addresses().into_iter();
    let routes = routes.filter(|it| {
        names.contains(&it.host)
            || it
                .host
                .split_once('.')
                .is_some_and(|(_, parent)| names.contains(&format!("*.{parent}")))
    });
    routes.flat_map(|address| address.service_ids).collect()
}

/// Whether its tasks run and have said that their image exposes no port.
fn exposes_nothing(view: &View, service: &str) -> bool {
    let tasks = view.tasks_by_service(service);
    let mut running = tasks.filter(|task| task.observed_state() == TaskState::Running);
    running.next().is_some_and(|task| exposed_port(task) == 0)
}
