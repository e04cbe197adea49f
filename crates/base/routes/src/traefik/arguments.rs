//! Reads the configuration of Traefik's own service in the swarm: entry points, ACME account, and which services it
//! exposes. It still applies when that service is scaled to 0.

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{Redirect, ToHttps};

use super::constraints::Constraint;
use super::restrictions::{Ports, Restrictions, Scope};
use super::static_file::{dynamic_files, given, has_web_port, is_proxy};
use super::version3::Version3;
use super::{allow_list, boolean, list, rule};
use crate::builder::{Builder, EntryPoints, HTTP, HTTPS};
use crate::{AcmeAccount, ServiceInfo};

#[derive(Debug)]
pub(super) struct Arguments {
    pub entry_points: EntryPoints,
    pub exposes_by_default: bool,
    /// Routers without a rule get one from a template, which is not supported.
    pub has_default_rule: bool,
    /// The entry points of Traefik 1's frontends that name none.
    pub default_entry_points: String,
    pub restrictions: Restrictions,
    pub version3: Option<Version3>,
    /// The TLS options that entry points refer to, with their ports.
    pub tls_options: Vec<(Ports, String)>,
    /// Files with middlewares, and the ids of the services that have them.
    pub files: Vec<(String, String)>,
    /// Certificate resolvers, by name.
    pub resolvers: BTreeMap<String, AcmeAccount>,
    /// Trusted proxies, by entry point.
    trusted: BTreeMap<String, Vec<String>>,
    /// Those that may send the PROXY protocol, by entry point.
    proxied: BTreeMap<String, Vec<String>>,
}

impl Arguments {
    pub fn read(services: &[ServiceInfo], builder: &mut Builder) -> Self {
        let mut arguments = Self {
            entry_points: EntryPoints::default(),
            exposes_by_default: true,
            has_default_rule: false,
            default_entry_points: "http".to_owned(),
            restrictions: Restrictions::default(),
            version3: None,
            tls_options: Vec::new(),
            files: Vec::new(),
            resolvers: BTreeMap::new(),
            trusted: BTreeMap::new(),
            proxied: BTreeMap::new(),
        };
        let proxies: Vec<&ServiceInfo> = services.iter().filter(|it| is_proxy(it)).collect();
        // A Traefik that publishes nothing is internal if another one has port 80 or 443.
        let has_outer = proxies.iter().any(|it| has_web_port(it));
        let (inner, outer): (Vec<&ServiceInfo>, Vec<&ServiceInfo>) = proxies
            .into_iter()
            .partition(|it| has_outer && it.published.is_empty());
        for given in inner.into_iter().filter_map(|it| given(it).ok()) {
            let keys = given
                .keys()
                .filter_map(|key| key.strip_prefix("entrypoints."));
            for name in keys.filter_map(|key| key.strip_suffix(".address")) {
                arguments
                    .entry_points
                    .0
                    .entry(name.to_owned())
                    .or_default()
                    .port = 0;
            }
        }
        let all_ports: BTreeSet<u16> = outer.iter().flat_map(|it| ports(it)).collect();
        // Traefik 1 has default entry points, and a file that cannot be read may define any.
        let mut may_have_more = outer
            .iter()
            .flat_map(|it| &it.arguments)
            .any(|it| super::below(it, "--entrypoints=").is_some());
        for service in outer {
            // Its settings apply on all ports that no other Traefik has.
            let ports = Ports::Except(&all_ports - &ports(service));
            let taken =
                given(service).and_then(|given| arguments.take(service, &given, &ports, builder));
            if let Err(error) = taken {
                may_have_more = true;
                let reason = format!("Traefik service {}: {error}", service.name);
                arguments
                    .restrictions
                    .disable(ports, Scope::Everything, reason);
                builder.problem(service, "traefik", error);
            }
        }
        // Traefik serves no router at an entry point that it does not have.
        if arguments.entry_points.0.values().any(|it| it.is_defined) && !may_have_more {
            arguments
                .entry_points
                .0
                .retain(|_, it| it.is_defined || it.port == 0);
        }
        let is_staging =
            |it: &&AcmeAccount| it.server.as_ref().is_some_and(|it| it.contains("staging"));
        builder.sites.account = arguments
            .resolvers
            .values()
            .min_by_key(is_staging)
            .cloned()
            .unwrap_or_default();
        arguments
    }

