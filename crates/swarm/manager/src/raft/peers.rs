//! Connections to the other members. Each has a queue of raft messages and a task that sends them
//! ([`super::peer_sender`]). Snapshots are sent separately in pieces ([`super::snapshot_sender`]), so that
//! heartbeats do not wait for them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use skep_async::boxed;
use skep_objects::raftpb::{Message, MessageType};
use skep_rpc::{NodeIdentity, swarmkit::raft_client::RaftClient};
use skep_store::raft::{Member, Membership, RaftNode, Transport};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tonic::Status;
use tracing::{debug, info};

use super::peer_sender::PeerSender;
use super::resolve::resolve;
use super::snapshot_sender::send_snapshot;
use super::unreachable_members::UnreachableMembers;

/// Messages that may wait for one member.
const MAX_WAITING_MESSAGES: usize = 4096;

/// The connections to all other members.
#[derive(Debug)]
pub(super) struct Peers {
    identity: NodeIdentity,
    node: OnceLock<RaftNode>,
    runtime: tokio::runtime::Handle,
    state: Mutex<State>,
    pub(super) unreachable_members: UnreachableMembers,
}

#[derive(Debug, Default)]
struct State {
    own_id: u64,
    /// Addresses that the log does not have yet. They come from the leader's answer to a joining
    /// manager, or from other members.
    named: BTreeMap<u64, String>,
    peers: BTreeMap<u64, Peer>,
    /// Members whose address is being requested.
    sought: BTreeSet<u64>,
    is_stopped: bool,
}

#[derive(Debug)]
struct Peer {
    addr: String,
    queue: mpsc::Sender<Message>,
    client: RaftClient,
    task: JoinHandle<()>,
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Peers {
    /// Creates an empty set. Its tasks run on the current tokio runtime.
    pub(super) fn new(identity: NodeIdentity) -> Arc<Self> {
        Arc::new(Peers {
            identity,
            node: OnceLock::new(),
            runtime: tokio::runtime::Handle::current(),
            state: Mutex::default(),
            unreachable_members: UnreachableMembers::default(),
        })
    }

    /// Sets this member's id, and the members that the leader named to it.
    pub(super) fn prepare(self: &Arc<Self>, own_id: u64, named: &[Member]) {
        let mut state = self.state();
        state.own_id = own_id;
        let others = named.iter().filter(|member| member.raft_id != own_id);
        state.named = others
            .map(|member| (member.raft_id, member.addr.clone()))
            .collect();
    }

    /// Sets this member's id, which may be known only after its log was opened.
    pub(super) fn set_own_id(&self, own_id: u64) {
        let mut state = self.state();
        state.own_id = own_id;
        state.peers.remove(&own_id);
    }

    /// Sets the raft member that receives reports about sending.
    pub(super) fn attach(&self, node: RaftNode) {
        // If a process has several members, each has its own peers.
        let _ = self.node.set(node);
    }

    /// Ends all tasks.
    pub(super) fn stop(&self) {
        let mut state = self.state();
        state.is_stopped = true;
        state.peers.clear();
    }

    /// Sends to a member at another address than the log's, until the log changes. The member's
    /// host has moved, and without it there may be no quorum to record the new address.
    pub(super) fn redirect(self: &Arc<Self>, raft_id: u64, addr: &str) {
        let mut state = self.state();
        let is_there = state
            .peers
            .get(&raft_id)
            .is_some_and(|peer| peer.addr == addr);
        if is_there || state.is_stopped {
            return;
        }
        if let Some(peer) = self.peer(raft_id, addr) {
            info!(raft.id = raft_id, addr, "manager has a new address");
            state.peers.insert(raft_id, peer);
        }
    }

    fn state(&self) -> parking_lot::MutexGuard<'_, State> {
        self.state.lock()
    }

    fn reports(self: &Arc<Self>) -> Reports {
        Reports(Arc::downgrade(self))
    }

    /// Asks the other members for the address of an unknown one.
    fn resolve_address(self: &Arc<Self>, state: &mut State, raft_id: u64) {
        let node = self.node.get();
        let is_removed = node.is_some_and(|node| node.membership().borrow().is_removed(raft_id));
        if is_removed || state.peers.is_empty() || !state.sought.insert(raft_id) {
            return;
        }
        let others = state.peers.values().map(|peer| peer.client.clone());
        let seeking = resolve(Arc::downgrade(self), raft_id, others.collect());
        self.runtime.spawn(boxed(seeking));
    }

