//! Takes the nodes' reports, answers with their log policy, and lists the services that exceed a threshold.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::Serialize;
use skep_async_trait::async_trait;
use skep_manager::support::{LeaderPart, labels};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_objects::problems::{Problem, Subject};
use skep_objects::swarmkit::{Node, Service};
use skep_objects::thresholds::{Metric, Threshold};
use skep_rpc::caller_of;
use skep_rpc::skep_v1::node_reports_server::{NodeReports, NodeReportsServer};
use skep_rpc::skep_v1::service_traffic_server::{ServiceTraffic, ServiceTrafficServer};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, StoreObject as _, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status};

use crate::log_policy::{self, LogPurge};
use crate::messages::{NodeReport, ServiceReading};
use crate::removed_services::{self, RemovedServices};
use crate::samples::{Sample, Samples, periods};

/// The period of `GET /traffic`.
const RECENT: Duration = Duration::from_secs(15 * 60);

#[derive(Debug, Clone)]
pub(crate) struct MonitoringLeader(LeaderPart<Measurements>);

/// A new leader begins without any.
#[derive(Debug)]
struct Measurements {
    store: Store,
    begun: Instant,
    /// By the services' ids.
    samples: Mutex<BTreeMap<String, Samples>>,
}

impl MonitoringLeader {
    pub fn new() -> Self {
        Self(LeaderPart::new("monitoring"))
    }
}

#[async_trait]
impl LeaderService for MonitoringLeader {
    fn name(&self) -> &'static str {
        "thresholds"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, _sessions: &Sessions) {
        routes.add_service(NodeReportsServer::new(self.clone()));
        routes.add_service(ServiceTrafficServer::new(self.clone()));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(Arc::new(Measurements {
            store: store.clone(),
            begun: Instant::now(),
            samples: Mutex::default(),
        })));
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let recording = removed_services::record(&term.store, status);
        let ended = term.stop.run_until_cancelled(recording).await;
        ended.unwrap_or(Ok(()))
    }

    fn end_term(&self) {
        self.0.set(None);
    }
}

impl WriteHooks for MonitoringLeader {
    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        if let Ok(measurements) = self.0.get() {
            measurements.samples.lock().remove(&service.id);
        }
        // A record that cannot be decoded stays for the doctor.
        let purge = LogPurge::name(&service.id);
        if LogPurge::get(tx, &purge).is_ok() {
            LogPurge::remove_named(tx, &purge)?;
        }
        Ok(())
    }
}

impl ReadHooks for MonitoringLeader {}

impl Diagnostics for MonitoringLeader {
    fn leader_problems(&self) -> Vec<Problem> {
        let Ok(measurements) = self.0.get() else {
            return Vec::new();
        };
        let view = measurements.store.view();
        let mut problems = Vec::new();
        for (id, samples) in measurements.samples.lock().iter() {
            let Some(service) = view.service(id) else {
                continue;
            };
            for (metric, value, threshold) in thresholds(service) {
                let excess = samples.excess(measurements.now(), metric, threshold);
                problems.extend(excess.map(|mean| problem(service, metric, value, mean)));
            }
        }
        problems
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        let mut unreadable = LogPurge::unreadable(view);
        unreadable.extend(RemovedServices::unreadable(view));
        unreadable
    }
}

#[async_trait]
impl NodeReports for MonitoringLeader {
    async fn exchange(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let measurements = self.0.get()?;
        let view = measurements.store.view();
        let node = view.node(&caller_of(&request)?.node_id);
        let node = node.ok_or_else(|| Status::not_found("the node is not in the swarm"))?;
        let report: NodeReport = serde_json::from_slice(request.get_ref())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        for (id, reading) in &report.readings {
            if let Some(service) = view.service(id) {
                let kept = thresholds(service)
                    .map(|(_, _, threshold)| threshold.period)
                    .fold(RECENT, Duration::max);
                let mut samples = measurements.samples.lock();
                samples.entry(id.clone()).or_default().add(
                    measurements.now(),
                    sample(service, node, reading),
                    kept,
                );
            }
        }
        json(&log_policy::of(&view, &report.logged))
    }
}

#[async_trait]
impl ServiceTraffic for MonitoringLeader {
    async fn recent(&self, _request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let measurements = self.0.get()?;
        let samples = measurements.samples.lock();
        let traffic = samples
            .iter()
            .map(|(id, samples)| (id, samples.traffic(measurements.now(), RECENT)));
        json(&BTreeMap::from_iter(
            traffic.filter(|(_, traffic)| traffic.requests > 0.0),
        ))
    }
}

impl Measurements {
    fn now(&self) -> u64 {
        periods(self.begun.elapsed())
    }
}

fn json(value: &impl Serialize) -> Result<Response<Vec<u8>>, Status> {
    serde_json::to_vec(value)
        .map(Response::new)
        .map_err(|error| Status::internal(error.to_string()))
}

/// Those that apply to the service, each with the value of its label.
fn thresholds(service: &Service) -> impl Iterator<Item = (Metric, &str, Threshold)> {
    Metric::ALL.into_iter().filter_map(move |metric| {
        let own = labels(service).and_then(|labels| labels.get(metric.label()));
        let value = own
            .filter(|value| !value.is_empty())
            .map_or(metric.default_value(), String::as_str);
        Some((metric, value, metric.parse(value).ok()??))
    })
}

#[allow(clippy::cast_precision_loss)] // A percentage needs no 64 bits.
fn sample(service: &Service, node: &Node, reading: &ServiceReading) -> Sample {
    let task = service.spec.as_ref().and_then(|spec| spec.task.as_deref());
    let limits = task.and_then(|task| task.resources.as_ref()?.limits.as_ref());
    let of_node = node
        .description
        .as_ref()
        .and_then(|description| description.resources.as_ref());
    let nano_cpus = limits
        .map(|limits| limits.nano_cpus)
        .filter(|limit| *limit > 0);
    let mut memory = limits
        .into_iter()
        .chain(of_node)
        .map(|resources| resources.memory_bytes);
    let memory = memory.find(|bytes| *bytes > 0);
    Sample {
        cpu: reading
            .cpu_percent
            .map(|percent| percent / nano_cpus.map_or(1.0, |nanos| nanos as f64 / 1e9)),
        memory: reading
            .memory_bytes
            .zip(memory)
            .map(|(used, limit)| 100.0 * used / limit as f64),
        traffic: reading.traffic,
    }
}

fn problem(service: &Service, metric: Metric, threshold: &str, mean: f64) -> Problem {
    let name = service.name();
    let (what, measured) = match metric {
        Metric::Cpu => (
            "uses much CPU",
            format!("its busiest task has used {mean:.0}%"),
        ),
        Metric::Memory => (
            "uses much memory",
            format!("its largest task has used {mean:.0}%"),
        ),
        Metric::Errors => (
            "answers with errors",
            format!("{mean:.0}% of its responses were 5xx"),
        ),
        Metric::Latency => (
            "answers slowly",
            format!("its responses began after {:.0} ms", mean * 1000.0),
        ),
    };
    Problem {
        check: "services".to_owned(),
        source: metric.label().to_owned(),
        text: format!("{name} {what}"),
        why: format!(
            "{measured}, and its threshold {} is {threshold}",
            metric.label()
        ),
        advice: format!("to see its output: `skep service logs --since 10m {name}`"),
        about: vec![Subject::new("services", &service.id, name)],
        ..Problem::default()
    }
}
