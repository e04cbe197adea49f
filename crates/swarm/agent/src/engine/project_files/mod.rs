//! Copies the files of a Compose project from a task's secrets to the sources of its bind mounts.

mod copier;

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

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
/// A path may be on a network file system that hangs.
const COPY_TIMEOUT: Duration = Duration::from_secs(120);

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
            let _turn = COPYING
                .try_lock_for(COPY_TIMEOUT)
                .ok_or(ErrorKind::TimedOut)?;
            let path = Path::new(&source);
            if scope == Scope::Missing && path.exists() {
                return Ok(Vec::new());
            }
            Copier::run(&markers, path, &Entry::unpack(&secret.data)?, is_writable)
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
