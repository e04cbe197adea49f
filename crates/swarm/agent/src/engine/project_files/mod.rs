//! Copies the files of a Compose project from a task's secrets to the sources of its bind mounts.
//!
//! What no service writes to, and the node does not have, goes to a directory of the task instead. Then a hook, an update or
//! another stack cannot change the files of running tasks. After a rollback, it goes there even if the node has the path.
//! So does a writable text file with which the tasks of a rollback have failed. These copies are always mounted read-only.

mod copier;
mod users;
mod versions;

use std::fs::DirBuilder;
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use parking_lot::Mutex;
use skep_objects::problems::list;
use skep_objects::project_files::{
    Entry, FALLBACK, NOT_COPIED, RESTORED, WRITABLE, flags, mount_target,
};
use skep_objects::swarmkit::{ContainerSpec, Task, mount};
use tracing::warn;

use self::copier::Copier;
pub(super) use self::users::{Users, restore_after};
pub(super) use self::versions::Versions;
use super::Host;
use super::container::container_spec;
use super::files::missing;
use crate::dependencies::Dependencies;
use crate::executor::TaskError;

/// The mounts of different tasks may overlap.
static COPYING: Mutex<()> = Mutex::new(());
/// A path may be on a network file system that hangs.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Only sources that do not exist. A container is created while the task that it replaces still uses its files.
    Missing,
    All,
}

/// Returns the warning for the task, if it does not get the files that it asks for.
pub(super) async fn copy(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
) -> Result<Option<String>, TaskError> {
    let Some(spec) = container_spec(task) else {
        return Ok(None);
    };
    let (mut missed, mut read_only) = (Vec::new(), Vec::new());
    for mount in &spec.mounts {
        let target = Some(mount.target.as_str());
        let reference = spec.secrets.iter().find(|it| mount_target(it) == target);
        let Some(reference) = reference.filter(|_| mount.r#type() == mount::Type::Bind) else {
            continue;
        };
        let secret = dependencies.secret(&task.id, &reference.secret_id);
        let is_rollback = secret
            .as_ref()
            .is_some_and(|it| host.file_versions.is_rollback(it))
            || flags(reference) & RESTORED != 0;
        let secret = secret
            .and_then(|it| it.spec.clone())
            .ok_or_else(|| missing("secret", &reference.secret_name))?;
        let markers = host.engine.config().data_root.join("project-files");
        let (source, is_writable) = (mount.source.clone(), !mount.readonly);
        let is_shared = is_writable || flags(reference) & WRITABLE != 0;
        let is_fallback = flags(reference) & FALLBACK != 0;
        let private = private_path(host, &task.id, &mount.target);
        if is_shared && private.exists() {
            read_only.push(mount.source.as_str());
        }
        let copying = tokio::task::spawn_blocking(move || {
            let (path, entry) = (Path::new(&source), Entry::unpack(&secret.data)?);
            let is_private = scope == Scope::Missing
                && match is_shared {
                    true => is_fallback && Copier::has_other_version(&markers, path, &entry)?,
                    false => is_rollback || !path.exists(),
                };
            if is_private {
                return copy_privately(&private, &entry);
            }
            if private.exists() {
                return Ok(Vec::new());
            }
            let _turn = COPYING
                .try_lock_for(COPY_TIMEOUT)
                .ok_or(ErrorKind::TimedOut)?;
            if scope == Scope::Missing && path.exists() {
                return Ok(Vec::new());
            }
            Copier::run(&markers, path, &entry, is_writable)
        });
        let kept = match tokio::time::timeout(COPY_TIMEOUT, copying).await {
            Ok(joined) => joined.map_err(std::io::Error::other).and_then(|it| it),
            Err(elapsed) => Err(elapsed.into()),
        };
        let failed = |error: std::io::Error| {
            TaskError::Fatal(format!("copy project files to {}: {error}", mount.source))
        };
        for path in kept.map_err(failed)? {
            warn!(path = %path.display(), "a project file was not copied, because this node has its own data there");
            missed.push(path.display().to_string());
        }
    }
    Ok(warning(host, &missed, &read_only))
}

fn warning(host: &Host, missed: &[String], read_only: &[&str]) -> Option<String> {
    let node = || host.engine.describe_host().hostname;
    if !missed.is_empty() {
        let paths = list(missed.iter().map(String::as_str));
        return Some(format!(
            "{NOT_COPIED}, because {} has its own data there: {paths}",
            node()
        ));
    }
    (!read_only.is_empty()).then(|| format!(
        "until the next deployment, the task has the old version of {}, read-only, because it failed with the one on {}",
        list(read_only.iter().copied()), node()
    ))
}

/// Gives the mounts for which [`copy`] has made a private copy that source.
pub(super) fn mount_private_copies(host: &Host, task: &str, spec: &mut ContainerSpec) {
    let targets = Vec::from_iter(spec.secrets.iter().filter_map(mount_target));
    for mount in spec
        .mounts
        .iter_mut()
        .filter(|it| targets.contains(&it.target.as_str()))
    {
        let private = private_path(host, task, &mount.target);
        if private.exists() {
            mount.source = private.display().to_string();
            // A write would be lost with the task.
            mount.readonly = true;
            // The engine refuses the default propagation below its data root.
            mount.bind_options = None;
        }
    }
}

pub(super) fn remove_private_copies(host: &Host, task: &str) {
    // Most tasks have none.
    let _ = skep_image::tree::remove_all(task_dir(host, task));
}

fn file_name(text: &str) -> String {
    skep_image::digest_of(text.as_bytes()).replace("sha256:", "")
}

fn task_dir(host: &Host, task: &str) -> PathBuf {
    host.engine
        .config()
        .data_root
        .join("project-copies")
        .join(file_name(task))
}

fn private_path(host: &Host, task: &str, target: &str) -> PathBuf {
    task_dir(host, task).join(file_name(target)).join("copy")
}

/// The copy's parent holds nothing else, and only root may enter it.
fn copy_privately(path: &Path, entry: &Entry) -> std::io::Result<Vec<PathBuf>> {
    let parent = path.parent().ok_or(ErrorKind::InvalidInput)?;
    // An earlier attempt may have left a part.
    let _ = std::fs::remove_dir_all(parent);
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(parent)?;
    Copier::run(&parent.join("markers"), path, entry, false)
}

#[cfg(test)]
mod tests;
