//! `GET /system/figures`: what this host, its services and its containers have used. The daemon takes a reading every half
//! minute, so that a graph needs no other server.
//!
//! Those of the host and the services are kept for 30 days, and saved in `<data root>/usage-history.json`.

mod host;
mod meter;
mod series;

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use skep_engine::Engine;
use skep_files::Durability;
use skep_monitoring::{READING_PERIOD, RecentTraffic, ServiceReading};
use skep_supervisor::StatusHandle;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::meter::{Measurement, Meter, per_second};
pub use self::series::Span;
use self::series::{Reading, Series};

const FILE: &str = "usage-history.json";
/// A crash loses the readings of this time at most.
const SAVE_PERIOD: Duration = Duration::from_secs(10 * 60);
/// Beyond this number, the services that were here longest ago are forgotten.
const MAX_SERVICES: usize = 500;

/// Clones share it.
#[derive(Debug, Clone, Default)]
pub struct UsageHistory(Arc<Mutex<History>>);

#[derive(Debug, Default)]
struct History {
    saved: Saved,
    /// The time of the last reading, at which the graphs end.
    now: u64,
    containers: BTreeMap<String, Series>,
    /// The last readings of the containers and of the services, by their ids.
    newest: [BTreeMap<String, Reading>; 2],
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
struct Saved {
    host: Series,
    /// The sums of each service's containers on this host, and its requests at this host's reverse proxy.
    services: BTreeMap<String, Series>,
}

/// Whose metrics are asked for.
#[derive(Debug, Clone, Copy)]
pub enum Subject<'a> {
    Host,
    Container(&'a str),
    /// Their sum.
    Services(&'a [&'a str]),
}

impl UsageHistory {
    /// The last hour of the host and of all containers.
    pub fn all(&self) -> Value {
        let history = self.0.lock();
        let hour = |series: &Series| series.shown_at(history.now).columns(Span::Hour, series);
        let containers = BTreeMap::from_iter(
            history
                .containers
                .iter()
                .map(|(id, series)| (id, hour(series))),
        );
        json!({ "host": hour(&history.saved.host), "containers": containers })
    }

    /// One span of one of them; nothing of what is not known.
    pub fn of(&self, subject: Subject<'_>, span: Span) -> Value {
        let history = self.0.lock();
        let host = &history.saved.host;
        let columns = match subject {
            Subject::Host => Some(host.shown_at(history.now).columns(span, host)),
            Subject::Container(id) => history
                .containers
                .get(id)
                .map(|series| series.shown_at(history.now).columns(span, series)),
            Subject::Services(ids) => {
                let known =
                    Vec::from_iter(ids.iter().filter_map(|id| history.saved.services.get(*id)));
                let shown = Series::sum(&known).shown_at(history.now);
                shown.last_at().map(|_| shown.columns(span, host))
            }
        };
        columns.unwrap_or_default()
    }

    /// What each container and service used in the last half minute.
    pub fn newest(&self) -> Value {
        let [containers, services] = self.0.lock().newest.each_ref().map(|readings| {
            let shown = |reading: &Reading| json!({ "cpu": (f64::from(reading.cpu) * 100.0).round() / 100.0, "memory": reading.memory });
            Value::from_iter(readings.iter().map(|(id, reading)| (id.clone(), shown(reading))))
        });
        json!({ "containers": containers, "services": services })
    }

    /// Takes readings and publishes those of the services, until `stop` is cancelled.
    pub async fn record(
        &self,
        engine: &Engine,
        published: &watch::Sender<BTreeMap<String, ServiceReading>>,
        status: &StatusHandle,
        stop: &CancellationToken,
    ) {
        let path = engine.config().data_root.join(FILE);
        self.load(path.clone()).await;
        let mut meter = Meter::new(engine);
        let mut ticks = tokio::time::interval(READING_PERIOD);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut saved_at = Instant::now();
        let mut is_saved = true;
        let mut _failure = None;
        while !stop.is_cancelled() {
            let next = async {
                ticks.tick().await;
                meter.measure().await
            };
            if let Some(measurement) = stop.run_until_cancelled(next).await.flatten() {
                published.send_replace(service_readings(&measurement));
                self.0.lock().add(millis(), &measurement);
                is_saved = false;
            }
            if !is_saved && (stop.is_cancelled() || saved_at.elapsed() >= SAVE_PERIOD) {
                let failed = self.save(path.clone()).await.err();
                _failure = failed
                    .map(|error| status.degrade(format!("write {}: {error}", path.display())));
                (saved_at, is_saved) = (Instant::now(), true);
            }
        }
    }

    async fn load(&self, path: PathBuf) {
        let read =
            move || -> io::Result<Saved> { Ok(serde_json::from_slice(&std::fs::read(path)?)?) };
        match skep_async::spawn_blocking(read).await {
            Ok(Ok(saved)) => {
                let mut history = self.0.lock();
                history.now = saved.host.last_at().unwrap_or_default();
                history.saved = saved;
            }
            Ok(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, "saved graphs cannot be read, and begin again");
            }
            _ => {}
        }
    }

    async fn save(&self, path: PathBuf) -> io::Result<()> {
        let saved = self.0.lock().saved.clone();
        let write = move || {
            skep_files::replace(
                &path,
                &serde_json::to_vec(&saved)?,
                0o600,
                Durability::Content,
            )
        };
        skep_async::spawn_blocking(write).await?
    }
}

