//! Builds the reverse proxy's routes from service labels.
//!
//! Pure: services in, a [`Table`] out, with a [`Problem`] for each label that is not supported. Such a label fails
//! closed: the routes that it may have protected are disabled.
//!
//! - [`own`] - `skep.http`; [`streams`] - `skep.tls`, for what is not HTTP.
//! - [`traefik`] - labels of Traefik's versions 1 to 3, its arguments, and middlewares that are kept in a file.
//! - [`caddy`] - labels of caddy-docker-proxy.
//! - `options` - the `skep.http.*` labels; `containers` - routes of containers outside services.
//! - `owners` - which service keeps a domain; `auth_services` - finds the services of forward auth.
//! - `settings` - the swarm-wide settings, from the swarm's labels.
//! - `domains` - validation of domains, and the choice of their issuer.
//! - `addresses` - the resulting URLs, for display.
//! - `builder` - puts routes and services of all of them into one table.

mod addresses;
mod auth_services;
mod builder;
mod caddy;
mod containers;
mod domains;
#[doc(hidden)]
pub mod fuzz;
mod options;
mod own;
mod owners;
mod settings;
mod streams;
mod traefik;

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::Table;

use builder::Builder;

pub use addresses::Address;
pub use auth_services::Peer;
pub use containers::{RoutedContainer, read_containers};
pub use options::{check_options, secret_names, secrets_of_labels};
pub use owners::claims_of;
pub use settings::Settings;

/// The labels of services that are skep's own.
pub const ROUTE_LABELS: [&str; 3] = [
    own::LABEL,
    streams::TLS_LABEL,
    streams::TLS_PASSTHROUGH_LABEL,
];

/// The parts of a service that routing depends on.
#[derive(Clone, Debug, Default)]
pub struct ServiceInfo {
    pub id: String,
    pub name: String,
    pub labels: BTreeMap<String, String>,
    /// The lowest port that its image exposes, if known.
    pub exposed_port: Option<u16>,
    pub image: String,
    /// Command and arguments. A Traefik service has its configuration there.
    pub arguments: Vec<String>,
    /// `NAME=value`
    pub environment: Vec<String>,
    /// Configs that it has, by their path in the container.
    pub files: BTreeMap<String, String>,
    /// Paths in the container whose content is not known: bind mounts, volumes, secrets, configs that are not text.
    pub mounts: BTreeSet<String>,
    /// The names of its secrets, by their path in the container.
    pub secrets: BTreeMap<String, String>,
    /// Its published ports, by container port.
    pub published: BTreeMap<u16, u16>,
}

impl ServiceInfo {
    fn stack(&self) -> &str {
        self.labels
            .get(skep_objects::labels::STACK)
            .map_or("", String::as_str)
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Routing {
    /// The ids of the services that define routes without a backend, by the name of the route.
    pub local_routes: BTreeMap<String, String>,
    /// Without tasks: [`Routing::backends`] says whose they are.
    pub table: Table,
    /// By the name that the table has for a service.
    pub backends: BTreeMap<String, Backend>,
    pub certificates: BTreeSet<CertificateRequest>,
    /// The ACME account from a Traefik's arguments.
    pub account: AcmeAccount,
    /// The accounts of certificates whose router names a resolver, by their domains.
    pub resolvers: BTreeMap<Vec<String>, AcmeAccount>,
    /// The id of the service that has each domain and path.
    pub owners: BTreeMap<String, String>,
    /// The ports at which forward auth asks services, by their ids.
    pub auth_ports: BTreeMap<String, BTreeSet<u16>>,
    pub problems: Vec<Problem>,
}

/// ACME settings that apply unless the swarm's own labels set them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AcmeAccount {
    pub server: Option<String>,
    pub email: Option<String>,
}

/// The tasks of these services, at this port.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Backend {
    pub service_ids: BTreeSet<String>,
    /// None: the one that the image exposes, once it is known.
    pub port: Option<u16>,
}

/// A certificate that is needed, for all these domains.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CertificateRequest {
    pub names: Vec<String>,
    pub from: Issuer,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Issuer {
    /// The swarm's ACME CA.
    Acme,
    /// The same if the domain has such a certificate already, else the private CA.
    RenewalOnly,
    /// The swarm's private CA.
    Private,
}

/// A label that is invalid or not supported.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub service_id: String,
    pub label: String,
    pub text: String,
}

/// Reads all services at once, because names of middlewares and services belong to the whole swarm.
#[must_use]
pub fn read(services: &[ServiceInfo], settings: &Settings) -> Routing {
    let mut builder = Builder::new(settings);
    for service in services {
        builder.begin(service, false);
        own::read(service, &mut builder);
        streams::read(service, &mut builder);
    }
    if settings.reads_traefik {
        traefik::read(services, &settings.files, &mut builder);
    }
    if settings.reads_caddy {
        for service in services {
            builder.begin(service, false);
            caddy::read(service, &mut builder);
        }
    }
    let mut sites = builder.finish();
    settings.apply(&mut sites.table);
    sites
}

/// Validates the value of one of [`ROUTE_LABELS`].
///
/// # Errors
/// A message for the user who wrote the label.
pub fn check(label: &str, value: &str) -> Result<(), String> {
    match label {
        own::LABEL => own::check(value),
        _ => streams::check(value),
    }
}

/// Whether a service uses the reverse proxy. Its tasks then need an address that every node reaches.
#[must_use]
pub fn is_routed(labels: &BTreeMap<String, String>, settings: &Settings) -> bool {
    ROUTE_LABELS.iter().any(|label| labels.contains_key(*label))
        || settings.reads_traefik && traefik::is_routed(labels)
        || settings.reads_caddy && labels.keys().any(|label| caddy::is_site(label))
}

/// Whether a service is a Traefik, whose arguments and files say how others are served.
#[must_use]
pub fn is_traefik(image: &str, arguments: &[String]) -> bool {
    let name = image.rsplit('/').next().unwrap_or(image);
    let is_argument = |argument: &String| {
        let argument = argument.to_ascii_lowercase();
        let starts = ["--entrypoints.", "--providers.docker", "--providers.swarm"];
        starts.iter().any(|start| argument.starts_with(start))
    };
    name.starts_with("traefik") || arguments.iter().any(is_argument)
}

/// The ports of containers that labels name. Others are reached at the one that their image exposes.
#[must_use]
pub fn ports(labels: &BTreeMap<String, String>, settings: &Settings) -> BTreeSet<u16> {
    let mut ports = BTreeSet::new();
    if let Some(value) = labels.get(own::LABEL) {
        ports.extend(own::ports(value));
    }
    for label in [streams::TLS_LABEL, streams::TLS_PASSTHROUGH_LABEL] {
        if let Some(value) = labels.get(label) {
            ports.extend(streams::ports(value));
        }
    }
    if settings.reads_traefik {
        ports.extend(traefik::ports(labels));
    }
    if settings.reads_caddy {
        ports.extend(caddy::ports(labels));
    }
    ports
}

#[cfg(test)]
mod tests;
