//! Reads a task's log for a subscription. A follower that has a part of the log gets the rest.

use std::collections::VecDeque;

use futures::{StreamExt, stream};
use skep_objects::swarmkit::{LogProgress, LogSubscriptionOptions};
use skep_objects::timestamp::unix_nanos;

use crate::executor::{Controller, LogStream, TaskError};

/// Opens a task's log.
pub(crate) async fn open(
    controller: &dyn Controller,
    task: &str,
    options: &LogSubscriptionOptions,
    progress: Option<&LogProgress>,
) -> Result<LogStream, TaskError> {
    let Some(progress) = progress else {
        return controller.logs(options).await;
    };
    let from = |since| LogSubscriptionOptions {
        since: Some(since),
        tail: 0,
        ..options.clone()
    };
    if let Some(last) = progress.last.get(task) {
        return controller.logs(&from(*last)).await;
    }
    let Some(asked_at) = progress.asked_at.filter(|_| options.tail < 0) else {
        return controller.logs(options).await;
    };
    // The follower has no line of this task yet. It gets the last lines before its request, and all
    // lines since then.
    let since = options.since.into_iter().chain([asked_at]);
    let since = since.max_by_key(unix_nanos).unwrap_or(asked_at);
    let later = controller.logs(&from(since)).await?;
    let before = last_before(controller, options, unix_nanos(&since)).await?;
    Ok(Box::pin(stream::iter(before).chain(later)))
}

/// Reads the last lines before a time. `tail` says how many.
async fn last_before(
    controller: &dyn Controller,
    options: &LogSubscriptionOptions,
    end: i128,
) -> Result<VecDeque<skep_objects::swarmkit::LogMessage>, TaskError> {
    // On the wire -1 means no lines, and -1-n the last n.
    let most = usize::try_from(-(options.tail + 1)).unwrap_or(usize::MAX);
    let all = LogSubscriptionOptions {
        follow: false,
        tail: 0,
        ..options.clone()
    };
    let mut lines = controller.logs(&all).await?;
    let mut last = VecDeque::new();
    while let Some(line) = lines.next().await {
        if line
            .timestamp
            .as_ref()
            .is_some_and(|at| unix_nanos(at) >= end)
        {
            break;
        }
        last.push_back(line);
        if last.len() > most {
            last.pop_front();
        }
    }
    Ok(last)
}

#[cfg(test)]
mod tests {
    use prost_types::Timestamp;
    use skep_async_trait::async_trait;
    use skep_objects::swarmkit::{LogMessage, Task};

    use super::*;
    use crate::executor::RuntimeStatus;

    /// A log with a line at each of these seconds.
    struct Log(Vec<i64>);

    #[async_trait]
    impl Controller for Log {
        async fn update(&self, _: &Task) {}
        async fn prepare(&self) -> Result<(), TaskError> {
            Ok(())
        }
        async fn start(&self) -> Result<(), TaskError> {
            Ok(())
        }
        async fn wait(&self) -> Result<(), TaskError> {
            Ok(())
        }
        async fn shutdown(&self) -> Result<(), TaskError> {
            Ok(())
        }
        async fn remove(&self) -> Result<(), TaskError> {
            Ok(())
        }
        async fn status(&self) -> RuntimeStatus {
            RuntimeStatus::default()
        }
        async fn logs(&self, options: &LogSubscriptionOptions) -> Result<LogStream, TaskError> {
            let since = options.since.map_or(0, |since| since.seconds);
            let mut lines: Vec<i64> = self.0.iter().copied().filter(|at| *at >= since).collect();
            if options.tail < 0 {
                let most = usize::try_from(-(options.tail + 1)).unwrap();
                lines.drain(..lines.len().saturating_sub(most));
            }
            Ok(Box::pin(stream::iter(lines).map(|seconds| LogMessage {
                timestamp: Some(at(seconds)),
                ..LogMessage::default()
            })))
        }
    }

    fn at(seconds: i64) -> Timestamp {
        Timestamp { seconds, nanos: 0 }
    }

    async fn check(tail: i64, progress: Option<LogProgress>, expect: &[i64]) {
        let log = Log(vec![1, 2, 3, 4, 15, 16, 17]);
        let options = LogSubscriptionOptions {
            follow: true,
            tail,
            ..LogSubscriptionOptions::default()
        };
        let lines = open(&log, "t1", &options, progress.as_ref()).await.unwrap();
        let times: Vec<i64> = lines.map(|l| l.timestamp.unwrap().seconds).collect().await;
        assert_eq!(times, expect);
    }

    #[tokio::test]
    async fn a_follower_misses_no_line_while_its_node_is_away() {
        check(-3, None, &[16, 17]).await;
        // The follower's request came at second 10.
        let progress = |last: &[(&str, i64)]| {
            let last = last
                .iter()
                .map(|(task, seconds)| ((*task).into(), at(*seconds)));
            Some(LogProgress {
                asked_at: Some(at(10)),
                last: last.collect(),
            })
        };
        check(-3, progress(&[("t1", 15)]), &[15, 16, 17]).await;
        check(-3, progress(&[("other", 17)]), &[3, 4, 15, 16, 17]).await;
        check(-1, progress(&[("other", 17)]), &[15, 16, 17]).await;
        check(0, progress(&[("other", 17)]), &[1, 2, 3, 4, 15, 16, 17]).await;
    }
}
