//! Copies the files of a Compose project from a task's secrets to the sources of its bind mounts.

mod copier;

use std::path::Path;

use parking_lot::Mutex;
use skep_objects::problems::list;
use skep_objects::project_files::{Entry, mount_target};
use skep_objects::swarmkit::{Task, mount};
use tracing::warn;

use self::copier::Copier;
use super::Host;
use super::container::container_spec;
use super::files::missing;
use crate::dependencies::Dependencies;
use crate::executor::TaskError;

/// The mounts of different tasks may overlap.
static COPYING: Mutex<()> = Mutex::new(());

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Scope {
    /// Only sources that do not exist. A container is created while the task that it replaces still uses its files.
    Missing,
    All,
}

/// Returns the warning for the task, if the node has kept other files.
pub(super) async fn copy(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
    scope: Scope,
) -> Result<Option<String>, TaskError> {
    let Some(spec) = container_spec(task) else {
        return Ok(None);
    };
    let mut missed = Vec::new();
    for mount in &spec.mounts {
        let target = Some(mount.target.as_str());
        let reference = spec.secrets.iter().find(|it| mount_target(it) == target);
        let Some(reference) = reference.filter(|_| mount.r#type() == mount::Type::Bind) else {
            continue;
        };
        let secret = dependencies
            .secret(&task.id, &reference.secret_id)
            .and_then(|it| it.spec.clone())
            .ok_or_else(|| missing("secret", &reference.secret_name))?;
        let markers = host.engine.config().data_root.join("project-files");
        let (source, is_writable) = (mount.source.clone(), !mount.readonly);
        let copying = tokio::task::spawn_blocking(move || {
            let _turn = COPYING.lock();
            let path = Path::new(&source);
            if scope == Scope::Missing && path.exists() {
                return Ok(Vec::new());
            }
            Copier::run(&markers, path, &Entry::unpack(&secret.data)?, is_writable)
        });
        let kept = copying
            .await
            .map_err(std::io::Error::other)
            .and_then(|it| it);
        let failed = |error: std::io::Error| {
            TaskError::Fatal(format!("copy project files to {}: {error}", mount.source))
        };
        for path in kept.map_err(failed)? {
            warn!(path = %path.display(), "a project file was not copied, because this node has its own data there");
            missed.push(path.display().to_string());
        }
    }
    Ok((!missed.is_empty()).then(|| {
        format!(
            "project files were not copied, because {} has its own data there: {}",
            host.engine.describe_host().hostname,
            list(missed.iter().map(String::as_str))
        )
    }))
}

#[cfg(test)]
mod tests;
