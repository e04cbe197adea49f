//! The record of the node on which one slot has one volume or directory. It outlives the service.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::{Task, TaskState, node_status::State};
use skep_objects::task_state::FailedStep;
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record};

use super::names::{Read, hostname, prefix, recorded_host};
use crate::rejections::has_never_started;
use crate::transitions::is_live;
use crate::volumes::replicated::state;

/// After so many failed starts in a row, a slot leaves the node of a preferred mount.
const MAX_FAILED_STARTS: usize = 3;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Claim {
    pub source: String,
    /// Its name, because a new deployment has another id.
    pub service: String,
    pub slot: u64,
    pub node: String,
    /// For when the node is removed.
    pub hostname: String,
    /// When the data came to the node, was chosen there, or last changed before it vanished. In seconds since 1970.
    pub since: i64,
    /// The nodes with data that the slot has started without, with their host names.
    pub left_on: BTreeMap<String, String>,
    /// No data was known when the slot first started. A node that reports later may have it.
    pub began_empty: bool,
    /// When a restore of the swarm removed the node, which may join again under another id.
    pub restored: Option<i64>,
    pub tentative: Option<Tentative>,
    /// The source has been the slot's data, and stays that if the service gets more replicas.
    pub is_data: bool,
    /// When the node was found to lack the volume, although no operator had removed it.
    pub vanished: Option<i64>,
    /// When the managers returned to an earlier state, unless a task has been placed since.
    pub doubted: Option<i64>,
    /// A node that was then found to have a copy from after `since`. The slot waits until an operator chooses.
    pub rival: Option<String>,
    /// The nodes that could not be asked for one, because they were down or ran dockerd.
    pub unasked: BTreeSet<String>,
    /// The node on which the slot had lost the data before it was found on this one.
    pub lost_on: Option<String>,
    /// Counted only for a preferred mount.
    pub failed_starts: FailedStarts,
    /// The data that the slot no longer mounted when it began empty with this source.
    pub replaces: BTreeSet<String>,
    /// The nodes on which a move that was not committed may have left a copy under the volume's name.
    pub abandoned_copies: BTreeSet<String>,
    /// A dockerd has placed the slot, so it may have left older copies on other nodes.
    pub is_inherited: bool,
    /// The node reported writes to host paths when it got its last task. For when the node is removed.
    pub is_watched: bool,
}

/// The slot's latest tasks on the claim's node, if they have all failed to start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedStarts {
    /// Failures of another spec do not count.
    pub spec_version: u64,
    pub tasks: BTreeSet<String>,
}

/// Lets the slot try another node if its first task on this one cannot start.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tentative {
    pub task: String,
    /// Set because the task may be deleted before the next one is placed.
    pub has_failed: bool,
    /// The claim that holds in that case.
    pub previous: Option<Box<Claim>>,
    /// This node, and those on which earlier tasks could not start. Their volumes have only the image's files.
    pub tried: BTreeSet<String>,
    /// The slot has left the previous node after failed starts. It stays here only if this task gets going.
    pub is_after_failures: bool,
}

impl Tentative {
    /// Whether the task has turned out not to run on the node.
    fn is_void(&self, view: &View) -> bool {
        let is_given_up =
            |task: &Task| !is_live(task) && task.observed_state() < TaskState::Running;
        self.has_failed
            || view.task(&self.task).is_some_and(|task| {
                has_never_run(task) || self.is_after_failures && is_given_up(task)
            })
    }
}

impl Record for Claim {
    const KIND: &str = "skep.data-claim";
    type Encoding = Json;
}

impl NamedRecord for Claim {
    fn name(&self) -> String {
        name(&self.source, &self.service, self.slot)
    }
}

impl Claim {
    pub fn stored(view: &View, source: &str, service: &str, slot: u64) -> Read<Option<Self>> {
        Self::get(view, &name(source, service, slot))
    }

