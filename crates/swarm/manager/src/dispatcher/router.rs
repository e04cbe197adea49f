//! Follows the store, and passes each event on to the streams of the nodes concerned.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::swarmkit::{Cluster, Node, Task};
use skep_store::{Commit, Event, Object, View, Watch};
use tokio::sync::{mpsc, watch};

use super::{ClusterInfo, Dispatcher, timing::Timing};

/// The part of a transaction that concerns one node.
#[derive(Debug)]
pub struct NodeChange {
    /// Tasks that were created, changed or deleted, in order.
    pub tasks: Vec<TaskChange>,
    /// Volumes that are or were attached to the node and have changed, by id.
    pub volumes: Vec<String>,
    /// The store after the transaction.
    pub view: View,
}

/// A change to a task of the node.
#[derive(Debug, Clone)]
pub enum TaskChange {
    /// Created or changed.
    Set(Arc<Task>),
    /// Deleted.
    Removed(Arc<Task>),
}

/// Transactions that a node's stream may have waiting. A stream that falls further behind ends, and
/// the node then requests everything again. That costs less than the backlog.
pub const BACKLOG: usize = 256;

/// The streams, by the node that they concern.
#[derive(Debug)]
pub struct Router {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// The store up to the last event that was passed on.
    view: View,
    /// The task stream of each node. A new one replaces the old.
    tasks: BTreeMap<String, mpsc::Sender<NodeChange>>,
    nodes: BTreeMap<String, watch::Sender<Option<Arc<Node>>>>,
}

impl Router {
    /// Starts with this state of the store.
    pub fn new(view: View) -> Self {
        let state = State {
            view,
            tasks: BTreeMap::new(),
            nodes: BTreeMap::new(),
        };
        Self {
            state: Mutex::new(state),
        }
    }

    /// Returns the store as it is now, and the later changes to the node's tasks.
    pub fn follow_tasks(&self, node: &str) -> (View, mpsc::Receiver<NodeChange>) {
        let (sender, receiver) = mpsc::channel(BACKLOG);
        let mut state = self.state();
        state.tasks.insert(node.to_owned(), sender);
        (state.view.clone(), receiver)
    }

    /// Follows a node's object. The value is none after its removal.
    pub fn follow_node(&self, node: &str) -> watch::Receiver<Option<Arc<Node>>> {
        let mut state = self.state();
        let current = state.view.node(node).cloned();
        let sender = state
            .nodes
            .entry(node.to_owned())
            .or_insert_with(|| watch::Sender::new(current));
        sender.subscribe()
    }

    /// Passes a transaction on to the streams.
    pub fn pass(&self, commit: &Commit) {
        let mut changes: BTreeMap<&str, (Vec<TaskChange>, Vec<String>)> = BTreeMap::new();
        let mut state = self.state();
        for event in commit.events.iter() {
            match event {
                Event::Created(Object::Task(task))
                | Event::Updated {
                    new: Object::Task(task),
                    ..
                } => {
                    let (tasks, _) = changes.entry(&task.node_id).or_default();
                    tasks.push(TaskChange::Set(task.clone()));
                }
                Event::Removed(Object::Task(task)) => {
                    let (tasks, _) = changes.entry(&task.node_id).or_default();
                    tasks.push(TaskChange::Removed(task.clone()));
                }
                Event::Updated {
                    old: Object::Volume(old),
                    new: Object::Volume(new),
                } => {
                    let entries = old.publish_status.iter().chain(&new.publish_status);
                    for node in entries
                        .map(|entry| &*entry.node_id)
                        .collect::<BTreeSet<_>>()
                    {
                        changes.entry(node).or_default().1.push(new.id.clone());
                    }
                }
                Event::Removed(Object::Volume(volume)) => {
                    for entry in &volume.publish_status {
                        let (_, volumes) = changes.entry(&entry.node_id).or_default();
                        volumes.push(volume.id.clone());
                    }
                }
                Event::Created(Object::Node(node))
                | Event::Updated {
                    new: Object::Node(node),
                    ..
                } => {
                    state.tell_node(&node.id, Some(node));
                }
                Event::Removed(Object::Node(node)) => state.tell_node(&node.id, None),
                _ => {}
            }
        }
        for (node, (tasks, volumes)) in changes {
            let view = commit.view.clone();
            state.tell(
                node,
                NodeChange {
                    tasks,
                    volumes,
                    view,
                },
            );
        }
        state.view = commit.view.clone();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn tell(&mut self, node: &str, change: NodeChange) {
        let Some(stream) = self.tasks.get(node) else {
            return;
        };
        if stream.try_send(change).is_err() {
            self.tasks.remove(node);
        }
    }

    fn tell_node(&mut self, id: &str, node: Option<&Arc<Node>>) {
        let Some(sender) = self.nodes.get(id) else {
            return;
        };
        sender.send_replace(node.cloned());
        if node.is_none() || sender.receiver_count() == 0 {
            self.nodes.remove(id);
        }
    }
}

/// Passes all transactions on until the store is closed.
pub async fn run(dispatcher: Arc<Dispatcher>, mut watch: Watch) {
    while let Some(commit) = watch.recv_commit().await {
        for event in commit.events.iter() {
            match event {
                Event::Created(Object::Cluster(cluster))
                | Event::Updated {
                    new: Object::Cluster(cluster),
                    ..
                } => {
                    follow_cluster(&dispatcher, cluster);
                }
                Event::Removed(Object::Node(node)) => dispatcher.sessions().forget(&node.id),
                _ => {}
            }
        }
        dispatcher.router.pass(&commit);
    }
}

/// Publishes what nodes hear of the cluster object. Most writes of that object do not change it.
fn follow_cluster(dispatcher: &Dispatcher, cluster: &Cluster) {
    dispatcher.sessions().set_timing(Timing::of(Some(cluster)));
    let info = ClusterInfo::of(Some(cluster));
    dispatcher.cluster.send_if_modified(|known| {
        let changed = **known != info;
        if changed {
            *known = Arc::new(info);
        }
        changed
    });
}
