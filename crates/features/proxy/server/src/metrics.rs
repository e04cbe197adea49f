//! Request counters of services and tasks, for Prometheus, graphs and canaries.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper limits of the histogram's buckets, in milliseconds.
const BUCKETS_MS: [u64; 11] = [5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    /// By status class.
    responses: [AtomicU64; 5],
    /// Those within each limit, but not the one before.
    durations: [AtomicU64; BUCKETS_MS.len()],
    duration_us: AtomicU64,
    /// Until the head of the response. Unlike the duration, it does not grow with downloads and event streams.
    wait_us: AtomicU64,
    sent_bytes: AtomicU64,
    open: AtomicU64,
}

/// The requests that were sent to one task. A retry counts again.
#[derive(Debug, Default)]
pub(crate) struct TaskCounters {
    attempts: AtomicU64,
    successes: AtomicU64,
    errors: AtomicU64,
}

/// One request to a task. It counts as an error unless it is told otherwise, also if the client stops waiting.
#[derive(Debug)]
pub(crate) struct Attempt<'a> {
    counters: &'a TaskCounters,
    pub has_succeeded: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TaskTraffic {
    pub requests: u64,
    /// Responses with 5xx, and requests without a response.
    pub errors: u64,
    /// Requests that wait for the head of their response. `requests` does not have them yet.
    pub waiting: u64,
}

/// A service's counters since the process started.
#[derive(Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Traffic {
    pub requests: u64,
    pub client_errors: u64,
    pub server_errors: u64,
    pub sent_bytes: u64,
    /// The sum of the times until the heads of the responses.
    pub wait_microseconds: u64,
    #[serde(rename = "ServiceIDs")]
    pub service_ids: Vec<String>,
    /// Of the tasks in rotation, since each was added.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tasks: BTreeMap<SocketAddr, TaskTraffic>,
}

impl TaskCounters {
    pub fn attempt(&self) -> Attempt<'_> {
        self.attempts.fetch_add(1, Ordering::Relaxed);
        Attempt {
            counters: self,
            has_succeeded: false,
        }
    }

    pub fn traffic(&self) -> TaskTraffic {
        let errors = self.errors.load(Ordering::Relaxed);
        let requests = errors + self.successes.load(Ordering::Relaxed);
        let waiting = self
            .attempts
            .load(Ordering::Relaxed)
            .saturating_sub(requests);
        TaskTraffic {
            requests,
            errors,
            waiting,
        }
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let counter = if self.has_succeeded {
            &self.counters.successes
        } else {
            &self.counters.errors
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}

impl Metrics {
    pub fn traffic(&self) -> Traffic {
        let by_class = self
            .responses
            .each_ref()
            .map(|it| it.load(Ordering::Relaxed));
        Traffic {
            requests: by_class.iter().sum(),
            client_errors: by_class[3],
            server_errors: by_class[4],
            sent_bytes: self.sent_bytes.load(Ordering::Relaxed),
            wait_microseconds: self.wait_us.load(Ordering::Relaxed),
            ..Traffic::default()
        }
    }

    pub fn add_wait(&self, wait: Duration) {
        let micros = u64::try_from(wait.as_micros()).unwrap_or(u64::MAX);
        self.wait_us.fetch_add(micros, Ordering::Relaxed);
    }

    pub fn begin(&self) {
        self.open.fetch_add(1, Ordering::Relaxed);
    }

    pub fn end(&self, status: u16, duration: Duration, sent_bytes: u64) {
        self.open.fetch_sub(1, Ordering::Relaxed);
        let class = usize::from(status / 100).clamp(1, self.responses.len());
        self.responses[class - 1].fetch_add(1, Ordering::Relaxed);
        let within = |limit: &u64| duration <= Duration::from_millis(*limit);
        if let Some(bucket) = BUCKETS_MS.iter().position(within) {
            self.durations[bucket].fetch_add(1, Ordering::Relaxed);
        }
        let micros = u64::try_from(duration.as_micros()).unwrap_or(u64::MAX);
        self.duration_us.fetch_add(micros, Ordering::Relaxed);
        self.sent_bytes.fetch_add(sent_bytes, Ordering::Relaxed);
    }
}

/// The metrics of all services, in Prometheus' text format.
pub(crate) fn write<'a>(services: impl Iterator<Item = (&'a str, &'a Metrics)> + Clone) -> String {
    let mut text = String::new();
    let mut family =
        |name: &str, kind: &str, help: &str, lines: &dyn Fn(&str, &Metrics) -> String| {
            let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
            for (service, metrics) in services.clone() {
                text.push_str(&lines(&escape(service), metrics));
            }
        };
    let value = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    family(
        "skep_front_requests_total",
        "counter",
        "Requests by status class.",
        &|service, metrics| {
            let line = |(class, count): (usize, &AtomicU64)| {
                let (code, count) = (class + 1, value(count));
                format!(
                    "skep_front_requests_total{{service=\"{service}\",code=\"{code}xx\"}} {count}\n"
                )
            };
            metrics.responses.iter().enumerate().map(line).collect()
        },
    );
    family(
        "skep_front_open_requests",
        "gauge",
        "Requests in flight.",
        &|service, metrics| {
            let open = value(&metrics.open);
            format!("skep_front_open_requests{{service=\"{service}\"}} {open}\n")
        },
    );
    family(
        "skep_front_sent_bytes_total",
        "counter",
        "Bytes sent in response bodies.",
        &|service, metrics| {
            let sent = value(&metrics.sent_bytes);
            format!("skep_front_sent_bytes_total{{service=\"{service}\"}} {sent}\n")
        },
    );
    family(
        "skep_front_request_seconds",
        "histogram",
        "Time from the request header to the end of the response.",
        &histogram,
    );
    text
}

