//! Checks the store replica of the queried manager.

use super::finding::Finding;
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
