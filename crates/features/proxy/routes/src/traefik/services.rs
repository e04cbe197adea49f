//! Parses Traefik's services: backend ports and load balancer options.

use std::collections::{BTreeMap, BTreeSet};

use skep_proxy::table::{HealthCheck, Scheme, Service, Sticky};

use super::tree::{Keys, Tree};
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
    pub fn add(&mut self, service: &ServiceInfo, tree: &Tree, builder: &mut Builder) {
        for (name, keys) in &tree.services {
            let read = read(keys).map_err(|(key, text)| {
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
    }
}

/// Parses a service's keys. The error has the invalid key and the reason.
fn read(keys: &Keys) -> Result<(Option<u16>, Service), (String, String)> {
    let mut port = None;
    let mut service = Service::default();
    let mut check = HealthCheck {
        path: String::new(),
        interval_ms: CHECK_INTERVAL_MS,
        timeout_ms: CHECK_TIMEOUT_MS,
    };
    let mut sticky = None;
    for (key, value) in keys {
        let wrong = |text: &str| (key.clone(), format!("{value:?} {text}"));
        let is_true = || boolean(value).ok_or_else(|| wrong("is neither true nor false"));
        let millis = || duration_ms(value).ok_or_else(|| wrong("is not a duration"));
        let Some(key) = key.strip_prefix("loadbalancer.") else {
            return Err(wrong("belongs to an unsupported type of service"));
        };
        match key {
            "server.port" => {
                let number = value.trim().parse().ok().filter(|port| *port != 0);
                port = Some(number.ok_or_else(|| wrong("is not a valid port"))?);
            }
            "server.scheme" => {
                service.scheme = match value.to_ascii_lowercase().as_str() {
                    "http" => Scheme::Http,
                    "https" => Scheme::Https,
                    "h2c" => Scheme::H2c,
                    _ => return Err(wrong("is not a valid scheme: use http, https or h2c")),
                };
            }
            "passhostheader" => service.hides_host = !is_true()?,
            // Traefik ignores the first one, but a user who writes it means the cookie.
            "sticky" | "sticky.cookie" => {
                if is_true()? {
                    sticky.get_or_insert_with(default_cookie);
                }
            }
            "sticky.cookie.name" => sticky
                .get_or_insert_with(default_cookie)
                .cookie
                .clone_from(value),
            "sticky.cookie.secure" => {
                sticky.get_or_insert_with(default_cookie).is_secure = is_true()?
            }
            "sticky.cookie.httponly" => {
                sticky.get_or_insert_with(default_cookie).is_http_only = is_true()?
            }
            "healthcheck.path" => check.path.clone_from(value),
            "healthcheck.interval" => check.interval_ms = millis()?,
            "healthcheck.timeout" => check.timeout_ms = millis()?,
            // These do not change what is served, or only how fast.
            "sticky.cookie.samesite"
            | "sticky.cookie.path"
            | "sticky.cookie.maxage"
            | "healthcheck.scheme"
            | "healthcheck.followredirects"
            | "healthcheck.hostname"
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
