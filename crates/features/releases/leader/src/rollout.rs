//! Takes the next step of a running release, or decides that it has failed. Times are milliseconds since 1970.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use skep_manager::LeaderServices;
use skep_manager::support::{Canary, CanaryState, HookStatus, Moment};
use skep_objects::canary::CANARY_MESSAGE;
use skep_objects::jobs::UpdateKind;
use skep_objects::release::{Condition, State};
use skep_objects::swarmkit::Task;
use skep_objects::swarmkit::update_status::UpdateState;
use skep_store::records::NamedRecord as _;
use skep_store::{Tx, TxError, View};

use crate::apply::{Applier, is_paused, is_rolled_back};
use crate::data::{self, DataStep};
use crate::health::{self, Health, created_at, millis};
use crate::records::{Progress, Result, Specs, Stage, Step};
use crate::{history, objects, restored_files, specs};

/// Keeps a transaction small.
const MAX_CHANGES: usize = 20;

#[derive(Debug)]
pub enum Next {
    /// Until an event of the stack, or this time.
    Wait(i64),
    /// It takes long, and so runs outside the transaction.
    Data(DataStep),
    Fail(Failure),
}

#[derive(Debug)]
pub struct Failure {
    pub text: String,
    /// Its last lines are added to the text.
    pub task: Option<Arc<Task>>,
}

pub struct Rollout<'a> {
    pub features: &'a LeaderServices,
    pub specs: &'a Specs,
    pub progress: Progress,
    /// When this leader took the release over. A time without a leader is no lack of progress.
    pub resumed_at: i64,
    /// It knows the jumps of the wall clock since then.
    pub moment: Moment,
    /// Of the services that have their new specs.
    pub health: BTreeMap<String, Health>,
}

impl Failure {
    pub fn of(text: String, task: Option<&Arc<Task>>) -> Self {
        let text = task
            .map(|it| format!("{text}: {}", health::cause(it)))
            .unwrap_or(text);
        Self {
            text,
            task: task.cloned(),
        }
    }
}

