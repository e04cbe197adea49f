//! Metrics of this host: dockerd's, and what the process uses.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use skep_engine::Engine;
use skep_engine::metrics::{BUCKETS, Histogram};
use skep_manager::metrics::{
    Distribution, Labels, MetricFamily, counter, gauge, gauge_by, histogram, info,
};
use skep_objects::ENGINE_VERSION;

use super::{EVENTS, Metrics};
use crate::observe::{ContainerCounts, Facts};

pub(super) async fn families(metrics: &Metrics) -> Vec<MetricFamily> {
    let engine = &metrics.engine;
    let mut all = Vec::from(machine(&metrics.facts));
    all.extend(activity(engine).await);
    all.extend(actions(engine));
    all.extend(health(engine));
    all.extend(backups(&metrics.facts));
    all.push(networks(engine).await);
    all.extend(process());
    all
}

fn machine(facts: &Facts) -> [MetricFamily; 3] {
    let labels = [
        ("architecture", std::env::consts::ARCH),
        ("commit", skep_objects::commit()),
        ("daemon_id", facts.id()),
        ("graphdriver", "overlay2"),
        ("kernel", facts.kernel.as_str()),
        ("os", facts.operating_system.as_str()),
        ("os_type", "linux"),
        ("os_version", facts.os_version.as_str()),
        ("version", ENGINE_VERSION),
    ];
    [
        info(
            "engine_daemon_engine_info",
            "The engine and the machine it runs on",
            Some(&labels),
        ),
        gauge(
            "engine_daemon_engine_cpus_cpus",
            "The number of CPUs of the machine",
            facts.cpus as f64,
        ),
        gauge(
            "engine_daemon_engine_memory_bytes",
            "The memory of the machine",
            facts.memory as f64,
        ),
    ]
}

fn backups(facts: &Facts) -> [MetricFamily; 3] {
    let last = facts.last_backups.load_full();
    let made = last.iter().filter(|it| it.time > 0);
    [
        gauge_by(
            "skep_volume_last_backup_seconds",
            "When the last backup of a volume was made, as Unix time",
            "volume",
            made.map(|it| (it.volume.as_str(), it.time as f64)),
        ),
        gauge_by(
            "skep_volume_backup_failed",
            "Whether the last backup of a volume failed",
            "volume",
            last.iter()
                .map(|it| (it.volume.as_str(), f64::from(u8::from(it.has_failed)))),
        ),
        gauge_by(
            "skep_volume_backup_started_seconds",
            "When the running backup or restore of a volume started, as Unix time, or 0",
            "volume",
            last.iter()
                .map(|it| (it.volume.as_str(), it.running_since.unwrap_or(0) as f64)),
        ),
    ]
}

async fn activity(engine: &Engine) -> [MetricFamily; 3] {
    let containers = ContainerCounts::read(engine).await;
    let states = [
        ("paused", containers.paused),
        ("running", containers.running),
        ("stopped", containers.stopped),
    ];
    [
        gauge_by(
            "engine_daemon_container_states_containers",
            "The containers by state",
            "state",
            states.map(|(state, count)| (state, count as f64)),
        ),
        gauge(
            "engine_daemon_events_subscribers_total",
            "The number of event subscribers",
            engine.events().listeners() as f64,
        ),
        counter(
            "engine_daemon_events_total",
            "The number of events since the metrics endpoint started",
            EVENTS.load(Ordering::Relaxed),
        ),
    ]
}

