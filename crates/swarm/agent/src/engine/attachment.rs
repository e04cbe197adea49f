//! Tasks that attach a container outside services to a network of the swarm. The managers create
//! such a task when the engine requests the attachment. It exists for as long as the attachment
//! does.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_objects::swarmkit::{LogSubscriptionOptions, Task};
use tracing::warn;

use super::Host;
use crate::executor::{Controller, LogStream, RuntimeStatus, TaskError};

/// Controls one attachment task.
pub(super) struct AttachmentController {
    host: Arc<Host>,
    task: Task,
    container_id: String,
}

impl AttachmentController {
    pub(super) fn new(host: Arc<Host>, task: &Task, container_id: &str) -> Self {
        Self {
            host,
            task: task.clone(),
            container_id: container_id.to_owned(),
        }
    }
}

#[async_trait]
impl Controller for AttachmentController {
    async fn update(&self, _task: &Task) {}

    async fn prepare(&self) -> Result<(), TaskError> {
        self.host.use_networks(&self.task).await
    }

    async fn start(&self) -> Result<(), TaskError> {
        let attachments = self.host.engine.networks().attachments();
        let Some(network) = self.task.networks.first() else {
            // This node has assigned the task to itself before a dockerd had an address for it. The request is repeated.
            attachments.withhold(&self.task.id);
            return Err(TaskError::Fatal("attachment has no network".to_owned()));
        };
        attachments.give(&self.task.id, network.clone());
        Ok(())
    }

    async fn wait(&self) -> Result<(), TaskError> {
        // After a restart the daemon learns its networks from the tasks on disk.
        if let Err(error) = self.host.use_networks(&self.task).await {
            warn!(%error, container.id = %self.container_id, "restoring the network of a running container failed");
        }
        let attachments = self.host.engine.networks().attachments();
        attachments.over(&self.task.id, &self.container_id).await;
        Ok(())
    }

    async fn shutdown(&self) -> Result<(), TaskError> {
        let networks = self.host.engine.networks();
        let taken_off = networks.take_off(&self.task.id).await;
        taken_off.map_err(|error| TaskError::Temporary(error.to_string()))
    }

    async fn remove(&self) -> Result<(), TaskError> {
        let left = self.shutdown().await;
        let attachments = self.host.engine.networks().attachments();
        attachments.forget(&self.task.id);
        self.host.release(&self.task.id).await;
        left
    }

    async fn status(&self) -> RuntimeStatus {
        RuntimeStatus::default()
    }

    async fn logs(&self, _options: &LogSubscriptionOptions) -> Result<LogStream, TaskError> {
        Err(TaskError::Fatal(
            "a network attachment has no log".to_owned(),
        ))
    }
}
