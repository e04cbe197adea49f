//! Creates a task's container, with its files and volumes.

use skep_objects::ErrorKind;
use skep_objects::swarmkit::Task;

use super::{EngineController, fatal, run_to_end};
use crate::engine::container::{container, container_spec, is_started_by_client};
use crate::engine::files::files;
use crate::engine::joins;
use crate::engine::project_files::{self, Scope};
use crate::engine::replicated::volume_wait;
use crate::executor::TaskError;

impl EngineController {
    pub(super) async fn create(&self, task: &Task) -> Result<(), TaskError> {
        let Some(spec) = container_spec(task) else {
            return Err(TaskError::Fatal("unsupported runtime".to_owned()));
        };
        let node = self.host.engine.describe_host();
        let files = files(task, spec, &node, &self.dependencies)?;
        self.host
            .await_replicated(task, false, &self.waits_for)
            .await?;
        project_files::copy(&self.host, task, &self.dependencies, Scope::Missing).await?;
        let (mut spec, devices) = self.host.with_volumes(task, spec).await?;
        project_files::mount_private_copies(&self.host, &task.id, &mut spec);
        let mut request = container(task, &spec, &node, files, &self.host.extras)?;
        if !devices.is_empty() {
            let known = request.host_config.devices.get_or_insert_default();
            known.extend(devices);
        }
        self.host
            .provide_driver_folders(task, &spec, &mut request)?;
        joins::apply(&self.host.engine, &spec, &mut request).await?;
        let engine = self.host.engine.clone();
        match run_to_end(async move { engine.create_container(request).await }).await {
            // Its client starts it, so the files cannot be synced just before that.
            Ok(_) if is_started_by_client(task) => {
                project_files::sync_copies(&self.host, task, &self.dependencies).await
            }
            Ok(_) => Ok(()),
            // The name belongs to this task, so an earlier attempt created the container.
            Err(e) if e.kind() == ErrorKind::Conflict && self.watch().is_ok() => Ok(()),
            Err(e) => Err(volume_wait(&e).unwrap_or_else(|| fatal(e))),
        }
    }
}
