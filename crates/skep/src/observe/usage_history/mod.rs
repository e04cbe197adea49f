//! `GET /system/figures`: what this host, its containers and its services used in the last hour, and in the last
//! day in coarse steps. The daemon takes a reading every half minute, so that a graph needs no other server.
//!
//! Each node keeps its own metrics in memory: they survive a leader change, but not a daemon restart.

mod host;
mod series;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::StreamExt;
use parking_lot::Mutex;
use serde_json::{Value, json};
use skep_engine::{Engine, ListOptions};
use skep_node::HostMeter;
use skep_objects::api::stats::Stats;

use self::series::{Counters, Reading, Series, Span};

/// Time between two readings.
const READING_PERIOD: Duration = Duration::from_secs(30);
/// The label of a task's container that names its service.
const SERVICE_LABEL: &str = "com.docker.swarm.service.id";
/// Services whose tasks have gone from here are remembered for a day, and no more than so many.
const MAX_SERVICES: usize = 500;

/// The last day. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct UsageHistory(Arc<Mutex<History>>);

#[derive(Debug, Default)]
struct History {
    host: Series,
    containers: BTreeMap<String, Series>,
    /// The sums of the containers of each service on this host.
    services: BTreeMap<String, Series>,
}

/// Whose metrics are asked for.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    Host,
    Container(&'a str),
    Service(&'a str),
}

impl UsageHistory {
    /// The last hour of the host and of all containers.
    pub fn all(&self) -> Value {
        let history = self.0.lock();
        let containers = history.containers.iter();
        let containers: BTreeMap<_, _> = containers
            .map(|(id, series)| (id, series.columns(Span::Hour)))
            .collect();
        json!({ "host": history.host.columns(Span::Hour), "containers": containers })
    }

    /// The last hour or day of one of them; nothing of what is not known.
    pub fn of(&self, subject: Subject<'_>, is_day: bool) -> Value {
        let history = self.0.lock();
        let series = match subject {
            Subject::Host => Some(&history.host),
            Subject::Container(id) => history.containers.get(id),
            Subject::Service(id) => history.services.get(id),
        };
        let span = if is_day { Span::Day } else { Span::Hour };
        series.map_or(Value::Null, |series| json!(series.columns(span)))
    }

    /// What each container and service used in the last half minute.
    pub fn newest(&self) -> Value {
        let history = self.0.lock();
        let newest = |all: &BTreeMap<String, Series>| -> BTreeMap<String, Value> {
            let readings = all.iter().filter_map(|(id, series)| {
                let reading = series
                    .newest()
                    .filter(|reading| reading.at == history.host.last_at())?;
                Some((
                    id.clone(),
                    json!({ "cpu": reading.cpu, "memory": reading.memory }),
                ))
            });
            readings.collect()
        };
        json!({ "containers": newest(&history.containers), "services": newest(&history.services) })
    }

    /// Takes readings until the future is dropped.
    pub async fn record(self, engine: Engine, data_root: &Path) {
        let meter = Arc::new(HostMeter::new(data_root));
        let mut ticks = tokio::time::interval(READING_PERIOD);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut host = Counters::default();
        loop {
            ticks.tick().await;
            let reader = meter.clone();
            let read =
                skep_async::spawn_blocking(move || (reader.read(), host::traffic(), host::disks()));
            let (load, (received, sent), (disk_read, written)) = read.await.unwrap_or_default();
            let at = millis();
            // The meter tells a rate, and the series wants a counter.
            let worked = load.nano_cpus / 1000 * at.saturating_sub(host.at);
            host = Counters {
                at,
                cpu_nanos: host.cpu_nanos.saturating_add(worked),
                received,
                sent,
                read: disk_read,
                written,
            };
            let used = read_containers(&engine).await;
            self.0.lock().add(host, load.memory_bytes, used);
        }
    }
}

/// What a container has used until now.
struct Used {
    container: String,
    service: Option<String>,
    counters: Counters,
    memory: u64,
}

impl History {
    /// Adds a reading of everything that runs.
    fn add(&mut self, host: Counters, memory: u64, used: Vec<Used>) {
        // Nodes read at different times: metrics of several are added up by the half minute.
        let period = u64::try_from(READING_PERIOD.as_millis()).unwrap_or(1);
        let at = (host.at + period / 2) / period * period;
        self.host.add(at, host, memory);
        let mut sums: BTreeMap<String, Reading> = BTreeMap::new();
        let mut before = std::mem::take(&mut self.containers);
        for Used {
            container,
            service,
            counters,
            memory,
        } in used
        {
            let mut series = before.remove(&container).unwrap_or_default();
            series.add(at, counters, memory);
            if let (Some(service), Some(reading)) = (service, series.newest()) {
                sums.entry(service).or_default().sum_up(reading);
            }
            self.containers.insert(container, series);
        }
        for (service, reading) in sums {
            self.services.entry(service).or_default().push(reading);
        }
        self.services.retain(|_, series| !series.is_over(at));
        while self.services.len() > MAX_SERVICES {
            let oldest = self
                .services
                .iter()
                .min_by_key(|(_, series)| series.last_at());
            let Some(oldest) = oldest.map(|(id, _)| id.clone()) else {
                break;
            };
            self.services.remove(&oldest);
        }
    }
}

async fn read_containers(engine: &Engine) -> Vec<Used> {
    let running = engine.list(&ListOptions::default()).await;
    let running = running.unwrap_or_default();
    let mut used = Vec::with_capacity(running.len());
    for container in running {
        let Ok(mut stats) = engine.stats(&container.id, false, true).await else {
            continue;
        };
        if let Some(stats) = stats.next().await {
            used.push(Used {
                service: container.labels.get(SERVICE_LABEL).cloned(),
                container: container.id,
                counters: counters(&stats),
                memory: memory(&stats),
            });
        }
    }
    used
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
        at: millis(),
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

fn millis() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn used(container: &str, service: &str, at: u64, memory: u64) -> Used {
        Used {
            container: container.to_owned(),
            service: Some(service.to_owned()),
            counters: Counters {
                at,
                received: at,
                ..Counters::default()
            },
            memory,
        }
    }

    #[test]
    fn a_service_uses_what_its_containers_use_and_is_remembered_after_them() {
        let history = UsageHistory::default();
        let add = |at: u64, used: Vec<Used>| {
            let host = Counters {
                at,
                ..Counters::default()
            };
            history.0.lock().add(host, 9, used);
        };
        add(
            30_000,
            vec![used("a", "web", 30_000, 1), used("b", "web", 30_000, 2)],
        );
        add(
            60_100,
            vec![used("a", "web", 60_000, 3), used("b", "web", 60_000, 4)],
        );
        let web = || history.of(Subject::Service("web"), false);
        assert_eq!(
            (&web()["memory"], &web()["received"]),
            (&json!([7]), &json!([2000]))
        );
        assert_eq!(web()["at"], json!([60_000]));
        assert_eq!(history.newest()["services"]["web"]["memory"], 7.0);
        add(90_000, Vec::new());
        assert_eq!(history.of(Subject::Container("a"), false), Value::Null);
        assert_eq!(web()["at"], json!([60_000]));
        assert_eq!(history.newest()["services"], json!({}));
        add(60_000 + 25 * 3_600_000, Vec::new());
        assert_eq!(web(), Value::Null);
    }
}
