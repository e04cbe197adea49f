//! Parses Traefik's services: backend ports and load balancer options.

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{HealthCheck, Scheme, Service, Sticky};

use super::tree::{Keys, Tree};
use super::version3::Version3;
use super::{boolean, duration_ms, reference};
use crate::builder::Builder;
use crate::{Backend, ServiceInfo};

/// Traefik's cookie name is a hash; skep's only has to be stable.
const COOKIE: &str = "skep_task";
const CHECK_INTERVAL_MS: u64 = 30_000;
const CHECK_TIMEOUT_MS: u64 = 5_000;

/// By name. `None`: disabled, because it is not supported or two services define it differently.
#[derive(Debug, Default)]
pub(super) struct Services(BTreeMap<String, Option<(Backend, Service)>>);

impl Services {
    pub fn add(
        &mut self,
        service: &ServiceInfo,
        tree: &Tree,
        version3: Option<&Version3>,
        builder: &mut Builder,
    ) {
        for (name, keys) in &tree.services {
            let read = read(keys, version3).map_err(|(key, text)| {
                let label = format!("traefik.http.services.{name}.{key}");
                builder.problem(service, &label, text);
            });
            let read = read.ok().map(|(port, spec)| {
                let backend = Backend {
                    service_ids: BTreeSet::from([service.id.clone()]),
                    port: port.or(service.exposed_port),
                };
                (backend, spec)
            });
            self.insert(service, name, read, builder);
        }
        // A service with routers alone is reached at the port that its image exposes.
        if tree.services.is_empty() && !tree.routers.is_empty() {
            let backend = Backend {
                service_ids: BTreeSet::from([service.id.clone()]),
                port: service.exposed_port,
            };
            let name = service.name.to_ascii_lowercase();
            self.insert(service, &name, Some((backend, Service::default())), builder);
        }
    }

    fn insert(
        &mut self,
        service: &ServiceInfo,
        name: &str,
        read: Option<(Backend, Service)>,
        builder: &mut Builder,
    ) {
        let Some(known) = self.0.get_mut(name) else {
            self.0.insert(name.to_owned(), read);
            return;
        };
        match (known.as_mut(), read) {
            (Some((backend, spec)), Some((more, same)))
                if *spec == same && backend.port == more.port =>
            {
                backend.service_ids.extend(more.service_ids);
            }
            _ => {
                *known = None;
                let label = format!("traefik.http.services.{name}");
                let text = "another service defines it differently, so it is disabled";
                builder.problem(service, &label, text);
            }
        }
    }

    /// Adds a service to the table, and returns its name there.
    pub fn serve(&self, name: &str, builder: &mut Builder) -> Option<String> {
        let (backend, spec) = self.0.get(&reference(name))?.as_ref()?;
        let name = format!("{}@traefik", reference(name));
        builder.backend(&name, backend.clone(), spec.clone());
        Some(name)
    }
}

pub(super) fn default_cookie() -> Sticky {
    Sticky {
        cookie: COOKIE.to_owned(),
        is_secure: false,
        is_http_only: false,
        attributes: BTreeMap::new(),
    }
}

