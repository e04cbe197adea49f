//! Recognises the tasks of scheduled jobs, which are not repeated as other tasks are.

use skep_objects::jobs::{CRONJOB_ENABLE, has_service_label};
use skep_objects::swarmkit::Task;
use skep_objects::{SCHEDULE_LABEL, SCHEDULE_LABELS_LABEL, go_bool};
use skep_store::View;

use crate::named::labels_of_swarm;

/// Otherwise the labels are those of a swarm-cronjob that runs as a service, and have no effect here.
#[must_use]
pub fn reads_cronjob_labels(view: &View) -> bool {
    let labels = view.the_cluster().and_then(|it| labels_of_swarm(it));
    labels
        .and_then(|it| it.get(SCHEDULE_LABELS_LABEL))
        .is_some_and(|it| it == "swarm-cronjob")
}

pub(super) fn is_scheduled(task: &Task, view: &View) -> bool {
    let is_cronjob = || {
        go_bool::parse(
            task.service_annotations
                .as_ref()?
                .labels
                .get(CRONJOB_ENABLE)?,
        )
    };
    task.job_iteration.is_some()
        && (has_service_label(task, SCHEDULE_LABEL)
            || is_cronjob() == Some(true) && reads_cronjob_labels(view))
}
