//! Scales replicated services by the load of their tasks, if labels ask for it ([`Autoscale`]). It
//! changes the replicas in the service's spec, as a user would. It also changes them in the
//! previous spec, so that a rollback does not change the scale.
//!
//! - More tasks start as soon as the load needs them, and then no more until those are at work.
//! - Tasks stop when fewer tasks could have carried the load of a whole cooldown.
//! - The scale stays the same while most tasks have no recent load report.
//! - The limits in the labels always apply.

mod scaling_history;
mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use skep_objects::autoscale::Autoscale;
use skep_objects::swarmkit::service_spec::Mode as ModeSpec;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_objects::swarmkit::{Service, ServiceSpec, Task, UpdateStatus};
use skep_store::{Event, Object, TxError, View};

use self::scaling_history::ScalingHistory;
use self::target::replicas_for_load;
use super::slot;
use crate::clock::Moment;
use crate::pass::{Pass, Stage};
use crate::usage::UsageBook;

/// Time between two checks of a service's load.
pub const CHECK_PERIOD: Duration = Duration::from_secs(5);
/// How long new tasks get to take over their share of the load, before the service gets more.
const SETTLING_TIME: Duration = Duration::from_secs(15);
/// Deviation from the target load, in per cent, that does not change the scale.
const TOLERANCE_PERCENT: u128 = 10;

/// The autoscaler's stage.
#[derive(Debug)]
pub struct Autoscaler {
    usage: UsageBook,
    /// Services with autoscaling labels.
    histories: BTreeMap<String, ScalingHistory>,
    /// Services whose labels changed, and whose tasks may still have the old ones.
    outdated_labels: BTreeSet<String>,
}

impl Autoscaler {
    /// Creates an autoscaler that reads the load from `usage`.
    #[must_use]
    pub fn new(usage: UsageBook) -> Self {
        Self {
            usage,
            histories: BTreeMap::new(),
            outdated_labels: BTreeSet::new(),
        }
    }

    fn take(&mut self, service: &Service) {
        if limits_of(service).is_some() {
            // After a user's change the next check comes at once, since the limits always apply.
            self.histories.entry(service.id.clone()).or_default().next = Duration::ZERO;
        } else if self.histories.remove(&service.id).is_none() {
            return;
        }
        self.outdated_labels.insert(service.id.clone());
    }

    fn update_outdated_labels(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        while let Some(id) = self.outdated_labels.pop_first() {
            if let Some(service) = pass.tx.service(&id).cloned()
                && !update_task_labels(&service, pass)?
            {
                self.outdated_labels.insert(id);
                break;
            }
        }
        Ok(())
    }

    /// The new number of replicas, if it has to change.
    fn decide(&mut self, service: &Service, view: &View, now: Moment) -> Option<u64> {
        let scale = limits_of(service)?;
        let history = self.histories.entry(service.id.clone()).or_default();
        history.next = now.monotonic + CHECK_PERIOD;
        let replicas = replicas(service)?;
        let bounded = replicas.clamp(scale.min, scale.max);
        if bounded != replicas {
            return Some(bounded);
        }
        if is_updating(service) {
            history.forget_lower();
            return None;
        }
        let Some(wanted) = replicas_for_load(&self.usage, &scale, service, view, now) else {
            history.forget_lower();
            return None;
        };
        let wanted = wanted.clamp(scale.min, scale.max);
        if wanted >= replicas {
            history.forget_lower();
            let is_settled = history
                .changed
                .is_none_or(|at| at + SETTLING_TIME <= now.monotonic);
            return (wanted > replicas && is_settled).then_some(wanted);
        }
        history.peak_in(scale.cooldown, wanted, now.monotonic)
    }
}

fn is_asked_for(spec: &ServiceSpec) -> bool {
    let annotations = spec.annotations.as_ref();
    annotations.is_some_and(|annotations| Autoscale::is_asked_for(&annotations.labels))
}

/// The service's autoscaling labels. None if the service is not replicated or the labels are
/// invalid.
fn limits_of(service: &Service) -> Option<Autoscale> {
    let annotations = service.annotations()?;
    replicas(service)?;
    Autoscale::read(&annotations.labels).ok().flatten()
}

fn replicas(service: &Service) -> Option<u64> {
    match service.spec.as_ref()?.mode.as_ref()? {
        ModeSpec::Replicated(mode) => Some(mode.replicas),
        _ => None,
    }
}

