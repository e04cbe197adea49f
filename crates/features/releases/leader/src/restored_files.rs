//! Marks the project files that a rollback restores, and finds those that a node has not restored or updated afterwards.

use skep_manager::support::is_live;
use skep_objects::project_files::{NOT_COPIED, RESTORED, flags, set_flags};
use skep_objects::project_snapshot::{ProjectSnapshot, set_restored};
use skep_objects::swarmkit::{SecretReference, Service, ServiceSpec};
use skep_store::View;

/// In a node's warning about a restored file that both a container and the user have changed.
const CONFLICT: &str = "a container has changed it since the rollback";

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
    if ProjectSnapshot::of(spec) != ProjectSnapshot::of(current) {
        set_restored(spec, true);
    }
    let container = spec.task.as_mut().and_then(|it| it.container_spec_mut());
    for reference in container.into_iter().flat_map(|it| &mut it.secrets) {
        if !references(current).any(|it| it == reference) {
            set_flags(reference, flags(reference) | RESTORED);
        }
    }
}

/// The warning of a task that runs with other files than the restored ones.
pub fn not_restored<'a>(view: &'a View, service: &'a Service) -> Option<&'a str> {
    let spec = service.spec.as_ref()?;
    let is_restored = references(spec).any(|it| flags(it) & RESTORED != 0)
        || ProjectSnapshot::of(spec).is_some_and(|it| it.is_restored);
    warnings(view, service).next().filter(|_| is_restored)
}

/// The warning of a task that runs without the user's edit.
pub fn conflict<'a>(view: &'a View, service: &'a Service) -> Option<&'a str> {
    warnings(view, service).find(|it| it.contains(CONFLICT))
}

fn warnings<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = &'a str> {
    view.tasks_by_service(&service.id)
        .filter(|it| is_live(it))
        .filter_map(|it| Some(it.status.as_ref()?.err.as_str()))
        .filter(|it| it.starts_with(NOT_COPIED))
}