    /// Ends the request for a member's address, with the address if one was found.
    pub(super) fn finish_resolving(&self, raft_id: u64, addr: Option<String>) {
        let mut state = self.state();
        state.sought.remove(&raft_id);
        if let Some(addr) = addr {
            state.named.insert(raft_id, addr);
        }
    }

    fn peer(self: &Arc<Self>, raft_id: u64, addr: &str) -> Option<Peer> {
        // Raft's own thread calls this, outside the runtime.
        let _entered = self.runtime.enter();
        let channel = match skep_rpc::connect_lazy(addr, &self.identity) {
            Ok(channel) => channel,
            Err(error) => {
                info!(raft.id = raft_id, addr, %error, "manager cannot be reached");
                return None;
            }
        };
        let client = RaftClient::new(channel.clone());
        let (queue, waiting) = mpsc::channel(MAX_WAITING_MESSAGES);
        let carrier = PeerSender::new(raft_id, addr, channel, waiting, self.reports());
        let task = self.runtime.spawn(boxed(carrier.run()));
        Some(Peer {
            addr: addr.to_owned(),
            queue,
            client,
            task,
        })
    }
}

/// Raft's transport. It connects to new members.
#[derive(Debug, Clone)]
pub(super) struct PeerTransport(pub(super) Arc<Peers>);

impl Transport for PeerTransport {
    fn send(&self, message: Message) {
        let peers = &self.0;
        let to = message.to();
        let mut state = peers.state();
        if state.is_stopped {
            return;
        }
        if !state.peers.contains_key(&to) {
            // A joining manager hears from members before its log names them.
            let made = state.named.get(&to).and_then(|addr| peers.peer(to, addr));
            let Some(made) = made else {
                peers.resolve_address(&mut state, to);
                return;
            };
            state.peers.insert(to, made);
        }
        let Some(peer) = state.peers.get(&to) else {
            return;
        };
        if message.r#type() == MessageType::Snap {
            let (client, reports) = (peer.client.clone(), peers.reports());
            peers
                .runtime
                .spawn(boxed(send_snapshot(client, message, reports)));
        } else if peer.queue.try_send(message).is_err() {
            drop(state);
            peers.reports().unreachable(to);
        }
    }

    fn members_changed(&self, membership: &Membership) {
        let peers = &self.0;
        let mut state = peers.state();
        for removed in membership.removed() {
            state.named.remove(&removed);
        }
        for member in membership.members() {
            state.named.remove(&member.raft_id);
        }
        let State {
            named,
            peers: open,
            own_id,
            is_stopped,
            sought: _,
        } = &mut *state;
        if *is_stopped {
            return;
        }
        open.retain(|raft_id, peer| match membership.get(*raft_id) {
            Some(member) => member.addr == peer.addr,
            None => named.contains_key(raft_id),
        });
        for member in membership
            .members()
            .filter(|member| member.raft_id != *own_id)
        {
            if !open.contains_key(&member.raft_id)
                && let Some(peer) = peers.peer(member.raft_id, &member.addr)
            {
                open.insert(member.raft_id, peer);
            }
        }
    }
}

/// Reports to raft whether sending succeeded. The first messages are sent before raft can be
/// reached.
#[derive(Debug, Clone)]
pub(super) struct Reports(Weak<Peers>);

impl Reports {
    fn node(&self) -> Option<RaftNode> {
        self.0.upgrade()?.node.get().cloned()
    }

    pub(super) fn reached(&self, raft_id: u64) {
        if let Some(peers) = self.0.upgrade() {
            peers.unreachable_members.reached(raft_id);
        }
    }

    pub(super) fn is_leader(&self, raft_id: u64) -> bool {
        let node = self.node();
        node.is_some_and(|node| node.status().borrow().leader == Some(raft_id))
    }

    pub(super) fn gone(&self, raft_id: u64) {
        if let Some(node) = self.node() {
            node.report_gone(raft_id);
        }
    }

    fn unreachable(&self, raft_id: u64) {
        if let Some(node) = self.node() {
            node.report_unreachable(raft_id);
        }
    }

    pub(super) fn snapshot(&self, raft_id: u64, sent: bool) {
        if let Some(node) = self.node() {
            node.report_snapshot(raft_id, sent);
        }
    }

    pub(super) fn failed(&self, raft_id: u64, status: &Status) {
        debug!(raft.id = raft_id, %status, "sending a raft message failed");
        if super::is_removed(status) {
            if let Some(node) = self.node() {
                node.report_removed();
            }
        } else {
            if let Some(peers) = self.0.upgrade() {
                peers.unreachable_members.failed(raft_id);
            }
            self.unreachable(raft_id);
        }
    }
}
