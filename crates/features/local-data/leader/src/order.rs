//! Tells the user when a service's data overrides its update order.

use skep_manager::local_data::single_writer_source;
use skep_objects::DATA_OVERLAP_LABEL;
use skep_objects::swarmkit::update_config::UpdateOrder;
use skep_objects::swarmkit::{Service, Task, TaskState};
use skep_store::View;

/// For the answer to a creation or an update.
pub fn notice(view: &View, service: &Service) -> Option<String> {
    let spec = service.spec.as_ref()?;
    let mut configs = spec.update.iter().chain(&spec.rollback);
    configs.find(|config| config.order() == UpdateOrder::StartFirst)?;
    let source = single_writer_source(view, service)?;
    Some(format!(
        "despite start-first, a task stops before its successor starts, because both would write to {source}. \
         If that is safe, set the label {DATA_OVERLAP_LABEL}=true"
    ))
}

/// For `service ps`, on a task that an update has replaced.
pub fn of_task(view: &View, task: &Task) -> Option<String> {
    let service = view.service(&task.service_id)?;
    let is_replaced =
        task.observed_state() == TaskState::Shutdown && task.spec_version != service.spec_version;
    is_replaced.then(|| notice(view, service))?
}
