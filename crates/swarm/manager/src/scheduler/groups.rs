//! Places groups of tasks: those of one service and spec version.

use std::collections::BTreeSet;
use std::sync::Arc;

use prost::Message;
use skep_objects::swarmkit::placement_preference::Preference;
use skep_objects::swarmkit::{Service, Task, TaskSpec, TaskState};
use skep_objects::{Strategy, Text};
use skep_store::TxError;

use super::assign::{ASSIGNED, note_data};
use super::blocked_groups::Need;
use super::filter::{Refusals, Requirements};
use super::place::{Group, NodeAssignment, Placement};
use super::volumes::VolumeChoices;
use super::{GroupKey, Scheduler, blocked_groups, group_key, is_schedulable};
use crate::clock::Moment;
use crate::pass::Pass;
use crate::transitions::{self, Owner};

impl Scheduler {
    /// Assigns nodes to the tasks of a group, until a task gets none.
    fn place_group(
        &mut self,
        task: &Task,
        tasks: &[String],
        service: Option<&Service>,
        volumes: Option<Arc<VolumeChoices>>,
        now: Moment,
    ) -> (Vec<NodeAssignment>, Option<PlacementFailure>) {
        let requirements = Requirements {
            volumes,
            ..requirements(task)
        };
        let default = TaskSpec::default();
        let spec = task.spec.as_deref().unwrap_or(&default);
        let labels = service.and_then(|service| service.annotations());
        let strategy = Strategy::choose(
            &labels
                .map(|annotations| annotations.labels.clone())
                .unwrap_or_default(),
            Some(&self.swarm_labels),
        );
        let group = Group {
            service: self.cluster.service_index(&task.service_id),
            spec_version: group_key(task).1,
            demand: Arc::new(requirements.demand.clone()),
            requirements,
            preferences: preferences(spec),
            strategy,
        };
        let mut placement = Placement::new(
            &mut self.cluster,
            &group,
            &mut self.eligibility,
            tasks.len(),
            now.monotonic,
        );
        let mut placed = Vec::with_capacity(tasks.len());
        for task in tasks {
            match placement.place(task, &mut self.rng) {
                Some(choice) => placed.push(choice),
                None => {
                    let refused = PlacementFailure {
                        why: placement.refusals(),
                        needs: blocked_groups::needs(&group.requirements, group.service),
                    };
                    return (placed, Some(refused));
                }
            }
        }
        (placed, None)
    }

    /// The number of the group's tasks to place now. The transaction limits it.
    fn batch(&self, key: &GroupKey, pass: &mut Pass<'_>) -> usize {
        let waiting = self.waiting.get(key);
        let first = waiting.and_then(|tasks| pass.tx.task(&tasks.first()?.1));
        let Some(bytes) = first.map(|task| task.encoded_len()) else {
            return MAX_BATCH;
        };
        pass.room(waiting.map_or(0, BTreeSet::len).min(MAX_BATCH), bytes)
    }

