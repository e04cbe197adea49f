//! Reports a running upgrade, and the node that it restarts.

use std::time::Duration;

use skep_manager::{Diagnostics, LeaderService, ReadHooks, WriteHooks};
use skep_objects::problems::{Problem, upgrade};
use skep_objects::{UPGRADE_NODE_LABEL, UPGRADE_PROGRESS_LABEL};
use skep_objects::{labels::UPGRADE_LOCK, swarmkit::Config, timestamp::system_time};
use skep_store::View;

#[derive(Debug)]
pub struct UpgradeProblems;

impl LeaderService for UpgradeProblems {
    fn name(&self) -> &'static str {
        "upgrade reports"
    }

    fn restarting_node<'a>(&self, view: &'a View) -> Option<&'a str> {
        let (node, age) = upgrade_lock_label(view, UPGRADE_NODE_LABEL)?;
        (age <= upgrade::LEASE).then_some(node)
    }
}

impl WriteHooks for UpgradeProblems {}

impl ReadHooks for UpgradeProblems {}

impl Diagnostics for UpgradeProblems {
    fn problems(&self, view: &View) -> Vec<Problem> {
        let lock = upgrade_lock_label(view, UPGRADE_PROGRESS_LABEL);
        Vec::from_iter(lock.map(|(progress, age)| upgrade::of_lock(progress, age)))
    }
}

/// A label of the lock, and the time since its last renewal.
fn upgrade_lock_label<'a>(view: &'a View, name: &str) -> Option<(&'a str, Duration)> {
    let lock = view.by_name::<Config>(UPGRADE_LOCK).next()?;
    let value = lock.spec.as_ref()?.annotations.as_ref()?.labels.get(name)?;
    let age = system_time(lock.meta.as_ref()?.updated_at.as_ref()?).elapsed();
    Some((value, age.unwrap_or_else(|ahead| ahead.duration())))
}