/// How long the engine took for what it was asked.
fn actions(engine: &Engine) -> [MetricFamily; 4] {
    let metrics = engine.metrics();
    [
        (
            "engine_daemon_container_actions_seconds",
            "The duration of actions on containers",
            "action",
            metrics.container_actions(),
        ),
        (
            "engine_daemon_image_actions_seconds",
            "The duration of actions on images",
            "action",
            engine.images().times().by_action(),
        ),
        (
            "engine_daemon_network_actions_seconds",
            "The duration of actions on networks",
            "action",
            metrics.network_actions(),
        ),
        (
            "engine_daemon_host_info_functions_seconds",
            "The time spent reading facts about the host",
            "function",
            vec![("system_info", metrics.system_info.read())],
        ),
    ]
    .map(|(name, help, label, times)| {
        let labels: Vec<_> = times.iter().map(|(value, _)| [(label, *value)]).collect();
        let taken = times.iter().map(|(_, times)| distribution(times));
        let labels = labels.iter().map(|labels| labels as &Labels<'_>);
        histogram(name, help, &labels.zip(taken).collect::<Vec<_>>())
    })
}

fn health(engine: &Engine) -> [MetricFamily; 3] {
    let metrics = engine.metrics();
    [
        counter(
            "engine_daemon_health_checks_total",
            "The total number of health checks",
            metrics.health_checks(),
        ),
        counter(
            "engine_daemon_health_checks_failed_total",
            "The total number of failed health checks",
            metrics.failed_health_checks(),
        ),
        histogram(
            "engine_daemon_health_check_start_duration_seconds",
            "The time until the command of a health check starts",
            &[(&[], distribution(&metrics.health_check_start()))],
        ),
    ]
}

fn distribution(times: &Histogram) -> Distribution {
    Distribution {
        buckets: BUCKETS.into_iter().zip(times.buckets).collect(),
        count: times.count,
        sum: times.sum,
    }
}

async fn networks(engine: &Engine) -> MetricFamily {
    let mut drivers: BTreeMap<String, f64> = BTreeMap::new();
    let networks = engine.networks().list(&Default::default()).await;
    for network in networks.unwrap_or_default() {
        *drivers.entry(network.driver).or_default() += 1.0;
    }
    gauge_by(
        "skep_network_networks",
        "Networks of this host by driver",
        "driver",
        drivers
            .iter()
            .map(|(driver, count)| (driver.as_str(), *count)),
    )
}

fn process() -> Vec<MetricFamily> {
    let Some((threads, resident, descriptors)) = own_process() else {
        return Vec::new();
    };
    vec![
        gauge(
            "process_resident_memory_bytes",
            "Resident memory of the daemon",
            resident,
        ),
        gauge(
            "process_open_fds",
            "Open file descriptors of the daemon",
            descriptors,
        ),
        gauge("process_threads", "Threads of the daemon", threads),
    ]
}

/// Threads, resident bytes and open descriptors of this process.
fn own_process() -> Option<(f64, f64, f64)> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_whitespace().next()?.parse::<f64>().ok()
    };
    let descriptors = std::fs::read_dir("/proc/self/fd").ok()?.count();
    Some((
        field("Threads:")?,
        field("VmRSS:")? * 1024.0,
        descriptors as f64,
    ))
}

#[cfg(test)]
mod tests {
    use prometheus::TextEncoder;

    use super::*;

    #[test]
    fn a_histogram_reads_as_prometheus_writes_it() {
        let times = Histogram {
            buckets: [0, 0, 0, 0, 0, 0, 0, 2, 2, 2, 2],
            count: 3,
            sum: 61.5,
        };
        let labels: &Labels<'_> = &[("action", "start")];
        let family = histogram("x_seconds", "Help", &[(labels, distribution(&times))]);
        let text = TextEncoder::new().encode_to_string(&[family]).unwrap();
        let expect = [
            "# HELP x_seconds Help",
            "# TYPE x_seconds histogram",
            "x_seconds_bucket{action=\"start\",le=\"0.005\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.01\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.025\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.05\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.1\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.25\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"0.5\"} 0",
            "x_seconds_bucket{action=\"start\",le=\"1\"} 2",
            "x_seconds_bucket{action=\"start\",le=\"2.5\"} 2",
            "x_seconds_bucket{action=\"start\",le=\"5\"} 2",
            "x_seconds_bucket{action=\"start\",le=\"10\"} 2",
            "x_seconds_bucket{action=\"start\",le=\"+Inf\"} 3",
            "x_seconds_sum{action=\"start\"} 61.5",
            "x_seconds_count{action=\"start\"} 3",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expect);
    }
}
