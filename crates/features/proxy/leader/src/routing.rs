//! Reads the routes of all services from their labels in the store.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::support::exposed_port;
use skep_manager::support::ingress_network;
use skep_manager::support::{is_routed_by_domain, labels, labels_of_swarm, readers};
use skep_objects::skep_v1::{FrontBackend, FrontSites};
use skep_objects::swarmkit::{
    Config, ConfigReference, ContainerSpec, Service, TaskState, config_reference, mount,
    port_config, secret_reference, task_spec::Runtime,
};
use skep_objects::{HTTP_PAGE_LABEL, MIDDLEWARES_LABEL};
use skep_routes::{
    AcmeAccount, CertificateRequest, Problem, ROUTE_LABELS, Routing, ServiceInfo, Settings,
};
use skep_store::records::Record as _;
use skep_store::{Event, Object, Store, StoreObject as _, Tx, TxError, View};
use tokio_util::sync::CancellationToken;

use super::closed_ports::{self, ClosedPorts};
use super::removed_traefik::RemovedTraefik;
use super::server::FrontStates;
use super::unreadable::Unreadable;
use super::{attempts, stored};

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
}

/// Publishes the routes from services' labels, until `stop` is cancelled.
pub async fn run(store: Store, states: Arc<FrontStates>, stop: CancellationToken) {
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
        let portless = names.portless.clone();
        states.set_names(names);
        loop {
            tokio::select! {
                () = stop.cancelled() => return,
                event = watch.recv() => match event {
                    Some(event) if concerns(&event, &portless) => break,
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
fn concerns(event: &Event, portless: &BTreeSet<String>) -> bool {
    let all = Settings {
        reads_traefik: true,
        reads_caddy: true,
        ..Settings::default()
    };
    let is_meant = |service: &Service| {
        is_routed_by_domain(service, &all)
            || container(service).is_some_and(|it| skep_routes::is_traefik(&it.image, &it.args))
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
                Object::Service(service) => is_meant(service),
                Object::Config(_) | Object::Cluster(_) => true,
                Object::Network(network) => network.spec.as_ref().is_some_and(|spec| spec.ingress),
                _ => attempts::Attempt::name_in(event)
                    .or(stored::StoredCertificate::name_in(event))
                    .or(ClosedPorts::name_in(event))
                    .is_some(),
            }
        }
        Event::Committed(_) => false,
    }
}

/// What all services' labels ask for.
pub(super) fn read(view: &View) -> RouteState {
    let (mut sites, services) = sites(view);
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
    let encoded = FrontSites {
        // Plain data, which can always be written.
        table: serde_json::to_string(&sites.table).unwrap_or_default(),
        backends: backends.collect(),
        network_id: ingress_network(view)
            .map(|it| it.id.clone())
            .unwrap_or_default(),
    };
    RouteState {
        sites: encoded,
        problems: problems(view, &sites, &services),
        certificates: sites.certificates,
        account: sites.account,
        portless,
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

/// The services that affect routing, with their relevant fields.
pub(super) fn sites(view: &View) -> (Routing, BTreeMap<String, ServiceInfo>) {
    let mut settings = settings(view);
    let services = view.services().filter_map(|service| {
        let spec = container(service);
        let is_traefik = settings.reads_traefik
            && spec.is_some_and(|spec| skep_routes::is_traefik(&spec.image, &spec.args));
        let is_meant = is_traefik || is_routed_by_domain(service, &settings);
        is_meant.then(|| labelled(view, service, spec.filter(|_| is_traefik)))
    });
    let mut services: Vec<ServiceInfo> = services.collect();
    match RemovedTraefik::in_force(view, &services) {
        Ok(removed) => services.extend(removed),
        // It is unknown which routes it restricts. `swarm doctor` names the record.
        Err(_) => settings.reads_traefik = false,
    }
    let sites = skep_routes::read(&services, &settings);
    let by_id = services
        .into_iter()
        .map(|service| (service.id.clone(), service));
    (sites, by_id.collect())
}

/// Call it in the transaction that removes a service, so that no route is unprotected even briefly.
pub fn keep_traefik_settings(tx: &mut Tx, service: &Service) -> Result<(), TxError> {
    let traefik = container(service).filter(|it| skep_routes::is_traefik(&it.image, &it.args));
    if traefik.is_none() || !readers(tx).reads_traefik {
        return Ok(());
    }
    let traefik = labelled(tx, service, traefik);
    RemovedTraefik::keep(tx, traefik)
}

/// Labels that are wrong, certificates that are missing and ports that are in use, in one line for each service.
fn problems(
    view: &View,
    sites: &Routing,
    services: &BTreeMap<String, ServiceInfo>,
) -> BTreeMap<String, String> {
    let removed = services
        .values()
        .filter(|it| view.service(&it.id).is_none());
    let removed = removed
        .map(|it| it.name.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    let mut problems: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for problem in &sites.problems {
        let mut text = format!("label {}: {}", problem.label, problem.text);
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
    let unreadable = Unreadable::of(view);
    for wanted in &sites.certificates {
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
        for id in sites.services_at(port) {
            problems.entry(id).or_default().push(text.clone());
        }
    }
    let joined = problems
        .into_iter()
        .map(|(id, texts)| (id, texts.join("; ")));
    joined.filter(|(id, _)| !id.is_empty()).collect()
}

/// Ids of the services that are routed by one of these domains.
fn services_of(sites: &Routing, names: &[String]) -> BTreeSet<String> {
    let routes = sites.addresses().into_iter();
    let routes = routes.filter(|address| names.contains(&address.host));
    routes.flat_map(|address| address.service_ids).collect()
}

fn container(service: &Service) -> Option<&ContainerSpec> {
    match service.spec.as_ref()?.task.as_ref()?.runtime.as_ref()? {
        Runtime::Container(container) => Some(container),
        Runtime::Attachment(_) | Runtime::Generic(_) => None,
    }
}

/// `traefik` is set where the service is one, because its arguments and files count too.
fn labelled(view: &View, service: &Service, traefik: Option<&ContainerSpec>) -> ServiceInfo {
    let endpoint = service
        .spec
        .as_ref()
        .and_then(|spec| spec.endpoint.as_ref());
    let given = endpoint.map_or(&[][..], |endpoint| &endpoint.ports);
    let allocated = service.endpoint.as_ref().map_or(&[][..], |it| &it.ports);
    let ports = allocated.iter().chain(given);
    let ports = ports.filter(|port| port.protocol() == port_config::Protocol::Tcp);
    let published = ports.filter_map(|port| {
        let outer = u16::try_from(port.published_port)
            .ok()
            .filter(|port| *port != 0)?;
        Some((u16::try_from(port.target_port).ok()?, outer))
    });
    let mut labelled = ServiceInfo {
        id: service.id.clone(),
        name: service.name().to_owned(),
        labels: labels(service).cloned().unwrap_or_default(),
        published: published.collect(),
        ..ServiceInfo::default()
    };
    if let Some(traefik) = traefik {
        labelled.image.clone_from(&traefik.image);
        labelled.arguments = traefik
            .command
            .iter()
            .chain(&traefik.args)
            .cloned()
            .collect();
        labelled.environment.clone_from(&traefik.env);
        let file = |config: &ConfigReference| {
            let Some(config_reference::Target::File(file)) = &config.target else {
                return None;
            };
            let text = view.config(&config.config_id).and_then(|it| text(it));
            Some((file.name.clone(), text))
        };
        labelled.mounts = mounts(traefik);
        for (path, text) in traefik.configs.iter().filter_map(file) {
            match text {
                Some(text) => drop(labelled.files.insert(path, text)),
                None => drop(labelled.mounts.insert(path)),
            }
        }
    }
    labelled
}

/// Where a container has files that are neither of its image nor configs.
fn mounts(container: &ContainerSpec) -> BTreeSet<String> {
    let mounts = container.mounts.iter();
    let mounts = mounts.filter(|it| it.r#type() != mount::Type::Tmpfs);
    let secrets = container.secrets.iter().filter_map(|secret| {
        let secret_reference::Target::File(file) = secret.target.as_ref()?;
        let path = std::path::Path::new("/run/secrets").join(&file.name);
        Some(path.to_string_lossy().into_owned())
    });
    mounts.map(|it| it.target.clone()).chain(secrets).collect()
}

/// The swarm's settings, with the texts of the configs that they name.
fn settings(view: &View) -> Settings {
    let cluster = view.the_cluster();
    let labels = cluster.and_then(|cluster| labels_of_swarm(cluster));
    // Wrong ones were refused.
    let settings = labels.and_then(|labels| Settings::of(labels).ok());
    let mut settings = settings.unwrap_or_default();
    let is_file = |config: &&Arc<Config>| {
        let annotations = config
            .spec
            .as_ref()
            .and_then(|spec| spec.annotations.as_ref());
        annotations.is_some_and(|it| it.labels.contains_key(MIDDLEWARES_LABEL))
    };
    if settings.reads_traefik {
        let files = view.configs().filter(is_file);
        // One that is not text has to fail where it is read, and not be missing.
        let specs = files.filter_map(|config| config.spec.as_ref());
        settings.files = specs
            .map(|it| String::from_utf8_lossy(&it.data).into_owned())
            .collect();
    }
    let page = labels.and_then(|labels| labels.get(HTTP_PAGE_LABEL));
    let page = page.and_then(|name| view.configs().find(|config| config.name() == name));
    settings.error_page = page.and_then(|config| text(config));
    settings
}

fn text(config: &Config) -> Option<String> {
    let spec = config.spec.as_ref()?;
    String::from_utf8(spec.data.clone()).ok()
}

/// Whether its tasks run and have said that their image exposes no port.
fn exposes_nothing(view: &View, service: &str) -> bool {
    let tasks = view.tasks_by_service(service);
    let mut running = tasks.filter(|task| task.observed_state() == TaskState::Running);
    running.next().is_some_and(|task| exposed_port(task) == 0)
}
