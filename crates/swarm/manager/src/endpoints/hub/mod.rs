//! A state machine for the endpoint tables. It knows which node follows which network, what each
//! stream must still send, and which tasks have been drained: no node sends them traffic any more.
//!
//! A stream remembers only *which* endpoints changed since its last message. The message itself is
//! built from the tables when it is sent. So a slow node costs no more than its tables, and it
//! never hears of endpoints that came and went meanwhile.

mod batching;
mod drains;
mod last_tasks;
mod nodes;
mod services;
mod stream;
mod tasks;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use skep_objects::{
    skep_v1::EndpointsMessage,
    swarmkit::{Network, Task},
};
use skep_store::{Commit, Event, Object, View};
use tokio::time::Instant;

use super::table::NetworkTable;
use crate::allocator::grown_subnets;
use crate::named::changes_readers;
use drains::Drains;
use stream::{Change, NetworkUpdate, Stream};

/// The number of a node's stream. Numbers are never reused.
pub type StreamId = u64;

#[derive(Debug, Default)]
pub struct Hub {
    view: View,
    tables: BTreeMap<String, NetworkTable>,
    ingress: Option<String>,
    /// By node and network: the tasks for which the node needs the network.
    needs: BTreeMap<String, BTreeMap<String, BTreeSet<String>>>,
    streams: BTreeMap<StreamId, Stream>,
    /// By network: the streams that follow it.
    followers: BTreeMap<String, BTreeSet<StreamId>>,
    /// Streams that have something to send.
    news: BTreeSet<StreamId>,
    /// Streams that have something to send by `batch_due`.
    batched: BTreeSet<StreamId>,
    batch_due: Option<Instant>,
    by_node: BTreeMap<String, StreamId>,
    last_stream: StreamId,
    /// Nodes that should have a stream and have none.
    absent: BTreeSet<String>,
    drains: Drains,
    /// Tasks that their nodes are about to stop.
    withdrawn: BTreeSet<String>,
    /// By service: the tasks that stay in rotation although their node is down, and until when.
    last_tasks: BTreeMap<String, BTreeMap<String, Instant>>,
    last_task_limits: VecDeque<(Instant, Arc<Task>)>,
    /// Addresses of the nodes that run dockerd.
    dockerds: BTreeMap<String, String>,
}

impl Hub {
    /// Builds the tables from the store.
    pub fn load(view: View, now: Instant) -> Self {
        let mut hub = Self {
            view: view.clone(),
            ..Self::default()
        };
        hub.find_ingress();
        view.networks().for_each(|network| hub.set_subnets(network));
        view.nodes().for_each(|node| hub.set_node(node));
        view.services().for_each(|service| hub.set_service(service));
        view.tasks().for_each(|task| hub.list_task(task, now));
        view.tasks().for_each(|task| hub.watch_drain(task, now));
        if !hub.absent.is_empty() {
            hub.drains.await_failover(now);
        }
        hub
    }

    /// Applies a transaction of the store.
    pub fn follow(&mut self, commit: &Commit, now: Instant) {
        self.view = commit.view.clone();
        for event in commit.events.iter() {
            match event {
                Event::Created(Object::Task(task)) => self.set_task(task, now),
                Event::Updated {
                    new: Object::Task(task),
                    ..
                } => self.set_task(task, now),
                Event::Removed(Object::Task(task)) => self.drop_task(task),
                Event::Created(Object::Service(service)) => self.set_service(service),
                Event::Updated {
                    old: Object::Service(old),
                    new: Object::Service(new),
                } => {
                    self.change_service(old, new);
                }
                Event::Removed(Object::Service(service)) => self.drop_service(service),
                Event::Created(Object::Node(node)) => self.set_node(node),
                Event::Updated {
                    old: Object::Node(old),
                    new: Object::Node(new),
                } => {
                    self.find_last_tasks(old, new, now);
                    self.change_node(old, new);
                }
                Event::Removed(Object::Node(node)) => self.drop_node(node),
                Event::Created(Object::Network(_)) => self.find_ingress(),
                Event::Updated {
                    new: Object::Network(network),
                    ..
                } => self.set_subnets(network),
                Event::Removed(Object::Network(network)) => {
                    self.find_ingress();
                    self.tables.remove(&network.id);
                    self.followers.remove(&network.id);
                }
                event if changes_readers(event) => {
                    let view = self.view.clone();
                    view.services()
                        .for_each(|service| self.set_service(service));
                }
                event => {
                    if let Some(service) = crate::named::AuthPorts::service_in(event)
                        .and_then(|id| self.view.service(id).cloned())
                    {
                        self.set_service(&service);
                    }
                }
            }
        }
    }

