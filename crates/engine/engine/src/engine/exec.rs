//! Further processes in running containers.

use skep_objects::api::exec::{ExecCreate, ExecInspect, ExecStart};

use super::Engine;
use crate::error::Result;
use crate::interface::AttachedStreams;

impl Engine {
    /// Prepares a further process in a running container; returns its id.
    pub async fn exec_create(&self, reference: &str, request: ExecCreate) -> Result<String> {
        self.streams.exec_create(reference, request).await
    }

    /// Starts a prepared process. Attached unless `detach`.
    pub async fn exec_start(&self, id: &str, start: &ExecStart) -> Result<Option<AttachedStreams>> {
        self.streams.exec_start(id, start).await
    }

    /// Describes a process that was prepared with [`Engine::exec_create`].
    pub fn exec_inspect(&self, id: &str) -> Result<ExecInspect> {
        self.streams.exec_inspect(id)
    }

    /// Sets the size of an exec's tty.
    pub async fn exec_resize(&self, id: &str, height: u16, width: u16) -> Result<()> {
        self.streams.exec_resize(id, height, width).await
    }

    /// Sends SIGHUP to an exec, unless it has ended.
    pub async fn exec_hang_up(&self, id: &str) {
        self.streams.exec_hang_up(id).await;
    }
}
