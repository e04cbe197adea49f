//! Reports slots that run without their data, moves, and volumes that exist on several nodes by accident.

mod missing_data;

use std::collections::{BTreeMap, BTreeSet};

use skep_manager::local_data::{
    Claim, DataMove, DataSlot, DataUse, NodeVolume, argument_for, describe, hostname, is_in_doubt,
    tasks_with,
};
use skep_objects::DATA_LABEL;
use skep_objects::problems::{Level, Problem, Subject, list};
use skep_objects::swarmkit::{NodeRole, Task};
use skep_objects::volume_moves::Phase;
use skep_store::records::Record as _;
use skep_store::{StoreObject as _, View};

pub fn all(view: &View) -> Vec<Problem> {
    let mut by_source: BTreeMap<String, Vec<(DataSlot, Claim)>> = BTreeMap::new();
    for claim in Claim::all(view)
        .flatten()
        .filter_map(|it| it.effective(view))
    {
        if let Some(slot) = DataSlot::of_claim(view, &claim) {
            by_source
                .entry(claim.source.clone())
                .or_default()
                .push((slot, claim));
        }
    }
    let claims = by_source.values().flatten();
    let left = claims.filter_map(|(slot, claim)| missing_data::of_claim(view, slot, claim));
    let moves = DataMove::all(view)
        .flatten()
        .filter_map(|it| of_move(view, &it));
    let splits = by_source
        .iter()
        .filter_map(|(source, users)| split(source, users));
    // During a move, both nodes have the volume.
    let moving: BTreeSet<_> = DataMove::all(view)
        .flatten()
        .flat_map(|moving| moving.sources)
        .collect();
    // A dockerd may lead, and have placed the tasks elsewhere since the claims were made.
    let has_dockerd_manager = view
        .nodes()
        .any(|node| node.role() == NodeRole::Manager && node.runs_dockerd());
    let strays = by_source
        .iter()
        .filter(|_| !has_dockerd_manager)
        .filter(|(source, _)| !moving.contains(*source))
        .filter_map(|(source, users)| stray_volume(view, source, users));
    left.chain(moves).chain(splits).chain(strays).collect()
}

/// What `service ps` shows for a task that runs.
pub fn of_task(view: &View, task: &Task) -> Option<String> {
    let slot = DataSlot::of_task(view, task)?;
    let claims = slot.claims(view).ok()?;
    let left = claims
        .iter()
        .find_map(|(_, claim)| missing_data::started_without(view, &slot, claim));
    let moving = DataMove::of(view, &slot, &task.node_id).ok()?;
    let lines: Vec<_> = left
        .into_iter()
        .chain(moving.map(|it| it.status(view)))
        .collect();
    (!lines.is_empty()).then(|| lines.join("; "))
}

fn problem<'a>(
    is_bad: bool,
    source: String,
    slots: impl IntoIterator<Item = &'a DataSlot>,
) -> Problem {
    let services = slots
        .into_iter()
        .map(|it| Subject::new("services", &it.service.id, it.service.name()));
    Problem {
        level: if is_bad { Level::Bad } else { Level::Odd },
        check: "volumes".to_owned(),
        source,
        about: services.collect::<BTreeSet<_>>().into_iter().collect(),
        ..Problem::default()
    }
}

fn of_move(view: &View, moving: &DataMove) -> Option<Problem> {
    let slots = moving.current_slots(view);
    let name = slots
        .first()
        .filter(|_| moving.phase != Phase::Committed)?
        .name();
    let from = hostname(view, &moving.from);
    let mut why = moving.status(view);
    if moving.phase != Phase::Failed && moving.failures > 0 {
        why = format!("{why}. The last attempt failed: {}", moving.last_failure);
    }
    let cancel = if moving.is_requested {
        format!(
            "`skep service move {name} {}` cancels the move",
            argument_for(view, &moving.from)
        )
    } else {
        "undoing the drain or the update cancels the move".to_owned()
    };
    let advice = if !moving.has_failed() {
        format!("keep {from} running until the move has ended")
    } else if moving.to.is_empty() {
        format!(
            "remove that cause, or stop the service, copy the data yourself and run \
             `skep service move --no-copy {name} NODE`; {cancel}"
        )
    } else {
        format!(
            "`skep service move {name} NODE` tries again, and with `--no-copy` uses whatever data NODE has; {cancel}"
        )
    };
    if moving.stops_tasks {
        why = format!("{why}. The drain has stopped the task");
    }
    Some(Problem {
        text: format!("The data of {name} is still on {from}"),
        why,
        advice,
        ..problem(moving.has_failed(), format!("move of {name}"), &slots)
    })
}