#[allow(clippy::cast_precision_loss)] // sums of microseconds, for display
fn histogram(service: &str, metrics: &Metrics) -> String {
    const NAME: &str = "skep_front_request_seconds";
    let mut text = String::new();
    let mut sum = 0;
    for (limit, count) in BUCKETS_MS.iter().zip(&metrics.durations) {
        sum += count.load(Ordering::Relaxed);
        let limit = *limit as f64 / 1_000.0;
        let _ = writeln!(
            text,
            "{NAME}_bucket{{service=\"{service}\",le=\"{limit}\"}} {sum}"
        );
    }
    let responses = metrics.responses.iter();
    let all: u64 = responses.map(|count| count.load(Ordering::Relaxed)).sum();
    let seconds = metrics.duration_us.load(Ordering::Relaxed) as f64 / 1e6;
    let _ = writeln!(
        text,
        "{NAME}_bucket{{service=\"{service}\",le=\"+Inf\"}} {all}"
    );
    let _ = writeln!(text, "{NAME}_sum{{service=\"{service}\"}} {seconds}");
    let _ = writeln!(text, "{NAME}_count{{service=\"{service}\"}} {all}");
    text
}

fn escape(label: &str) -> String {
    label
        .replace('\\', r"\\")
        .replace('"', "\\\"")
        .replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_counted_up_to_each_limit() {
        let metrics = Metrics::default();
        for (status, millis) in [(200, 3), (204, 7), (502, 20_000)] {
            metrics.begin();
            metrics.end(status, Duration::from_millis(millis), 10);
        }
        let text = write([("a\"b", &metrics)].into_iter());
        for line in [
            r#"skep_front_requests_total{service="a\"b",code="2xx"} 2"#,
            r#"skep_front_requests_total{service="a\"b",code="5xx"} 1"#,
            r#"skep_front_open_requests{service="a\"b"} 0"#,
            r#"skep_front_sent_bytes_total{service="a\"b"} 30"#,
            r#"skep_front_request_seconds_bucket{service="a\"b",le="0.005"} 1"#,
            r#"skep_front_request_seconds_bucket{service="a\"b",le="10"} 2"#,
            r#"skep_front_request_seconds_bucket{service="a\"b",le="+Inf"} 3"#,
            r#"skep_front_request_seconds_sum{service="a\"b"} 20.01"#,
        ] {
            assert!(text.lines().any(|has| has == line), "{line}\n{text}");
        }
    }
}
