//! Checks the store replica of the queried manager.

use super::finding::Finding;
use crate::error::SwarmError;
use crate::features::Features;
use crate::manager::RunningManager;

pub(super) fn examine(
    manager: &dyn RunningManager,
    features: &Features,
    name: &str,
) -> Vec<Finding> {
    let blocked = manager.trouble().map(|text| {
        let advice = "other managers take over if they have a quorum; see this daemon's log";
        Finding::problem("store", name, text, advice)
    });
    let unreadable = manager
        .view()
        .map(|it| features.leader.unreadable_records(&it));
    let unreadable = unreadable.into_iter().flatten().map(|text| {
        let advice = "if a newer version of skep has written it, upgrade this manager. Meanwhile \
                      skep neither changes nor deletes what the record describes";
        Finding::problem("store", name, text, advice)
    });
    blocked.into_iter().chain(unreadable).collect()
}

/// A manager that is still starting cannot check the swarm, and must not seem to have.
pub(super) fn not_ready(error: Option<&SwarmError>, name: &str) -> Option<Finding> {
    let error = error.filter(|error| matches!(error, SwarmError::ManagerNotReady))?;
    let advice = "the swarm was not checked: run the doctor again, or on another manager";
    Some(Finding::problem("store", name, error.to_string(), advice))
}
