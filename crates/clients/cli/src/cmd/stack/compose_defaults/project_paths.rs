//! Which bind mounts belong to the project, and whether its data is where it was.

use std::path::{Path, PathBuf};

use serde_json::Value;

use super::project_files::is_text_file;
use super::{current, is_enabled};
use crate::cmd::objects::text;
use crate::cmd::stack::data_labels::mounts;
use crate::compose::{NAMESPACE_LABEL, Stack};
use crate::error::CliError;

/// Adds the configuration that the file names by an absolute path within the project, as with `${PWD}/app.conf`.
pub(super) fn add_absolute(stack: &mut Stack) {
    let Some(dir) = stack
        .project_dir
        .as_deref()
        .filter(|it| it.parent().is_some())
    else {
        return;
    };
    for mount in stack
        .services
        .iter()
        .filter(|it| is_enabled(it))
        .flat_map(mounts)
    {
        let source = text(mount, "/Source");
        let path = Path::new(source);
        if path.starts_with(dir)
            && path != dir
            && (is_text_file(path) || mount["ReadOnly"] == true && path.is_dir())
        {
            stack.project_paths.insert(source.to_owned());
        }
    }
}

/// From another checkout, `./data` is another directory on the node, and an empty one.
pub(super) fn refuse_moved(stack: &Stack, running: &[Value]) -> Result<(), CliError> {
    for spec in &stack.services {
        let Some(old) = current(spec, running).filter(|it| is_enabled(it)) else {
            continue;
        };
        for mount in mounts(spec).filter(|it| it["ReadOnly"] != true) {
            let source = text(mount, "/Source");
            let before =
                mounts(old).find(|it| it["Type"] == "bind" && it["Target"] == mount["Target"]);
            if let Some(before) = before
                .map(|it| text(it, "/Source"))
                .filter(|it| *it != source)
                && stack.project_paths.contains(source)
                && !is_text_file(Path::new(source))
            {
                return Err(CliError::new(format!(
                    "service {0} has its data in {before}, and would now mount {source}. Deploy from the earlier \
                     directory, or mount {before} by that path. If you have moved the data, first run: skep service rm {0}",
                    text(spec, "/Name")
                )));
            }
        }
    }
    Ok(())
}

/// Docker's format creates no source. Only one that is written to may start empty.
pub(super) fn create_missing(stack: &mut Stack) {
    let all = stack.services.iter().flat_map(mounts);
    let written = all.filter(|it| it["ReadOnly"] != true);
    let mut sources = Vec::from_iter(written.map(|it| text(it, "/Source").to_owned()));
    sources.retain(|it| stack.project_paths.contains(it));
    for spec in stack.services.iter_mut().filter(|it| is_enabled(it)) {
        let all = spec
            .pointer_mut("/TaskTemplate/ContainerSpec/Mounts")
            .and_then(Value::as_array_mut);
        for mount in all.into_iter().flatten() {
            if sources.iter().any(|it| mount["Source"] == *it) {
                mount["BindOptions"]["CreateMountpoint"] = true.into();
            }
        }
    }
}

/// Whether a new service writes to data in the project.
pub(super) fn adds_writer(stack: &Stack, running: &[Value]) -> bool {
    new_writers(stack, running).next().is_some()
}

/// Two instances of a database would corrupt the directory, whereas different programs may share one. `all` has the services of the whole swarm.
pub(super) fn refuse_second_stack(
    name: &str,
    stack: &Stack,
    running: &[Value],
    all: &[Value],
) -> Result<(), CliError> {
    for (spec, source) in new_writers(stack, running) {
        let suffix = text(spec, "/Name").strip_prefix(name);
        let is_twin = |other: &&Value| {
            let stack = other["Labels"][NAMESPACE_LABEL].as_str();
            let has_name = stack.is_some_and(|it| text(other, "/Name").strip_prefix(it) == suffix);
            stack != Some(name)
                && (is_enabled(spec) || is_enabled(other))
                && (has_name || repository(other) == repository(spec))
                && mounts(other).any(|it| {
                    it["ReadOnly"] != true
                        && resolve(text(it, "/Source").as_ref()) == resolve(source.as_ref())
                })
        };
        if let Some(other) = all.iter().map(|it| &it["Spec"]).find(is_twin) {
            return Err(CliError::new(format!(
                "service {} would write to {source}, which has the data of {}. Deploy each stack from a directory of its \
                 own, or use a named volume. To share the data, mount it by its absolute path",
                text(spec, "/Name"),
                text(other, "/Name")
            )));
        }
    }
    Ok(())
}

/// Follows symbolic links in an absolute path, whose last parts may not exist on this machine.
fn resolve(path: &Path) -> PathBuf {
    let mut parents = path.ancestors().filter(|it| it.is_absolute());
    let resolved =
        parents.find_map(|it| Some(it.canonicalize().ok()?.join(path.strip_prefix(it).ok()?)));
    resolved.unwrap_or_else(|| path.to_owned())
}

/// The new services with each source in the project that they write to, except configuration files.
fn new_writers<'a>(
    stack: &'a Stack,
    running: &'a [Value],
) -> impl Iterator<Item = (&'a Value, &'a str)> {
    let new = stack.services.iter();
    new.filter(|it| current(it, running).is_none())
        .flat_map(|spec| mounts(spec).map(move |it| (spec, it)))
        .filter(|(_, mount)| mount["ReadOnly"] != true)
        .map(|(spec, mount)| (spec, text(mount, "/Source")))
        .filter(|(_, it)| stack.project_paths.contains(*it) && !is_text_file(Path::new(it)))
}

/// The image's name without its tag and digest.
fn repository(spec: &Value) -> &str {
    let image = text(spec, "/TaskTemplate/ContainerSpec/Image");
    let name = image.rsplit('/').next().unwrap_or(image);
    name.split([':', '@']).next().unwrap_or(name)
}
