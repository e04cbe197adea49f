//! The record of one attempt to move data to another node.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use skep_objects::swarmkit::{Task, node_status::State};
use skep_objects::volume_moves::{Phase, Progress};
use skep_store::View;
use skep_store::records::{Json, NamedRecord, Record};

use super::names::{Read, describe, hostname, is_group, is_path};
use super::slot::DataSlot;
use crate::volumes::replicated::state;

/// After so many failures a move is reported as failed, and a requested one is given up.
const MAX_ATTEMPTS: u32 = 3;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DataMove {
    pub id: String,
    pub from: String,
    /// Empty if no node can take the data.
    pub to: String,
    /// All volumes and directories of the slots.
    pub sources: BTreeSet<String>,
    /// Those of them that stay: host paths, and preferred volumes that other slots have too.
    pub uncopied: BTreeSet<String>,
    /// Service ids and slot numbers.
    pub slots: BTreeSet<(String, u64)>,
    /// By `service move`, and not by a drain or a constraint.
    pub is_requested: bool,
    /// Only the tasks move, and use what the target has.
    pub skips_copy: bool,
    /// A drain could not move the data, and has ended without it. The tasks wait for the copy or for the node.
    pub stops_tasks: bool,
    pub phase: Phase,
    pub progress: Progress,
    /// The last change of the phase or report of the source, in seconds since 1970.
    pub changed: i64,
    /// A service that is not moved, and whose task still uses the data.
    pub waits_for: Option<String>,
    /// Including those of earlier attempts.
    pub failures: u32,
    pub last_failure: String,
}

impl Record for DataMove {
    const KIND: &str = "skep.data-move";
    type Encoding = Json;
}

impl NamedRecord for DataMove {
    fn name(&self) -> String {
        prefix(&self.from) + &self.id
    }
}

impl DataMove {
    pub fn leaving(view: &View, node: &str) -> Read<Vec<Self>> {
        Self::with_id_prefix(view, &prefix(node))
    }

    pub fn by_id(view: &View, from: &str, id: &str) -> Read<Option<Self>> {
        Self::get(view, &(prefix(from) + id))
    }

    /// The uncommitted move that takes a slot's data off this node.
    pub fn of(view: &View, slot: &DataSlot, node: &str) -> Read<Option<Self>> {
        let mut all = Self::leaving(view, node)?.into_iter();
        Ok(all.find(|it| it.phase != Phase::Committed && it.includes(slot)))
    }

    /// Whether the task may run on its node despite a drain or a constraint, because its data has not left yet.
    #[must_use]
    pub fn keeps(view: &View, task: &Task) -> bool {
        let node = task.node_id.as_str();
        let is_kept = |slot| match Self::of(view, &slot, node) {
            Ok(moving) => moving.is_some_and(|moving| !moving.stops_tasks),
            Err(_) => true,
        };
        Self::has_id_prefix(view, &prefix(node), 1)
            && view
                .node(node)
                .is_some_and(|node| state(node) != State::Down)
            && DataSlot::of_task(view, task).is_some_and(is_kept)
    }

    /// Those of its slots that still exist and have local data.
    #[must_use]
    pub fn current_slots(&self, view: &View) -> Vec<DataSlot> {
        let slots = self.slots.iter();
        slots
            .filter_map(|(id, number)| DataSlot::of_service(view, view.service(id)?, *number))
            .collect()
    }

    fn includes(&self, slot: &DataSlot) -> bool {
        let groups = self.sources.iter().filter(|source| is_group(source));
        self.slots.contains(&(slot.service.id.clone(), slot.number))
            || self
                .volumes()
                .chain(groups)
                .any(|it| slot.use_of(it).is_some())
    }

    /// Those that are copied.
    pub fn volumes(&self) -> impl Iterator<Item = &String> {
        let sources = self.sources.difference(&self.uncopied);
        sources.filter(|source| !is_path(source))
    }

    /// Whether no task may start with the data.
    #[must_use]
    pub fn blocks_tasks(&self) -> bool {
        matches!(self.phase, Phase::Stopping | Phase::Finishing)
    }

    /// Whether it needs an operator.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.phase != Phase::Committed && (self.to.is_empty() || self.failures >= MAX_ATTEMPTS)
    }

    /// `volume a, volume b`. What is not copied is named only if there is nothing else.
    #[must_use]
    pub fn subject(&self) -> String {
        let mut named = Vec::from_iter(self.volumes());
        if named.is_empty() {
            named.extend(&self.sources);
        }
        Vec::from_iter(named.into_iter().map(|source| describe(source))).join(", ")
    }

    /// What `service ps` shows.
    #[must_use]
    pub fn status(&self, view: &View) -> String {
        let (from, to) = (hostname(view, &self.from), hostname(view, &self.to));
        let (data, failure) = (self.subject(), &self.last_failure);
        let step = match (self.phase, &self.progress, &self.waits_for) {
            _ if to.is_empty() => return format!("cannot move {data} off {from}: {failure}"),
            (Phase::Failed, ..) => return format!("moving {data} to {to} failed: {failure}"),
            (Phase::Committed, ..) => format!("setting the copy on {from} aside"),
            (Phase::Finishing, ..) => "last changes".to_owned(),
            (Phase::Stopping, ..) => "stopping tasks".to_owned(),
            (_, _, Some(service)) => format!("waiting for {service} to end"),
            (
                _,
                Progress::Copying {
                    sent_bytes,
                    total_bytes,
                },
                _,
            ) => {
                let percent = sent_bytes.saturating_mul(100) / total_bytes.max(&1);
                format!(
                    "{}% of {} MB",
                    percent.min(99),
                    total_bytes.div_ceil(1_000_000)
                )
            }
            _ => "preparing".to_owned(),
        };
        // `service ps` truncates it.
        format!("moving to {to}: {step} ({data})")
    }
}

fn prefix(node: &str) -> String {
    format!("data-move/{node}/")
}
