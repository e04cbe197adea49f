//! Reads a container's log for a log subscription.

use futures::StreamExt;
use skep_engine::{ContainerStatus as EngineStatus, LogOptions, StreamKind};
use skep_objects::swarmkit::LogStream as WireStream;
use skep_objects::swarmkit::{LogAttr, LogMessage, LogSubscriptionOptions};
use skep_objects::timestamp;

use super::{EngineController, fatal, has_ended};
use crate::executor::{LogStream, TaskError};

impl EngineController {
    /// Reads the log. With `follow`, continues until the container is removed.
    pub(super) async fn read_log(
        &self,
        options: &LogSubscriptionOptions,
    ) -> Result<LogStream, TaskError> {
        if options.follow {
            let mut created = self.is_created.subscribe();
            let gone = |_| TaskError::Fatal("task is gone".to_owned());
            created
                .wait_for(|is_created| *is_created)
                .await
                .map_err(gone)?;
            // The log of a container that has not started would end at once.
            let mut status = self.watch()?;
            let has_begun = |s: &EngineStatus| s.starts > 0 || has_ended(s);
            status.wait_for(has_begun).await.map_err(gone)?;
        }
        let log = self
            .host
            .engine
            .logs(&self.name, &log_options(options))
            .await
            .map_err(fatal)?;
        let lines = log.records.filter_map(|record| async move {
            let record = record.ok()?;
            let stream = match record.stream {
                StreamKind::Stderr => WireStream::Stderr,
                StreamKind::Stdin | StreamKind::Stdout => WireStream::Stdout,
            };
            let attrs = record
                .attributes
                .into_iter()
                .map(|(key, value)| LogAttr { key, value });
            Some(LogMessage {
                context: None,
                timestamp: Some(timestamp::timestamp(record.time)),
                stream: stream.into(),
                data: record.bytes.to_vec(),
                attrs: attrs.collect(),
            })
        });
        Ok(Box::pin(lines))
    }
}

fn log_options(options: &LogSubscriptionOptions) -> LogOptions {
    let wants = |stream: WireStream| {
        options.streams.is_empty() || options.streams.contains(&i32::from(stream))
    };
    LogOptions {
        stdout: wants(WireStream::Stdout),
        stderr: wants(WireStream::Stderr),
        since: options.since.as_ref().map(timestamp::system_time),
        until: options.until.as_ref().map(timestamp::system_time),
        tail: tail(options.tail),
        follow: options.follow,
    }
}

/// On the wire 0 means all lines, -1 none, and -1-n the last n.
fn tail(tail: i64) -> Option<usize> {
    if tail < 0 {
        usize::try_from(-(tail + 1)).ok()
    } else {
        None
    }
}