impl Rollout<'_> {
    pub fn advance(mut self, tx: &mut Tx) -> Result<Next> {
        let (now, before) = (millis(tx.now()), self.progress.steps.clone());
        if let Some(step) = data::next_step(tx, &mut self.progress, self.specs)? {
            self.progress.put(tx)?;
            return Ok(Next::Data(step));
        }
        let mut steps = before.clone();
        for step in &mut steps {
            if let Some(end) = self.observe(tx, step, now)? {
                return Ok(end);
            }
        }
        self.progress.steps = steps;
        if self.may_begin(tx)? {
            self.take_steps(tx, now)?;
        }
        if self.progress.steps != before {
            self.progress.progressed_at = now;
        }
        let (steps, is_pruned) = (&self.progress.steps, self.progress.removals.is_empty());
        if is_pruned
            && !self.progress.release.is_applied
            && steps.iter().all(|it| it.stage >= Stage::Applied)
        {
            self.progress.release.is_applied = true;
            self.progress.log(format!(
                "Release {} is applied",
                self.progress.release.number
            ));
        }
        if is_pruned && self.progress.steps.iter().all(|it| self.is_ready(it, now)) {
            if let Some(failure) = self
                .file_conflict(tx)
                .or_else(|| self.incomplete_rollback(tx))
            {
                self.progress.put(tx)?;
                return Ok(Next::Fail(failure));
            }
            self.progress.release.warnings = self.file_warnings(tx);
            history::end(tx, &mut self.progress, State::Succeeded, String::new())?;
            objects::collect(tx, self.features, &self.progress)?;
            return Ok(Next::Wait(now));
        }
        self.progress.put(tx)?;
        Ok(self.judge(now, self.progress.steps != before))
    }

    /// One for each service.
    fn file_warnings(&self, view: &View) -> Vec<String> {
        let services = self
            .progress
            .steps
            .iter()
            .filter_map(|step| view.service_by_name(&step.service));
        let first = services.filter_map(|service| restored_files::warnings(view, service).next());
        BTreeSet::from_iter(first.map(|(_, warning)| warning.to_owned()))
            .into_iter()
            .collect()
    }

    fn file_conflict(&self, view: &View) -> Option<Failure> {
        let warning =
            self.progress.steps.iter().find_map(|it| {
                restored_files::conflict(view, view.service_by_name(&it.service)?)
            })?;
        let text = format!("{warning}. Then deploy again");
        Some(Failure::of(text, None))
    }

    fn incomplete_rollback(&self, view: &View) -> Option<Failure> {
        let mut steps = self.progress.steps.iter().filter(|it| it.is_rollback);
        let warning = steps.find_map(|it| {
            restored_files::not_restored(view, view.service_by_name(&it.service)?)
        })?;
        let text = format!(
            "the services run, but the rollback is incomplete: {warning}. \
             If that is configuration, undo the edit and deploy again"
        );
        Some(Failure::of(text, None))
    }

    /// A service that was ready may have failed while the release waited for others.
    fn is_ready(&self, step: &Step, now: i64) -> bool {
        self.health
            .get(&step.service)
            .is_some_and(|it| it.is_ready(now))
    }

    /// Updates the step from its hook and its tasks. Returns something if the release ends.
    fn observe(&mut self, tx: &mut Tx, step: &mut Step, now: i64) -> Result<Option<Next>> {
        let (name, view) = (&step.service, &View::clone(tx));
        let fail = |why: &str, task| {
            Ok(Some(Next::Fail(Failure::of(
                format!("service {name}: {why}"),
                task,
            ))))
        };
        if matches!(step.stage, Stage::NeedsHook | Stage::Waiting) {
            return Ok(None);
        }
        let Some(service) = view.service_by_name(name) else {
            return fail("it was removed", None);
        };
        if step.stage == Stage::HookRuns {
            match self.features.pre_deploy()?.status(view, &service.id)? {
                HookStatus::Running => {}
                // The hook has waited for the dependencies.
                HookStatus::Succeeded => {
                    (step.stage, step.depends_on) = (Stage::Waiting, BTreeMap::new())
                }
                HookStatus::Failed(why) => return fail(&why, None),
            }
            return Ok(None);
        }
        let version = service.spec_version.unwrap_or_default().index;
        let status = service.update_status.clone().unwrap_or_default();
        if status.kind() == UpdateKind::CanaryFailed
            && (version != step.spec_version || is_paused(service))
        {
            return fail(&status.message, None);
        }
        if version != step.spec_version && is_rolled_back(service) {
            let undone = view.tasks_by_service(&service.id).filter(|it| {
                it.spec_version
                    .is_some_and(|it| it.index == step.spec_version)
            });
            let failed =
                undone.filter(|it| it.status.as_ref().is_some_and(|it| !it.err.is_empty()));
            return fail(
                "service update rolled back",
                failed.max_by_key(|it| created_at(it)),
            );
        }
        if !specs::runs(service, self.specs.of(name)?) {
            let why = format!("another client has updated service {name}");
            history::end(tx, &mut self.progress, State::Superseded, why)?;
            return Ok(Some(Next::Wait(now)));
        }
        let health = Health::of(view, service);
        if is_paused(service) {
            let culprit = health
                .culprit()
                .filter(|_| status.state() == UpdateState::Paused);
            let why = culprit.map_or(format!("service update paused: {}", status.message), |_| {
                "service update paused".to_owned()
            });
            return Ok(Some(Next::Fail(Failure::of(
                format!("service {name}: {why}"),
                culprit,
            ))));
        }
        // The update may have completed with its verdict since the last look.
        if let Some((before, canary)) = status.message.split_once(CANARY_MESSAGE)
            && (before.is_empty() || step.awaits_canary)
        {
            self.progress
                .log(format!("Service {name}, {CANARY_MESSAGE}{canary}"));
        }
        let canary = Canary::of(view, service).map_err(TxError::from)?;
        step.awaits_canary =
            canary.is_some_and(|canary| matches!(canary.state, CanaryState::Running(_)));
        step.tasks_up = step.tasks_up.max(health.up);
        let is_ready = match step.goes_first {
            true => health.accepts_clients(now),
            false => health.is_ready(now),
        };
        if step.stage == Stage::Applied && is_ready {
            step.stage = Stage::Ready;
            let result = if health.completed > 0 {
                "completed"
            } else {
                "converged"
            };
            self.progress.log(format!("Service {name} {result}"));
        }
        self.health.insert(name.clone(), health);
        Ok(None)
    }

    /// Two migrations must not run at once.
    fn may_begin(&mut self, tx: &Tx) -> Result<bool> {
        if self.progress.has_begun {
            return Ok(true);
        }
        for name in self.specs.services.keys() {
            if let Some(service) = tx.service_by_name(name)
                && self.features.pre_deploy()?.status(tx, &service.id)? == HookStatus::Running
            {
                self.progress
                    .log(format!("Waiting for an earlier pre-deploy hook of {name}"));
                return Ok(false);
            }
        }
        (self.progress.has_begun, self.progress.progressed_at) = (true, millis(tx.now()));
        Ok(true)
    }

    fn take_steps(&mut self, tx: &mut Tx, now: i64) -> Result<()> {
        let have_hooks_passed = self
            .progress
            .steps
            .iter()
            .all(|it| it.stage >= Stage::Waiting);
        // Labels name secrets too, and must not get the new content before the hooks have succeeded.
        if have_hooks_passed && !self.progress.is_activated {
            objects::activate(tx, &self.progress.stack, self.specs)?;
            self.progress.is_activated = true;
        }
        let may_start = |step: &Step| have_hooks_passed || step.precedes_hooks;
        let is_awaited = |it: &Step| it.goes_first && it.stage < Stage::Ready && may_start(it);
        // One at a time, because one of them may be a client of another.
        let awaited = self.progress.steps.iter().position(is_awaited);
        let mut due = Vec::new();
        for (index, step) in self.progress.steps.clone().into_iter().enumerate() {
            let is_next = step.stage == Stage::NeedsHook
                || step.stage == Stage::Waiting
                    && may_start(&step)
                    && awaited.is_none_or(|it| it == index);
            if is_next && self.are_dependencies_met(&step, now) {
                due.push((index, step));
            }
        }
        let removals = self.progress.removals.clone();
        let mut applier = Applier {
            tx,
            features: self.features,
            progress: &mut self.progress,
        };
        if have_hooks_passed && !removals.is_empty() {
            return removals
                .iter()
                .take(MAX_CHANGES)
                .try_for_each(|it| applier.remove(it));
        }
        for (index, mut step) in due.into_iter().take(MAX_CHANGES) {
            let spec = self.specs.of(&step.service)?;
            let old = applier
                .tx
                .service_by_name(&step.service)
                .and_then(|it| it.spec.as_ref());
            let may_free_ports = old.is_some_and(|it| it.endpoint != spec.endpoint);
            step.stage = match step.stage {
                Stage::NeedsHook => applier.start_hook(spec).map(|()| Stage::HookRuns)?,
                _ => applier.apply(spec).map(|()| Stage::Applied)?,
            };
            if step.is_rollback {
                applier.skip_canary(&step.service)?;
            }
            let version = applier
                .tx
                .service_by_name(&step.service)
                .and_then(|it| it.spec_version);
            step.spec_version = version.unwrap_or_default().index;
            applier.progress.steps[index] = step;
            // The allocator has to free them before the next service can take them.
            if may_free_ports {
                break;
            }
        }
        Ok(())
    }

    fn are_dependencies_met(&mut self, step: &Step, now: i64) -> bool {
        let mut are_met = true;
        for (name, &condition) in &step.depends_on {
            let Some(health) = self.health.get(name) else {
                are_met = false;
                continue;
            };
            // A hook gets one attempt. A service that fails may be waiting for the hook's own service.
            let is_met = match (step.stage, condition) {
                (Stage::NeedsHook, Condition::Started) => {
                    health.accepts_clients(now) || health.up == 0 && !health.failed.is_empty()
                }
                // The health check of a new database may pass only after this service has initialised it.
                (_, Condition::Started) if self.progress.is_first => {
                    health.fulfills(condition) || health.overdue_at().is_some_and(|it| it <= now)
                }
                _ => health.fulfills(condition),
            };
            if !is_met {
                self.progress
                    .log(format!("Waiting for service {name} {}", condition.goal()));
                are_met = false;
            }
        }
        are_met
    }
}
