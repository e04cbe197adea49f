//! Marks the project files that a rollback restores, and finds those that a node has not restored.

use skep_manager::support::is_live;
use skep_objects::project_files::{NOT_COPIED, RESTORED, flags, set_flags};
use skep_objects::swarmkit::{SecretReference, Service, ServiceSpec};
use skep_store::View;

fn references(spec: &ServiceSpec) -> impl Iterator<Item = &SecretReference> {
    spec.container_spec().into_iter().flat_map(|it| &it.secrets)
}

pub fn unmarked(reference: &SecretReference) -> SecretReference {
    let mut plain = reference.clone();
    set_flags(&mut plain, flags(reference) & !RESTORED);
    plain
}

/// The mark replaces every task: even one that a failed update has not reached may have mounted the edited project.
pub fn mark(spec: &mut ServiceSpec, current: &ServiceSpec) {
    let container = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    for reference in container.into_iter().flat_map(|it| &mut it.secrets) {
        if !references(current).any(|it| it == reference) {
            set_flags(reference, flags(reference) | RESTORED);
        }
    }
}

/// The warning of a task that runs with other files than the restored ones.
pub fn not_restored<'a>(view: &'a View, service: &'a Service) -> Option<&'a str> {
    references(service.spec.as_ref()?).find(|it| flags(it) & RESTORED != 0)?;
    view.tasks_by_service(&service.id)
        .filter(|it| is_live(it))
        .filter_map(|it| Some(it.status.as_ref()?.err.as_str()))
        .find(|it| it.starts_with(NOT_COPIED))
}
