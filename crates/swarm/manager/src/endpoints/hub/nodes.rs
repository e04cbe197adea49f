//! Nodes in the tables, and the networks that each node follows.

use std::collections::BTreeSet;

use skep_objects::swarmkit::{Node, Task};

use super::{
    Hub,
    stream::{Change, NetworkUpdate},
};
use crate::endpoints::table::{
    data_path_address, is_ingress, node_endpoint, node_networks, task_networks,
};
use crate::node_change::is_down;

impl Hub {
    pub(super) fn set_node(&mut self, node: &Node) {
        self.note_presence(node);
        let dockerd = node.runs_dockerd().then(|| data_path_address(node));
        self.set_dockerd(&node.id, dockerd);
        for network in node_networks(node) {
            let Some(endpoint) = node_endpoint(node, network) else {
                continue;
            };
            let nodes = &mut self.tables.entry(network.to_owned()).or_default().nodes;
            if nodes.get(&node.id) != Some(&endpoint) {
                nodes.insert(node.id.clone(), endpoint);
                self.tell(network, Change::Node(&node.id));
            }
        }
    }

    pub(super) fn change_node(&mut self, old: &Node, new: &Node) {
        let kept: BTreeSet<&str> = node_networks(new).collect();
        for network in node_networks(old).filter(|network| !kept.contains(network)) {
            self.forget_node_on(network, &new.id);
        }
        self.set_node(new);
        let state = |node: &Node| {
            node.status
                .as_ref()
                .map(|status| (status.state, status.addr.clone()))
        };
        let labels = |node: &Node| {
            node.description
                .as_ref()
                .and_then(|description| description.engine.clone())
        };
        if state(old) != state(new) || labels(old) != labels(new) {
            self.refresh_tasks_of(&new.id);
        }
        if is_down(new) {
            self.stop_waiting_for(&new.id);
        }
    }

    pub(super) fn drop_node(&mut self, node: &Node) {
        for network in node_networks(node) {
            self.forget_node_on(network, &node.id);
        }
        self.refresh_tasks_of(&node.id);
        self.needs.remove(&node.id);
        self.absent.remove(&node.id);
        self.stop_waiting_for(&node.id);
        self.set_dockerd(&node.id, None);
    }

    /// Records whether a node runs dockerd, and tells every node if that changed.
    fn set_dockerd(&mut self, node: &str, address: Option<String>) {
        if self.dockerds.get(node) == address.as_ref() {
            return;
        }
        match address {
            Some(address) => drop(self.dockerds.insert(node.to_owned(), address)),
            None => drop(self.dockerds.remove(node)),
        }
        for (id, stream) in &mut self.streams {
            stream.tells_dockerds = true;
            self.news.insert(*id);
        }
    }

    fn forget_node_on(&mut self, network: &str, node: &str) {
        if let Some(table) = self.tables.get_mut(network)
            && table.nodes.remove(node).is_some()
        {
            self.tell(network, Change::Node(node));
        }
    }

    /// Updates the endpoints of the node's tasks after its address or state changed.
    fn refresh_tasks_of(&mut self, node: &str) {
        let view = self.view.clone();
        for task in view.tasks_by_node(node) {
            self.check_last_tasks(task);
            self.refresh_task(task);
        }
    }

    pub(super) fn refresh_task(&mut self, task: &Task) {
        for network in task_networks(task) {
            let endpoint = self.endpoint_of(&self.view, task, network);
            if let (Some(table), Some(endpoint)) = (self.tables.get_mut(network), endpoint)
                && table.tasks.get(&task.id) != Some(&endpoint)
            {
                table.tasks.insert(task.id.clone(), endpoint);
                self.tell(network, Change::Task(&task.id));
            }
        }
    }

    /// Records whether the node should have a stream and has none.
    pub(super) fn note_presence(&mut self, node: &Node) {
        let is_absent = node.runs_skep() && !is_down(node) && !self.by_node.contains_key(&node.id);
        if is_absent {
            self.absent.insert(node.id.clone());
        } else {
            self.absent.remove(&node.id);
        }
    }

    /// Whether the node is connected to one of these networks, so that its kernel may send to their
    /// tasks.
    pub(super) fn carries<'a>(
        &self,
        node: &str,
        mut networks: impl Iterator<Item = &'a str>,
    ) -> bool {
        let needed = self.needs.get(node);
        networks.any(|network| {
            self.ingress.as_deref() == Some(network)
                || needed.is_some_and(|needed| needed.contains_key(network))
        })
    }

    /// Records whether a node needs a network for a task, and updates the networks that its stream
    /// follows.
    pub(super) fn set_need(&mut self, node: &str, network: &str, task: &str, needed: bool) {
        if node.is_empty() {
            return;
        }
        if needed {
            let networks = self.needs.entry(node.to_owned()).or_default();
            networks
                .entry(network.to_owned())
                .or_default()
                .insert(task.to_owned());
        } else if let Some(networks) = self.needs.get_mut(node) {
            if let Some(tasks) = networks.get_mut(network) {
                tasks.remove(task);
                if tasks.is_empty() {
                    networks.remove(network);
                }
            }
            if networks.is_empty() {
                self.needs.remove(node);
            }
        }
        self.follow_network(node, network);
    }

    fn follow_network(&mut self, node: &str, network: &str) {
        let Some(id) = self.by_node.get(node) else {
            return;
        };
        let Some(stream) = self.streams.get_mut(id) else {
            return;
        };
        let tasks = self
            .needs
            .get(node)
            .and_then(|networks| networks.get(network));
        let wanted = tasks.is_some() || self.ingress.as_deref() == Some(network);
        if wanted == stream.follows.contains(network) {
            return;
        }
        let followers = self.followers.entry(network.to_owned()).or_default();
        if wanted {
            followers.insert(*id);
            stream.follows.insert(network.to_owned());
            stream
                .pending
                .insert(network.to_owned(), NetworkUpdate::Whole);
        } else {
            followers.remove(id);
            stream.follows.remove(network);
            stream
                .pending
                .insert(network.to_owned(), NetworkUpdate::Removed);
        }
        self.news.insert(*id);
    }

    /// Finds the network of the routing mesh, which every node follows.
    pub(super) fn find_ingress(&mut self) {
        let found = self.view.networks().find(|network| is_ingress(network));
        let found = found.map(|network| network.id.clone());
        if found == self.ingress {
            return;
        }
        let old = std::mem::replace(&mut self.ingress, found.clone());
        let nodes: Vec<String> = self.by_node.keys().cloned().collect();
        for node in nodes {
            for network in [&old, &found].into_iter().flatten() {
                self.follow_network(&node, network);
            }
        }
    }
}
