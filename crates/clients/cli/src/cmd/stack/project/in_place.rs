//! `--files in-place`: the project's paths stay bind mounts, and a secret brings their files to nodes that lack them.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use serde_json::json;
use skep_objects::IGNORED_FILES_LABEL;
use skep_objects::api::container::Mount;
use skep_objects::api::service::ServiceSpec;
use skep_objects::local_data::kind::is_system_path;
use skep_objects::project_files::{READ_ONLY_MODE, WRITABLE};
use skep_objects::stack::{Dialect, Directory, Stack, join};

use super::draft::Draft;
use super::ignored::Ignored;
use super::packing;
use super::specs::{Spec as _, current};
use crate::error::{CliError, io_text};

/// `local` has the services that run on this machine.
pub(super) fn add_files(
    draft: &mut Draft,
    record: Option<&Stack>,
    nodes: usize,
    local: &BTreeSet<String>,
) -> Result<(), CliError> {
    let Some(checkout) = draft.checkout.clone() else {
        return Ok(());
    };
    let all = draft.specs.iter().flat_map(|spec| spec.mounts());
    let written = all.filter(|mount| !mount.read_only && draft.paths.contains(&mount.source));
    let written = BTreeSet::from_iter(written.map(|mount| mount.source.clone()));
    let ignored = LazyCell::new(|| Ignored::of(&checkout));
    for source in draft.paths.clone() {
        let path = Path::new(&source);
        let is_written = written.iter().any(|other| path.starts_with(other));
        let has_data = written
            .iter()
            .any(|other| Path::new(other).starts_with(path));
        let may_be_data =
            (is_written || has_data && nodes == 1) && !draft.text_files.contains(&source);
        let is_user = |spec: &ServiceSpec| {
            let has_original = may_be_data && local.contains(&spec.name);
            spec.is_enabled() && !has_original && !targets(spec, &source).is_empty()
        };
        if source.contains("{{") || !draft.specs.iter().any(is_user) {
            continue;
        }
        if !source.starts_with('/') || is_system_path(&source) {
            draft.warnings.extend(system_path_warning(path));
            continue;
        }
        let packed = if has_data && !is_written && nodes > 1 {
            // A second copy of the data could be mistaken for the real one.
            Err(io::Error::other(
                "it contains a path that is mounted writable",
            ))
        } else if matches!(path.try_exists(), Ok(false)) {
            // The first task creates a data directory.
            continue;
        } else {
            packing::pack(path, &|_| false)
        };
        let error = match packed {
            Ok(packed) => {
                let secret =
                    packing::secret_name(&draft.name, path.strip_prefix(&checkout).unwrap_or(path));
                let mut body = packing::secret(&draft.name, &secret, &packed);
                if is_written && path.is_dir() {
                    body["Labels"][IGNORED_FILES_LABEL] =
                        json!(ignored.below(path)).to_string().into();
                    let is_first = draft
                        .running
                        .iter()
                        .all(|old| targets(old, &source).is_empty());
                    draft
                        .notices
                        .extend(ignored.notice(path).filter(|_| is_first));
                }
                draft.secrets.push(body);
                let mode = READ_ONLY_MODE | if is_written || has_data { WRITABLE } else { 0 };
                for spec in draft.specs.iter_mut().filter(|spec| is_user(spec)) {
                    for target in targets(spec, &source) {
                        spec.container_mut()
                            .secrets
                            .push(packing::reference(&secret, &target, mode));
                    }
                }
                continue;
            }
            Err(error) => io_text(&error),
        };
        let problem = format!("{source} cannot be copied to the nodes: {error}");
        if record.is_some_and(|record| record.host_paths.contains_key(&source)) {
            draft
                .notices
                .push(format!("{problem}. Its tasks run where it is"));
            continue;
        }
        let needs_it =
            |spec: &ServiceSpec| is_user(spec) && needs_copy(spec, &source, &draft.running);
        // Docker accepts its own format, whose paths may be on shared storage.
        let may_refuse = draft.dialect == Dialect::Compose && nodes > 1;
        if may_refuse && !is_written && !has_data && draft.specs.iter().any(needs_it) {
            return Err(CliError::new(format!(
                "{problem}. Deploy with --files copy, or copy it to a node and mount it by an absolute path outside the project"
            )));
        }
        draft.warnings.push(format!(
            "WARNING: {problem}. Tasks get what their node has at that path, which may be nothing: copy it there."
        ));
    }
    Ok(())
}

/// From another checkout, writable paths stay in the stack's directory. So do read-only ones that the checkout lacks, such as
/// certificates.
pub(super) fn use_directory(draft: &mut Draft, directory: &Directory) {
    for source in draft.paths.clone() {
        let Some(path) = draft.path_in_project(&source) else {
            continue;
        };
        let recorded = join(&directory.path, &path).display().to_string();
        if draft.checkout.as_ref() == Some(&directory.path)
            || !directory.is_written(&path) && Path::new(&source).exists()
        {
            continue;
        }
        let enabled = draft.specs.iter_mut().filter(|spec| spec.is_enabled());
        let mounts = enabled.flat_map(|spec| &mut spec.container_mut().mounts);
        for mount in mounts.filter(|mount| mount.source == source) {
            mount.source.clone_from(&recorded);
        }
        if draft.text_files.contains(&source) {
            draft.text_files.insert(recorded.clone());
        }
        draft.paths.insert(recorded);
    }
}

/// A socket or a device needs none.
fn system_path_warning(path: &Path) -> Option<String> {
    (path.is_file() || path.is_dir()).then(|| format!(
        "WARNING: {} is under a system path, so it is not copied to the nodes, and a change does not roll out. Move the project.",
        path.display()
    ))
}

fn targets(spec: &ServiceSpec, source: &str) -> Vec<String> {
    let mounts = spec.binds().filter(|mount: &&Mount| mount.source == source);
    mounts.map(|mount| mount.target.clone()).collect()
}

/// False if the service may be constrained to nodes that have the source, or already runs without a copy.
fn needs_copy(spec: &ServiceSpec, source: &str, running: &[ServiceSpec]) -> bool {
    let has_copy = |old: &ServiceSpec| {
        targets(old, source)
            .iter()
            .all(|target| old.has_files_for(target))
    };
    !spec.has_constraints() && current(running, &spec.name).is_none_or(has_copy)
}
