//! Reports a running upgrade, and the failures of nodes that cannot report them.

use skep_async_trait::async_trait;
use skep_manager::support::upgrade_lock_label;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_objects::problems::{Problem, upgrade};
use skep_objects::{UPGRADE_FAILURE_LABEL, UPGRADE_PROGRESS_LABEL};
use skep_store::View;
use skep_supervisor::{ServiceError, StatusHandle};

#[derive(Debug)]
pub struct UpgradeProblems;

#[async_trait]
impl LeaderService for UpgradeProblems {
    fn name(&self) -> &'static str {
        "upgrade reports"
    }

    async fn run(&self, term: &Term, _: &StatusHandle) -> Result<(), ServiceError> {
        term.stop.cancelled().await;
        Ok(())
    }
}

impl WriteHooks for UpgradeProblems {}

impl ReadHooks for UpgradeProblems {}

impl Diagnostics for UpgradeProblems {
    fn problems(&self, view: &View) -> Vec<Problem> {
        let failures = view.nodes().filter_map(|node| {
            let labels = &node.spec.as_ref()?.annotations.as_ref()?.labels;
            let reason = labels.get(UPGRADE_FAILURE_LABEL)?;
            let name = &node.description.as_ref()?.hostname;
            Some(upgrade::of_node(&node.id, name, reason))
        });
        let lock = upgrade_lock_label(view, UPGRADE_PROGRESS_LABEL);
        let lock = lock.map(|(progress, age)| upgrade::of_lock(progress, age));
        failures.chain(lock).collect()
    }
}
