//! Collects what routes depend on from the store, and has `skep-routes` read it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::support::{is_routed_by_domain, labels, labels_of_swarm, newest_config, readers};
use skep_objects::swarmkit::{
    Config, ConfigReference, ContainerSpec, Service, config_reference, mount, port_config,
    secret_reference, task_spec::Runtime,
};
use skep_objects::{HTTP_PAGE_LABEL, MIDDLEWARES_LABEL, VERSION_OF_LABEL};
use skep_routes::{Address, Peer, Routing, ServiceInfo, Settings};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{StoreObject as _, Tx, TxError, View};

use crate::containers::NodeContainers;
use crate::derived::DomainOwner;
use crate::removed_traefik::RemovedTraefik;

pub(super) struct Sites {
    pub swarm: Routing,
    /// The routes of containers, by their node's id.
    pub nodes: BTreeMap<String, Routing>,
    /// Those that affect routing, by id.
    pub services: BTreeMap<String, ServiceInfo>,
    /// Any service may matter, as the target of a forward auth.
    pub has_forward_auth: bool,
}

impl Sites {
    pub fn all(&self) -> impl Iterator<Item = &Routing> {
        std::iter::once(&self.swarm).chain(self.nodes.values())
    }

    pub fn addresses(&self) -> Vec<Address> {
        // Several nodes may have the same route, such as that of the dashboard.
        let mut seen = BTreeSet::new();
        let all = self.all().flat_map(Routing::addresses);
        all.filter(|it| seen.insert(it.clone())).collect()
    }
}

pub(super) fn sites(view: &View) -> Sites {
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
    let secrets: BTreeSet<String> = services
        .iter()
        .flat_map(skep_routes::secret_names)
        .collect();
    settings.secrets = secrets
        .into_iter()
        .filter_map(|name| crate::secrets::text(view, &name).map(|(_, text)| (name, text)))
        .collect();
    let texts = services
        .iter()
        .flat_map(|it| it.labels.keys().chain(it.files.values()))
        .chain(&settings.files);
    let has_forward_auth = texts
        .map(|it| it.to_ascii_lowercase())
        .any(|it| it.contains("forwardauth") || it.contains("forward-auth"));
    settings.peers = view
        .services()
        .filter(|_| has_forward_auth)
        .map(|it| peer(view, it))
        .collect();
    settings.owners = DomainOwner::all(view)
        .flatten()
        .map(|it| (it.claim, it.owner))
        .collect();
    let swarm = skep_routes::read(&services, &settings);
    let owners = std::mem::take(&mut settings.owners);
    let nodes = NodeContainers::all(view).flatten().map(|it| {
        settings.owners = owners
            .iter()
            .filter_map(|(claim, owner)| {
                Some((
                    claim.strip_prefix(&it.node)?.trim().to_owned(),
                    owner.clone(),
                ))
            })
            .collect();
        (
            it.node,
            skep_routes::read_containers(&it.containers, &services, &settings, &swarm),
        )
    });
    Sites {
        nodes: nodes.collect(),
        swarm,
        has_forward_auth,
        services: services.into_iter().map(|it| (it.id.clone(), it)).collect(),
    }
}

/// The ports of its tasks that the service's own labels name. `None` is the one that the image exposes.
pub(super) fn ports(view: &View, service: &Service) -> BTreeSet<Option<u16>> {
    let routing = skep_routes::read(&[labelled(view, service, None)], &readers(view));
    let ports = routing.backends.into_values().map(|backend| backend.port);
    ports.collect()
}

fn peer(view: &View, service: &Service) -> Peer {
    let networks = service
        .spec
        .iter()
        .flat_map(|it| &it.task)
        .flat_map(|it| &it.networks);
    let networks = networks.filter(|it| {
        view.network(&it.target)
            .is_some_and(|it| !it.name().ends_with("_default"))
    });
    Peer {
        id: service.id.clone(),
        name: service.name().to_owned(),
        aliases: networks.flat_map(|it| it.aliases.clone()).collect(),
    }
}

/// The container of a service that is a Traefik.
pub(super) fn traefik(service: &Service) -> Option<&ContainerSpec> {
    container(service).filter(|it| skep_routes::is_traefik(&it.image, &it.args))
}

/// Call it in the transaction that removes a service, so that no route is unprotected even briefly.
pub fn keep_traefik_settings(tx: &mut Tx, service: &Service) -> Result<(), TxError> {
    let traefik = traefik(service);
    if traefik.is_none() || !readers(tx).reads_traefik {
        return Ok(());
    }
    let traefik = labelled(tx, service, traefik);
    RemovedTraefik::keep(tx, traefik)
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
        labelled.secrets = secrets(traefik);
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
    mounts
        .map(|it| it.target.clone())
        .chain(secrets(container).into_keys())
        .collect()
}

/// The names of a container's secrets, by path.
fn secrets(container: &ContainerSpec) -> BTreeMap<String, String> {
    let secrets = container.secrets.iter().filter_map(|secret| {
        let secret_reference::Target::File(file) = secret.target.as_ref()?;
        let path = std::path::Path::new("/run/secrets").join(&file.name);
        Some((
            path.to_string_lossy().into_owned(),
            secret.secret_name.clone(),
        ))
    });
    secrets.collect()
}

/// The values that [`settings`] skips.
pub(super) fn unreadable_settings(view: &View) -> Vec<UnreadableRecord> {
    let labels = view.the_cluster().and_then(|it| labels_of_swarm(it));
    let errors = labels.into_iter().flat_map(|it| Settings::read(it).1);
    let record = |cause| UnreadableRecord {
        name: "Spec.Labels".to_owned(),
        cause,
    };
    errors.map(record).collect()
}

/// The swarm's settings, with the texts of the configs that they name.
pub(super) fn settings(view: &View) -> Settings {
    let cluster = view.the_cluster();
    let labels = cluster.and_then(|cluster| labels_of_swarm(cluster));
    let settings = labels.map(|labels| Settings::read(labels).0);
    let mut settings = settings.unwrap_or_default();
    let is_file = |config: &&Arc<Config>| {
        let annotations = config.annotations();
        annotations.is_some_and(|it| {
            // A superseded version stays while a service can roll back to it.
            let name = it.labels.get(VERSION_OF_LABEL).unwrap_or(&it.name);
            it.labels.contains_key(MIDDLEWARES_LABEL)
                && newest_config(view, name).is_some_and(|it| it.id == config.id)
        })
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
    let page = page.and_then(|name| newest_config(view, name));
    settings.error_page = page.and_then(text);
    settings
}

fn text(config: &Config) -> Option<String> {
    let spec = config.spec.as_ref()?;
    String::from_utf8(spec.data.clone()).ok()
}
