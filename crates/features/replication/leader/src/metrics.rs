//! Metrics of replicated volumes. Only the leader has them.

use skep_manager::metrics::{MetricFamily, gauge_by};

use crate::ReplicaMetrics;

#[allow(clippy::cast_precision_loss)] // Prometheus counts in floats.
pub(crate) fn families(all: &[ReplicaMetrics]) -> [MetricFamily; 3] {
    let by_volume = |name: &str, help: &str, value: fn(&ReplicaMetrics) -> Option<f64>| {
        let values = all
            .iter()
            .filter_map(|it| Some((it.volume.as_str(), value(it)?)));
        gauge_by(name, help, "volume", values)
    };
    [
        by_volume(
            "skep_volume_copies",
            "Nodes that store a volume within the maximum lag",
            |it| Some(f64::from(it.copies)),
        ),
        by_volume(
            "skep_volume_copy_age_seconds",
            "The age of a volume's newest replica",
            |it| Some(it.age? as f64 / 1000.0),
        ),
        by_volume(
            "skep_volume_copies_problem",
            "Whether a replica of a volume is missing, behind or failed",
            |it| Some(f64::from(u8::from(it.has_problem))),
        ),
    ]
}
