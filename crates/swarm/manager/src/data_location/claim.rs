//! The record of the node on which one slot has one volume or directory. It outlives the service.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::{Task, TaskState};
use skep_objects::task_state::FailedStep;
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record};

use super::names::{Read, hostname, prefix};
use crate::rejections::has_never_started;
use crate::transitions::is_live;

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
    /// When the data came to the node, in seconds since 1970.
    pub since: i64,
    /// The nodes with data that the slot has started without, with their host names.
    pub left_on: BTreeMap<String, String>,
    /// No data was known when the slot first started. A node that reports later may have it.
    pub began_empty: bool,
    /// When a restore of the swarm removed the node, which may join again under another id.
    pub restored: Option<i64>,
    pub tentative: Option<Tentative>,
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

    /// This claim, or the previous one if no task has run on the node.
    #[must_use]
    pub fn effective(self, view: &View) -> Option<Self> {
        let has_failed = |it: &Tentative| {
            it.has_failed || view.task(&it.task).is_some_and(|it| has_never_run(it))
        };
        match self.tentative.as_ref().is_some_and(has_failed) {
            true => self.tentative?.previous.map(|it| *it),
            false => Some(self),
        }
    }

    /// Notes that an operator has chosen this node's data.
    pub fn accept(&mut self) {
        self.left_on.clear();
        (self.began_empty, self.tentative) = (false, None);
    }

    /// The same claim on another node.
    #[must_use]
    pub fn at(mut self, view: &View, node: &str, now: i64) -> Self {
        self.left_on.remove(node);
        Self {
            node: node.to_owned(),
            hostname: hostname(view, node).to_owned(),
            since: now,
            restored: None,
            tentative: None,
            ..self
        }
    }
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
