//! Takes part in dockerd's gossip while a dockerd is a node of the swarm.
//!
//! Under skep managers this node announces its endpoints, and learns only what the managers cannot know:
//! the rest of its tables comes from them. Under dockerd managers the whole tables come from the gossip.

mod need;
mod news;
mod own;
mod saved;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use skep_gossip::{GossipKey, Member, MemberConfig, Part};
use skep_objects::skep_v1::{EndpointsMessage, NetworkEndpoints};
use skep_objects::swarmkit::EncryptionKey;
use skep_rpc::Remotes;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use self::need::{Need, Role};
use self::news::LatestNews;
use self::own::Announcements;
use self::saved::SavedPart;
use self::tables::Table;
use crate::port::NodePort;
use crate::session_state::SessionState;
use crate::table_source::TableSource;
use crate::worker::Worker;

/// The subsystem whose keys are those of the gossip.
const KEYS: &str = "networking:gossip";
/// How long until a port that another process has is tried again.
const PORT_PAUSE: Duration = Duration::from_secs(5);
const FAREWELL: Duration = Duration::from_secs(2);

/// This node's part in the gossip.
pub(crate) struct GossipPart {
    pub node_id: String,
    pub address: IpAddr,
    pub data_path_addr: IpAddr,
    pub remotes: Remotes,
    pub session: watch::Receiver<SessionState>,
    pub worker: Arc<Worker>,
    pub port: Arc<NodePort>,
}

/// The task that takes part when there is need.
#[derive(Debug)]
pub(crate) struct GossipTask {
    leave: CancellationToken,
    running: JoinHandle<()>,
}

impl GossipTask {
    pub fn spawn(part: GossipPart) -> GossipTask {
        let leave = CancellationToken::new();
        let saved = SavedPart::load(
            part.worker
                .executor()
                .engine()
                .map(|it| it.config().exec_root.clone())
                .as_deref(),
        );
        let running = skep_async::spawn(part.run(saved, leave.clone()));
        GossipTask { leave, running }
    }

    /// Stops without announcing it: the daemon will restart, and meanwhile the other members keep their state.
    pub async fn stop(self) {
        self.running.abort();
        let _ = self.running.await;
    }

    /// Leaves for good.
    pub async fn leave(mut self) {
        self.leave.cancel();
        let left = tokio::time::timeout(FAREWELL, &mut self.running).await;
        if left.is_err() {
            self.running.abort();
        }
    }
}

impl GossipPart {
    async fn run(mut self, mut saved: SavedPart, leave: CancellationToken) {
        self.worker.shared().sources.resume(saved.source());
        let mut sources = self.worker.shared().sources.subscribe();
        let mut need = Need::default();
        loop {
            let source = sources.borrow_and_update().clone();
            self.session.borrow_and_update();
            let keys = self.keys(&saved);
            self.hand_over(&keys).await;
            let role = need.role(&source, Instant::now());
            if let Some(role) = role.filter(|_| !keys.is_empty()) {
                self.take_part(role, &mut need, &mut saved, &leave).await;
                if leave.is_cancelled() {
                    saved.store(&[], &source);
                    return;
                }
                continue;
            }
            if source != TableSource::Unknown {
                saved.store(&[], &source);
            }
            tokio::select! {
                Ok(()) = sources.changed() => {}
                Ok(()) = self.session.changed() => {}
                () = leave.cancelled() => return,
            }
        }
    }

    /// Runs a member until it is not needed any more, or for something else.
    async fn take_part(
        &mut self,
        role: Role,
        need: &mut Need,
        saved: &mut SavedPart,
        leave: &CancellationToken,
    ) {
        let makes_tables = role == Role::MakesTables;
        let config = MemberConfig {
            node_id: self.node_id.clone(),
            address: self.address,
            asks_all: makes_tables,
        };
        let bound = async { Member::bind(config, self.port.gossip().await?).await };
        let member = match bound.await {
            Ok(member) => member,
            Err(error) => {
                warn!(%error, addr = %self.address, "port 7946 cannot be used: containers here and on dockerd nodes do not reach each other");
                tokio::select! {
                    () = tokio::time::sleep(PORT_PAUSE) => {}
                    () = leave.cancelled() => {}
                }
                return;
            }
        };
        info!(addr = %self.address, "this node joined the gossip cluster of dockerd nodes");
        let presences = self.worker.shared().presences.clone();
        presences.set_listeners(true);
        self.worker.shared().heard.set_listening(makes_tables);
        let (part, wanted) = watch::channel(self.part(saved).await);
        let (news, heard) = mpsc::channel(16);
        let heard = LatestNews::new(heard);
        let ends = leave.child_token();
        let running = member.run(wanted, Some(news), ends.clone());
        tokio::pin!(running);
        let (worker, own_node) = (Arc::clone(&self.worker), self.node_id.clone());
        let following = async {
            match makes_tables {
                true => follow(&worker, &own_node, heard).await,
                false => follow_names(&worker, heard).await,
            }
        };
        tokio::select! {
            () = &mut running => {}
            () = following => {}
            is_needed = self.keep(&part, role, need, saved) => {
                if !is_needed {
                    ends.cancel();
                    running.await;
                    info!("this node left the gossip cluster: the swarm has no dockerd nodes");
                }
            }
        }
        presences.set_listeners(false);
        self.worker.shared().heard.set_listening(false);
    }

