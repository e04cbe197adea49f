//! Copies the files of a Compose project from a task's secrets to the sources of its bind mounts.
//!
//! What no service writes to, and the node does not have, goes to a directory of the task instead. Then a hook, an update or
//! another stack cannot change the files of running tasks. After a rollback, it goes there even if the node has the path.
//! The edits of a writable text file are rolled back by `restored_file`.

mod copier;
mod history;
mod merge;
mod project_mount;
mod replaced_file;
mod restored_file;
mod users;
mod versions;
mod writers;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use skep_objects::problems::list;
use skep_objects::project_files::{Entry, NOT_COPIED, RESTORED, WRITABLE, flags, mount_target};
use skep_objects::swarmkit::{ContainerSpec, Mount, SecretReference, Task, mount};
use tracing::warn;

use self::project_mount::{Outcome, ProjectMount};
pub(super) use self::users::{Users, restore_after};
pub(super) use self::versions::Versions;
use super::Host;
use super::container::container_spec;
use super::files::missing;
use crate::dependencies::Dependencies;
use crate::executor::TaskError;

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
    let data_root = &host.engine.config().data_root;
    let (mut missed, mut restored, mut replaced) = (Vec::new(), Vec::new(), Vec::new());
    for (mount, reference) in bind_mounts(task) {
        let record = data_root
            .join("restored-files")
            .join(file_name(&mount.source));
        if reference.is_none() && (scope == Scope::Missing || !record.exists()) {
            continue;
        }
        let secret = reference.map(|it| {
            let secret = dependencies.secret(&task.id, &it.secret_id);
            secret
                .filter(|it| it.spec.is_some())
                .ok_or_else(|| missing("secret", &it.secret_name))
        });
        let (secret, flags) = (secret.transpose()?, reference.map_or(0, flags));
        let is_rollback = secret
            .as_ref()
            .is_some_and(|it| host.file_versions.is_rollback(it))
            || flags & RESTORED != 0;
        let files = ProjectMount {
            source: mount.source.clone().into(),
            target: mount.target.clone().into(),
            private: private_path(host, &task.id, &mount.target),
            record,
            markers: data_root.join("project-files"),
            is_writable: !mount.readonly,
            is_shared: !mount.readonly || flags & WRITABLE != 0,
            is_rollback,
            deployed_at: host.file_versions.deployed_at(task),
        };
        let copying = tokio::task::spawn_blocking(move || {
            let outcome = match secret.as_ref().and_then(|it| it.spec.as_ref()) {
                Some(secret) => files.copy(&Entry::unpack(&secret.data)?, scope)?,
                None => files.end_rollback()?,
            };
            Ok((outcome, replaced_file::saved(&files.source)))
        });
        let outcome = match tokio::time::timeout(COPY_TIMEOUT, copying).await {
            Ok(joined) => joined.map_err(std::io::Error::other).and_then(|it| it),
            Err(elapsed) => Err(elapsed.into()),
        };
        let failed = |error: std::io::Error| {
            TaskError::Fatal(format!("copy project files to {}: {error}", mount.source))
        };
        let mut kept = Vec::new();
        let (outcome, saved) = outcome.map_err(failed)?;
        replaced.extend(saved.iter().map(|it| it.display().to_string()));
        match outcome {
            Outcome::Copied(paths) => kept = paths,
            Outcome::Restored(path) => {
                restored.push((mount.source.as_str(), path.display().to_string()))
            }
            // It comes first, because a long list is cut, and the leader fails the release for this text.
            Outcome::EditSaved(path) => missed.insert(
                0,
                format!(
                    "{} (a container has changed it since the rollback; merge your edit from {})",
                    mount.source,
                    path.display()
                ),
            ),
        }
        for path in kept {
            warn!(path = %path.display(), "a project file was not copied, because this node has its own data there");
            missed.push(path.display().to_string());
        }
    }
    Ok(warning(host, &missed, &restored, &replaced))
}

/// The bind mounts that have project files.
fn mounts(task: &Task) -> impl Iterator<Item = &Mount> {
    bind_mounts(task).filter_map(|(mount, files)| files.and(Some(mount)))
}

fn bind_mounts(task: &Task) -> impl Iterator<Item = (&Mount, Option<&SecretReference>)> {
    container_spec(task).into_iter().flat_map(|spec| {
        let binds = spec
            .mounts
            .iter()
            .filter(|it| it.r#type() == mount::Type::Bind);
        binds.map(|mount| {
            let target = Some(mount.target.as_str());
            (
                mount,
                spec.secrets.iter().find(|it| mount_target(it) == target),
            )
        })
    })
}

/// Takes over a task that has run since before this daemon started.
pub(super) fn inherit(host: &Host, task: &Arc<Task>) {
    host.file_users.note(task);
    for mount in mounts(task).filter(|it| !it.readonly) {
        let Mount { source, target, .. } = mount.clone();
        tokio::task::spawn_blocking(move || writers::watch(source.as_ref(), target.as_ref(), &[]));
    }
}

fn warning(
    host: &Host,
    missed: &[String],
    restored: &[(&str, String)],
    replaced: &[String],
) -> Option<String> {
    let node = || host.engine.describe_host().hostname;
    let mut parts = Vec::new();
    if !missed.is_empty() {
        let paths = list(missed.iter().map(String::as_str));
        parts.push(format!(
            "{NOT_COPIED}, because {} has its own data there: {paths}",
            node()
        ));
    } else if !restored.is_empty() {
        parts.push(format!(
            "until the next deployment, the task has the old version of {} instead of the edited one on {}, and writes to {}",
            list(restored.iter().map(|it| it.0)), node(), list(restored.iter().map(|it| it.1.as_str()))
        ));
    }
    if !replaced.is_empty() {
        parts.push(format!(
            "a container has written to a file after your edit replaced it: merge {} on {}, and delete it",
            list(replaced.iter().map(String::as_str)), node()
        ));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// Adds the task's warning to its exit code, if it may have failed because it lacks the project's files.
pub(super) fn explain_exit(error: &mut TaskError, warning: Option<&str>) {
    if let TaskError::Exit {
        cause: cause @ None,
        ..
    } = error
    {
        *cause = warning
            .filter(|it| it.starts_with(NOT_COPIED))
            .map(|it| format!("{it}. If that is configuration, correct it there and deploy again"));
    }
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

#[cfg(test)]
mod rollback_tests;
#[cfg(test)]
mod tests;
