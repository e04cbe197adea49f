//! The gRPC service Front: streams routes, certificates and challenges to each node, and tracks acknowledgements.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::{Stream, StreamExt as _};
use parking_lot::Mutex;
use skep_grpc::Streaming;
use skep_manager::volumes::replicated::host;
use skep_manager::{Sessions, support::LeaderPart};
use skep_objects::skep_v1::{FrontAck, FrontCertificates, FrontSites, FrontState};
use skep_objects::swarmkit::{Node, node_status::State};
use skep_rpc::{caller_of, skep_v1::front_server};
use skep_store::Store;
use tokio::sync::watch;
use tokio_stream::wrappers::WatchStream;
use tonic::{Request, Response, Status};

use super::expiry::ExpiryWarnings;
use super::routing::RouteState;
use super::web::HttpProxy;
use super::{closed_ports, containers};

/// An unreachable node delays an order by at most this long.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits what one node can have sent to all others.
const MAX_BUSY_TASKS: usize = 1_000;

/// What the reverse proxies are to serve.
#[derive(Debug)]
pub struct FrontStates {
    pub(crate) store: Store,
    /// For requests to CAs and DNS providers.
    pub(crate) http_proxy: Option<HttpProxy>,
    /// Held while an ACME account may be opened.
    pub(crate) accounts: tokio::sync::Mutex<()>,
    published: watch::Sender<Published>,
    names: watch::Sender<Option<Arc<RouteState>>>,
    /// The version that each node serves.
    nodes: Mutex<BTreeMap<String, u64>>,
    /// By the node whose proxy has the requests.
    busy_tasks: Mutex<BTreeMap<String, Vec<IpAddr>>>,
    acknowledged: watch::Sender<()>,
    expiring: ExpiryWarnings,
}

/// Its parts are compared by pointer: a node gets those that it does not have.
#[derive(Debug, Clone, Default)]
struct Published {
    version: u64,
    sites: Arc<FrontSites>,
    /// Instead of `sites`, for the nodes whose containers have routes.
    node_sites: Arc<BTreeMap<String, Arc<FrontSites>>>,
    certificates: Arc<FrontCertificates>,
    challenges: Arc<Challenges>,
    busy_tasks: BTreeSet<IpAddr>,
}

/// The responses to pending ACME challenges.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Challenges {
    /// By token, for HTTP-01.
    pub texts: BTreeMap<String, String>,
    /// For TLS-ALPN-01.
    pub certificates: FrontCertificates,
}

impl Published {
    /// The update for a node that has the state `before`.
    fn since(&self, before: Option<&Self>) -> FrontState {
        let has = |is_same: fn(&Self, &Self) -> bool| before.is_some_and(|it| is_same(self, it));
        let has_sites = has(|one, other| Arc::ptr_eq(&one.sites, &other.sites));
        let has_certificates = has(|one, other| {
            Arc::ptr_eq(&one.certificates, &other.certificates)
                && one.challenges.certificates == other.challenges.certificates
        });
        let certificates = || {
            let mut certificates = FrontCertificates::clone(&self.certificates);
            let challenges = self.challenges.certificates.all.iter().cloned();
            certificates.all.extend(challenges);
            certificates
        };
        FrontState {
            version: self.version,
            busy_tasks: self.busy_tasks.iter().map(ToString::to_string).collect(),
            certificates: (!has_certificates).then(certificates),
            sites: (!has_sites).then(|| FrontSites::clone(&self.sites)),
            challenges: self.challenges.texts.clone().into_iter().collect(),
        }
    }
}

impl FrontStates {
    /// Starts without any state to send.
    pub fn new(store: Store, http_proxy: Option<HttpProxy>) -> Arc<Self> {
        // Above all versions of the leader before: nodes may still acknowledge those.
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let version = since.map_or(0, |since| u64::try_from(since.as_millis()).unwrap_or(0));
        Arc::new(Self {
            store,
            http_proxy,
            published: watch::Sender::new(Published {
                version,
                ..Published::default()
            }),
            names: watch::Sender::default(),
            nodes: Mutex::default(),
            busy_tasks: Mutex::default(),
            accounts: tokio::sync::Mutex::default(),
            acknowledged: watch::Sender::default(),
            expiring: ExpiryWarnings::default(),
        })
    }

    /// What services' labels ask for, once it was read.
    pub(super) fn names(&self) -> watch::Receiver<Option<Arc<RouteState>>> {
        self.names.subscribe()
    }

