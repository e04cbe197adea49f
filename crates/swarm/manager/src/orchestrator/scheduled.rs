//! Recognises the tasks of scheduled jobs, which are not repeated as other tasks are.

use skep_objects::jobs;
use skep_objects::swarmkit::Task;
use skep_store::View;

pub(super) fn is_scheduled(task: &Task, view: &View) -> bool {
    jobs::is_scheduled(task, view.the_cluster().and_then(|it| it.spec.as_ref()))
}
