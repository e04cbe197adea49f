//! Reads the labels of the lock of `swarm upgrade`.

use std::time::Duration;

use skep_objects::UPGRADE_NODE_LABEL;
use skep_objects::labels::UPGRADE_LOCK;
use skep_objects::problems::upgrade;
use skep_objects::swarmkit::Config;
use skep_objects::timestamp::system_time;
use skep_store::View;

/// A label of the lock, and the time since its last renewal.
pub fn upgrade_lock_label<'a>(view: &'a View, name: &str) -> Option<(&'a str, Duration)> {
    let lock = view.by_name::<Config>(UPGRADE_LOCK).next()?;
    let value = lock.spec.as_ref()?.annotations.as_ref()?.labels.get(name)?;
    let age = system_time(lock.meta.as_ref()?.updated_at.as_ref()?).elapsed();
    Some((value, age.unwrap_or_else(|ahead| ahead.duration())))
}

/// The node whose daemon is being replaced. Its tasks run, so its silence does not mean that it is down.
pub fn restarting_node(view: &View) -> Option<&str> {
    upgrade_lock_label(view, UPGRADE_NODE_LABEL)
        .and_then(|(node, age)| (age <= upgrade::LEASE).then_some(node))
}