    /// Keeps the member's part up to date. Returns when this member is not the right one any more, and whether
    /// another one is needed.
    async fn keep(
        &mut self,
        part: &watch::Sender<Part>,
        role: Role,
        need: &mut Need,
        saved: &mut SavedPart,
    ) -> bool {
        let shared = self.worker.shared();
        let mut presences = shared.presences.subscribe();
        let mut sources = shared.sources.subscribe();
        let mut tasks = self.worker.watch();
        let mut remotes = self.remotes.watch();
        loop {
            let needed = need.role(&sources.borrow_and_update(), Instant::now());
            if needed != Some(role) {
                return needed.is_some();
            }
            presences.borrow_and_update();
            tasks.borrow_and_update();
            remotes.borrow_and_update();
            self.session.borrow_and_update();
            let keys = self.keys(saved);
            self.hand_over(&keys).await;
            saved.store(&keys, &sources.borrow().clone());
            let now = self.part(saved).await;
            part.send_if_modified(|before| {
                let is_new = *before != now;
                *before = now;
                is_new
            });
            let changed = tokio::select! {
                changed = presences.changed() => changed,
                changed = sources.changed() => changed,
                changed = tasks.changed() => changed,
                changed = remotes.changed() => changed,
                changed = self.session.changed() => changed,
                () = need.ended() => Ok(()),
            };
            if changed.is_err() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// The keys that the managers gave out last.
    fn keys(&self, saved: &SavedPart) -> Vec<EncryptionKey> {
        let session = self.session.borrow();
        let keys = [session.network_keys.as_slice(), saved.keys()];
        let known = keys.into_iter().find(|keys| !keys.is_empty());
        known.into_iter().flatten().cloned().collect()
    }

    /// Lets the kernel have the keys of encrypted networks.
    async fn hand_over(&self, keys: &[EncryptionKey]) {
        if let Err(error) = self.worker.executor().set_network_keys(keys).await {
            warn!(%error, "encrypted networks may not reach dockerd nodes: the managers' keys cannot be used");
        }
    }

    async fn part(&self, saved: &SavedPart) -> Part {
        let tasks = self.worker.tasks_with_addresses().await;
        let tasks = tasks.iter().map(|task| &**task);
        let shares_encrypted =
            own::has_encrypted(tasks.clone()) && self.worker.executor().has_ipsec().await;
        let shared = self.worker.shared();
        let presences = shared.presences.subscribe();
        // A copy: `keys` borrows the session too, and a second borrow waits for a writer that waits for the first.
        let node = self.session.borrow().node.clone();
        let own = Announcements::new(
            node.as_ref(),
            tasks,
            &presences.borrow().tasks,
            self.data_path_addr,
            shares_encrypted,
        );
        let managers = self.remotes.peers().into_iter();
        let managers = managers.filter_map(|peer| peer.addr.parse::<SocketAddr>().ok());
        let mut contacts: BTreeSet<IpAddr> = managers.map(|addr| addr.ip()).collect();
        if let TableSource::Managers { dockerds } = &*shared.sources.subscribe().borrow() {
            contacts.extend(dockerds);
        }
        let keys = self.keys(saved).into_iter();
        let keys = keys
            .filter(|key| key.subsystem == KEYS)
            .map(|key| GossipKey {
                time: key.lamport_time,
                key: key.key,
            });
        Part {
            keys: keys.collect(),
            contacts,
            networks: own.networks,
            endpoints: own.endpoints,
        }
    }
}

/// Applies the other members' announcements to the kernel and the names.
async fn follow(worker: &Worker, own_node: &str, mut heard: LatestNews) {
    let mut applied: BTreeMap<String, Table> = BTreeMap::new();
    let sources = worker.shared().sources.subscribe();
    while let Some(news) = heard.recv().await {
        // The managers' tables are applied under this lock. Nothing of the gossip may come after them.
        let _turn = worker.shared().names.lock().await;
        if *sources.borrow() != TableSource::Gossip {
            continue;
        }
        let table = Table::new(own_node, &news);
        let network = news.network;
        let change = if news.endpoints.is_empty() {
            applied.remove(&network);
            NetworkEndpoints {
                network_id: network,
                gone: true,
                ..NetworkEndpoints::default()
            }
        } else {
            let change = table.change_from(applied.get(&network), network.clone());
            applied.insert(network, table);
            change
        };
        let network = change.network_id.clone();
        let message = EndpointsMessage {
            networks: vec![change],
            ..EndpointsMessage::default()
        };
        if let Err(error) = worker.executor().apply_endpoints(&message).await {
            // The next change brings the whole table again.
            warn!(%error, "applying endpoint tables failed");
            applied.remove(&network);
        }
        let is_applied = applied.contains_key(&network);
        debug!(network.id = network, "endpoint table updated from gossip");
        worker.shared().heard.set(&network, is_applied);
    }
    std::future::pending().await
}

/// Adds what only the gossip has: the names of containers outside services, and the addresses that dockerd nodes send from.
async fn follow_names(worker: &Worker, mut heard: LatestNews) {
    while let Some(news) = heard.recv().await {
        let mut names = worker.shared().names.lock().await;
        let sources = worker.shared().dockerd_sources.lock().hear(&news);
        for change in [sources, names.hear(&news)].into_iter().flatten() {
            if let Err(error) = worker.executor().apply_endpoints(&change).await {
                warn!(%error, "applying what dockerd nodes announce failed");
            }
        }
    }
    std::future::pending().await
}
