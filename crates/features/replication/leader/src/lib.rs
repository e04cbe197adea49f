//! Replicated volumes: which nodes store each, and which one may write to it. It runs on the leader only.
//!
//! Such a volume is one of the store, with a [`ReplicaSet`] as a note. The scheduler places its task, and the replica
//! set follows.
//!
//! - `run`: writes the next replica set, which [`skep_lease::plan`] makes, when the store or a report changes.
//! - `failover`: decides on a standby's request for a failover.
//! - `conversions`: commits and completes conversions and promotions.
//! - `inventory`: what nodes know better after a restore of the swarm.
//! - `server`: sends the nodes their assignments, and receives their requests and reports.

mod api;
mod conversions;
mod failover;
mod inventory;
mod metrics;
mod problems;
mod risks;
mod run;
mod server;
mod service;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use skep_lease::VolumeRecord as _;
use skep_lease::group::FailoverRequest;
use skep_lease::messages::{Reports, VolumeAssignment};
use skep_lease::replica_set::{self, STATUS_NOTE};
use skep_lease::{ReplicaSet, status};
use skep_objects::records::notes;
use skep_objects::swarmkit::{Task, TaskState, Volume};
use skep_store::{Store, StoreObject as _};
use tokio::sync::{Notify, watch};

pub use self::api::{ReplicationFeature, volume_names, volume_nodes};
pub use self::service::ReplicationLeader;

/// What the leader knows of replicated volumes beside the store.
#[derive(Debug)]
struct ReplicatedVolumes {
    store: Store,
    /// As sent to the nodes, by id.
    assignments: watch::Sender<BTreeMap<String, VolumeAssignment>>,
    heard: Mutex<Heard>,
    /// Something was added to [`Heard::marked`].
    news: Notify,
}

#[derive(Debug, Default)]
struct Heard {
    /// By volume.
    reports: BTreeMap<String, Reports>,
    /// The ports that replicas are sent to, by node.
    addrs: BTreeMap<String, SocketAddr>,
    /// The volumes that have a problem, and since when.
    problems_since: BTreeMap<String, tokio::time::Instant>,
    /// The last request for a failover, by volume.
    failovers: BTreeMap<String, FailoverRequest>,
    /// The volumes that were set aside after a failover, by node.
    lost_writes: BTreeMap<String, Vec<String>>,
    /// Volumes to look at.
    marked: BTreeSet<String>,
}

/// The metrics of one volume.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ReplicaMetrics {
    pub volume: String,
    /// How many nodes store it within the maximum lag.
    pub copies: u32,
    /// The age of the newest replica, in milliseconds.
    pub age: Option<u64>,
    pub has_problem: bool,
}

impl ReplicatedVolumes {
    pub fn new(store: Store) -> Arc<Self> {
        let view = store.view();
        let assignments = view.volumes().filter_map(|volume| assignment_of(volume));
        let assignments = assignments.map(|assignment| (assignment.id.clone(), assignment));
        Arc::new(Self {
            assignments: watch::Sender::new(assignments.collect()),
            store,
            heard: Mutex::default(),
            news: Notify::new(),
        })
    }

    /// Sends a volume's stored state to the nodes, and forgets the reports of those that no longer have it.
    fn note_volume(&self, id: &str) {
        // The store is read under this lock, so that an older state never replaces a newer one.
        self.assignments.send_if_modified(|assignments| {
            let view = self.store.view();
            let mut heard = self.heard.lock();
            let Some(assignment) = view.volume(id).and_then(|volume| assignment_of(volume)) else {
                heard.reports.remove(id);
                heard.problems_since.remove(id);
                heard.failovers.remove(id);
                return assignments.remove(id).is_some();
            };
            if assignment.is_unreadable {
                tracing::error!(
                    volume.name = assignment.name,
                    "replication state of a volume cannot be decoded, it does not fail over"
                );
            } else {
                let reports = heard.reports.entry(id.to_owned()).or_default();
                reports.retain(|node, _| assignment.replica_set.member(node).is_some());
                heard.marked.insert(id.to_owned());
                let siblings = assignment.replica_set.siblings.iter().cloned();
                heard.marked.extend(siblings);
            }
            assignments.insert(id.to_owned(), assignment.clone()) != Some(assignment)
        });
    }

    fn reports(&self, volume: &str) -> Reports {
        let reports = self.heard.lock().reports.get(volume).cloned();
        reports.unwrap_or_default()
    }

