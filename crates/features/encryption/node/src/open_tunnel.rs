//! What runs while the tunnel is in use: a watch of the paths to each other node, and their latest results.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use rand::seq::SliceRandom as _;
use skep_async::spawn_blocking;
use skep_net::{SwarmTunnel, source_towards, tunnel_address};
use skep_objects::skep_v1::{TunnelPlan, TunnelReport, tunnel_path::State};
use skep_rpc::TunnelRoute;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio_util::task::AbortOnDropHandle;
use tracing::info;

use crate::orders::{Orders, PROBE_INTERVAL};
use crate::own_port::TunnelHealth;
use crate::path_watch::{PathResult, PathWatch, WatchContext};
use crate::pinger::Pinger;
use crate::tunnel_thread::TunnelThread;

pub(crate) struct OpenTunnel {
    context: Arc<WatchContext>,
    thread: TunnelThread,
    peers: BTreeMap<String, WatchedPeer>,
    results: mpsc::UnboundedReceiver<(String, PathResult)>,
    /// This node is a manager, and a NAT may give another node a new port at any time.
    watches_endpoints: bool,
}

#[derive(Default)]
struct WatchedPeer {
    /// `None` until the tunnel has the node as a peer.
    watch: Option<AbortOnDropHandle<()>>,
    result: PathResult,
    /// Whether its path may be used: it has been tested, by this daemon or an earlier one.
    has_route: bool,
}

impl OpenTunnel {
    pub fn new(
        own_id: &str,
        tunnel: &SwarmTunnel,
        translated_manager: Option<IpAddr>,
    ) -> io::Result<Self> {
        let netns = tunnel
            .netns()
            .ok_or_else(|| io::Error::other("its device is missing"))?;
        let (sender, results) = mpsc::unbounded_channel();
        let context = WatchContext {
            own_id: own_id.to_owned(),
            tunnel: tunnel.clone(),
            pinger: Pinger::open(&netns)?,
            translated_manager,
            pace: tokio::sync::Mutex::default(),
            orders: watch::Sender::default(),
            results: sender,
        };
        Ok(Self {
            context: Arc::new(context),
            thread: TunnelThread::spawn(&netns)?,
            peers: BTreeMap::new(),
            results,
            watches_endpoints: false,
        })
    }

    /// Uses the paths that an earlier daemon has chosen, until they have been tested again.
    pub fn inherit(&mut self, plan: &TunnelPlan) {
        for id in plan.peers.keys().filter(|id| **id != self.context.own_id) {
            let peer = self.peers.entry(id.clone()).or_default();
            peer.result.path.relay = plan.relays.get(id).cloned().unwrap_or_default();
            peer.has_route = true;
        }
    }

    pub fn runtime(&self) -> Handle {
        self.thread.runtime.clone()
    }

    /// The relay of each node that has one.
    pub fn relays(&self) -> BTreeMap<String, String> {
        let relayed = self
            .peers
            .iter()
            .filter_map(|(id, peer)| Some((id.clone(), peer.relay()?.to_owned())));
        relayed.collect()
    }

    /// Whether the paths to the nodes that are up work.
    pub fn health(&self, orders: &Orders) -> TunnelHealth {
        let state_of = |id: &String| self.peers.get(id).map(|peer| peer.result.path.state());
        let others = || {
            orders
                .peers
                .iter()
                .filter(|(id, _)| **id != self.context.own_id)
        };
        if others().any(|(id, _)| state_of(id) != Some(State::Unreachable)) {
            TunnelHealth::Open
        } else if others().all(|(_, peer)| peer.is_down) {
            TunnelHealth::Unused
        } else {
            TunnelHealth::CutOff
        }
    }

    pub fn routes(&self) -> BTreeMap<String, TunnelRoute> {
        let route = |(id, peer): (&String, &WatchedPeer)| {
            let route = TunnelRoute {
                address: tunnel_address(id, peer.relay()),
                is_relayed: peer.relay().is_some(),
            };
            (id.clone(), route)
        };
        self.peers
            .iter()
            .filter(|(_, peer)| peer.has_route)
            .map(route)
            .collect()
    }

