//! Reads what `swarm upgrade` stores in the swarm: its lock, and the failures of nodes that cannot report them.

use std::time::Duration;

use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::problems::{Problem, upgrade};
use skep_objects::swarmkit::Config;
use skep_objects::timestamp::system_time;
use skep_objects::{UPGRADE_FAILURE_LABEL, UPGRADE_NODE_LABEL, UPGRADE_PROGRESS_LABEL};
use skep_store::View;

/// A label of the lock, and the time since its last renewal.
fn label<'a>(view: &'a View, name: &str) -> Option<(&'a str, Duration)> {
    let lock = view.by_name::<Config>(UPGRADE_LOCK).next()?;
    let value = lock.spec.as_ref()?.annotations.as_ref()?.labels.get(name)?;
    let age = system_time(lock.meta.as_ref()?.updated_at.as_ref()?).elapsed();
    Some((value, age.unwrap_or_else(|ahead| ahead.duration())))
}

/// The node whose daemon is being replaced. Its tasks run, so its silence does not mean that it is down.
pub fn restarting_node(view: &View) -> Option<&str> {
    label(view, UPGRADE_NODE_LABEL).and_then(|(node, age)| (age <= upgrade::LEASE).then_some(node))
}

pub fn problems(view: &View) -> impl Iterator<Item = Problem> {
    let failures = view.nodes().filter_map(|node| {
        let labels = &node.spec.as_ref()?.annotations.as_ref()?.labels;
        let name = &node.description.as_ref()?.hostname;
        Some(upgrade::of_node(
            &node.id,
            name,
            labels.get(UPGRADE_FAILURE_LABEL)?,
        ))
    });
    let lock = label(view, UPGRADE_PROGRESS_LABEL);
    failures.chain(lock.map(|(progress, age)| upgrade::of_lock(progress, age)))
}
