//! Gives a task the files of its Compose project: by [`copied`] or by [`in_place`], which do not use each other.

mod copied;
mod in_place;
mod no_follow;
mod users;

use std::path::PathBuf;

use skep_objects::swarmkit::{ContainerSpec, ProjectFilesState, Task};

pub(super) use self::in_place::{Deployments, confirm_snapshots, inherit};
pub(super) use self::users::{Users, restore_after};
use super::Host;
use crate::dependencies::Dependencies;
use crate::executor::TaskError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Only sources that do not exist. A container is created while the task that it replaces still uses its files.
    Missing,
    All,
}

/// Whether a task has got the files that it asks for.
#[derive(Debug, Clone, Default)]
pub(super) struct Report {
    pub state: ProjectFilesState,
    pub warning: Option<String>,
    /// The task may fail because of what the warning says.
    may_explain_failure: bool,
}

impl Report {
    /// Adds the warning to the task's exit code, if that may be the cause.
    pub(super) fn explain_exit(&self, error: &mut TaskError) {
        if let TaskError::Exit {
            cause: cause @ None,
            ..
        } = error
        {
            let warning = self.warning.as_ref().filter(|_| self.may_explain_failure);
            *cause = warning.map(|warning| {
                format!("{warning}. If that is configuration, correct it there and deploy again")
            });
        }
    }
}

pub(super) async fn copy(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
) -> Result<Report, TaskError> {
    // Docker's CLI may have added bind mounts to a stack with copies.
    let of_binds = in_place::copy(host, task, dependencies, scope).await?;
    let of_copies = copied::provide(host, task, dependencies, scope).await?;
    Ok(of_copies.unwrap_or(of_binds))
}

/// Makes only the copies that belong to this task alone.
pub(super) async fn copy_privately(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
) -> Result<(), TaskError> {
    let provided = copied::provide(host, task, dependencies, Scope::Missing).await;
    provided.map(drop)
}

/// A node that has not run the service yet has nothing in its volumes, not even the mounted directory.
pub(super) async fn sync_copies(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
) -> Result<(), TaskError> {
    copied::provide(host, task, dependencies, Scope::All)
        .await
        .map(drop)
}

/// Gives the mounts for which [`copy`] has made a private copy that source.
pub(super) fn mount_private_copies(host: &Host, task: &str, spec: &mut ContainerSpec) {
    for mount in &mut spec.mounts {
        let private = private_path(host, task, &mount.target);
        if private.exists() {
            mount.source = private.display().to_string();
            // The engine refuses the default propagation below its data root.
            mount.bind_options = None;
        }
    }
    in_place::mount_old_versions(host, task, spec);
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
