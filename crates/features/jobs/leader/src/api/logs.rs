//! Gives schedules and hooks the logs of tasks, and the audit log.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use http::Method;
use skep_api::Program;
use skep_async_trait::async_trait;
use skep_client::CliError;

const LOG_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_LINES: usize = 20;
/// They are stored with each run in the history.
const MAX_LOG_BYTES: usize = 4 << 10;

#[derive(Debug)]
pub struct JobsDaemon(pub Arc<dyn Program>);

impl JobsDaemon {
    async fn read_log(&self, task: &str) -> Result<String, CliError> {
        let path = format!("/tasks/{task}/logs?stdout=1&stderr=1&tail={MAX_LINES}");
        let bytes = self
            .0
            .client()?
            .stream(Method::GET, &path, &[], None)
            .await?;
        let (mut frames, mut end) = (skep_client::frames(bytes, false), Vec::new());
        while let Some(frame) = frames.next().await {
            end.extend(frame?.bytes);
            end.drain(..end.len().saturating_sub(MAX_LOG_BYTES));
        }
        // The text ends up in messages, which must not control a terminal.
        Ok(String::from_utf8_lossy(&end)
            .replace(|it: char| it.is_control() && !matches!(it, '\n' | '\t'), ""))
    }
}

#[async_trait]
impl crate::event_loop::Daemon for JobsDaemon {
    async fn last_lines(&self, task: &str) -> String {
        let read = tokio::time::timeout(LOG_TIMEOUT, self.read_log(task)).await;
        let read = read.unwrap_or_else(|_| Err(CliError::new("its node does not answer")));
        read.unwrap_or_else(|error| {
            format!("(its output cannot be read: {})", error.reason().trim())
        })
    }

    async fn audit(&self, what: String, result: String) {
        self.0.audit(what, result).await;
    }
}