/// Services that all have constraints are apart on purpose, unless their label says otherwise.
fn split(source: &str, users: &[(DataSlot, Claim)]) -> Option<Problem> {
    let slots = || users.iter().map(|(slot, _)| slot);
    let is_shared = slots().any(|it| it.use_of(source).is_some_and(|it| it.is_shared));
    let is_free = |slot: &DataSlot| {
        let task = slot.service.spec.as_ref().and_then(|it| it.task.as_ref());
        task.and_then(|it| it.placement.as_ref())
            .is_none_or(|it| it.constraints.is_empty())
    };
    let hosts: BTreeMap<_, _> = users
        .iter()
        .map(|(_, it)| (&it.node, &*it.hostname))
        .collect();
    let names: BTreeSet<_> = slots().map(|it| it.service.name()).collect();
    let is_host_path = |slot: &DataSlot| slot.use_of(source).is_some_and(|data| data.is_host_path);
    let is_accident = names.len() > 1 && !slots().all(is_host_path) && slots().any(is_free);
    (hosts.len() > 1 && (is_shared || is_accident)).then(|| Problem {
        text: format!("The tasks of {} do not share {}", list(names.into_iter()), describe(source)),
        why: format!("{} each have their own", list(hosts.into_values())),
        advice: format!(
            "to share it, bring them to one node with `skep service move --no-copy SERVICE NODE`, which leaves all \
             volumes of that service behind. The label {DATA_LABEL}={source} keeps new tasks there"
        ),
        ..problem(false, format!("split of {source}"), slots())
    })
}

/// A container that names a service's volume on another node gets a new one, as a host's backup job does after a drain.
fn stray_volume(view: &View, source: &str, users: &[(DataSlot, Claim)]) -> Option<Problem> {
    let is_data = |slot: &DataSlot| slot.use_of(source).is_some_and(DataUse::is_data);
    let (slot, claim) = users.iter().find(|(slot, _)| is_data(slot))?;
    // Then the other volume may be the data.
    if claim.vanished.is_some() || claim.rival.is_some() || is_in_doubt(view, slot, claim) {
        return None;
    }
    let mut known = BTreeSet::new();
    for (_, claim) in users {
        known.insert(&claim.node);
        known.extend(claim.left_on.keys());
    }
    // The doctor lists unreadable records separately.
    let mut volumes = NodeVolume::local(view, source).ok()?;
    // Older ones were there when the slot got its node, and were judged then, unless a dockerd chose that node.
    volumes.retain(|volume| claim.is_inherited || volume.content.modified > claim.since);
    volumes.retain(|volume| !known.contains(&volume.node));
    volumes.retain(|volume| view.node(&volume.node).is_some());
    volumes.retain(|volume| tasks_with(view, source, &volume.node).next().is_none());
    if volumes.is_empty() {
        return None;
    }
    let hosts = list(volumes.iter().map(|volume| hostname(view, &volume.node)));
    let here = &claim.hostname;
    let name = slot.name();
    let (why, advice) = if claim.is_inherited {
        (
            format!("Docker may have run {name} there before. It uses the one on {here}"),
            format!(
                "if that is the right data, `skep service move --no-copy {name} {}` ends this warning. With another node, \
                 the command switches to that node's copy. It deletes nothing",
                argument_for(view, &claim.node)
            ),
        )
    } else {
        (
            format!(
                "containers there, such as backup jobs, do not see the data of {name}, which is on {here}"
            ),
            format!(
                "run them on {here}, or use `skep volume backup`. Removing the volume on {hosts} ends this warning"
            ),
        )
    };
    Some(Problem {
        text: format!("There is another volume {source} on {hosts}"),
        why,
        advice,
        ..problem(false, format!("stray volume {source}"), [slot])
    })
}
