//! The log broker: subscriptions to logs, and the nodes that serve them.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::{Mutex, MutexGuard};
use skep_async::boxed;
use skep_objects::swarmkit::{
    LogContext, LogSelector, LogSubscriptionOptions, SubscribeLogsMessage, SubscriptionMessage,
    Task,
};
use skep_store::{Event, Object, Store, Watch};
use tokio::sync::mpsc;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tonic::Status;

use super::{
    deleted_tasks::DeletedTasks,
    logged_tasks::LoggedTasks,
    selection::{is_selected, select},
    subscription::Subscription,
};
use crate::node_change::is_down;

type Listener = mpsc::UnboundedSender<SubscriptionMessage>;

/// The stream of log messages that a subscriber receives.
pub type LogReceiver = mpsc::Receiver<Result<SubscribeLogsMessage, Status>>;

/// The broker of the leader.
#[derive(Debug)]
pub struct LogBroker {
    store: Store,
    state: Mutex<State>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

#[derive(Debug, Default)]
struct State {
    subscriptions: BTreeMap<String, Arc<Subscription>>,
    /// The nodes' streams. The number distinguishes a stream from the node's previous one.
    listeners: BTreeMap<String, (u64, Listener)>,
    last_listener: u64,
    deleted_tasks: DeletedTasks,
    logged_tasks: LoggedTasks,
}

impl LogBroker {
    /// Creates a broker. It follows the store's nodes and tasks until it is stopped.
    pub fn new(store: Store) -> Arc<Self> {
        let (_, watch) = store.watch();
        let broker = Arc::new(Self {
            store,
            state: Mutex::default(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        broker
            .tasks
            .spawn(boxed(broker.clone().follow_nodes(watch)));
        broker
    }

    /// Ends all subscriptions.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.state().listeners.clear();
        self.tasks.close();
        self.tasks.wait().await;
    }

    /// Subscribes to logs, and asks the nodes concerned for them.
    pub fn subscribe(
        self: &Arc<Self>,
        selector: LogSelector,
        options: LogSubscriptionOptions,
    ) -> Result<LogReceiver, Status> {
        let nothing = selector.service_ids.is_empty()
            && selector.node_ids.is_empty()
            && selector.task_ids.is_empty();
        if nothing {
            return Err(Status::invalid_argument("log selector must be provided"));
        }
        let (subscription, receiver) = Subscription::new(selector, options);
        let subscription = Arc::new(subscription);
        self.state()
            .subscriptions
            .insert(subscription.id.clone(), subscription.clone());
        self.tasks.spawn(boxed(self.clone().drive(subscription)));
        Ok(receiver)
    }

    /// Opens a node's stream of subscriptions. It starts with those that already concern the node.
    pub fn listen(
        &self,
        node: &str,
    ) -> Result<(u64, mpsc::UnboundedReceiver<SubscriptionMessage>), Status> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut state = self.state();
        let view = self.store.view();
        if view.node(node).is_none() {
            return Err(Status::not_found("node not registered"));
        }
        state.last_listener += 1;
        let number = state.last_listener;
        for subscription in state.subscriptions.values() {
            if subscription.progress().asked.contains(node) {
                let _ = sender.send(subscription.message_again(node, &view));
            }
        }
        state.listeners.insert(node.to_owned(), (number, sender));
        Ok((number, receiver))
    }

    /// Closes a node's stream. Subscriptions no longer wait for its logs.
    pub fn unlisten(&self, node: &str, number: u64) {
        let mut state = self.state();
        if state
            .listeners
            .get(node)
            .is_some_and(|(current, _)| *current == number)
        {
            state.listeners.remove(node);
            for subscription in state.subscriptions.values() {
                subscription.done(node, Some(format!("node {node} disconnected unexpectedly")));
            }
        }
    }

    /// Returns a subscription that this node was asked to serve.
    pub fn find(&self, id: &str, node: &str) -> Result<Arc<Subscription>, Status> {
        let found = self.state().subscriptions.get(id).cloned();
        let found = found.filter(|subscription| subscription.progress().asked.contains(node));
        found.ok_or_else(|| Status::not_found("no such subscription"))
    }

    /// Whether to forward a line from this node, because the line belongs to one of its tasks.
    /// Drops lines of unknown tasks, and refuses those of other nodes' tasks. Remembers the task for [`Self::logged_task`].
    pub fn is_own(
        &self,
        node: &str,
        subscription: &Subscription,
        context: &LogContext,
    ) -> Result<bool, Status> {
        let refused = || Status::permission_denied("logs of another node cannot be published");
        let view = self.store.view();
        // A removed node may still be connected.
        if context.node_id != node || view.node(node).is_none() {
            return Err(refused());
        }
        let id = &context.task_id;
        let mut state = self.state();
        let Some(task) = view.task(id).or(state.deleted_tasks.find(id)).cloned() else {
            return Ok(subscription.selector.task_ids.contains(id));
        };
        if task.node_id.as_str() != node || task.service_id.as_str() != context.service_id {
            return Err(refused());
        }
        state.logged_tasks.note(task);
        Ok(true)
    }

    /// The last known state of a task whose lines were forwarded recently, even if it was deleted since.
    pub fn logged_task(&self, id: &str) -> Option<Task> {
        let state = self.state();
        let logged = state.logged_tasks.find(id)?;
        Some(Task::clone(state.deleted_tasks.find(id).unwrap_or(logged)))
    }

    /// Runs a subscription until it ends.
    async fn drive(self: Arc<Self>, subscription: Arc<Subscription>) {
        let (view, watch) = self.store.watch();
        let follow = subscription.options.follow;
        let selection = select(&view, &subscription.selector, follow);
        for task in selection.unscheduled.iter().filter(|_| !follow) {
            subscription.problem(format!("task {task} has not been scheduled"));
        }
        for node in &selection.nodes {
            self.ask(&subscription, node);
        }
        tokio::select! {
            () = self.stop.cancelled() => {}
            () = subscription.abandoned() => {}
            () = self.follow(&subscription, watch), if follow => {}
            () = subscription.all_done(), if !follow => {}
        }
        self.close(&subscription);
        subscription.conclude(&self.stop).await;
    }

    /// Stops waiting for nodes that are down or removed, and remembers deleted tasks.
    async fn follow_nodes(self: Arc<Self>, mut watch: Watch) {
        let events = async {
            while let Some(event) = watch.recv().await {
                match event {
                    Event::Removed(Object::Node(node)) => {
                        self.give_up(&node.id);
                        // Dropping the sender ends the node's stream.
                        self.state().listeners.remove(&node.id);
                    }
                    Event::Updated {
                        new: Object::Node(node),
                        ..
                    } if is_down(&node) => self.give_up(&node.id),
                    Event::Removed(Object::Task(task)) => self.state().deleted_tasks.note(&task),
                    _ => {}
                }
            }
        };
        tokio::select! {
            () = self.stop.cancelled() => {}
            () = events => {}
        }
    }

    fn give_up(&self, node: &str) {
        let state = self.state();
        for subscription in state.subscriptions.values() {
            subscription.done(node, Some(not_available(node)));
        }
    }

    /// Asks each node that gets a task of a followed subscription.
    async fn follow(&self, subscription: &Subscription, mut watch: Watch) {
        while let Some(event) = watch.recv().await {
            if let Event::Created(Object::Task(task))
            | Event::Updated {
                new: Object::Task(task),
                ..
            } = event
                && !task.node_id.is_empty()
                && is_selected(&subscription.selector, &task)
            {
                self.ask(subscription, &task.node_id);
            }
        }
    }

    fn ask(&self, subscription: &Subscription, node: &str) {
        // Nodes are also given up under this lock, so the subscription does not start to wait for
        // one of those.
        let state = self.state();
        // A lost node may look connected for a while.
        let is_there = self.store.view().node(node).is_some_and(|n| !is_down(n));
        if !subscription.progress().asked.insert(node.to_owned()) {
            return;
        }
        let asked = state
            .listeners
            .get(node)
            .filter(|_| is_there)
            .is_some_and(|(_, listener)| listener.send(subscription.message(false)).is_ok());
        if asked {
            subscription.progress().waiting.insert(node.to_owned());
        } else if !subscription.options.follow {
            subscription.problem(not_available(node));
        }
    }

    fn close(&self, subscription: &Subscription) {
        subscription.close();
        let mut state = self.state();
        state.subscriptions.remove(&subscription.id);
        for node in &subscription.progress().asked {
            if let Some((_, listener)) = state.listeners.get(node) {
                let _ = listener.send(subscription.message(true));
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

fn not_available(node: &str) -> String {
    format!("node {node} is not available")
}
