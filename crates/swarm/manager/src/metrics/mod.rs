//! The metrics of a manager. Where dockerd has the same metric, the name is dockerd's.
//! docs/manual/monitoring.md lists all.

mod counters;
mod family;
mod quorum;
mod swarm;

use skep_store::View;

pub use counters::Counters;
pub use family::{Distribution, Labels, MetricFamily, counter, gauge, gauge_by, histogram, info};
pub use quorum::Raft;

pub fn families(view: &View, raft: &Raft, counters: &Counters) -> Vec<MetricFamily> {
    let mut all = swarm::families(view);
    all.extend(raft.families());
    all.extend(counters.families());
    all
}
