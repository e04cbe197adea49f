//! Reads what the nodes' reverse proxies have counted for the tasks of one service.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::StreamExt as _;
use skep_api::{Daemon, tunnel};
use skep_manager::support::{is_dirty, is_down, is_live};
use skep_manager::volumes::replicated::host;
use skep_proxy::{TaskTraffic, Traffic};
use skep_store::{Store, View};
use tokio::time::Instant;

const NODE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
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
    /// The host names of the nodes that are up, by their ids.
    asked: BTreeMap<String, String>,
}

/// What was counted between two readings.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Period {
    pub new: TaskTraffic,
    pub old: TaskTraffic,
    /// The host names of the nodes whose requests are not all in these counts.
    pub unread: BTreeSet<String>,
}

impl Reading {
    /// Asks again for a while if a node does not answer. After an election, they take a moment to connect to the leader.
    pub async fn take(daemon: &Daemon, store: &Store, id: &str) -> Self {
        let deadline = Instant::now() + RETRY_TIMEOUT;
        loop {
            let reading = Self::take_once(daemon, &store.view(), id).await;
            if reading.nodes.len() == reading.asked.len() || Instant::now() >= deadline {
                return reading;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn take_once(daemon: &Daemon, view: &View, id: &str) -> Self {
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
        reading.asked = nodes
            .map(|node| (node.id.clone(), host(node).to_string()))
            .collect();
        let asked = Vec::from_iter(
            reading
                .asked
                .keys()
                .map(|node| of_node(daemon, node.clone(), id)),
        );
        let mut answers = futures::stream::iter(asked).buffer_unordered(CONCURRENT_NODES);
        while let Some(answer) = answers.next().await {
            reading.nodes.extend(answer);
        }
        reading
    }

    /// The requests to the new and to the old tasks since `start`.
    pub fn since(&self, start: &Self) -> Period {
        let mut period = Period::default();
        // A node that was up at only one of the two times has served requests too.
        for (node, name) in BTreeMap::from_iter(start.asked.iter().chain(&self.asked)) {
            let (Some(earlier), Some(counters)) = (start.nodes.get(node), self.nodes.get(node))
            else {
                period.unread.insert(name.clone());
                continue;
            };
            for key in BTreeSet::from_iter(earlier.keys().chain(counters.keys())) {
                let sum = match key.1.ip() {
                    address if self.new.contains(&address) => &mut period.new,
                    address if self.old.contains(&address) => &mut period.old,
                    _ => continue,
                };
                let now = counters.get(key).copied().unwrap_or_default();
                let mut before = earlier.get(key).copied().unwrap_or_default();
                // A restarted proxy counts from zero.
                if now.requests < before.requests || now.errors < before.errors {
                    period.unread.insert(name.clone());
                    before = TaskTraffic::default();
                }
                sum.requests += now.requests - before.requests;
                sum.errors += now.errors - before.errors;
                sum.waiting += now.waiting;
            }
        }
        period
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
            reading.asked.insert(node.to_owned(), node.to_owned());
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
        let expected = Period {
            new: traffic(4, 10),
            old: traffic(1, 37),
            unread: ["late".to_owned(), "restarted".to_owned()].into(),
        };
        assert_eq!(end.since(&start), expected);
    }

    #[test]
    fn a_node_that_misses_the_last_reading_is_unread() {
        let start = reading(&[("idle", 2, 0, 0), ("busy", 2, 0, 900)]);
        let mut end = reading(&[("idle", 2, 0, 0)]);
        assert_eq!(Vec::from_iter(end.since(&start).unread), ["busy"]);
        end.asked.clone_from(&start.asked);
        assert_eq!(Vec::from_iter(end.since(&start).unread), ["busy"]);
        // Its proxy does not run.
        end.nodes.insert("busy".to_owned(), Counters::new());
        assert_eq!(Vec::from_iter(end.since(&start).unread), ["busy"]);
        assert!(start.since(&start).unread.is_empty());
    }
}
