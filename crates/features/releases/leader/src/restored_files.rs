//! Marks the project files that a rollback restores, and finds those that a node has not restored or updated afterwards.

use skep_manager::support::is_live;
use skep_objects::COPIED_FILES_LABEL;
use skep_objects::project_files::{self, RESTORED, flags, mark_restored, set_flags};
use skep_objects::project_snapshot::{ProjectSnapshot, set_restored};
use skep_objects::swarmkit::{ProjectFilesState, SecretReference, Service, ServiceSpec};
use skep_store::View;

fn references(spec: &ServiceSpec) -> impl Iterator<Item = &SecretReference> {
    spec.container_spec().into_iter().flat_map(|it| &it.secrets)
}

pub fn unmarked(reference: &SecretReference) -> SecretReference {
    let mut plain = reference.clone();
    set_flags(&mut plain, flags(reference) & !RESTORED);
    plain
}

pub fn mark(spec: &mut ServiceSpec, current: &ServiceSpec) {
    if ProjectSnapshot::of(spec) != ProjectSnapshot::of(current) {
        set_restored(spec, true);
    }
    mark_restored(spec, current);
}

/// The warning of a task that runs with other files than the restored ones.
pub fn not_restored<'a>(view: &'a View, service: &'a Service) -> Option<&'a str> {
    let spec = service.spec.as_ref()?;
    let is_restored = references(spec).any(|it| flags(it) & RESTORED != 0)
        || ProjectSnapshot::of(spec).is_some_and(|it| it.is_restored)
        // A copy needs no mark: its tasks always get the version in their spec.
        || spec.container_spec().is_some_and(|own| own.labels.contains_key(COPIED_FILES_LABEL));
    let (_, warning) = warnings(view, service).next()?;
    is_restored.then_some(warning)
}

/// The warning of a task that runs without the user's edit.
pub fn conflict<'a>(view: &'a View, service: &'a Service) -> Option<&'a str> {
    let found = warnings(view, service).find(|(state, _)| *state == ProjectFilesState::Conflict);
    found.map(|(_, warning)| warning)
}

pub fn warnings<'a>(
    view: &'a View,
    service: &'a Service,
) -> impl Iterator<Item = (ProjectFilesState, &'a str)> {
    view.tasks_by_service(&service.id)
        .filter(|task| is_live(task))
        .filter_map(|task| {
            Some((
                project_files::state(task),
                task.status.as_ref()?.err.as_str(),
            ))
        })
        .filter(|(state, _)| *state != ProjectFilesState::AsDeployed)
}
