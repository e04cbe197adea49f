//! The number of tasks that the load of a service asks for.

use skep_objects::autoscale::Autoscale;
use skep_objects::skep_v1::TaskUsage;
use skep_objects::swarmkit::{Resources, Service, Task, TaskState};
use skep_store::View;

use super::{SETTLING_TIME, TOLERANCE_PERCENT};
use crate::clock::Moment;
use crate::orchestrator::{service, slot};
use crate::usage::UsageBook;

/// The number of tasks that the current load needs. None if too few tasks have reported.
pub(super) fn replicas_for_load(
    usage: &UsageBook,
    scale: &Autoscale,
    service: &Service,
    view: &View,
    now: Moment,
) -> Option<u64> {
    let running: Vec<Option<TaskUsage>> = view
        .tasks_by_service(&service.id)
        .filter(|task| slot::is_live(task) && task.observed_state() == TaskState::Running)
        .map(|task| (task, usage.of(&task.id, &task.node_id, now.monotonic)))
        // A new task that has not reported yet carries no load. It will take its share.
        .filter(|(task, known)| known.is_some() || !has_just_begun(task, now))
        .map(|(_, known)| known)
        .collect();
    let known: Vec<&TaskUsage> = running.iter().flatten().collect();
    if known.is_empty() || known.len() * 2 < running.len() {
        return None;
    }
    let spec = service::task_spec(service);
    let limits = spec.resources.as_ref().and_then(|r| r.limits.as_ref());
    let reserved = spec
        .resources
        .as_ref()
        .and_then(|r| r.reservations.as_ref());
    let amount = |of: fn(&Resources) -> i64| {
        let given = limits.map(of).filter(|amount| *amount > 0);
        let given = given.or_else(|| reserved.map(of).filter(|amount| *amount > 0));
        given.and_then(|amount| u64::try_from(amount).ok())
    };
    let cpu = amount(|resources| resources.nano_cpus).unwrap_or(1_000_000_000);
    let memory = amount(|resources| resources.memory_bytes);
    let targets = [
        scale.cpu_percent.map(|percent| {
            (
                total_usage(&known, |u| u.nano_cpus),
                percent_of(cpu, percent),
            )
        }),
        scale.memory_percent.zip(memory).map(|(percent, memory)| {
            (
                total_usage(&known, |u| u.memory_bytes),
                percent_of(memory, percent),
            )
        }),
        scale
            .connections
            .map(|most| (total_usage(&known, |u| u.connections), u128::from(most))),
    ];
    let running = running.len() as u128;
    let counts = targets
        .into_iter()
        .flatten()
        .map(|(used, target)| tasks_for(used, target, known.len() as u128, running));
    counts.max().and_then(|wanted| u64::try_from(wanted).ok())
}

fn has_just_begun(task: &Task, now: Moment) -> bool {
    let began = task.status.as_ref().and_then(|status| status.applied_at);
    began.is_some_and(|at| now.since(&at) < SETTLING_TIME)
}

fn total_usage(known: &[&TaskUsage], of: impl Fn(&TaskUsage) -> u64) -> u128 {
    known.iter().map(|usage| u128::from(of(usage))).sum()
}

fn percent_of(whole: u64, percent: u64) -> u128 {
    (u128::from(whole) * u128::from(percent) / 100).max(1)
}

/// The number of tasks that brings each to its target, if `known` of `running` tasks together use
/// this much.
pub(super) fn tasks_for(used: u128, target: u128, known: u128, running: u128) -> u128 {
    let on_target = target * known;
    if used * 100 <= on_target * (100 + TOLERANCE_PERCENT)
        && used * 100 >= on_target * (100 - TOLERANCE_PERCENT)
    {
        return running;
    }
    (used * running).div_ceil(on_target).max(1)
}
