//! Tasks in the tables, and how they are drained.

use std::collections::BTreeMap;

use skep_objects::{skep_v1::TaskEndpoint, swarmkit::Task};
use skep_store::View;
use tokio::time::Instant;

use super::{Hub, StreamId, drains::NEXT_STREAM, stream::Change};
use crate::endpoints::table::{is_leaving, is_present, task_endpoint, task_networks};

/// Answers about unknown tasks that may wait for a stream.
const MAX_ANSWERS: usize = 1024;
/// The longest id to answer for. Real ids have 25 bytes.
const MAX_ID_BYTES: usize = 64;

impl Hub {
    pub(super) fn set_task(&mut self, task: &Task, now: Instant) {
        self.list_task(task, now);
        self.watch_drain(task, now);
        self.check_last_tasks(task);
    }

    /// Adds the task to the tables of its networks.
    pub(super) fn list_task(&mut self, task: &Task, now: Instant) {
        for network in task_networks(task) {
            let endpoint = self.endpoint_of(&self.view, task, network);
            let tasks = &mut self.tables.entry(network.to_owned()).or_default().tasks;
            let changed = tasks.get(&task.id) != endpoint.as_ref();
            let old = match endpoint {
                Some(endpoint) => tasks.insert(task.id.clone(), endpoint),
                None => tasks.remove(&task.id),
            };
            if changed {
                self.tell_task(network, task, old.as_ref(), now);
            }
            self.set_need(&task.node_id, network, &task.id, is_present(task));
        }
    }

    /// Starts or ends the draining of a task. The tables must be up to date, since they say which
    /// nodes to wait for.
    pub(super) fn watch_drain(&mut self, task: &Task, now: Instant) {
        if is_present(task) && self.leaves(task) {
            self.start_drain(task, now);
        } else {
            self.forget_drain(task);
        }
    }

    pub(super) fn drop_task(&mut self, task: &Task) {
        for network in task_networks(task) {
            if let Some(table) = self.tables.get_mut(network)
                && table.tasks.remove(&task.id).is_some()
            {
                self.tell(network, Change::Task(&task.id));
            }
            self.set_need(&task.node_id, network, &task.id, false);
        }
        self.check_last_tasks(task);
        self.forget_drain(task);
    }

    pub(super) fn endpoint_of(
        &self,
        view: &View,
        task: &Task,
        network: &str,
    ) -> Option<TaskEndpoint> {
        let mut endpoint = task_endpoint(view, task, network, self.is_last(task))?;
        endpoint.in_rotation &= !self.withdrawn.contains(&task.id);
        Some(endpoint)
    }

    fn leaves(&self, task: &Task) -> bool {
        is_leaving(task) || self.withdrawn.contains(&task.id)
    }

    fn forget_drain(&mut self, task: &Task) {
        self.drains.forget(&task.id);
        self.withdrawn.remove(&task.id);
    }

    /// Drains tasks that their node is about to stop by itself.
    pub fn withdraw(&mut self, id: StreamId, tasks: &[String], now: Instant) {
        let Some(node) = self.streams.get(&id).map(|stream| stream.node.clone()) else {
            return;
        };
        let view = self.view.clone();
        for id in tasks {
            match view.task(id) {
                Some(task) if task.node_id == node && is_present(task) => {
                    if self.withdrawn.insert(task.id.clone()) {
                        self.set_task(task, now);
                    }
                }
                // No node sends to this task.
                Some(task) if task.node_id == node => self.tell_drained(id, &node),
                // The task belongs to another node.
                Some(_) => {}
                // The task may have been deleted a moment ago.
                None => {
                    if self.owes_answer(id, &node) {
                        self.tell_drained(id, &node);
                    }
                }
            }
        }
    }

    /// Whether to answer a node about an unknown task. The node may invent ids, so the answers that
    /// wait for a node are limited.
    fn owes_answer(&self, id: &str, node: &str) -> bool {
        let stream = self.by_node.get(node).and_then(|id| self.streams.get(id));
        id.len() <= MAX_ID_BYTES && stream.is_some_and(|s| s.drained.len() < MAX_ANSWERS)
    }

    /// Drains a task. The tables no longer list it.
    fn start_drain(&mut self, task: &Task, now: Instant) {
        if self.drains.has(&task.id) {
            return;
        }
        let waits = self.nodes_to_tell(task);
        if self.drains.start(&task.id, &task.node_id, waits, now) {
            self.tell_drained(&task.id, &task.node_id);
        }
    }

    /// The nodes that may still send to the task, each with the number of the message that tells it
    /// to stop.
    fn nodes_to_tell(&self, task: &Task) -> BTreeMap<String, u64> {
        let mut waits = BTreeMap::new();
        let reached = task_networks(task).filter_map(|network| self.followers.get(network));
        for id in reached.flatten() {
            let Some(stream) = self.streams.get(id) else {
                continue;
            };
            let last = stream.sent + u64::from(self.news.contains(id) || self.batched.contains(id));
            if stream.node != task.node_id && last > stream.acknowledged {
                waits.insert(stream.node.clone(), last);
            }
        }
        // After a change of leader no node has a stream yet, and each keeps sending by the last
        // tables it received.
        let absent = self.absent.iter().filter(|node| **node != task.node_id);
        let absent = absent.filter(|node| self.carries(node, task_networks(task)));
        waits.extend(absent.map(|node| (node.clone(), NEXT_STREAM)));
        waits
    }

    pub(super) fn finish_drain(&mut self, task: &str) {
        if let Some(node) = self.drains.finish(task) {
            self.tell_drained(task, &node);
        }
    }

    fn tell_drained(&mut self, task: &str, node: &str) {
        if let Some(id) = self.by_node.get(node)
            && let Some(stream) = self.streams.get_mut(id)
        {
            stream.drained.insert(task.to_owned());
            self.news.insert(*id);
        }
    }

    pub(super) fn stop_waiting_for(&mut self, node: &str) {
        let done = self.drains.give_up(node);
        done.iter().for_each(|task| self.finish_drain(task));
    }
}
