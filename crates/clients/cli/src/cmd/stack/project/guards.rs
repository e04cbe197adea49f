//! Refuses a deployment that would leave a service's data, or write to another stack's.

use std::path::{Path, PathBuf};

use skep_objects::DATA_LEAVE_LABEL;
use skep_objects::api::container::Mount;
use skep_objects::api::service::{Service, ServiceSpec};
use skep_objects::labels::data::parse_sources;

use super::copy::copied_mounts;
use super::draft::Draft;
use super::specs::{Spec as _, current, place_of};
use crate::cmd::typed::get;
use crate::compose::NAMESPACE_LABEL;
use crate::context::Context;
use crate::error::CliError;

/// With another source at the same target, the service would start on an empty directory.
pub(super) fn refuse_moved(draft: &Draft) -> Result<(), CliError> {
    for spec in &draft.specs {
        let Some(old) = current(&draft.running, &spec.name).filter(|old| old.is_enabled()) else {
            continue;
        };
        let (copied, was_copied) = (copied_mounts(spec), copied_mounts(old));
        for mount in spec.mounts().iter().filter(|mount| !mount.read_only) {
            let Some(before) = old
                .mounts()
                .iter()
                .find(|before| before.target == mount.target)
            else {
                continue;
            };
            // The user knows that a named volume is another place.
            let is_of_project = before.kind == "bind" || was_copied.contains_key(&mount.target);
            let was_directory = is_of_project && !before.read_only;
            let place = place_of(mount);
            let is_data = draft.paths.contains(&mount.source) && !draft.text_files.contains(&place);
            let listed = spec.label(DATA_LEAVE_LABEL).map(parse_sources);
            let may_leave =
                listed.is_some_and(|all| all.is_ok_and(|all| all.contains(&before.source)));
            if was_directory && is_data && place_of(before) != place && !may_leave {
                let source = &before.source;
                let [before, after] =
                    [(&was_copied, before), (&copied, mount)].map(|(all, mount)| {
                        let copy = all.get(&mount.target);
                        copy.map_or_else(
                            || mount.source.clone(),
                            |copy| skep_objects::stack::shown(&copy.path),
                        )
                    });
                return Err(CliError::new(format!(
                    "service {0} has its data in {before}, and would now mount {after}. Mount {before} again. \
                     If you have moved the data, set the label {DATA_LEAVE_LABEL}={source}",
                    spec.name
                )));
            }
        }
    }
    Ok(())
}

pub(super) async fn check_other_stacks(
    context: &Context,
    draft: &mut Draft,
) -> Result<(), CliError> {
    if new_writers(draft).is_empty() {
        return Ok(());
    }
    let all: Vec<Service> = get(&context.client, "/services").await?;
    let specs = Vec::from_iter(all.into_iter().map(|service| service.spec));
    let warnings = compare_with(draft, &specs)?;
    draft.warnings.extend(warnings);
    Ok(())
}

/// Two instances of a database would corrupt the directory, whereas different programs may share one. Returns warnings.
/// `all` has the services of the whole swarm. One of two services has to be part of a Compose project.
pub(super) fn compare_with(draft: &Draft, all: &[ServiceSpec]) -> Result<Vec<String>, CliError> {
    let mut warnings = Vec::new();
    for (spec, source) in new_writers(draft) {
        let is_same_path = |mount: &Mount| {
            !mount.read_only && resolve(mount.source.as_ref()) == resolve(source.as_ref())
        };
        let sharers = all.iter().filter(|other| {
            other.label(NAMESPACE_LABEL) != Some(&draft.name)
                && (spec.is_enabled() || other.is_enabled())
                && other.mounts().iter().any(is_same_path)
        });
        for other in sharers {
            let stack = other.label(NAMESPACE_LABEL);
            let suffix = stack.and_then(|stack| other.name.strip_prefix(stack));
            let is_same_program = suffix == spec.name.strip_prefix(&draft.name)
                || repository(other) == repository(spec);
            if is_same_program && !draft.text_files.contains(source) {
                return Err(CliError::new(format!(
                    "service {} would write to {source}, which has the data of {}. For a directory of its own, deploy \
                     with --files copy. To share the data, mount it by its absolute path",
                    spec.name, other.name
                )));
            }
            warnings.push(format!(
                "WARNING: {} shares {source} with {}. For a directory of its own, deploy with --files copy.",
                spec.name, other.name
            ));
        }
    }
    Ok(warnings)
}

/// Follows symbolic links in an absolute path, whose last parts may not exist on this machine.
fn resolve(path: &Path) -> PathBuf {
    let mut parents = path.ancestors().filter(|it| it.is_absolute());
    let resolved =
        parents.find_map(|it| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?)));
    resolved.unwrap_or_else(|| path.to_owned())
}

/// The new services with each source in the project that they write to.
fn new_writers(draft: &Draft) -> Vec<(&ServiceSpec, &String)> {
    let new = draft
        .specs
        .iter()
        .filter(|spec| current(&draft.running, &spec.name).is_none());
    new.flat_map(|spec| spec.mounts().iter().map(move |mount| (spec, mount)))
        .filter(|(_, mount)| !mount.read_only && draft.paths.contains(&mount.source))
        .map(|(spec, mount)| (spec, &mount.source))
        .collect()
}

/// The image's name without its tag and digest.
fn repository(spec: &ServiceSpec) -> &str {
    let container = spec.task_template.container_spec.as_ref();
    let image = container.map_or("", |container| &container.image);
    let name = image.rsplit('/').next().unwrap_or(image);
    name.split([':', '@']).next().unwrap_or(name)
}
