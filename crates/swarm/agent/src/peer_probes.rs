//! Takes the tasks of dead nodes out of this node's load balancers while no manager does, as without a quorum.
//!
//! It probes hosts, not daemons, whose containers outlive them. The first message of a manager replaces all its changes.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints, TaskEndpoint};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::drain::State;
use crate::port::PORT;
use crate::service::RunningServices;
use crate::table_source::TableSource;
use crate::worker::Worker;

/// Before each round. Most elections take less.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// Between two probes of a node, for each host in its tables. All nodes lose their leader at once, often through overload,
/// and a probe may cost every host an ARP broadcast.
const PAUSE_PER_HOST: Duration = Duration::from_millis(20);
/// Enough for the kernel to repeat a lost SYN.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// Runs until it is dropped.
pub(crate) async fn run(worker: Arc<Worker>, services: RunningServices) {
    let (shared, executor) = (worker.shared(), worker.executor());
    let (mut managers, source) = (shared.drain.subscribe(), shared.sources.subscribe());
    while managers.wait_for(|it| it.is_disconnected()).await.is_ok() {
        sleep(ROUND_PAUSE).await;
        // With dockerd's managers, the gossip finds dead nodes.
        let is_due = |it: &State| it.is_disconnected() && *source.borrow() != TableSource::Gossip;
        if !is_due(&managers.borrow()) {
            continue;
        }
        let tables = executor.endpoint_tables().await;
        let absent = tokio::select! {
            absent = absent_hosts(&tables) => absent,
            _ = managers.wait_for(|it| !it.is_disconnected()) => continue,
        };
        let _writer = shared.names.lock().await;
        if !is_due(&managers.borrow()) {
            continue;
        }
        let tables = executor.endpoint_tables().await;
        let message = changes(tables, &absent, &mut shared.excluded.lock());
        if message.networks.is_empty() {
            continue;
        }
        warn!(
            nodes = absent.len(),
            "no manager is reachable, so this node leaves out the tasks of hosts that do not answer"
        );
        if let Err(error) = executor.apply_endpoints(&message).await {
            warn!(%error, "applying endpoint tables failed");
        }
        for service in services.iter() {
            service.on_endpoints(&message).await;
        }
    }
}

async fn absent_hosts(tables: &[NetworkEndpoints]) -> BTreeSet<String> {
    let tasks = tables.iter().flat_map(|it| &it.set_tasks);
    let hosts = BTreeSet::from_iter(tasks.map(|it| it.node_addr.as_str()));
    let probes = schedule(hosts.len()).zip(hosts);
    let probes = probes.map(|(delay, host)| async move {
        let address = host.parse().ok()?;
        sleep(delay).await;
        is_absent(address).await.then(|| host.to_owned())
    });
    join_all(probes).await.into_iter().flatten().collect()
}

/// The times of a node's probes in a round. The random start keeps the nodes from probing in step.
fn schedule(hosts: usize) -> impl Iterator<Item = Duration> {
    let pause = PAUSE_PER_HOST.mul_f64(hosts as f64);
    let start = pause.mul_f64(rand::random());
    (0..).map(move |number| start + pause * number)
}

/// A refusal is an answer too. A timeout that comes late shows only that this host was stalled.
async fn is_absent(host: IpAddr) -> bool {
    let asked = Instant::now();
    match timeout(PROBE_TIMEOUT, TcpStream::connect((host, PORT))).await {
        Ok(result) => result.is_err_and(|it| it.kind() == ErrorKind::HostUnreachable),
        Err(_) => asked.elapsed() < PROBE_TIMEOUT * 3 / 2,
    }
}

/// A service whose hosts are all absent keeps its tasks, because a firewall may drop only the probes.
fn changes(
    tables: Vec<NetworkEndpoints>,
    absent: &BTreeSet<String>,
    excluded: &mut BTreeSet<String>,
) -> EndpointsMessage {
    let before = std::mem::take(excluded);
    let mut message = EndpointsMessage::default();
    for table in tables {
        let mut tasks = table.set_tasks;
        tasks.retain(|it| it.in_rotation || before.contains(&it.task_id));
        let present = tasks.iter().filter(|it| !absent.contains(&it.node_addr));
        let served = BTreeSet::from_iter(present.map(|it| it.service_id.clone()));
        let changed = tasks.into_iter().filter_map(|task| {
            let is_out = absent.contains(&task.node_addr) && served.contains(&task.service_id);
            excluded.extend(is_out.then(|| task.task_id.clone()));
            (task.in_rotation == is_out).then_some(TaskEndpoint {
                in_rotation: !is_out,
                node_lost: is_out,
                ..task
            })
        });
        let set_tasks = Vec::from_iter(changed);
        if !set_tasks.is_empty() {
            message.networks.push(NetworkEndpoints {
                network_id: table.network_id,
                set_tasks,
                ..NetworkEndpoints::default()
            });
        }
    }
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_sends_at_most_four_probes_a_second_whatever_its_tables() {
        for hosts in 1..=300 {
            let round = ROUND_PAUSE + schedule(hosts).nth(hosts - 1).unwrap();
            assert!(hosts as f64 / round.as_secs_f64() <= 4.0, "{hosts}");
        }
    }

    #[test]
    fn the_probe_rate_of_nodes_that_all_see_each_other_does_not_grow_with_their_number() {
        let period = Duration::from_secs(6);
        for hosts in [3, 15, 150, 300] {
            let of_node = || schedule(hosts).take_while(|it| *it < period).count();
            let probes: usize = (0..hosts).map(|_| of_node()).sum();
            assert_eq!(probes, 300, "{hosts}");
        }
    }

    #[test]
    fn tasks_leave_and_return_with_their_hosts_but_a_service_keeps_its_last_ones() {
        let task = |id: &str, host: &str, in_rotation| TaskEndpoint {
            task_id: id.to_owned(),
            service_id: id[..id.len() - 1].to_owned(),
            node_addr: host.to_owned(),
            in_rotation,
            ..TaskEndpoint::default()
        };
        let mut tasks = [
            task("web1", "a", true),
            task("web2", "b", true),
            task("web3", "a", false),
            task("db1", "a", true),
        ];
        let mut excluded = BTreeSet::new();
        for (absent, expected) in [
            ("a", "web2 db1"),
            ("a", "web2 db1"),
            ("b", "web1 db1"),
            ("a b", "web1 web2 db1"),
            ("", "web1 web2 db1"),
        ] {
            let table = NetworkEndpoints {
                set_tasks: tasks.to_vec(),
                ..NetworkEndpoints::default()
            };
            let hosts = absent.split(' ').map(str::to_owned).collect();
            let message = changes(vec![table], &hosts, &mut excluded);
            for new in message.networks.iter().flat_map(|it| &it.set_tasks) {
                let old = tasks.iter_mut().find(|it| it.task_id == new.task_id);
                *old.unwrap() = new.clone();
            }
            let serving = tasks.iter().filter(|it| it.in_rotation);
            let serving = Vec::from_iter(serving.map(|it| it.task_id.as_str()));
            assert_eq!(serving.join(" "), expected, "{absent}");
        }
    }
}