    /// The stored claims of all slots on a source.
    pub fn on(view: &View, source: &str) -> Read<Vec<Self>> {
        Self::with_id_prefix(view, &prefix("data-claim", source))
    }

    /// The claims that wait for a volume to return to a node.
    pub fn vanished_from(view: &View, volume: &str, node: &str) -> Read<Vec<Self>> {
        let mut claims = Self::on(view, volume)?;
        claims.retain(|claim| claim.node == node && claim.vanished.is_some());
        Ok(claims)
    }

    /// This claim, or the previous one if no task has run on the node.
    #[must_use]
    pub fn effective(self, view: &View) -> Option<Self> {
        match self.tentative {
            Some(tentative) if tentative.is_void(view) => tentative.previous.map(|claim| *claim),
            _ => Some(self),
        }
    }

    /// Whether the data has vanished, or its node is down or was removed.
    #[must_use]
    pub fn is_missing(&self, view: &View) -> bool {
        let node = view.node(&self.node);
        self.vanished.is_some() || node.is_none_or(|node| state(node) == State::Down)
    }

    /// What messages call its node.
    #[must_use]
    pub fn host(&self, view: &View) -> String {
        recorded_host(view, &self.node, &self.hostname)
    }

    /// What messages call the nodes of `left_on`.
    #[must_use]
    pub fn hosts_left(&self, view: &View) -> Vec<String> {
        let left = self.left_on.iter();
        left.map(|(node, host)| recorded_host(view, node, host))
            .collect()
    }

    /// Notes that an operator has chosen what this node has.
    pub fn accept(&mut self, now: i64) {
        self.since = now;
        self.left_on.clear();
        self.replaces.clear();
        self.began_empty = false;
        self.is_data = false;
        self.is_inherited = false;
        self.vanished = None;
        self.doubted = None;
        self.rival = None;
        self.unasked.clear();
        self.tentative = None;
        self.failed_starts = FailedStarts::default();
    }

    /// Notes that the managers have returned to an earlier state, in which the data may have been elsewhere.
    pub(super) fn doubt(&mut self, now: i64) {
        self.doubted = Some(now);
        self.abandoned_copies.clear();
    }

    /// Whether tasks with this one's spec have failed to start on the node too often.
    #[must_use]
    pub fn has_failed_too_often(&self, task: &Task) -> bool {
        self.failed_starts.spec_version == spec_version(task)
            && self.failed_starts.tasks.len() >= MAX_FAILED_STARTS
    }

    pub(super) fn note_failed_start(&mut self, task: &Task) {
        if self.failed_starts.spec_version != spec_version(task) {
            self.failed_starts.spec_version = spec_version(task);
            self.failed_starts.tasks.clear();
        }
        if self.failed_starts.tasks.len() < MAX_FAILED_STARTS {
            self.failed_starts.tasks.insert(task.id.clone());
        }
    }

    /// The same claim on another node.
    #[must_use]
    pub fn at(mut self, view: &View, node: &str, now: i64) -> Self {
        self.left_on.remove(node);
        self.abandoned_copies.remove(node);
        self.unasked.remove(node);
        Self {
            node: node.to_owned(),
            hostname: hostname(view, node).to_owned(),
            since: now,
            restored: None,
            tentative: None,
            vanished: None,
            doubted: None,
            rival: None,
            lost_on: None,
            failed_starts: FailedStarts::default(),
            ..self
        }
    }
}

fn spec_version(task: &Task) -> u64 {
    task.spec_version.map_or(0, |version| version.index)
}

fn name(source: &str, service: &str, slot: u64) -> String {
    let service = service.to_lowercase();
    format!("{}{service}/{slot}", prefix("data-claim", source))
}

/// Whether the task has ended or was given up before its program could write anything.
#[must_use]
pub fn has_never_run(task: &Task) -> bool {
    has_never_started(task)
        || task.failed_step() == Some(FailedStep::Start)
        || !is_live(task) && task.observed_state() < TaskState::Ready
}