impl History {
    fn add(&mut self, now: u64, measurement: &Measurement) {
        let add_traffic = |reading: &mut Reading, traffic: &RecentTraffic| {
            reading.requests += per_second(traffic.requests, measurement.seconds);
            reading.errors += per_second(traffic.errors, measurement.seconds);
            reading.wait += per_second(traffic.wait_seconds, measurement.seconds);
        };
        let mut host = measurement.host;
        let mut services = BTreeMap::<String, Reading>::new();
        for (ids, traffic) in &measurement.traffic {
            add_traffic(&mut host, traffic);
            ids.iter()
                .for_each(|id| add_traffic(services.entry(id.clone()).or_default(), traffic));
        }
        let mut earlier = std::mem::take(&mut self.containers);
        for container in &measurement.containers {
            let mut series = earlier.remove(&container.id).unwrap_or_default();
            series.add(now, container.reading, &[Span::Hour, Span::Day]);
            self.containers.insert(container.id.clone(), series);
            if let Some(service) = &container.service {
                services
                    .entry(service.clone())
                    .or_default()
                    .add_usage(&container.reading);
            }
        }
        self.now = now;
        self.saved.add(now, host, &services);
        let containers = measurement
            .containers
            .iter()
            .map(|container| (container.id.clone(), container.reading));
        self.newest = [containers.collect(), services];
    }
}

impl Saved {
    fn add(&mut self, now: u64, host: Reading, services: &BTreeMap<String, Reading>) {
        self.host.add(now, host, &Span::ALL);
        for (id, reading) in services {
            self.services
                .entry(id.clone())
                .or_default()
                .add(now, *reading, &Span::ALL);
        }
        self.services.retain(|_, series| {
            series.trim_to(&self.host);
            series.last_at().is_some()
        });
        while self.services.len() > MAX_SERVICES
            && let Some((oldest, _)) = self
                .services
                .iter()
                .min_by_key(|(_, series)| series.last_at())
        {
            self.services.remove(&oldest.clone());
        }
    }
}

/// What the leader compares with thresholds.
fn service_readings(measurement: &Measurement) -> BTreeMap<String, ServiceReading> {
    let mut readings = BTreeMap::<String, ServiceReading>::new();
    for (ids, traffic) in &measurement.traffic {
        ids.iter()
            .for_each(|id| readings.entry(id.clone()).or_default().traffic += *traffic);
    }
    for container in &measurement.containers {
        if let Some(service) = &container.service {
            let highest =
                |known: Option<f64>, value: f32| Some(known.unwrap_or_default().max(value.into()));
            let reading = readings.entry(service.clone()).or_default();
            reading.cpu_percent = highest(reading.cpu_percent, container.reading.cpu);
            reading.memory_bytes = highest(reading.memory_bytes, container.reading.memory);
        }
    }
    readings
}

fn millis() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
    })
}

#[cfg(test)]
mod tests {
    use super::meter::ContainerReading;
    use super::*;

    fn two_tasks_and_traffic() -> Measurement {
        let task = |id: &str, memory| ContainerReading {
            id: id.to_owned(),
            service: Some("web".to_owned()),
            reading: Reading {
                memory,
                ..Reading::default()
            },
        };
        let traffic = RecentTraffic {
            requests: 60.0,
            errors: 15.0,
            wait_seconds: 0.0,
        };
        Measurement {
            seconds: 30.0,
            host: Reading::default(),
            containers: vec![task("a", 3.0), task("b", 4.0)],
            traffic: vec![(vec!["web".to_owned()], traffic)],
        }
    }

    #[test]
    fn a_service_uses_what_its_containers_use_and_is_remembered_for_a_month_after_them() {
        let history = UsageHistory::default();
        history.0.lock().add(60_100, &two_tasks_and_traffic());
        let web = |span| history.of(Subject::Services(&["web", "other"]), span);
        for (column, expected) in [
            ("at", json!([60_000])),
            ("memory", json!([7])),
            ("requests", json!([2.0])),
            ("errors", json!([0.5])),
        ] {
            assert_eq!(web(Span::Hour)[column], expected);
        }
        assert_eq!(history.newest()["services"]["web"]["memory"], 7.0);
        assert_eq!(
            service_readings(&two_tasks_and_traffic())["web"].memory_bytes,
            Some(4.0)
        );
        let day = 24 * 3_600_000;
        history.0.lock().add(29 * day, &Measurement::default());
        assert_eq!(history.of(Subject::Container("a"), Span::Hour), Value::Null);
        assert_eq!(history.newest()["services"], json!({}));
        assert_eq!(web(Span::Month)["memory"], json!([7]));
        history.0.lock().add(31 * day, &Measurement::default());
        assert_eq!(web(Span::Month), Value::Null);
    }

    #[tokio::test]
    async fn the_host_and_the_services_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let (before, after) = (UsageHistory::default(), UsageHistory::default());
        before.0.lock().add(60_000, &two_tasks_and_traffic());
        before.save(dir.path().join(FILE)).await.unwrap();
        after.load(dir.path().join(FILE)).await;
        assert_eq!(after.0.lock().saved, before.0.lock().saved);
        assert_eq!(
            after.of(Subject::Services(&["web", "other"]), Span::Month)["memory"],
            json!([7])
        );
    }
}
