//! The container of a task that no manager has assigned, as a restore needs it to load a dump.

use skep_engine::CreateContainer;
use skep_objects::swarmkit::Task;

use super::container::{container, container_spec};
use super::files::files;
use super::{Host, project_files};
use crate::dependencies::Dependencies;
use crate::executor::TaskError;

/// Gets the image, and makes the task's own copies of project files. It changes nothing that running tasks use.
pub(super) async fn container_for(
    host: &Host,
    task: &Task,
    dependencies: &Dependencies,
) -> Result<CreateContainer, TaskError> {
    let mut spec = container_spec(task)
        .ok_or_else(|| TaskError::Fatal("unsupported runtime".to_owned()))?
        .clone();
    let pulled = host.puller.ensure(&spec).await;
    pulled.map_err(|error| TaskError::Fatal(format!("get the image {}: {error}", spec.image)))?;
    project_files::copy_privately(host, task, dependencies).await?;
    project_files::mount_private_copies(host, &task.id, &mut spec);
    let node = host.engine.describe_host();
    let files = files(task, &spec, &node, dependencies)?;
    container(task, &spec, &node, files, &host.extras)
}