    /// Returns when paths or endpoints may have changed. It can be cancelled.
    pub async fn changed(&mut self) {
        tokio::select! {
            Some((id, result)) = self.results.recv() => self.take_result(&id, result),
            () = tokio::time::sleep(PROBE_INTERVAL), if self.watches_endpoints => {}
        }
        while let Ok((id, result)) = self.results.try_recv() {
            self.take_result(&id, result);
        }
    }

    fn take_result(&mut self, id: &str, result: PathResult) {
        let Some(peer) = self.peers.get_mut(id) else {
            return;
        };
        if peer.result.path.relay != result.path.relay {
            info!(
                node.id = id,
                manager = result.path.relay,
                "the path to a node has changed its relay"
            );
        }
        peer.has_route |= result.path.state() != State::Testing;
        peer.result = result;
    }

    /// Watches the nodes of orders that the tunnel has applied. Returns what this node reports about its paths.
    pub async fn follow(&mut self, orders: &Orders) -> TunnelReport {
        let context = &self.context;
        context
            .orders
            .send_if_modified(|known| std::mem::replace(known, orders.clone()) != *orders);
        self.peers.retain(|id, _| orders.peers.contains_key(id));
        // In a random order, so that the nodes of a large swarm do not all test the same one first.
        let mut others = Vec::from_iter(orders.peers.keys().filter(|id| **id != context.own_id));
        others.shuffle(&mut rand::rng());
        for id in others {
            let peer = self.peers.entry(id.clone()).or_default();
            let relay = peer.relay().map(str::to_owned);
            peer.watch.get_or_insert_with(|| {
                let watch = PathWatch::new(Arc::clone(context), id.clone(), relay);
                AbortOnDropHandle::new(skep_async::spawn(watch.run()))
            });
        }
        let source = source_address(orders, &context.own_id);
        let results = || self.peers.values().map(|peer| &peer.result);
        let is_testing = results().any(|result| result.path.state() == State::Testing);
        let paths = self
            .peers
            .iter()
            .map(|(id, peer)| (id.clone(), peer.result.path.clone()));
        let mut report = TunnelReport {
            check: results()
                .map(|result| result.check)
                .min()
                .unwrap_or(orders.check),
            source_addr: source
                .map(|address| address.to_string())
                .unwrap_or_default(),
            // The narrowest path may be the one that is still being tested.
            mtu: results()
                .filter_map(|result| result.mtu)
                .min()
                .filter(|_| !is_testing)
                .unwrap_or(0),
            paths: paths.collect(),
            ..TunnelReport::default()
        };
        let is_manager = orders
            .peers
            .get(&self.context.own_id)
            .is_some_and(|own| own.is_manager);
        self.watches_endpoints =
            is_manager && orders.peers.values().any(|peer| peer.router().is_some());
        if is_manager {
            report.seen_endpoints = self.seen_endpoints().await;
        }
        report
    }

    /// Where the packets of each directly reached node come from.
    async fn seen_endpoints(&self) -> BTreeMap<String, String> {
        let tunnel = self.context.tunnel.clone();
        let Ok(Ok(endpoints)) = spawn_blocking(move || tunnel.endpoints()).await else {
            return BTreeMap::new();
        };
        let is_direct = |peer: &WatchedPeer| {
            peer.relay().is_none() && peer.result.path.state() == State::Working
        };
        let direct = self.peers.iter().filter(|(_, peer)| is_direct(peer));
        let seen = direct.filter_map(|(id, _)| {
            Some((
                id.clone(),
                endpoints.get(&tunnel_address(id, None))?.to_string(),
            ))
        });
        seen.collect()
    }
}

impl WatchedPeer {
    fn relay(&self) -> Option<&str> {
        Some(self.result.path.relay.as_str()).filter(|relay| !relay.is_empty())
    }
}

/// The source of this node's packets to the managers. Its LAN reaches it there, also if it advertises a router's address.
fn source_address(orders: &Orders, own_id: &str) -> Option<IpAddr> {
    let managers = orders
        .peers
        .iter()
        .filter(|(id, peer)| peer.is_manager && *id != own_id);
    let mut addresses = managers.filter_map(|(_, manager)| manager.own_addresses().next());
    addresses.find_map(|address| source_towards(address).ok())
}