    /// What is wrong with the routes or the certificates of a service.
    pub fn problem(&self, service: &str) -> Option<String> {
        let of_routes = self.names.borrow().as_ref()?.problems.get(service).cloned();
        of_routes.or_else(|| self.expiring.of(&self.store, service))
    }

    pub(super) fn set_names(&self, names: RouteState) {
        self.change(|published| {
            let differs =
                *published.sites != names.sites || *published.node_sites != names.node_sites;
            published.node_sites = Arc::new(names.node_sites.clone());
            if *published.sites != names.sites {
                published.sites = Arc::new(names.sites.clone());
            }
            differs
        });
        self.names.send_replace(Some(Arc::new(names)));
    }

    pub(super) fn set_certificates(&self, certificates: FrontCertificates) {
        self.change(|published| {
            let differs = *published.certificates != certificates;
            if differs {
                published.certificates = Arc::new(certificates);
            }
            differs
        });
    }

    /// Has every node serve an order's `new` challenge responses instead of its `old` ones.
    pub(super) fn replace_challenges(&self, old: &Challenges, new: &Challenges) {
        self.change(|published| {
            let mut challenges = Challenges::clone(&published.challenges);
            challenges
                .texts
                .retain(|token, _| !old.texts.contains_key(token));
            challenges.texts.extend(new.texts.clone());
            challenges
                .certificates
                .all
                .retain(|it| !old.certificates.all.contains(it));
            challenges
                .certificates
                .all
                .extend(new.certificates.all.clone());
            let differs = *published.challenges != challenges;
            if differs {
                published.challenges = Arc::new(challenges);
            }
            differs
        });
    }

    /// Returns when every node serves the latest state.
    pub(super) async fn wait_for_acks(&self) {
        let version = self.published.borrow().version;
        let mut acknowledged = self.acknowledged.subscribe();
        let all = async {
            // After an election, some nodes do not watch yet.
            let view = self.store.view();
            let is_behind = |node: &Node| match self.nodes.lock().get(&node.id) {
                Some(known) => *known < version,
                None => {
                    !node.runs_dockerd()
                        && node
                            .status
                            .as_ref()
                            .is_some_and(|it| matches!(it.state(), State::Ready | State::Unknown))
                }
            };
            while view.nodes().any(|it| is_behind(it)) {
                if acknowledged.changed().await.is_err() {
                    return;
                }
            }
        };
        let _ = tokio::time::timeout(ACK_TIMEOUT, all).await;
    }

    /// The host names of the nodes that may serve an earlier state. Those that are down are among them.
    pub(super) fn unreached(&self) -> Vec<String> {
        let version = self.published.borrow().version;
        let (view, known) = (self.store.view(), self.nodes.lock());
        let is_current = |node: &Node| known.get(&node.id).is_some_and(|known| *known >= version);
        let behind = view
            .nodes()
            .filter(|node| !node.runs_dockerd() && !is_current(node));
        behind.map(|node| host(node).to_owned()).collect()
    }

    fn change(&self, change: impl FnOnce(&mut Published) -> bool) {
        self.published.send_if_modified(|published| {
            let differs = change(published);
            published.version += u64::from(differs);
            differs
        });
    }

    /// Passes on to which stopping tasks a node has open requests, so that their own nodes wait.
    fn note_busy(&self, node: &str, tasks: &[String]) {
        let mut busy = self.busy_tasks.lock();
        if busy.remove(node).is_none() && tasks.is_empty() {
            return;
        }
        if !tasks.is_empty() {
            let valid = tasks.iter().filter_map(|it| it.parse::<IpAddr>().ok());
            busy.insert(node.to_owned(), valid.take(MAX_BUSY_TASKS).collect());
        }
        let all: BTreeSet<IpAddr> = busy.values().flatten().copied().collect();
        self.change(|published| {
            let differs = published.busy_tasks != all;
            published.busy_tasks = all;
            differs
        });
    }

    fn note(&self, node: &str, version: Option<u64>) {
        let mut nodes = self.nodes.lock();
        match version {
            Some(version) => drop(nodes.insert(node.to_owned(), version)),
            None => drop(nodes.remove(node)),
        }
        drop(nodes);
        self.acknowledged.send_replace(());
    }
}

/// The service. It uses the leader's state while this manager leads.
#[derive(Debug, Clone)]
pub struct FrontServer {
    states: LeaderPart<FrontStates>,
    sessions: Sessions,
}

