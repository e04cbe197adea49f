//! A dispatcher for tests, connected inside the process. The test decides what it sends.

mod services;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use parking_lot::{Mutex, MutexGuard};
use skep_objects::skep_v1::EndpointsMessage;
use skep_objects::swarmkit::assignment::Item;
use skep_objects::swarmkit::assignment_change::AssignmentAction;
use skep_objects::swarmkit::assignments_message::Type;
use skep_objects::swarmkit::{
    Assignment, AssignmentChange, AssignmentsMessage, PublishLogsMessage, SessionMessage,
    SubscriptionMessage, TaskState, TaskStatus,
};
use skep_rpc::skep_v1::endpoints_server::EndpointsServer;
use skep_rpc::swarmkit::dispatcher_server::DispatcherServer;
use skep_rpc::swarmkit::log_broker_server::LogBrokerServer;
use skep_rpc::{LocalDialer, ServerIo};
use tokio::sync::{mpsc, watch};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::{ReceiverStream, UnboundedReceiverStream};
use tonic::Status;

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
type Feed<T> = mpsc::UnboundedSender<Result<T, Status>>;

/// A manager with one agent. Clones share it.
#[derive(Clone, Debug)]
pub struct FakeDispatcher {
    inner: Arc<Inner>,
    dialer: LocalDialer,
}

#[derive(Debug, Default)]
struct Inner {
    assigned: Mutex<Vec<Item>>,
    feeds: Mutex<Feeds>,
    statuses: watch::Sender<BTreeMap<String, Vec<TaskStatus>>>,
    sessions: watch::Sender<u64>,
    heartbeats: watch::Sender<u64>,
    acks: watch::Sender<Vec<u64>>,
    published: watch::Sender<Vec<PublishLogsMessage>>,
}

#[derive(Debug, Default)]
struct Feeds {
    session: Option<Feed<SessionMessage>>,
    assignments: Option<(Feed<AssignmentsMessage>, u64)>,
    endpoints: Option<Feed<EndpointsMessage>>,
    subscriptions: Option<Feed<SubscriptionMessage>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock()
}

impl FakeDispatcher {
    /// Starts serving.
    pub fn spawn() -> Self {
        let (dialer, incoming) = LocalDialer::pair();
        let inner = Arc::<Inner>::default();
        let incoming =
            ReceiverStream::new(incoming).map(|s| Ok::<_, std::io::Error>(ServerIo::Local(s)));
        let router = tonic::transport::Server::builder()
            .add_service(DispatcherServer::from_arc(Arc::clone(&inner)))
            .add_service(EndpointsServer::from_arc(Arc::clone(&inner)))
            .add_service(LogBrokerServer::from_arc(Arc::clone(&inner)));
        skep_async::spawn(router.serve_with_incoming(incoming));
        Self { inner, dialer }
    }

    /// Connects an agent.
    pub fn dialer(&self) -> LocalDialer {
        self.dialer.clone()
    }

    /// Assigns additional objects.
    pub fn assign(&self, items: Vec<Item>) {
        lock(&self.inner.assigned).extend(items.clone());
        self.send(items, AssignmentAction::Update);
    }

    /// Sends assigned objects again after a change.
    pub fn update(&self, items: Vec<Item>) {
        self.send(items, AssignmentAction::Update);
    }

    /// Removes objects from the node.
    pub fn unassign(&self, items: Vec<Item>) {
        lock(&self.inner.assigned).retain(|i| !items.iter().any(|j| id_of(i) == id_of(j)));
        self.send(items, AssignmentAction::Remove);
    }

    fn send(&self, items: Vec<Item>, action: AssignmentAction) {
        let mut feeds = lock(&self.inner.feeds);
        let Some((feed, sequence)) = &mut feeds.assignments else {
            return;
        };
        let message = AssignmentsMessage {
            r#type: Type::Incremental.into(),
            applies_to: sequence.to_string(),
            results_in: (*sequence + 1).to_string(),
            changes: changes(items, action),
        };
        *sequence += 1;
        let _ = feed.send(Ok(message));
    }

    /// Drops an assignment message, so that the agent notices a gap in the sequence.
    pub fn skip_assignment(&self) {
        if let Some((_, sequence)) = &mut lock(&self.inner.feeds).assignments {
            *sequence += 1;
        }
    }

    /// Ends the session, as a leader that stops does.
    pub fn drop_session(&self) {
        *lock(&self.inner.feeds) = Feeds::default();
    }

    /// Sends endpoint tables.
    pub fn send_endpoints(&self, message: EndpointsMessage) {
        if let Some(feed) = &lock(&self.inner.feeds).endpoints {
            let _ = feed.send(Ok(message));
        }
    }

    /// Requests logs.
    pub fn subscribe(&self, message: SubscriptionMessage) {
        if let Some(feed) = &lock(&self.inner.feeds).subscriptions {
            let _ = feed.send(Ok(message));
        }
    }

    /// Waits until a task has reported at least this state. Returns all states that it reported, in
    /// order.
    pub async fn reached(&self, task_id: &str, state: TaskState) -> Vec<TaskState> {
        let mut statuses = self.inner.statuses.subscribe();
        let reached = |all: &BTreeMap<String, Vec<TaskStatus>>| {
            all.get(task_id)
                .is_some_and(|s| s.iter().any(|s| s.task_state() >= state))
        };
        match statuses.wait_for(reached).await {
            Ok(all) => all[task_id].iter().map(TaskStatus::task_state).collect(),
            Err(_) => Vec::new(),
        }
    }

    /// The last status that a task reported.
    pub fn last_status(&self, task_id: &str) -> Option<TaskStatus> {
        self.inner.statuses.borrow().get(task_id)?.last().cloned()
    }

    /// The number of sessions opened so far.
    pub fn sessions(&self) -> watch::Receiver<u64> {
        self.inner.sessions.subscribe()
    }

    /// The number of heartbeats so far.
    pub fn heartbeats(&self) -> watch::Receiver<u64> {
        self.inner.heartbeats.subscribe()
    }

    /// The sequence numbers that the agent acknowledged.
    pub fn acks(&self) -> watch::Receiver<Vec<u64>> {
        self.inner.acks.subscribe()
    }

    /// The log messages that arrived.
    pub fn published(&self) -> watch::Receiver<Vec<PublishLogsMessage>> {
        self.inner.published.subscribe()
    }

    /// Waits until all streams of a session are open.
    pub async fn connected(&self) {
        let mut sessions = self.sessions();
        loop {
            {
                let feeds = lock(&self.inner.feeds);
                if feeds.assignments.is_some()
                    && feeds.endpoints.is_some()
                    && feeds.subscriptions.is_some()
                {
                    return;
                }
            }
            let _ = sessions.changed().await;
        }
    }
}

fn id_of(item: &Item) -> &str {
    match item {
        Item::Task(task) => &task.id,
        Item::Secret(secret) => &secret.id,
        Item::Config(config) => &config.id,
        Item::Volume(volume) => &volume.id,
    }
}

fn changes(items: Vec<Item>, action: AssignmentAction) -> Vec<AssignmentChange> {
    let change = |item| AssignmentChange {
        assignment: Some(Assignment { item: Some(item) }),
        action: action.into(),
    };
    items.into_iter().map(change).collect()
}

fn answers<T: Send + 'static>(receiver: mpsc::UnboundedReceiver<Result<T, Status>>) -> Answers<T> {
    Box::pin(UnboundedReceiverStream::new(receiver))
}
