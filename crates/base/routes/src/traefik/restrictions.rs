//! Restrictions that Traefik's own configuration puts on the routes that labels define. Every route of every label
//! syntax passes [`Restrictions::apply`].

use std::collections::{BTreeMap, BTreeSet};

use skep_middleware::table::{Route, Rule, Target, TlsPolicy};

use super::constraints::Constraint;
use crate::ServiceInfo;
use crate::builder::Builder;

#[derive(Debug, Default)]
pub(super) struct Restrictions {
    unsupported: Vec<Unsupported>,
    constraints: Vec<(Ports, Constraint)>,
    /// By name. The error is the first key that is not supported.
    tls_options: BTreeMap<String, Result<TlsPolicy, String>>,
}

/// A setting that is not implemented, or cannot be read.
#[derive(Debug)]
struct Unsupported {
    /// Names keys and files, never values: those may be secret.
    reason: String,
    ports: Ports,
    scope: Scope,
}

#[derive(Clone, Debug)]
pub(super) enum Ports {
    Only(BTreeSet<u16>),
    Except(BTreeSet<u16>),
}

/// What a setting covers at its ports.
#[derive(Debug)]
pub(super) enum Scope {
    Everything,
    /// Routes for which Traefik would terminate TLS.
    Tls,
    Hosts(Vec<String>),
    /// The requests that a router of a file would take.
    Router {
        rule: Rule,
        priority: u64,
    },
}

impl Ports {
    pub const ALL: Self = Self::Except(BTreeSet::new());

    pub fn contains(&self, port: u16) -> bool {
        match self {
            Self::Only(ports) => ports.contains(&port),
            Self::Except(ports) => !ports.contains(&port),
        }
    }
}

impl Unsupported {
    /// `hosts` None: any.
    fn covers(&self, port: u16, ends_tls: bool, hosts: Option<&[&str]>) -> bool {
        let has = |host: &str| hosts.is_none_or(|hosts| hosts.contains(&host));
        self.ports.contains(port)
            && match &self.scope {
                Scope::Everything => true,
                Scope::Tls => ends_tls,
                Scope::Hosts(own) => own.iter().any(|host| host.starts_with("*.") || has(host)),
                Scope::Router { rule, .. } => {
                    rule.hosts().is_none_or(|own| own.into_iter().any(has))
                }
            }
    }
}

impl Restrictions {
    pub fn disable(&mut self, ports: Ports, scope: Scope, reason: String) {
        self.unsupported.push(Unsupported {
            reason,
            ports,
            scope,
        });
    }

    pub fn constrain(&mut self, ports: Ports, constraint: Constraint) {
        self.constraints.push((ports, constraint));
    }

    /// Whether the provider's constraints let a service be served at a port.
    pub fn admits(&self, service: &ServiceInfo, port: u16) -> bool {
        let mut constraints = self.constraints.iter();
        constraints.all(|(ports, it)| !ports.contains(port) || it.matches(&service.labels))
    }

    /// Whether the constraints of at least one Traefik select a service.
    pub fn is_selected(&self, service: &ServiceInfo) -> bool {
        self.constraints
            .iter()
            .any(|(_, it)| it.matches(&service.labels))
    }

    pub fn define_tls_options(&mut self, name: &str, options: Result<TlsPolicy, String>) {
        if options.is_err() || !self.tls_options.contains_key(name) {
            self.tls_options.insert(name.to_owned(), options);
        }
    }

    /// The error says why what refers to these TLS options cannot be served.
    pub fn tls_policy(&self, reference: &str) -> Result<TlsPolicy, String> {
        let name = reference.trim().to_ascii_lowercase();
        let name = name.strip_suffix("@file").unwrap_or(&name);
        match self.tls_options.get(name) {
            Some(Err(key)) => Err(format!("tls.options.{name}.{key} is not supported")),
            None if !["", "default"].contains(&name) => {
                Err(format!("unknown TLS options {reference:?}"))
            }
            Some(Ok(policy)) => Ok(policy.clone()),
            None => Ok(TlsPolicy::default()),
        }
    }

    /// Has `read` add a service's routes, then removes or disables the restricted ones, and reports why. `own` is a
    /// reason to disable all of them.
    pub fn apply(
        &self,
        service: &ServiceInfo,
        own: Option<String>,
        builder: &mut Builder,
        read: impl FnOnce(&mut Builder),
    ) {
        let (routes, streams) = (builder.table().routes.len(), builder.table().streams.len());
        read(builder);
        let own = own.map(|reason| Unsupported {
            reason,
            ports: Ports::ALL,
            scope: Scope::Everything,
        });
        let unsupported: Vec<&Unsupported> = self.unsupported.iter().chain(&own).collect();
        let mut reasons = BTreeSet::new();
        let table = builder.table();
        for mut route in table.routes.split_off(routes) {
            if !self.admits(service, route.port) {
                continue;
            }
            let hosts = route.rule.hosts();
            for setting in &unsupported {
                if !setting.covers(route.port, route.has_tls, hosts.as_deref()) {
                    continue;
                }
                match &setting.scope {
                    Scope::Router { priority, .. } if *priority < route.priority => continue,
                    Scope::Router { rule, priority } => table.routes.push(Route {
                        rule: Rule::All(vec![route.rule.clone(), rule.clone()]),
                        priority: priority.saturating_add(1),
                        target: Target::Disabled,
                        ..route.clone()
                    }),
                    Scope::Everything | Scope::Tls | Scope::Hosts(_) => {
                        route.target = Target::Disabled
                    }
                }
                reasons.insert(&setting.reason);
            }
            table.routes.push(route);
        }
        for mut stream in table.streams.split_off(streams) {
            if !self.admits(service, stream.port) {
                continue;
            }
            let host = stream
                .host
                .as_deref()
                .filter(|host| !host.starts_with("*."));
            for setting in &unsupported {
                let hosts = host.as_ref().map(std::slice::from_ref);
                let is_for_http = matches!(setting.scope, Scope::Router { .. });
                if !is_for_http && setting.covers(stream.port, stream.ends_tls, hosts) {
                    stream.target = Target::Disabled;
                    reasons.insert(&setting.reason);
                }
            }
            table.streams.push(stream);
        }
        for reason in reasons {
            let text = format!("{reason}: it may restrict access, so what it covers is disabled");
            builder.problem(service, "traefik", text);
        }
    }
}
