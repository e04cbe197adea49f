//! The tasks that this node takes out of rotation by itself, because their hosts do not answer its probes. Pure.

use std::collections::{BTreeMap, BTreeSet};

use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints};

#[derive(Debug, Default)]
pub(crate) struct ExcludedTasks {
    /// The ids of the nodes whose hosts do not answer.
    hosts: BTreeSet<String>,
    /// By network, the ids of tasks that the managers have in rotation, and this node has not.
    tasks: BTreeMap<String, BTreeSet<String>>,
}

impl ExcludedTasks {
    /// Keeps the tasks of silent hosts out of rotation in a message of the managers.
    pub fn amend(&mut self, message: &mut EndpointsMessage) {
        if message.complete {
            self.tasks.clear();
        }
        if !self.hosts.is_empty() {
            for network in &mut message.networks {
                self.exclude(network);
            }
        }
    }

    /// Sets the hosts that do not answer. Returns the resulting changes to the current tables.
    pub fn set_hosts(
        &mut self,
        hosts: BTreeSet<String>,
        tables: Vec<NetworkEndpoints>,
    ) -> EndpointsMessage {
        self.hosts = hosts;
        let before = std::mem::take(&mut self.tasks);
        let mut message = EndpointsMessage::default();
        for table in tables {
            let mut change = NetworkEndpoints {
                network_id: table.network_id,
                set_tasks: table.set_tasks.clone(),
                ..NetworkEndpoints::default()
            };
            // Back to what the managers said.
            let excluded = before.get(&change.network_id);
            for task in &mut change.set_tasks {
                if excluded.is_some_and(|ids| ids.contains(&task.task_id)) {
                    task.in_rotation = true;
                    task.node_lost = false;
                }
            }
            self.exclude(&mut change);
            let mut current = table.set_tasks.iter();
            change.set_tasks.retain(|task| Some(task) != current.next());
            if !change.set_tasks.is_empty() {
                message.networks.push(change);
            }
        }
        message
    }

    /// A service whose hosts are all silent keeps its tasks, because a firewall may drop only the probes.
    fn exclude(&mut self, network: &mut NetworkEndpoints) {
        let mut excluded = self.tasks.remove(&network.network_id).unwrap_or_default();
        if network.complete || network.gone {
            excluded.clear();
        }
        let tasks = network.set_tasks.iter();
        let serving = tasks.filter(|task| task.in_rotation && !self.hosts.contains(&task.node_id));
        let served = BTreeSet::from_iter(serving.map(|task| task.service_id.clone()));
        for task in &mut network.set_tasks {
            // A partial table does not show the service's other tasks.
            let has_others = excluded.remove(&task.task_id) || served.contains(&task.service_id);
            if task.in_rotation && has_others && self.hosts.contains(&task.node_id) {
                task.in_rotation = false;
                task.node_lost = true;
                excluded.insert(task.task_id.clone());
            }
        }
        if !excluded.is_empty() {
            self.tasks.insert(network.network_id.clone(), excluded);
        }
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::skep_v1::TaskEndpoint;

    use super::*;

    fn task(id: &str, host: &str, in_rotation: bool) -> TaskEndpoint {
        TaskEndpoint {
            task_id: id.to_owned(),
            service_id: id[..id.len() - 1].to_owned(),
            node_id: host.to_owned(),
            in_rotation,
            ..TaskEndpoint::default()
        }
    }

    /// A node with one network.
    #[derive(Default)]
    struct Node {
        excluded: ExcludedTasks,
        tasks: BTreeMap<String, TaskEndpoint>,
    }

    impl Node {
        /// Returns the tasks in rotation.
        fn apply(&mut self, message: EndpointsMessage) -> String {
            let tables = message.networks.into_iter();
            for task in tables.flat_map(|table| table.set_tasks) {
                self.tasks.insert(task.task_id.clone(), task);
            }
            let serving = self.tasks.values().filter(|task| task.in_rotation);
            Vec::from_iter(serving.map(|task| task.task_id.as_str())).join(" ")
        }

        fn receive(&mut self, complete: bool, tasks: &[TaskEndpoint]) -> String {
            let mut message = EndpointsMessage {
                complete,
                networks: vec![NetworkEndpoints {
                    complete,
                    set_tasks: tasks.to_vec(),
                    ..NetworkEndpoints::default()
                }],
                ..EndpointsMessage::default()
            };
            self.excluded.amend(&mut message);
            self.apply(message)
        }

        fn find_silent(&mut self, hosts: &str) -> String {
            let table = NetworkEndpoints {
                set_tasks: self.tasks.values().cloned().collect(),
                ..NetworkEndpoints::default()
            };
            let hosts = hosts.split_whitespace().map(str::to_owned).collect();
            let message = self.excluded.set_hosts(hosts, vec![table]);
            self.apply(message)
        }
    }

    #[test]
    fn tasks_leave_and_return_with_their_hosts_but_a_service_keeps_its_last_ones() {
        let mut node = Node::default();
        let tasks = [
            task("web1", "a", true),
            task("web2", "b", true),
            task("web3", "a", false),
            task("db1", "a", true),
        ];
        node.receive(true, &tasks);
        for (silent, expected) in [
            ("a", "db1 web2"),
            ("a", "db1 web2"),
            ("b", "db1 web1"),
            ("a b", "db1 web1 web2"),
            ("", "db1 web1 web2"),
        ] {
            assert_eq!(node.find_silent(silent), expected, "{silent}");
        }
    }

    #[test]
    fn managers_do_not_put_the_tasks_of_a_silent_host_back_into_rotation() {
        let mut node = Node::default();
        let tasks = [
            task("web1", "a", true),
            task("web2", "a", true),
            task("web3", "b", true),
        ];
        node.receive(true, &tasks);
        assert_eq!(node.find_silent("a"), "web3");
        assert_eq!(node.receive(true, &tasks), "web3");
        assert_eq!(node.receive(false, &tasks[..1]), "web3");
        // What they take out stays out when the host answers.
        node.receive(false, &[task("web2", "a", false)]);
        assert_eq!(node.find_silent(""), "web1 web3");
    }
}
