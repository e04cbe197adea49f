//! Makes Prometheus's metric families out of values that are counted elsewhere.

pub use prometheus::proto::MetricFamily;
use prometheus::proto::{Bucket, Counter, Gauge, Histogram, LabelPair, Metric, MetricType};

/// The labels of a value: names and values.
pub type Labels<'a> = [(&'a str, &'a str)];

/// The distribution of the durations of operations.
#[derive(Debug, Clone, PartialEq)]
pub struct Distribution {
    /// Upper bounds, each with the number of operations that took no longer.
    pub buckets: Vec<(f64, u64)>,
    /// The total number of operations.
    pub count: u64,
    pub sum: f64,
}

fn family(name: &str, help: &str, kind: MetricType, metrics: Vec<Metric>) -> MetricFamily {
    let mut family = MetricFamily::default();
    family.set_name(name.to_owned());
    family.set_help(help.to_owned());
    family.set_field_type(kind);
    family.set_metric(metrics);
    family
}

fn metric(labels: &Labels<'_>) -> Metric {
    let pair = |(name, value): &(&str, &str)| {
        let mut pair = LabelPair::default();
        pair.set_name((*name).to_owned());
        pair.set_value((*value).to_owned());
        pair
    };
    Metric::from_label(labels.iter().map(pair).collect())
}

fn gauge_metric(labels: &Labels<'_>, value: f64) -> Metric {
    let mut gauge = Gauge::default();
    gauge.set_value(value);
    let mut metric = metric(labels);
    metric.set_gauge(gauge);
    metric
}

/// A value that goes up and down.
pub fn gauge(name: &str, help: &str, value: f64) -> MetricFamily {
    let metric = gauge_metric(&[], value);
    family(name, help, MetricType::GAUGE, vec![metric])
}

/// The same with a value for each text of one label.
pub fn gauge_by<'a>(
    name: &str,
    help: &str,
    label: &str,
    values: impl IntoIterator<Item = (&'a str, f64)>,
) -> MetricFamily {
    let values = values.into_iter();
    let metrics = values.map(|(text, value)| gauge_metric(&[(label, text)], value));
    family(name, help, MetricType::GAUGE, metrics.collect())
}

/// An info metric, whose labels carry the data. It has no sample if `labels` is `None`.
pub fn info(name: &str, help: &str, labels: Option<&Labels<'_>>) -> MetricFamily {
    let metric = labels.map(|labels| gauge_metric(labels, 1.0));
    family(name, help, MetricType::GAUGE, metric.into_iter().collect())
}

/// A value that only goes up.
#[allow(clippy::cast_precision_loss)] // Prometheus counts in floats.
pub fn counter(name: &str, help: &str, value: u64) -> MetricFamily {
    let mut counter = Counter::default();
    counter.set_value(value as f64);
    let mut metric = metric(&[]);
    metric.set_counter(counter);
    family(name, help, MetricType::COUNTER, vec![metric])
}

/// A distribution for each combination of labels.
pub fn histogram(name: &str, help: &str, values: &[(&Labels<'_>, Distribution)]) -> MetricFamily {
    let bucket = |(bound, count): &(f64, u64)| {
        let mut bucket = Bucket::default();
        bucket.set_upper_bound(*bound);
        bucket.set_cumulative_count(*count);
        bucket
    };
    let metrics = values.iter().map(|(labels, taken)| {
        let mut histogram = Histogram::default();
        histogram.set_bucket(taken.buckets.iter().map(bucket).collect());
        histogram.set_sample_count(taken.count);
        histogram.set_sample_sum(taken.sum);
        let mut metric = metric(labels);
        metric.set_histogram(histogram);
        metric
    });
    family(name, help, MetricType::HISTOGRAM, metrics.collect())
}
