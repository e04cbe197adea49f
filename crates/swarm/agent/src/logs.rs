//! Log subscriptions. A manager asks the nodes for logs, and each node sends those of its own
//! tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use skep_async::boxed;
use skep_objects::swarmkit::{
    ListenSubscriptionsRequest, LogContext, LogMessage, LogSelector, PublishLogsMessage,
    SubscriptionMessage, Task,
};
use skep_rpc::{Backoff, swarmkit::log_broker_client::LogBrokerClient};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::debug;

use crate::executor::Controller;
use crate::log_reader;
use crate::worker::Worker;

/// The most lines in one message.
const MAX_LINES_PER_MESSAGE: usize = 256;

/// Runs for as long as the session lasts.
pub(crate) async fn serve(channel: Channel, worker: Arc<Worker>) {
    let mut backoff = Backoff::doubling(Duration::from_millis(100), Duration::from_secs(8));
    loop {
        match listen(channel.clone(), &worker, &mut backoff).await {
            Err(status) if status.code() == Code::Unimplemented => std::future::pending().await,
            Err(error) => debug!(%error, "log subscription stream reconnects"),
            Ok(()) => {}
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn listen(
    channel: Channel,
    worker: &Arc<Worker>,
    backoff: &mut Backoff,
) -> Result<(), Status> {
    let mut client = LogBrokerClient::new(channel.clone());
    let mut incoming = client
        .listen_subscriptions(ListenSubscriptionsRequest {})
        .await?
        .into_inner();
    // Dropped with this function, so that all subscriptions end with the stream.
    let mut running = JoinSet::new();
    let mut open = BTreeMap::new();
    loop {
        tokio::select! {
            message = incoming.message() => {
                let Some(message) = message? else { return Ok(()) };
                backoff.reset();
                let id = message.id.clone();
                if message.close {
                    if let Some(handle) = open.remove(&id) {
                        tokio::task::AbortHandle::abort(&handle);
                    }
                    continue;
                }
                if let std::collections::btree_map::Entry::Vacant(entry) = open.entry(id) {
                    let publish = publish(channel.clone(), Arc::clone(worker), message);
                    entry.insert(running.spawn(boxed(publish)));
                }
            }
            Some(_) = running.join_next() => {}
        }
    }
}

/// Sends the selected tasks' logs until they end. With `follow`, continues until the manager closes
/// the subscription.
async fn publish(channel: Channel, worker: Arc<Worker>, subscription: SubscriptionMessage) {
    let (lines, collected) = mpsc::channel::<LogMessage>(MAX_LINES_PER_MESSAGE * 4);
    let (batches, outgoing) = mpsc::channel(4);
    let gather = gather(collected, batches, subscription.id.clone());
    let read = read_tasks(worker, subscription, lines);
    let mut client = LogBrokerClient::new(channel);
    let send = client.publish_logs(ReceiverStream::new(outgoing));
    let (sent, (), ()) = tokio::join!(send, gather, read);
    if let Err(error) = sent {
        debug!(%error, "log subscription interrupted");
    }
}

async fn read_tasks(
    worker: Arc<Worker>,
    subscription: SubscriptionMessage,
    lines: mpsc::Sender<LogMessage>,
) {
    let wanted = Arc::new(subscription);
    let options = wanted.options.clone().unwrap_or_default();
    let selector = wanted.selector.clone().unwrap_or_default();
    let mut changed = worker.watch();
    let mut known = BTreeSet::new();
    let mut readers = JoinSet::new();
    loop {
        changed.borrow_and_update();
        for (task, controller) in worker.tasks().await {
            if is_selected(&selector, &task) && known.insert(task.id.clone()) {
                readers.spawn(boxed(read_task(
                    task,
                    controller,
                    wanted.clone(),
                    lines.clone(),
                )));
            }
        }
        if !options.follow {
            break;
        }
        tokio::select! {
            _ = changed.changed() => {}
            () = lines.closed() => return,
        }
    }
    while readers.join_next().await.is_some() {}
}

fn is_selected(selector: &LogSelector, task: &Task) -> bool {
    selector.task_ids.contains(&task.id)
        || selector.service_ids.iter().any(|id| *id == task.service_id)
        || selector.node_ids.iter().any(|id| *id == task.node_id)
}

async fn read_task(
    task: Arc<Task>,
    controller: Arc<dyn Controller>,
    wanted: Arc<SubscriptionMessage>,
    lines: mpsc::Sender<LogMessage>,
) {
    let options = wanted.options.clone().unwrap_or_default();
    let progress = wanted.progress.as_ref();
    let mut log = match log_reader::open(&*controller, &task.id, &options, progress).await {
        Ok(log) => log,
        Err(error) => {
            debug!(%error, task.id = %task.id, "log of the task cannot be read");
            return;
        }
    };
    while let Some(mut line) = log.next().await {
        line.context = Some(LogContext {
            service_id: task.service_id.to_string(),
            node_id: task.node_id.to_string(),
            task_id: task.id.clone(),
        });
        if lines.send(line).await.is_err() {
            return;
        }
    }
}

/// Collects the lines that are available into one message. The last message says that the log has
/// ended.
async fn gather(
    mut lines: mpsc::Receiver<LogMessage>,
    batches: mpsc::Sender<PublishLogsMessage>,
    subscription_id: String,
) {
    let mut messages = Vec::with_capacity(MAX_LINES_PER_MESSAGE);
    while lines.recv_many(&mut messages, MAX_LINES_PER_MESSAGE).await > 0 {
        let messages = std::mem::take(&mut messages);
        let subscription_id = subscription_id.clone();
        let batch = PublishLogsMessage {
            subscription_id,
            messages,
            close: false,
        };
        if batches.send(batch).await.is_err() {
            return;
        }
    }
    let close = PublishLogsMessage {
        subscription_id,
        messages: Vec::new(),
        close: true,
    };
    let _ = batches.send(close).await;
}