    pub(super) fn plan_group(
        &mut self,
        key: &GroupKey,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let mut waiting = Vec::new();
        let mut gone = Vec::new();
        let all = self.waiting.get(key).into_iter().flatten();
        for (slot, id) in all.take(self.batch(key, pass)) {
            // The transaction may be newer than the last event.
            match pass.tx.task(id) {
                Some(task) if is_schedulable(task) && task.node_id.is_empty() => {
                    waiting.push(id.clone());
                }
                _ => gone.push((*slot, id.clone())),
            }
        }
        for task in &gone {
            self.no_longer_waits(key, task);
        }
        let mut waiting = self.place_by_data(key, waiting, pass)?;
        let Some(first) = waiting.first().and_then(|id| pass.tx.task(id)).cloned() else {
            return Ok(());
        };
        let service = pass.tx.service(&first.service_id).cloned();
        let volumes = self.volume_choices(key, &first, pass.tx);
        if volumes.is_some() {
            waiting.truncate(1);
        }
        let now = pass.now;
        let preferred = self.preferred_choices(volumes.as_deref(), &first, pass);
        let mut place =
            |volumes| self.place_group(&first, &waiting, service.as_deref(), volumes, now);
        let preferred = preferred.into_iter();
        let mut tries = preferred.map(|volumes| place(Some(Arc::new(volumes))));
        let best = tries.find(|(_, refused)| refused.is_none());
        drop(tries);
        let (placed, refused) = best.unwrap_or_else(|| place(volumes.clone()));
        for (id, (node, generic)) in waiting.iter().zip(&placed) {
            let Some(node) = self.cluster.node(*node).map(|state| &state.node) else {
                continue;
            };
            let node_id = Text::from(&node.id);
            let attachments = volumes.as_ref().and_then(|volumes| volumes.on(node));
            let task = pass.tx.edit_task(id, |task| {
                if transitions::advance(task, Owner::Scheduler, TaskState::Assigned, ASSIGNED, now)
                {
                    task.node_id = node_id;
                    task.assigned_generic_resources.clone_from(generic);
                    task.volumes = attachments.unwrap_or_default();
                    volumes.iter().for_each(|volumes| volumes.adapt(task));
                }
            })?;
            self.note_volumes(&task, true);
            note_data(&task, pass)?;
            self.forget(key, &task);
        }
        if let Some(refused) = refused {
            self.explain_group(key, refused, volumes.as_deref(), pass)?;
        }
        Ok(())
    }

    /// Writes into the group's tasks why they wait. When all have the explanation, the group is
    /// blocked.
    fn explain_group(
        &mut self,
        key: &GroupKey,
        refused: PlacementFailure,
        volumes: Option<&VolumeChoices>,
        pass: &mut Pass<'_>,
    ) -> Result<(), TxError> {
        let now = pass.now;
        let text = &with_problem(refused.why.no_suitable_node(), volumes);
        let known = self
            .explanations
            .get(key)
            .is_some_and(|explanations| explanations == text);
        let waiting = self.waiting.get(key).into_iter().flatten();
        for (_, id) in waiting.filter(|_| !known) {
            if pass.is_full() {
                return Ok(());
            }
            if pass.tx.task(id).is_some() {
                pass.tx
                    .edit_task(id, |task| transitions::explain(task, text, now))?;
            }
        }
        self.explanations.insert(key.clone(), text.to_owned());
        self.blocked.insert(key.clone(), refused.needs);
        Ok(())
    }
}

/// The explanation with what is wrong with the task's volumes.
pub(super) fn with_problem(text: String, volumes: Option<&VolumeChoices>) -> String {
    match volumes {
        Some(volumes) => volumes.explain(text),
        None => text,
    }
}

/// Why a task gets no node, and which resources a node would need.
struct PlacementFailure {
    why: Refusals,
    needs: Vec<(Need, i64)>,
}

/// The most tasks of a group to place at once.
const MAX_BATCH: usize = 1000;

#[must_use]
pub fn requirements(task: &Task) -> Requirements {
    let default = TaskSpec::default();
    let ports = task.endpoint.iter().flat_map(|endpoint| &endpoint.ports);
    let drivers = task.networks.iter().filter_map(|attachment| {
        Some(
            attachment
                .network
                .as_ref()?
                .driver_state
                .as_ref()?
                .name
                .as_str(),
        )
    });
    Requirements::of(task.spec.as_deref().unwrap_or(&default), ports, drivers)
}

/// The scheduler recurses once for each preference. A spec with more is refused; in a stored spec the rest are ignored.
pub const MAX_PREFERENCES: usize = 64;

/// The spread preferences of a spec, outermost first.
#[must_use]
pub fn preferences(spec: &TaskSpec) -> Vec<String> {
    let preferences = spec
        .placement
        .iter()
        .flat_map(|placement| &placement.preferences);
    preferences
        .filter_map(|preference| match preference.preference.as_ref()? {
            Preference::Spread(spread) => Some(spread.spread_descriptor.clone()),
        })
        .take(MAX_PREFERENCES)
        .collect()
}