    /// Adds the replication status to a volume that a client gets.
    pub fn describe(&self, volume: &mut Volume) {
        if let Err(error) = ReplicaSet::of(volume) {
            let status = serde_json::json!({"Problem": error.to_string()});
            notes::set(volume, STATUS_NOTE, Some(&status.to_string()));
        } else if let Some((replica_set, copies)) = read(volume) {
            let mut status = status::of(&replica_set, copies, &self.reports(&volume.id), now());
            if let Some(why) = failover::obstacle(&self.store.view(), volume.name(), &replica_set) {
                status["NoFailover"] = why.into();
            }
            let sync = replica_set::options_of(volume).map(|options| options.sync);
            status["Synchronous"] = sync
                .is_some_and(|sync| sync != skep_lease::SyncMode::Off)
                .into();
            if copies == 1 {
                status["NoFailover"] = "it has no replica: copies=1".into();
            }
            if let Some(why) = problems::describe(volume, &self.reports(&volume.id)) {
                status["Problem"] = why.into();
            }
            if let Some(why) = inventory::blocker(&self.store.view(), &volume.id) {
                status["Problem"] = why.into();
            }
            if volume.pending_delete {
                status["Problem"] = "it is being removed, and waits for these nodes".into();
            }
            notes::set(volume, STATUS_NOTE, Some(&status.to_string()));
        }
    }

    /// Warnings about a running task's volumes: the snapshot it began with after a failover, and problems of replicas.
    pub fn remarks(&self, task: &Task) -> Option<String> {
        if task.wanted_state() > TaskState::Complete {
            return None;
        }
        let (view, mut remarks) = (self.store.view(), Vec::new());
        for volume in task.volumes.iter().filter_map(|it| view.volume(&it.id)) {
            let name = volume.name();
            remarks.extend(
                ReplicaSet::of(volume)
                    .err()
                    .map(|it| format!("volume {name}: {it}")),
            );
            let Some((replica_set, _)) = read(volume) else {
                continue;
            };
            let failover = replica_set.failover.as_ref();
            if let Some(failover) = failover.filter(|it| it.task.as_ref() == Some(&task.id)) {
                let (time, from) = (status::time(failover.at), &failover.from);
                let is_sync = skep_lease::replica_set::options_of(volume)
                    .is_some_and(|it| it.sync != skep_lease::SyncMode::Off);
                let later = if is_sync { " or later" } else { "" };
                remarks.push(format!(
                    "volume {name} is as of {time}{later}: {from} was lost"
                ));
            }
            let problem = problems::describe(volume, &self.reports(&volume.id));
            let problem = inventory::blocker(&view, &volume.id).or(problem);
            remarks.extend(problem.map(|problem| format!("volume {name}: {problem}")));
        }
        (!remarks.is_empty()).then(|| remarks.join("; "))
    }

    /// The metrics of all volumes that have a primary.
    pub fn metrics(&self) -> Vec<ReplicaMetrics> {
        let view = self.store.view();
        let metrics = view.volumes().filter_map(|volume| {
            let (replica_set, _) = read(volume)?;
            let (primary, reports) = (replica_set.primary()?, self.reports(&volume.id));
            let others = replica_set.members.iter().filter(|it| it.node != primary);
            let snapshot_times =
                others.filter_map(|it| status::snapshot_time_of(&replica_set, &it.node, &reports));
            let up = replica_set.members.iter().filter(|it| !it.is_down);
            let good = up.filter(|it| {
                it.node == primary || status::is_fresh(&replica_set, &it.node, &reports)
            });
            Some(ReplicaMetrics {
                volume: volume.name().to_owned(),
                copies: u32::try_from(good.count()).unwrap_or(u32::MAX),
                age: snapshot_times
                    .max()
                    .map(|snapshot_time| now().saturating_sub(snapshot_time)),
                has_problem: problems::describe(volume, &reports).is_some(),
            })
        });
        metrics.collect()
    }
}

/// A volume's replication state and its number of replicas. None also if the state cannot be decoded: such a volume is
/// left as it is.
fn read(volume: &Volume) -> Option<(ReplicaSet, u8)> {
    Some((
        ReplicaSet::of(volume).ok()??,
        replica_set::options_of(volume)?.copies,
    ))
}

fn assignment_of(volume: &Volume) -> Option<VolumeAssignment> {
    let spec = volume.spec.as_ref()?;
    let state = ReplicaSet::of(volume).transpose()?;
    let mut options = spec.driver.as_ref()?.options.clone();
    if state.as_ref().is_ok_and(|state| state.is_sync_by_default) {
        options.insert("sync".to_owned(), true.to_string());
    }
    Some(VolumeAssignment {
        is_unreadable: state.is_err(),
        replica_set: state.unwrap_or_default(),
        id: volume.id.clone(),
        name: volume.name().to_owned(),
        labels: spec.annotations.as_ref()?.labels.clone(),
        options,
        is_removed: volume.pending_delete,
    })
}

/// Milliseconds since 1970.
fn now() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0))
}
