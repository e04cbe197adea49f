//! Lets a new leader find the hosts that failed together with its predecessor.
//!
//! An unanswered probe proves nothing where a firewall drops it. So every manager learns beforehand which hosts answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use skep_objects::swarmkit::{Node, node_status::State};
use skep_store::{Event, Object, Store};

use super::{Dispatcher, hosts::Hosts, timing::Timing};

const FIRST_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// By node, the address at which its host has answered this manager since the node became ready.
#[derive(Debug, Default)]
pub struct KnownHosts(Mutex<BTreeMap<String, String>>);

impl KnownHosts {
    /// Probes each other node once when it becomes ready or moves. Runs until the store is closed.
    pub async fn follow(&self, store: &Store, own_id: &str, hosts: &dyn Hosts) {
        let probe = async |node: &Node| {
            if node.id != own_id {
                self.probe(node, hosts).await;
            }
        };
        let (view, mut watch) = store.watch();
        let nodes = Vec::from_iter(view.nodes().cloned());
        drop(view);
        for node in nodes {
            probe(&node).await;
        }
        while let Some(commit) = watch.recv_commit().await {
            for event in commit.events.iter() {
                match event {
                    Event::Created(Object::Node(new)) => probe(new).await,
                    Event::Updated {
                        old: Object::Node(old),
                        new: Object::Node(new),
                    } if ready_address(old) != ready_address(new) => probe(new).await,
                    Event::Removed(Object::Node(old)) => drop(self.0.lock().remove(&old.id)),
                    _ => {}
                }
            }
        }
    }

    async fn probe(&self, node: &Node, hosts: &dyn Hosts) {
        self.0.lock().remove(&node.id);
        let Some(address) = ready_address(node) else {
            return;
        };
        hosts.settle(&node.id).await;
        if hosts.answers(&node.id, address, FIRST_PROBE_TIMEOUT).await {
            self.0.lock().insert(node.id.clone(), address.to_owned());
        }
    }
}

fn ready_address(node: &Node) -> Option<&str> {
    let status = node.status.as_ref()?;
    (status.state() == State::Ready).then_some(&status.addr)
}

/// Marks the nodes as down whose hosts do not answer a new leader.
pub(super) async fn probe_all(dispatcher: Arc<Dispatcher>, known: Arc<KnownHosts>) {
    let timing = Timing::of(dispatcher.store.view().the_cluster().map(|it| &**it));
    let Some(probe) = timing.probe else { return };
    let peers = dispatcher.managers.borrow().clone().into_iter();
    let managers: BTreeMap<String, String> = peers
        .filter_map(|it| it.peer)
        .filter(|it| it.addr.parse::<SocketAddr>().is_ok())
        .map(|it| (it.node_id, it.addr))
        .collect();
    let mut addresses = known.0.lock().clone();
    // No firewall between managers blocks their Raft ports.
    addresses.extend(managers.clone());
    addresses.remove(&dispatcher.node_id);
    let hosts = &dispatcher.hosts;
    let probes = addresses.iter().map(|(node, address)| async move {
        (!hosts.answers(node, address, probe.timeout).await).then_some(node)
    });
    let mut absent = Vec::from_iter(join_all(probes).await.into_iter().flatten());
    // If most hosts are silent, the managers are probably cut off from the workers.
    if 2 * absent.len() > addresses.len() + 1 {
        absent.retain(|it| managers.contains_key(*it));
    }
    let mut sessions = dispatcher.sessions();
    for node in absent {
        sessions.inherited_host_is_absent(node);
    }
}