impl FrontServer {
    /// Creates the service. Only nodes that have a session with the dispatcher may watch: there are keys in it.
    pub fn new(states: LeaderPart<FrontStates>, sessions: Sessions) -> Self {
        Self { states, sessions }
    }
}

#[skep_async_trait::async_trait]
impl front_server::Front for FrontServer {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<FrontState, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Streaming<FrontAck>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let states = self.states.get()?;
        let node = caller_of(&request)?.node_id;
        let mut acks = request.into_inner();
        let first = acks.message().await?;
        let first = first.ok_or_else(|| Status::invalid_argument("session id missing"))?;
        let ended = self.sessions.check(&node, &first.session_id)?.child_token();
        let failed = ended.clone();
        // Until the labels are read the routes are unknown, so reverse proxies keep their current state.
        let mut names = states.names();
        let read = names.wait_for(Option::is_some).await.map(drop);
        read.map_err(|_| Status::aborted("this manager is no longer the leader"))?;
        let news = WatchStream::new(states.published.subscribe());
        let id = node.clone();
        let news = news.scan(None::<Published>, move |before, mut published| {
            if let Some(own) = published.node_sites.get(&id) {
                published.sites = Arc::clone(own);
            }
            let state = published.since(before.as_ref());
            *before = Some(published);
            std::future::ready(Some(Ok(state)))
        });
        // An order waits until the node has acknowledged the state that it is about to receive.
        states.note(&node, Some(0));
        let watcher = Watcher { states, node };
        let reader = async move {
            while let Ok(Some(ack)) = acks.message().await {
                watcher.states.note(&watcher.node, Some(ack.version));
                watcher.states.note_busy(&watcher.node, &ack.busy_tasks);
                closed_ports::note(&watcher.states.store, &watcher.node, &ack.closed_ports).await;
                if !containers::note(&watcher.states.store, &watcher.node, &ack.containers).await {
                    // The node sends its report again on its next stream.
                    tokio::time::sleep(crate::stored::RETRY_DELAY).await;
                    failed.cancel();
                }
            }
        };
        skep_async::spawn(ended.clone().run_until_cancelled_owned(reader));
        let news = news.take_until(ended.cancelled_owned());
        Ok(Response::new(Box::pin(news)))
    }
}

/// A watching node. It is not waited for once its session has ended.
struct Watcher {
    states: Arc<FrontStates>,
    node: String,
}

impl Drop for Watcher {
    fn drop(&mut self) {
        self.states.note(&self.node, None);
        self.states.note_busy(&self.node, &[]);
    }
}

#[cfg(test)]
mod tests {
    use skep_objects::skep_v1::FrontCertificate;

    use super::*;

    #[tokio::test]
    async fn a_task_is_busy_until_the_last_node_has_finished() {
        let states = FrontStates::new(Store::in_memory(), None);
        let task = ["10.0.0.5".to_owned()];
        for (node, reported, sent) in [("a", 1, 1), ("b", 1, 1), ("a", 0, 1), ("b", 0, 0)] {
            states.note_busy(node, &task[..reported]);
            assert_eq!(states.published.borrow().since(None).busy_tasks.len(), sent);
        }
    }

    #[tokio::test]
    async fn a_node_hears_only_what_it_does_not_know() {
        let states = FrontStates::new(Store::in_memory(), None);
        let certificates = |name: &str| FrontCertificates {
            all: vec![FrontCertificate {
                names: vec![name.to_owned()],
                ..FrontCertificate::default()
            }],
        };
        states.set_certificates(certificates("a"));
        let first = states.published.borrow().clone();
        let heard = first.since(None);
        assert!(heard.sites.is_some() && heard.certificates.is_some());
        states.replace_challenges(
            &Challenges::default(),
            &Challenges {
                texts: BTreeMap::from([("token".to_owned(), "text".to_owned())]),
                ..Challenges::default()
            },
        );
        let second = states.published.borrow().clone();
        let heard = second.since(Some(&first));
        assert!(heard.sites.is_none() && heard.certificates.is_none());
        assert_eq!(heard.version, first.version + 1);
        assert_eq!(heard.challenges.len(), 1);
        states.replace_challenges(
            &Challenges::default(),
            &Challenges {
                certificates: certificates("b"),
                ..Challenges::default()
            },
        );
        let third = states.published.borrow().clone();
        let heard = third.since(Some(&second));
        assert_eq!(heard.certificates.map(|it| it.all.len()), Some(2));
        // Nothing has changed: no node is notified.
        states.set_certificates(certificates("a"));
        assert_eq!(states.published.borrow().version, third.version);
    }
}