/// Parses a service's keys. The error has the invalid key and the reason.
fn read(
    keys: &Keys,
    version3: Option<&Version3>,
) -> Result<(Option<u16>, Service), (String, String)> {
    let mut port = None;
    let mut service = Service::default();
    let mut check = HealthCheck {
        interval_ms: CHECK_INTERVAL_MS,
        timeout_ms: CHECK_TIMEOUT_MS,
        ..HealthCheck::default()
    };
    let mut sticky = None;
    for (key, value) in keys {
        let wrong = |text: &str| (key.clone(), format!("{value:?} {text}"));
        let is_true = || boolean(value).ok_or_else(|| wrong("is neither true nor false"));
        let millis =
            |default| positive_ms_or(value, default).ok_or_else(|| wrong("is not a duration"));
        let Some(key) = key.strip_prefix("loadbalancer.") else {
            return Err(wrong("belongs to an unsupported type of service"));
        };
        let as_port = || {
            value
                .trim()
                .parse()
                .ok()
                .filter(|port| *port != 0)
                .ok_or_else(|| wrong("is not a valid port"))
        };
        let as_scheme =
            || scheme(value).ok_or_else(|| wrong("is not a valid scheme: use http, https or h2c"));
        match key {
            "server.port" => port = Some(as_port()?),
            "server.scheme"
                if as_scheme()? == Scheme::Https
                    && version3.is_some_and(|it| it.verifies_tasks(keys)) =>
            {
                return Err(wrong(
                    "needs a servers transport with insecureSkipVerify: skep cannot verify tasks",
                ));
            }
            "server.weight" if value.trim() == "0" => {
                return Err(wrong("takes the tasks out of service"));
            }
            "server.scheme" => service.scheme = as_scheme()?,
            "passhostheader" => service.hides_host = !is_true()?,
            // Traefik ignores the first one, but a user who writes it means the cookie.
            "sticky" | "sticky.cookie" => {
                if is_true()? {
                    sticky.get_or_insert_with(default_cookie);
                }
            }
            key if key.starts_with("sticky.cookie.") => {
                cookie_option(sticky.get_or_insert_with(default_cookie), key, value)
                    .ok_or_else(|| wrong("is not supported"))?
            }
            "healthcheck.port" => check.port = Some(as_port()?),
            "healthcheck.scheme" => check.scheme = Some(as_scheme()?),
            "healthcheck.hostname" => check.host = Some(value.clone()),
            "healthcheck.path" => check.path.clone_from(value),
            "healthcheck.interval" => check.interval_ms = millis(CHECK_INTERVAL_MS)?,
            "healthcheck.unhealthyinterval" => check.unhealthy_interval_ms = millis(0)?,
            "healthcheck.timeout" => check.timeout_ms = millis(CHECK_TIMEOUT_MS)?,
            // These do not change what is served, or only how fast.
            "healthcheck.followredirects"
            | "responseforwarding.flushinterval"
            | "strategy"
            | "server.weight"
            | "serverstransport" => {}
            _ => return Err(wrong("is not supported")),
        }
    }
    service.sticky = sticky;
    service.check = (!check.path.is_empty()).then_some(check);
    Ok((port, service))
}

/// Traefik's health checks use their default in place of zero or a negative duration.
fn positive_ms_or(value: &str, default: u64) -> Option<u64> {
    match value.strip_prefix('-') {
        Some(length) => duration_ms(length).map(|_| default),
        None => duration_ms(value).map(|it| if it == 0 { default } else { it }),
    }
}

fn scheme(name: &str) -> Option<Scheme> {
    match name.to_ascii_lowercase().as_str() {
        "http" => Some(Scheme::Http),
        "https" => Some(Scheme::Https),
        "h2c" => Some(Scheme::H2c),
        _ => None,
    }
}

/// None: the key or its value is not supported.
fn cookie_option(sticky: &mut Sticky, key: &str, value: &str) -> Option<()> {
    let mut set =
        |name: &str, value: &str| drop(sticky.attributes.insert(name.to_owned(), value.to_owned()));
    match key.strip_prefix("sticky.cookie.")? {
        _ if value.contains(';') => return None,
        "name" => value.clone_into(&mut sticky.cookie),
        "secure" => sticky.is_secure = boolean(value)?,
        "httponly" => sticky.is_http_only = boolean(value)?,
        "path" => set("Path", value),
        "domain" => set("Domain", value),
        "maxage" => match value.parse::<i64>().ok()? {
            0 => {}
            seconds => set("Max-Age", &seconds.max(0).to_string()),
        },
        "samesite" if value.is_empty() => {}
        "samesite" => set(
            "SameSite",
            ["None", "Lax", "Strict"]
                .into_iter()
                .find(|it| it.eq_ignore_ascii_case(value))?,
        ),
        _ => return None,
    }
    Some(())
}
