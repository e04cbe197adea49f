//! One subscription, and the progress of its nodes.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use parking_lot::{Mutex, MutexGuard};
use prost_types::Timestamp;
use skep_objects::{
    ids::new_id,
    swarmkit::{
        LogProgress, LogSelector, LogSubscriptionOptions, SubscribeLogsMessage, SubscriptionMessage,
    },
};
use skep_store::View;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::{broker::LogReceiver, delivery_progress::DeliveryProgress, selection::is_selected};

/// Messages that may wait for a subscriber. Nodes wait while it does not read.
pub(super) const BUFFER: usize = 64;
/// How long all nodes may send nothing. dockerd waits for containers that are gone, and never ends.
const MAX_SILENCE: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub struct Subscription {
    pub(super) id: String,
    pub(super) selector: LogSelector,
    pub(super) options: LogSubscriptionOptions,
    asked_at: Timestamp,
    out: mpsc::Sender<Result<SubscribeLogsMessage, Status>>,
    progress: Mutex<Progress>,
    progressed: Notify,
    /// Cancelled when nothing more is to be delivered.
    closed: CancellationToken,
}

#[derive(Debug, Default)]
pub(super) struct Progress {
    /// Nodes that were asked for their logs.
    pub(super) asked: BTreeSet<String>,
    /// Those of them that have not finished.
    pub(super) waiting: BTreeSet<String>,
    problems: Vec<String>,
    /// By node.
    delivered: BTreeMap<String, DeliveryProgress>,
}

impl Subscription {
    pub(super) fn new(
        selector: LogSelector,
        options: LogSubscriptionOptions,
    ) -> (Self, LogReceiver) {
        let (out, receiver) = mpsc::channel(BUFFER);
        let subscription = Self {
            id: new_id(),
            selector,
            options,
            asked_at: SystemTime::now().into(),
            out,
            progress: Mutex::default(),
            progressed: Notify::new(),
            closed: CancellationToken::new(),
        };
        (subscription, receiver)
    }

    /// Forwards the lines that a node published, except those that it repeats. Waits while the
    /// subscriber does not read.
    pub async fn deliver(
        &self,
        node: &str,
        mut message: SubscribeLogsMessage,
    ) -> Result<(), Status> {
        {
            let mut progress = self.progress();
            let delivered = progress.delivered.entry(node.to_owned()).or_default();
            message.messages.retain(|line| delivered.is_new(line));
        }
        if message.messages.is_empty() {
            return Ok(());
        }
        let gone = || Status::not_found("no such subscription");
        tokio::select! {
            () = self.closed.cancelled() => return Err(gone()),
            sent = self.out.send(Ok(message)) => sent.map_err(|_| gone())?,
        }
        self.progressed.notify_one();
        Ok(())
    }

    /// Records that a node has finished, for whatever reason.
    pub fn done(&self, node: &str, problem: Option<String>) {
        let mut progress = self.progress();
        if progress.waiting.remove(node) {
            progress.problems.extend(problem);
            drop(progress);
            self.progressed.notify_one();
        }
    }

    pub(super) fn problem(&self, text: String) {
        self.progress().problems.push(text);
    }

    /// Waits until all nodes have finished, or say nothing any more.
    pub(super) async fn all_done(&self) {
        while !self.progress().waiting.is_empty() {
            let progressed = tokio::time::timeout(MAX_SILENCE, self.progressed.notified());
            // Nodes wait while the subscriber does not read.
            if progressed.await.is_err() && self.out.capacity() == BUFFER {
                self.give_up_silent();
            }
        }
    }

    fn give_up_silent(&self) {
        let mut progress = self.progress();
        let silent = std::mem::take(&mut progress.waiting);
        let seconds = MAX_SILENCE.as_secs();
        let problems = silent
            .iter()
            .map(|node| format!("node {node} has sent nothing for {seconds} s"));
        progress.problems.extend(problems);
    }

    /// Waits until the subscriber disconnects.
    pub(super) async fn abandoned(&self) {
        self.out.closed().await;
    }

    /// Closes the subscription. The nodes then stop sending.
    pub(super) fn close(&self) {
        self.closed.cancel();
    }

    /// Sends the result to the subscriber. Once `stop` is cancelled, does not wait for one that
    /// does not read.
    pub(super) async fn conclude(&self, stop: &CancellationToken) {
        let Some(problem) = self.summary(stop.is_cancelled()) else {
            return;
        };
        tokio::select! {
            // Even after `stop`, the result is sent if there is room for it.
            biased;
            _ = self.out.send(Err(problem)) => {}
            () = stop.cancelled() => {}
        }
    }

    pub(super) fn message(&self, close: bool) -> SubscriptionMessage {
        self.message_with(self.options.clone(), close)
    }

    /// Builds the request for a node that has reconnected.
    pub(super) fn message_again(&self, node: &str, view: &View) -> SubscriptionMessage {
        let mut progress = self.progress();
        let delivered = progress.delivered.entry(node.to_owned()).or_default();
        delivered.begin_again();
        let selected = view
            .tasks_by_node(node)
            .filter(|task| is_selected(&self.selector, task));
        let has_others = selected.into_iter().any(|task| !delivered.knows(&task.id));
        let options = delivered.resume(self.options.clone(), has_others);
        let (asked_at, last) = (Some(self.asked_at), delivered.last());
        drop(progress);
        SubscriptionMessage {
            progress: Some(LogProgress { asked_at, last }),
            ..self.message_with(options, false)
        }
    }

    fn message_with(&self, options: LogSubscriptionOptions, close: bool) -> SubscriptionMessage {
        SubscriptionMessage {
            id: self.id.clone(),
            selector: Some(self.selector.clone()),
            options: Some(options),
            close,
            progress: None,
        }
    }

    /// The error that tells the subscriber which logs are missing.
    fn summary(&self, stopped: bool) -> Option<Status> {
        if stopped {
            return Some(Status::aborted("log broker is stopped"));
        }
        let problems = &self.progress().problems;
        if problems.is_empty() || self.options.follow {
            return None;
        }
        Some(Status::unknown(format!(
            "warning: incomplete log stream. some logs could not be retrieved for the following \
             reasons: {}",
            problems.join(", ")
        )))
    }

    pub(super) fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock()
    }
}
