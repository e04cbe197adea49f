//! Reads the counters of the host, its containers and its reverse proxy, and turns them into readings.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use futures::StreamExt;
use skep_engine::{Engine, ListOptions};
use skep_monitoring::RecentTraffic;
use skep_node::HostMeter;
use skep_objects::api::stats::Stats;
use skep_objects::labels::SERVICE_ID;
use skep_proxy::{Command, Control, Reply, Traffic};

use super::host;
use super::series::Reading;

/// What was used since the last measurement.
#[derive(Debug, Default)]
pub(super) struct Measurement {
    pub seconds: f64,
    pub host: Reading,
    pub containers: Vec<ContainerReading>,
    /// By the backend's services, of which a container outside services has none that exists.
    pub traffic: Vec<(Vec<String>, RecentTraffic)>,
}

#[derive(Debug)]
pub(super) struct ContainerReading {
    pub id: String,
    pub service: Option<String>,
    pub reading: Reading,
}

/// Monotonic counters at one point in time.
#[derive(Debug, Clone, Copy, Default)]
struct Counters {
    cpu_nanos: u64,
    received: u64,
    sent: u64,
    read: u64,
    written: u64,
}

/// The counters of the last measurement.
pub(super) struct Meter {
    engine: Engine,
    host_meter: Arc<HostMeter>,
    at: Option<Instant>,
    host: Counters,
    containers: BTreeMap<String, Counters>,
    /// By backend. `None` if the proxy did not answer.
    traffic: Option<BTreeMap<String, Traffic>>,
}

impl Meter {
    pub fn new(engine: &Engine) -> Self {
        Self {
            engine: engine.clone(),
            host_meter: Arc::new(HostMeter::new(&engine.config().data_root)),
            at: None,
            host: Counters::default(),
            containers: BTreeMap::new(),
            traffic: None,
        }
    }

    /// `None` the first time, when there is nothing to compare with.
    pub async fn measure(&mut self) -> Option<Measurement> {
        let meter = self.host_meter.clone();
        let socket = self.engine.config().exec_root.join(skep_proxy::SOCKET);
        let read = move || {
            (
                meter.read(),
                host::traffic(),
                host::disks(),
                read_proxy(&socket),
            )
        };
        let (load, (received, sent), (read, written), traffic) =
            skep_async::spawn_blocking(read).await.ok()?;
        let before = self.at.replace(Instant::now());
        let seconds = before.map_or(1.0, |before| before.elapsed().as_secs_f64());
        let counters = Counters {
            cpu_nanos: 0,
            received,
            sent,
            read,
            written,
        };
        let host = Reading {
            cpu: float(load.nano_cpus) / 1e7,
            memory: float(load.memory_bytes),
            disk: float(load.disk_used_bytes),
            ..counters.rates(std::mem::replace(&mut self.host, counters), seconds)
        };
        let measurement = Measurement {
            seconds,
            host,
            containers: self.measure_containers(seconds).await,
            traffic: self.traffic_since(traffic),
        };
        before.map(|_| measurement)
    }

    async fn measure_containers(&mut self, seconds: f64) -> Vec<ContainerReading> {
        let running = self.engine.list(&ListOptions::default()).await;
        let earlier = std::mem::take(&mut self.containers);
        let mut readings = Vec::new();
        for container in running.unwrap_or_default() {
            let Ok(mut stats) = self.engine.stats(&container.id, false, true).await else {
                continue;
            };
            let Some(stats) = stats.next().await else {
                continue;
            };
            let now = counters(&stats);
            self.containers.insert(container.id.clone(), now);
            // A new container has its memory, and no rates yet.
            let before = earlier.get(&container.id).copied().unwrap_or(now);
            readings.push(ContainerReading {
                service: container.labels.get(SERVICE_ID).cloned(),
                id: container.id,
                reading: Reading {
                    memory: float(memory(&stats)),
                    ..now.rates(before, seconds)
                },
            });
        }
        readings
    }

    fn traffic_since(
        &mut self,
        now: Option<BTreeMap<String, Traffic>>,
    ) -> Vec<(Vec<String>, RecentTraffic)> {
        let earlier = std::mem::replace(&mut self.traffic, now);
        let Some((earlier, now)) = earlier.zip(self.traffic.as_ref()) else {
            return Vec::new();
        };
        let unused = Traffic::default();
        let of_backend = |(name, now): (&String, &Traffic)| {
            // A new backend and a restarted proxy count from zero.
            let before = earlier
                .get(name)
                .filter(|before| before.requests <= now.requests)
                .unwrap_or(&unused);
            let added = |now: u64, before: u64| f64::from(float(now.saturating_sub(before)));
            let traffic = RecentTraffic {
                requests: added(now.requests, before.requests),
                errors: added(now.server_errors, before.server_errors),
                wait_seconds: added(now.wait_microseconds, before.wait_microseconds) / 1e6,
            };
            (traffic.requests > 0.0).then(|| (now.service_ids.clone(), traffic))
        };
        now.iter().filter_map(of_backend).collect()
    }
}

impl Counters {
    /// A container that was restarted counts from zero, and has used nothing in that reading.
    fn rates(self, before: Self, seconds: f64) -> Reading {
        let rate = |now: u64, before: u64| {
            per_second(f64::from(float(now.saturating_sub(before))), seconds)
        };
        Reading {
            cpu: rate(self.cpu_nanos, before.cpu_nanos) / 1e7,
            received: rate(self.received, before.received),
            sent: rate(self.sent, before.sent),
            read: rate(self.read, before.read),
            written: rate(self.written, before.written),
            ..Reading::default()
        }
    }
}

/// A proxy that does not run has counted nothing.
fn read_proxy(socket: &std::path::Path) -> Option<BTreeMap<String, Traffic>> {
    let Ok(mut proxy) = Control::connect(socket) else {
        return Some(BTreeMap::new());
    };
    match proxy.send(&Command::Traffic) {
        Ok(Reply::Traffic(backends)) => Some(backends),
        _ => None,
    }
}

fn counters(stats: &Stats) -> Counters {
    let interfaces = stats.networks.values();
    let (received, sent) = interfaces.fold((0, 0), |(received, sent), interface| {
        (received + interface.rx_bytes, sent + interface.tx_bytes)
    });
    let entries = stats
        .blkio_stats
        .io_service_bytes_recursive
        .iter()
        .flatten();
    let disk = |what: &str| {
        let entries = entries
            .clone()
            .filter(|entry| entry.op.eq_ignore_ascii_case(what));
        entries.map(|entry| entry.value).sum()
    };
    Counters {
        cpu_nanos: stats.cpu_stats.cpu_usage.total_usage,
        received,
        sent,
        read: disk("read"),
        written: disk("write"),
    }
}

/// Memory usage without the reclaimable page cache.
fn memory(stats: &Stats) -> u64 {
    let memory = &stats.memory_stats;
    let caches = ["inactive_file", "total_inactive_file"];
    let cache = caches.iter().find_map(|name| memory.stats.get(*name));
    memory.usage.saturating_sub(cache.copied().unwrap_or(0))
}

#[allow(clippy::cast_precision_loss)] // A graph needs no 64 bits.
fn float(number: u64) -> f32 {
    number as f32
}

#[allow(clippy::cast_possible_truncation)] // The same.
pub(super) fn per_second(amount: f64, seconds: f64) -> f32 {
    (amount / seconds.max(0.001)) as f32
}