    /// # Errors
    /// Its dynamic configuration cannot be read.
    fn take(
        &mut self,
        service: &ServiceInfo,
        given: &BTreeMap<String, String>,
        ports: &Ports,
        builder: &mut Builder,
    ) -> Result<(), String> {
        for (key, value) in given {
            let mut covered = ports.clone();
            let mut parts = key.splitn(3, '.');
            let is_supported = match (parts.next(), parts.next(), parts.next()) {
                (Some("entrypoints"), Some(_), None) => true,
                (Some("entrypoints"), Some(name), Some(rest)) => {
                    let address = given.get(&format!("entrypoints.{name}.address"));
                    if let Some(port) = address.and_then(|address| port(address)) {
                        covered = Ports::Only(BTreeSet::from([outside(service, port)]));
                    }
                    if rest == "http.tls.options" {
                        self.tls_options.push((covered.clone(), value.clone()));
                    }
                    let read = self.entry_point(service, name, rest, value);
                    let read = read.map_err(|error| builder.problem(service, key, error));
                    read.is_ok() && allow_list::has_entry_point(rest, value)
                }
                (Some("providers"), Some("docker" | "swarm"), rest) | (Some("docker"), rest, _) => {
                    self.provider(rest.unwrap_or_default(), value, ports)
                }
                (Some("certificatesresolvers"), Some(name), key) => {
                    let name = given
                        .get(&format!("certificatesresolvers.{name}.name"))
                        .map_or(name, String::as_str);
                    let account = self.resolvers.entry(name.to_owned()).or_default();
                    match key {
                        Some("acme.email") => account.email = Some(value.clone()),
                        Some("acme.caserver") => account.server = Some(value.clone()),
                        _ => {}
                    }
                    true
                }
                (Some("defaultentrypoints"), None, _) => {
                    self.default_entry_points.clone_from(value);
                    true
                }
                _ => allow_list::has_static(key),
            };
            if !is_supported {
                // A flag and its value may be in one argument.
                let key = key.split_whitespace().next().unwrap_or_default();
                let reason = format!("{key} of Traefik service {} is not supported", service.name);
                self.restrictions
                    .disable(covered, Scope::Everything, reason);
            }
        }
        self.version3 = self.version3.take().or_else(|| Version3::new(given));
        self.resolve_redirects(given);
        let files = dynamic_files(service, given)?.into_iter();
        self.files
            .extend(files.map(|file| (service.id.clone(), file)));
        Ok(())
    }

    /// Takes a key of the provider that reads labels. Returns whether it is supported.
    fn provider(&mut self, key: &str, value: &str, ports: &Ports) -> bool {
        match key {
            "exposedbydefault" => {
                self.exposes_by_default &= boolean(value) != Some(false);
                boolean(value).is_some()
            }
            "constraints" if !value.trim().is_empty() => {
                let constraint = Constraint::parse(value);
                constraint
                    .map(|it| self.restrictions.constrain(ports.clone(), it))
                    .is_ok()
            }
            "constraints" => true,
            "defaultrule" => {
                self.has_default_rule = true;
                true
            }
            _ => allow_list::has_provider(key),
        }
    }

    fn entry_point(
        &mut self,
        service: &ServiceInfo,
        name: &str,
        key: &str,
        value: &str,
    ) -> Result<(), String> {
        let point = self.entry_points.0.entry(name.to_owned()).or_default();
        point.is_defined = true;
        let redirect = point.to_https.get_or_insert(ToHttps {
            port: 0,
            redirect: Redirect::Moved,
        });
        match key {
            "address" => {
                let port = port(value).ok_or_else(|| format!("{value:?} has no port"))?;
                point.port = outside(service, port);
                let host = value.rsplit_once(':').map_or("", |(host, _)| host);
                if point.port != 0 && !["", "0.0.0.0", "[::]"].contains(&host) {
                    return Err("listening on one address only is not supported".to_owned());
                }
            }
            "http.redirections.entrypoint.permanent" if boolean(value) == Some(false) => {
                redirect.redirect = Redirect::Found;
            }
            "http.tls" => point.has_tls = boolean(value) != Some(false),
            "asdefault" => point.is_default = boolean(value) == Some(true),
            "http.middlewares" => {
                let mut more = list(value);
                more.retain(|name| !point.middlewares.contains(name));
                point.middlewares.extend(more);
            }
            "forwardedheaders.trustedips" => self
                .trusted
                .entry(name.to_owned())
                .or_default()
                .extend(list(value)),
            "proxyprotocol.trustedips" => self
                .proxied
                .entry(name.to_owned())
                .or_default()
                .extend(list(value)),
            "http.tls.certresolver" => {
                (point.has_tls, point.resolver) = (true, Some(value.to_owned()))
            }
            key if key.starts_with("http.tls.") || key.starts_with("tls") => {
                point.has_tls = true;
                point.domains.extend(super::certificates::domains(
                    key.trim_start_matches("http."),
                    value,
                ));
            }
            _ => {}
        }
        Ok(())
    }