fn is_updating(service: &Service) -> bool {
    let state = service.update_status.as_ref().map(UpdateStatus::state);
    matches!(
        state,
        Some(UpdateState::Updating | UpdateState::RollbackStarted)
    )
}

/// Copies the autoscaling labels to the service's tasks, from which agents read whether to report
/// the load. A change of these labels does not replace tasks. Returns false if some tasks remain.
fn update_task_labels(service: &Service, pass: &mut Pass<'_>) -> Result<bool, TxError> {
    let spec = service.spec.as_ref();
    let Some(annotations) = spec.and_then(|spec| spec.annotations.as_ref()) else {
        return Ok(true);
    };
    let is_metered = Autoscale::is_asked_for(&annotations.labels);
    let tasks = pass.tx.tasks_by_service(&service.id);
    let outdated_labels: Vec<String> = tasks
        .filter(|task| slot::is_live(task) && thinks_metered(task) != is_metered)
        .map(|task| task.id.clone())
        .collect();
    for id in outdated_labels {
        if pass.is_full() {
            return Ok(false);
        }
        pass.tx.edit_task(&id, |task| {
            task.service_annotations = Some(annotations.clone().into());
        })?;
    }
    Ok(true)
}

fn thinks_metered(task: &Task) -> bool {
    let service = task.service_annotations.as_ref();
    service.is_some_and(|known| Autoscale::is_asked_for(&known.labels))
}

fn set_replicas(spec: Option<&mut ServiceSpec>, wanted: u64) {
    if let Some(ModeSpec::Replicated(mode)) = spec.and_then(|spec| spec.mode.as_mut()) {
        mode.replicas = wanted;
    }
}

impl Stage for Autoscaler {
    fn name(&self) -> &'static str {
        "autoscaler"
    }

    fn load(&mut self, view: &View, _now: Moment) {
        self.histories.clear();
        self.outdated_labels.clear();
        for service in view.services() {
            self.take(service);
        }
        // The labels may have been removed under an earlier leader that had no time to update the
        // tasks.
        let metered = view.tasks().filter(|task| thinks_metered(task));
        self.outdated_labels
            .extend(metered.map(|task| task.service_id.to_string()));
    }

    fn observe(&mut self, event: &Event, view: &View, _now: Moment) {
        if let Some(Object::Service(service)) = event.object() {
            match view.service(&service.id) {
                Some(service) => self.take(service),
                None => {
                    self.histories.remove(&service.id);
                    self.outdated_labels.remove(&service.id);
                }
            }
        }
    }

    fn plan(&mut self, pass: &mut Pass<'_>) -> Result<(), TxError> {
        self.update_outdated_labels(pass)?;
        let now = pass.now.monotonic;
        let due = self
            .histories
            .iter()
            .filter(|(_, history)| history.next <= now);
        let due: Vec<String> = due.map(|(id, _)| id.clone()).collect();
        if !due.is_empty() {
            self.usage.forget_old(now);
        }
        for id in due {
            let Some(service) = pass.tx.service(&id).cloned() else {
                self.histories.remove(&id);
                continue;
            };
            let Some(wanted) = self.decide(&service, pass.tx, pass.now) else {
                continue;
            };
            tracing::info!(
                service.id = id,
                from = replicas(&service),
                to = wanted,
                "service autoscaled"
            );
            if let Some(history) = self.histories.get_mut(&id) {
                history.changed = Some(now);
                history.forget_lower();
            }
            pass.tx.edit_service(&id, |service| {
                set_replicas(service.spec.as_mut(), wanted);
                // A user who rolls back wants the old program. The load does not change with it.
                let previous = service.previous_spec.as_mut();
                set_replicas(previous.filter(|spec| is_asked_for(spec)), wanted);
            })?;
        }
        if let Some(next) = self.histories.values().map(|history| history.next).min() {
            pass.wake_at(next.max(now));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasks_are_as_many_as_bring_each_to_its_target() {
        let check = |used, target, known, running, expect| {
            assert_eq!(target::tasks_for(used, target, known, running), expect);
        };
        check(400, 100, 4, 4, 4);
        check(430, 100, 4, 4, 4);
        check(450, 100, 4, 4, 5);
        check(800, 100, 4, 4, 8);
        check(801, 100, 4, 4, 9);
        check(120, 100, 4, 4, 2);
        check(0, 100, 4, 4, 1);
        // Half of the tasks have reported. The others count as equally loaded.
        check(400, 100, 2, 4, 8);
    }
}
