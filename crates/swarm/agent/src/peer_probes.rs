//! Finds dead nodes while no manager does: without a quorum, and while a new leader still waits for its nodes.
//!
//! It probes hosts, not daemons, whose containers outlive them. A host stays out of rotation until it answers, or
//! until the leader has had the time to mark its node as down. If the leader has not, a firewall drops the probes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use skep_rpc::NodeDialer;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

use crate::drain::State;
use crate::service::RunningServices;
use crate::table_source::TableSource;
use crate::worker::Worker;

/// Before each round. Most elections take less.
const ROUND_PAUSE: Duration = Duration::from_secs(1);
/// Between two probes of a node, for each host in its tables. All nodes lose their leader at once, often through overload,
/// and a probe may cost every host an ARP broadcast.
const PAUSE_PER_HOST: Duration = Duration::from_millis(20);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a new leader waits for a node, unless six heartbeat periods are longer.
const LEADER_GRACE: Duration = Duration::from_secs(30);
/// For the leader's decision to arrive.
const DECISION_MARGIN: Duration = Duration::from_secs(5);

/// The ids of the nodes whose hosts do not answer.
type SilentHosts = watch::Sender<BTreeSet<String>>;

/// Runs until it is dropped.
pub(crate) async fn run(worker: Arc<Worker>, services: RunningServices, dialer: NodeDialer) {
    let silent = SilentHosts::default();
    let mut results = silent.subscribe();
    // A separate future, because the probes may be cancelled at any time.
    let applying = async {
        while results.changed().await.is_ok() {
            let hosts = results.borrow_and_update().clone();
            apply(&worker, &services, hosts).await;
        }
    };
    tokio::join!(applying, probe_after_outages(&worker, &dialer, &silent));
}

/// The start of the daemon counts as an outage, because the leader may be as new.
async fn probe_after_outages(worker: &Worker, dialer: &NodeDialer, silent: &SilentHosts) {
    let shared = worker.shared();
    let mut managers = shared.drain.subscribe();
    sleep(ROUND_PAUSE).await;
    loop {
        tokio::select! {
            () = probe_rounds(worker, dialer, silent) => {}
            () = leader_has_decided(shared.drain.subscribe(), &shared.heartbeat_period) => {}
        }
        silent.send_if_modified(|hosts| !std::mem::take(hosts).is_empty());
        loop {
            let _ = managers.wait_for(State::is_disconnected).await;
            sleep(ROUND_PAUSE).await;
            if managers.borrow().is_disconnected() {
                break;
            }
        }
    }
}

/// Returns when this node has had a manager for as long as a new leader waits for its nodes.
async fn leader_has_decided(mut managers: watch::Receiver<State>, period: &Mutex<Duration>) {
    loop {
        let _ = managers.wait_for(|state| !state.is_disconnected()).await;
        let waited = async {
            // The session's heartbeat period is known after this.
            sleep(DECISION_MARGIN).await;
            let grace = LEADER_GRACE.max(*period.lock() * 6);
            sleep(grace).await;
        };
        tokio::select! {
            () = waited => return,
            _ = managers.wait_for(State::is_disconnected) => {}
        }
    }
}

/// Returns when all hosts in the manager's tables have answered.
async fn probe_rounds(worker: &Worker, dialer: &NodeDialer, silent: &SilentHosts) {
    let managers = worker.shared().drain.subscribe();
    let source = worker.shared().sources.subscribe();
    // With dockerd's managers, the gossip finds dead nodes.
    while *source.borrow() != TableSource::Gossip {
        let has_manager = !managers.borrow().is_disconnected();
        let tables = worker.executor().endpoint_tables().await;
        let tasks = tables.into_iter().flat_map(|table| table.set_tasks);
        let mut hosts = BTreeMap::from_iter(tasks.map(|task| (task.node_id, task.node_addr)));
        hosts.retain(|_, address| !address.is_empty());
        let probe = |(delay, (node, address)): (Duration, (String, String))| async move {
            sleep(delay).await;
            let answers = dialer.host_answers(&node, &address, PROBE_TIMEOUT).await;
            (node, answers.unwrap_or(true))
        };
        let planned = schedule(hosts.len()).zip(hosts.clone());
        let mut probes = FuturesUnordered::from_iter(planned.map(probe));
        while let Some((host, answers)) = probes.next().await {
            silent.send_if_modified(|hosts| {
                if answers {
                    hosts.remove(&host)
                } else {
                    hosts.insert(host)
                }
            });
        }
        // The tables may have changed too, so that a service has no other tasks any more.
        silent.send_if_modified(|silent| {
            let had_any = !silent.is_empty();
            silent.retain(|host| hosts.contains_key(host));
            had_any
        });
        if has_manager && silent.borrow().is_empty() {
            return;
        }
        sleep(ROUND_PAUSE).await;
    }
}

/// The times of a node's probes in a round. The random start keeps the nodes from probing in step.
fn schedule(hosts: usize) -> impl Iterator<Item = Duration> {
    let pause = PAUSE_PER_HOST.mul_f64(hosts as f64);
    let start = pause.mul_f64(rand::random());
    (0..).map(move |number| start + pause * number)
}

async fn apply(worker: &Worker, services: &RunningServices, silent: BTreeSet<String>) {
    let _writer = worker.shared().names.lock().await;
    let nodes = silent.len();
    let tables = worker.executor().endpoint_tables().await;
    let message = worker.shared().excluded.lock().set_hosts(silent, tables);
    if message.networks.is_empty() {
        return;
    }
    warn!(
        nodes,
        "this node leaves out the tasks of hosts that do not answer"
    );
    if let Err(error) = worker.executor().apply_endpoints(&message).await {
        warn!(%error, "applying endpoint tables failed");
    }
    for service in services.iter() {
        service.on_endpoints(&message).await;
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;
    use crate::drain::{DrainAuthority, DrainGate};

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

    #[tokio::test(start_paused = true)]
    async fn the_probes_count_for_as_long_as_the_last_leader_waits_for_its_nodes() {
        for (period, expected) in [(1, 30 + 35), (20, 30 + 125)] {
            let gate = DrainGate::new(Duration::ZERO);
            let period = Mutex::new(Duration::from_secs(period));
            let elections = async {
                for authority in [
                    DrainAuthority::Connected,
                    DrainAuthority::Disconnected,
                    DrainAuthority::Connected,
                ] {
                    sleep(Duration::from_secs(10)).await;
                    gate.set_authority(authority);
                }
            };
            let start = Instant::now();
            tokio::join!(elections, leader_has_decided(gate.subscribe(), &period));
            assert_eq!(start.elapsed().as_secs(), expected);
        }
    }
}