    /// Resolves the target port of each entry point's redirect, and drops redirects without a target.
    fn resolve_redirects(&mut self, given: &BTreeMap<String, String>) {
        let ports: BTreeMap<String, u16> = self
            .entry_points
            .0
            .iter()
            .map(|(name, point)| (name.clone(), point.port))
            .collect();
        for (name, point) in &mut self.entry_points.0 {
            let key = format!("entrypoints.{name}.http.redirections.entrypoint.to");
            let of_version_1 = || given.get(&format!("entrypoints.{name}.redirect.entrypoint"));
            let to = given
                .get(&key)
                .or_else(of_version_1)
                .map(|to| to.to_ascii_lowercase());
            let port = to.map(|to| {
                let port = port(&to).or(ports.get(&to).copied());
                port.filter(|port| *port != 0).unwrap_or(HTTPS)
            });
            let wanted = point.to_https.take().zip(port);
            point.to_https = wanted.map(|(to, port)| ToHttps { port, ..to });
        }
    }

    /// The settings of a router's certificate resolver. Any name means the swarm's CA if Traefik has no resolvers.
    pub fn resolver(&self, name: Option<&String>) -> Result<Option<&AcmeAccount>, String> {
        let find = |name: &String| {
            self.resolvers
                .get(name)
                .ok_or_else(|| format!("resolver {name:?} not found: no certificate is ordered"))
        };
        name.filter(|_| !self.resolvers.is_empty())
            .map(find)
            .transpose()
    }

    /// The stricter checks, if Traefik 3 would read this service.
    pub fn version3_for(&self, service: &ServiceInfo) -> Option<&Version3> {
        self.version3
            .as_ref()
            .filter(|_| Version3::applies_to(service))
    }

    /// Configures the proxy's ports like Traefik's entry points.
    pub fn open_entries(&self, builder: &mut Builder) {
        for (name, point) in &self.entry_points.0 {
            let [trusted, proxied] = [&self.trusted, &self.proxied].map(|all| {
                let ranges = all.get(name).into_iter().flatten();
                ranges
                    .filter_map(|it| rule::range(it).ok())
                    .collect::<Vec<_>>()
            });
            if point.port == 0
                || point.to_https.is_none() && trusted.is_empty() && proxied.is_empty()
            {
                continue;
            }
            let entry = builder.entry(point.port);
            entry.to_https = entry.to_https.or(point.to_https);
            entry.peer_is_client = true;
            entry.trusted.extend(trusted.iter().chain(&proxied));
            entry.proxy_protocol |= !proxied.is_empty();
            let trust = entry.separate_trust.get_or_insert_default();
            trust.forwarded_headers.extend(trusted);
            trust.optional_proxy_protocol.extend(proxied);
        }
    }
}

/// The ports of the nodes at which a Traefik serves.
fn ports(service: &ServiceInfo) -> BTreeSet<u16> {
    match service.published.is_empty() {
        true => BTreeSet::from([HTTP, HTTPS]),
        false => service.published.values().copied().collect(),
    }
}

/// The published port of a port in Traefik's container, or 0. If no port is published, the user has removed them to
/// free them for the proxy, or Traefik uses the host's network.
fn outside(service: &ServiceInfo, port: u16) -> u16 {
    let published = service.published.get(&port).copied();
    let is_usual = service.published.is_empty() && [HTTP, HTTPS].contains(&port);
    published.unwrap_or(if is_usual { port } else { 0 })
}

/// `:80`, `0.0.0.0:443/tcp`
fn port(address: &str) -> Option<u16> {
    let address = address.split('/').next()?;
    address.rsplit_once(':')?.1.parse().ok()
}
