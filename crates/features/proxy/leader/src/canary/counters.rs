//! Reads what the nodes' reverse proxies have counted for the tasks of one service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::StreamExt as _;
use skep_api::{Daemon, tunnel};
use skep_manager::support::{is_dirty, is_down, is_live};
use skep_proxy::{TaskTraffic, Traffic};
use skep_store::View;

const NODE_TIMEOUT: Duration = Duration::from_secs(5);
const CONCURRENT_NODES: usize = 32;

/// By backend and task.
type Counters = BTreeMap<(String, SocketAddr), TaskTraffic>;

/// The counters at one moment.
#[derive(Debug, Default)]
pub(super) struct Reading {
    /// Of the nodes that have answered.
    nodes: BTreeMap<String, Counters>,
    /// The addresses of the tasks with the new spec, and of the others.
    new: BTreeSet<IpAddr>,
    old: BTreeSet<IpAddr>,
    /// Every node that is up has answered.
    pub is_complete: bool,
}

impl Reading {
    pub async fn take(daemon: &Daemon, view: &View, id: &str) -> Self {
        let mut reading = Self::default();
        let Some(service) = view.service(id) else {
            return reading;
        };
        for task in view.tasks_by_service(id).filter(|task| is_live(task)) {
            let subnets = task.networks.iter().flat_map(|network| &network.addresses);
            let addresses =
                subnets.filter_map(|subnet| subnet.split('/').next()?.parse::<IpAddr>().ok());
            if is_dirty(view, service, task) {
                reading.old.extend(addresses);
            } else {
                reading.new.extend(addresses);
            }
        }
        let nodes = view
            .nodes()
            .filter(|node| !is_down(node) && node.runs_skep());
        let asked = Vec::from_iter(nodes.map(|node| of_node(daemon, node.id.clone(), id)));
        let count = asked.len();
        let mut answers = futures::stream::iter(asked).buffer_unordered(CONCURRENT_NODES);
        while let Some(answer) = answers.next().await {
            reading.nodes.extend(answer);
        }
        reading.is_complete = reading.nodes.len() == count;
        reading
    }

    /// The requests to the new and to the old tasks since `start`. `None` if no node has answered both times.
    pub fn since(&self, start: &Self) -> Option<(TaskTraffic, TaskTraffic)> {
        let mut sums = None;
        for (node, counters) in &self.nodes {
            let Some(earlier) = start.nodes.get(node) else {
                continue;
            };
            let (new, old): &mut (TaskTraffic, TaskTraffic) = sums.get_or_insert_default();
            for (key, now) in counters {
                let sum = match key.1.ip() {
                    address if self.new.contains(&address) => &mut *new,
                    address if self.old.contains(&address) => &mut *old,
                    _ => continue,
                };
                // A restarted proxy counts from zero.
                let before = earlier.get(key).filter(|before| {
                    before.requests <= now.requests && before.errors <= now.errors
                });
                let before = before.copied().unwrap_or_default();
                sum.requests += now.requests - before.requests;
                sum.errors += now.errors - before.errors;
                sum.waiting += now.waiting;
            }
        }
        sums
    }
}

async fn of_node(daemon: &Daemon, node: String, service: &str) -> Option<(String, Counters)> {
    let request = http::Request::get(format!("/routes/traffic?service={service}"));
    let asked = tokio::time::timeout(NODE_TIMEOUT, tunnel::ask(&daemon.swarm, &node, request));
    let (_, answer) = asked
        .await
        .ok()?
        .ok()
        .filter(|(status, _)| status.is_success())?;
    let backends: BTreeMap<String, Traffic> = serde_json::from_value(answer).ok()?;
    let mut counters = Counters::new();
    for (backend, traffic) in backends {
        let tasks = traffic.tasks.into_iter();
        counters.extend(tasks.map(|(address, counted)| ((backend.clone(), address), counted)));
    }
    Some((node, counters))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The task at .1 is new, and that at .2 is old.
    fn reading(counted: &[(&str, u8, u64, u64)]) -> Reading {
        let address = |host: u8| SocketAddr::from(([10, 0, 0, host], 80));
        let mut reading = Reading {
            new: [address(1).ip()].into(),
            old: [address(2).ip()].into(),
            ..Reading::default()
        };
        for &(node, host, errors, requests) in counted {
            let counters = reading.nodes.entry(node.to_owned()).or_default();
            counters.insert(
                ("web".to_owned(), address(host)),
                TaskTraffic {
                    requests,
                    errors,
                    waiting: 0,
                },
            );
        }
        reading
    }

    #[test]
    fn only_the_period_counts_and_only_nodes_that_answered_twice() {
        let start = reading(&[("a", 2, 50, 900), ("restarted", 2, 0, 500)]);
        let end = reading(&[
            ("a", 1, 4, 10),
            ("a", 2, 51, 930),
            ("a", 3, 9, 9),
            ("restarted", 2, 0, 7),
            ("late", 2, 80, 80),
        ]);
        let traffic = |errors, requests| TaskTraffic {
            requests,
            errors,
            waiting: 0,
        };
        assert_eq!(end.since(&start), Some((traffic(4, 10), traffic(1, 37))));
        assert_eq!(end.since(&Reading::default()), None);
    }
}