    /// Returns the node's stream.
    pub fn stream_of(&self, node: &str) -> Option<StreamId> {
        self.by_node.get(node).copied()
    }

    /// Opens a stream for a node. It replaces the node's older one.
    pub fn open(&mut self, node: &str) -> StreamId {
        self.last_stream += 1;
        let id = self.last_stream;
        let mut stream = Stream {
            node: node.to_owned(),
            fresh: true,
            ..Stream::default()
        };
        let needed = self.needs.get(node).into_iter().flat_map(BTreeMap::keys);
        stream.follows = needed.chain(&self.ingress).cloned().collect();
        stream.pending = stream
            .follows
            .iter()
            .map(|id| (id.clone(), NetworkUpdate::Whole))
            .collect();
        stream.drained = self.drains.drained_on(node);
        self.absent.remove(node);
        if let Some(old) = self.by_node.insert(node.to_owned(), id) {
            self.drop_stream(old);
        }
        for network in &stream.follows {
            self.followers
                .entry(network.clone())
                .or_default()
                .insert(id);
        }
        self.news.insert(id);
        self.streams.insert(id, stream);
        self.drains.renew(node);
        id
    }

    /// Closes a stream. Draining tasks still wait for the node until their limit, because its
    /// kernel keeps sending by the last tables it received.
    pub fn close(&mut self, id: StreamId) {
        let Some(stream) = self.drop_stream(id) else {
            return;
        };
        if self.by_node.get(&stream.node) == Some(&id) {
            self.by_node.remove(&stream.node);
            let view = self.view.clone();
            if let Some(node) = view.node(&stream.node) {
                self.note_presence(node);
            }
        }
    }

    fn drop_stream(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(&id)?;
        self.news.remove(&id);
        for network in &stream.follows {
            if let Some(followers) = self.followers.get_mut(network) {
                followers.remove(&id);
            }
        }
        Some(stream)
    }

    /// Records that the node's kernel has applied a message.
    pub fn acknowledge(&mut self, id: StreamId, sequence: u64) {
        let Some(stream) = self.streams.get_mut(&id) else {
            return;
        };
        stream.acknowledged = stream.acknowledged.max(sequence.min(stream.sent));
        let (node, reached) = (stream.node.clone(), stream.acknowledged);
        let done = self.drains.acknowledge(&node, reached);
        done.iter().for_each(|task| self.finish_drain(task));
    }

    /// When to call [`Hub::expire`].
    pub fn next_limit(&self) -> Option<Instant> {
        self.drains
            .next_limit()
            .into_iter()
            .chain(self.batch_due)
            .chain(self.last_task_limits.front().map(|it| it.0))
            .min()
    }

    /// Stops waiting for the nodes of tasks that have reached their limit, and releases a batch that is due.
    pub fn expire(&mut self, now: Instant) {
        self.release_batch(now);
        self.expire_last_tasks(now);
        let expired = self.drains.expired(now);
        expired.iter().for_each(|task| self.finish_drain(task));
    }

    /// Builds the messages to send now.
    pub fn messages(&mut self) -> Vec<(StreamId, EndpointsMessage)> {
        let mut messages = Vec::new();
        let is_batching = self.streams.len() >= batching::MIN_NODES as usize;
        self.news.retain(|id| {
            let Some(stream) = self.streams.get_mut(id) else {
                return false;
            };
            if stream.is_full(is_batching) {
                return true;
            }
            messages.push((*id, stream.message(&self.tables, &self.dockerds)));
            self.batched.remove(id);
            false
        });
        self.batch_due.take_if(|_| self.batched.is_empty());
        messages
    }

    /// Sends a network that has grown to its nodes again.
    fn set_subnets(&mut self, network: &Network) {
        let subnets = grown_subnets(network);
        let known = self.tables.get(&network.id).map(|table| &table.subnets);
        if subnets.is_empty() || known == Some(&subnets) {
            return;
        }
        self.tables.entry(network.id.clone()).or_default().subnets = subnets;
        for id in self.followers.get(&network.id).into_iter().flatten() {
            if let Some(stream) = self.streams.get_mut(id) {
                stream
                    .pending
                    .insert(network.id.clone(), NetworkUpdate::Whole);
                self.news.insert(*id);
            }
        }
    }

    fn tell(&mut self, network: &str, change: Change<'_>) {
        for id in self.followers.get(network).into_iter().flatten() {
            if let Some(stream) = self.streams.get_mut(id) {
                stream.note(network, change);
                self.news.insert(*id);
            }
        }
    }
}
