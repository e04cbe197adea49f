//! State that all workers share: the compiled table, certificates, metrics and failing tasks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::crypto::CryptoProvider;
use skep_middleware::permit::Clients;
use skep_middleware::table::{
    Certificate, Entry, Middleware, Route, Stream, Table, Target, TlsPolicy,
};
use tokio::sync::broadcast;

use crate::certificates::Certificates;
use crate::failure::FailureLog;
use crate::metrics::{self, Metrics, Traffic};
use crate::record::Log;
use crate::routes::Routes;
use crate::services::{Failing, Service};
use crate::tls_configs::TlsConfigs;

#[derive(Debug)]
pub(crate) struct Shared {
    serving: ArcSwap<Serving>,
    pub certificates: Arc<Certificates>,
    pub failing: Failing,
    pub tls: Arc<TlsConfigs>,
    /// Built at their first use. There are only so many policies.
    restricted_tls: Mutex<HashMap<TlsPolicy, Arc<TlsConfigs>>>,
    pub clients: Clients,
    /// Why the last request to an auth server outside the swarm failed, by its host.
    pub auth_failures: Mutex<BTreeMap<String, String>>,
    provider: Arc<CryptoProvider>,
    /// They outlive a change of the table.
    metrics: Mutex<BTreeMap<String, Arc<Metrics>>>,
    pub log: Log,
    pub failure_log: FailureLog,
    /// Tasks that left: connections to them are closed at once.
    gone: broadcast::Sender<Arc<Vec<SocketAddr>>>,
}

/// A table with its rules compiled.
#[derive(Debug, Default)]
pub(crate) struct Serving {
    pub table: Table,
    pub services: HashMap<String, Arc<Service>>,
    routes: Arc<HashMap<(u16, bool), Routes>>,
    /// By port and SNI name: `a.example`, `*.example`, or empty for any TLS client.
    streams: HashMap<u16, HashMap<String, Stream>>,
    plain_streams: HashMap<u16, Stream>,
    /// Domains with a route that needs a client certificate.
    mutual: BTreeSet<String>,
    pub reads_sent_headers: bool,
}

fn reads_sent_headers(route: &Route) -> bool {
    fn in_condition(middleware: &Middleware) -> bool {
        matches!(middleware, Middleware::When(rule, inner) if rule.reads_sent_headers() || in_condition(inner))
    }
    route.rule.reads_sent_headers() || route.middlewares.iter().any(in_condition)
}

impl Serving {
    pub fn asks_for_certificate(&self, name: &str) -> bool {
        let has_wildcard = || {
            name.split_once('.')
                .is_some_and(|(_, parent)| self.mutual.contains(&format!("*.{parent}")))
        };
        self.mutual.contains(name) || has_wildcard()
    }

    pub fn routes(&self, port: u16, has_tls: bool) -> Option<&Routes> {
        self.routes.get(&(port, has_tls))
    }

    pub fn entry(&self, port: u16) -> Option<&Entry> {
        self.table.entries.get(&port)
    }

    pub fn tls_policy(&self, port: u16, domain: &str) -> Option<&TlsPolicy> {
        self.entry(port)?.tls.of(domain)
    }

    /// Whether this port has TCP routes for TLS.
    pub fn has_tls_streams(&self, port: u16) -> bool {
        self.streams.contains_key(&port)
    }

    /// The service of this port's TCP route for connections without TLS.
    pub fn plain_stream(&self, port: u16) -> Option<&Arc<Service>> {
        self.service_of(&self.plain_streams.get(&port)?.target)
    }

    /// The TCP route for an SNI name, or for a client without one. HTTPS routes go before the one for any name.
    pub fn stream(&self, port: u16, name: Option<&str>) -> Option<&Stream> {
        let streams = self.streams.get(&port)?;
        let is_https = || {
            self.routes(port, true)
                .is_some_and(|it| it.may_serve(name.unwrap_or_default()))
        };
        let for_any = || streams.get("").filter(|_| !is_https());
        let Some(name) = name else {
            return for_any();
        };
        let parent = name
            .split_once('.')
            .map(|(_, parent)| format!("*.{parent}"));
        let below = parent.and_then(|parent| streams.get(&parent));
        streams.get(name).or(below).or_else(for_any)
    }

    pub fn service_of(&self, target: &Target) -> Option<&Arc<Service>> {
        match target {
            Target::Service(name) => self.services.get(name),
            Target::Disabled => None,
        }
    }

    pub fn trusts(&self, port: u16, peer: &IpAddr) -> bool {
        let entry = self.entry(port);
        entry.is_some_and(|entry| entry.trusts_headers_of(peer))
    }
}

impl Shared {
    /// # Errors
    /// The log's thread cannot be started.
    pub fn new() -> std::io::Result<Self> {
        let provider = Arc::new(skep_tls::provider());
        let certificates = Arc::new(Certificates::new(&provider));
        Ok(Self {
            serving: ArcSwap::default(),
            tls: TlsConfigs::new(&certificates, &TlsPolicy::default())?,
            restricted_tls: Mutex::default(),
            certificates,
            clients: Clients::default(),
            auth_failures: Mutex::default(),
            failing: Failing::default(),
            provider,
            metrics: Mutex::default(),
            log: Log::start()?,
            failure_log: FailureLog::default(),
            gone: broadcast::channel(256).0,
        })
    }

