//! Gives schedules and hooks the logs of tasks, and the audit log.

use std::sync::Arc;

use skep_api::{Program, task_output};
use skep_async_trait::async_trait;

#[derive(Debug)]
pub struct JobsDaemon(pub Arc<dyn Program>);

#[async_trait]
impl crate::event_loop::Daemon for JobsDaemon {
    async fn last_lines(&self, task: &str) -> String {
        task_output::last_lines(&*self.0, task).await
    }

    async fn audit(&self, what: String, result: String) {
        self.0.audit(what, result).await;
    }
}