    /// # Errors
    /// The domain's policy refuses the client.
    pub fn tls_for(&self, port: u16, domain: &str) -> std::io::Result<Arc<TlsConfigs>> {
        let serving = self.serving.load();
        let Some(policy) = serving.tls_policy(port, domain) else {
            return Ok(Arc::clone(&self.tls));
        };
        if policy.needs_sni
            && (domain.parse::<IpAddr>().is_ok() || self.certificates.covering(domain).is_none())
        {
            return Err(std::io::Error::other(
                "the client names no domain with a certificate",
            ));
        }
        let mut built = self.restricted_tls.lock();
        if let Some(configs) = built.get(policy) {
            return Ok(Arc::clone(configs));
        }
        let configs = TlsConfigs::new(&self.certificates, policy)?;
        built.insert(policy.clone(), Arc::clone(&configs));
        Ok(configs)
    }

    pub fn gone(&self) -> broadcast::Receiver<Arc<Vec<SocketAddr>>> {
        self.gone.subscribe()
    }

    pub fn serving(&self) -> Arc<Serving> {
        self.serving.load_full()
    }

    /// Unchanged routes keep their state: rate limits and the password cache.
    pub fn set_table(&self, table: Table) {
        let before = self.serving.load();
        let routes = match before.table.routes == table.routes {
            true => Arc::clone(&before.routes),
            false => {
                self.auth_failures.lock().clear();
                Arc::new(Routes::of_table(&table))
            }
        };
        let mut metrics = self.metrics.lock();
        metrics.retain(|name, _| table.services.contains_key(name));
        let service = |(name, spec): (&String, &skep_middleware::table::Service)| {
            let metrics = metrics.entry(name.clone()).or_default();
            let service = match before.services.get(name) {
                Some(service) if service.is_like(spec) => {
                    service.set_tasks(spec.tasks.iter().copied());
                    Arc::clone(service)
                }
                _ => Arc::new(Service::new(name, spec, Arc::clone(metrics))),
            };
            (name.clone(), service)
        };
        let services: HashMap<String, Arc<Service>> = table.services.iter().map(service).collect();
        let replaced = before.services.iter().filter(|(name, service)| {
            let same = services.get(*name);
            !same.is_some_and(|same| Arc::ptr_eq(same, service))
        });
        let replaced: Vec<Arc<Service>> = replaced.map(|(_, it)| Arc::clone(it)).collect();
        let mut streams: HashMap<u16, HashMap<String, Stream>> = HashMap::new();
        for stream in table.streams.iter().filter(|it| !it.is_plain()) {
            let name = stream.host.clone().unwrap_or_default();
            let of_port = streams.entry(stream.port).or_default();
            of_port.entry(name).or_insert_with(|| stream.clone());
        }
        let mutual = table.routes.iter().filter(|route| {
            route
                .middlewares
                .iter()
                .any(|it| matches!(it, Middleware::ClientCertificate(_)))
        });
        self.serving.store(Arc::new(Serving {
            // The first one of a port wins.
            plain_streams: table
                .streams
                .iter()
                .rev()
                .filter(|it| it.is_plain())
                .map(|it| (it.port, it.clone()))
                .collect(),
            reads_sent_headers: table.routes.iter().any(reads_sent_headers),
            mutual: mutual
                .flat_map(|it| it.rule.domains())
                .map(str::to_owned)
                .collect(),
            table,
            services,
            routes,
            streams,
        }));
        // Requests that wait for a task look for it in the new table.
        replaced.iter().for_each(|service| service.retire());
        // An empty list makes the workers check all their connections.
        let _ = self.gone.send(Arc::default());
    }

    /// Updates one service's tasks, the most frequent change, without touching the rest.
    pub fn set_tasks(&self, service: &str, tasks: &BTreeSet<SocketAddr>) {
        if let Some(service) = self.serving.load().services.get(service) {
            let before = service.tasks();
            let before = before.iter().map(|task| task.upstream.address);
            let gone: Vec<SocketAddr> = before.filter(|task| !tasks.contains(task)).collect();
            service.set_tasks(tasks.iter().copied());
            // There is no receiver until a worker runs.
            let _ = self.gone.send(Arc::new(gone));
        }
    }

    pub fn set_certificates(&self, certificates: &[Certificate]) {
        self.certificates.set(certificates, &self.provider);
    }

    pub fn traffic(&self) -> BTreeMap<String, Traffic> {
        let of_service = |service: &Service| {
            let tasks = service.tasks();
            let tasks = tasks
                .iter()
                .map(|task| (task.upstream.address, task.in_use.traffic()));
            Traffic {
                service_ids: service.spec.ids.clone(),
                tasks: tasks.collect(),
                ..service.metrics.traffic()
            }
        };
        let serving = self.serving();
        let services = serving.services.iter();
        services
            .map(|(name, service)| (name.clone(), of_service(service)))
            .collect()
    }

    pub fn metrics(&self) -> String {
        let metrics = self.metrics.lock();
        let metrics = metrics.iter();
        metrics::write(metrics.map(|(name, metrics)| (name.as_str(), &**metrics)))
    }
}
