//! Lets the nodes test the connections between each other, for `swarm doctor`.
//!
//! Every skep agent keeps a stream open here. An examination asks all nodes at once to send packets
//! to a few others, and collects their reports. A report counts only for the connections that its
//! node was asked to test. The leader exchanges one request and one report with each node, whatever
//! the size of the swarm.

mod plan;
mod server;

pub use server::ProbesServer;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use skep_objects::skep_v1::{ExamineResponse, ExaminedNode, ProbeReport, ProbeRequest};
use skep_objects::swarmkit::WeightedPeer;
use skep_store::Store;
use time::OffsetDateTime;
use tokio::sync::{Notify, mpsc, watch};
use tonic::Status;

use plan::Plan;

/// How long nodes wait for packets of other nodes.
const PACKET_TIMEOUT: Duration = Duration::from_millis(2500);
/// How long a report may take after that. A node may still be trying to connect to a manager that
/// drops packets.
const REPORT_TIMEOUT: Duration = Duration::from_millis(2500);
/// The longest text of a node that is forwarded.
const MAX_TEXT_CHARS: usize = 300;

type ProbeStream = mpsc::UnboundedSender<Result<ProbeRequest, Status>>;

/// The nodes with an open stream, and the current examination.
#[derive(Debug)]
pub struct Probes {
    store: Store,
    managers: watch::Receiver<Vec<WeightedPeer>>,
    state: Mutex<State>,
    reported: Notify,
    /// Held during an examination, so that there is only one at a time.
    examining: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The nodes' streams. The number distinguishes a stream from the node's previous one.
    attendants: BTreeMap<String, (u64, ProbeStream)>,
    last: u64,
    open: Option<Examination>,
}

#[derive(Debug)]
struct Examination {
    id: Vec<u8>,
    waiting: BTreeSet<String>,
    reports: BTreeMap<String, ProbeReport>,
}

impl Probes {
    /// `managers` is the list that nodes receive.
    pub fn new(store: Store, managers: watch::Receiver<Vec<WeightedPeer>>) -> Arc<Self> {
        Arc::new(Self {
            store,
            managers,
            state: Mutex::default(),
            reported: Notify::new(),
            examining: tokio::sync::Mutex::default(),
        })
    }

    /// Ends every stream.
    pub fn stop(&self) {
        let mut state = self.state();
        state.attendants.clear();
        state.open = None;
        drop(state);
        self.reported.notify_one();
    }

    fn attend(&self, node: &str) -> (u64, mpsc::UnboundedReceiver<Result<ProbeRequest, Status>>) {
        let (sender, requests) = mpsc::unbounded_channel();
        let mut state = self.state();
        state.last += 1;
        let number = state.last;
        state.attendants.insert(node.to_owned(), (number, sender));
        (number, requests)
    }

    fn leave(&self, node: &str, number: u64) {
        let mut state = self.state();
        let is_current = state
            .attendants
            .get(node)
            .is_some_and(|(current, _)| *current == number);
        if is_current {
            state.attendants.remove(node);
            if let Some(open) = &mut state.open {
                open.waiting.remove(node);
            }
            drop(state);
            self.reported.notify_one();
        }
    }

    fn report(&self, node: &str, report: ProbeReport) {
        let mut state = self.state();
        let Some(open) = &mut state.open else { return };
        if open.id == report.id && open.waiting.remove(node) {
            open.reports.insert(node.to_owned(), report);
            drop(state);
            self.reported.notify_one();
        }
    }

    /// Asks all nodes to test their connections. Returns when all have reported or run out of time.
    pub async fn examine(&self) -> ExamineResponse {
        let _one = self.examining.lock().await;
        let plan = {
            let attending = self.state().attendants.keys().cloned().collect();
            Plan::make(&self.store.view(), &self.managers.borrow(), &attending)
        };
        let asked_nanos = i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos());
        self.ask(&plan);
        let all = async {
            while self.is_waiting() {
                self.reported.notified().await;
            }
        };
        let _ = tokio::time::timeout(PACKET_TIMEOUT + REPORT_TIMEOUT, all).await;
        let open = self.state().open.take();
        let mut reports = open.map(|open| open.reports).unwrap_or_default();
        let nodes = plan.nodes.iter().map(|node| {
            let mut report = reports.remove(&node.id);
            if let Some(report) = &mut report {
                plan.restrict(&node.id, report);
            }
            ExaminedNode {
                node_id: node.id.clone(),
                attends: node.attends,
                targets: node.targets.clone(),
                asked_nanos: asked_nanos.unwrap_or_default(),
                report,
            }
        });
        ExamineResponse {
            nodes: nodes.collect(),
            ports: plan.ports.clone(),
            packet_bytes: plan.packet_bytes,
        }
    }

    fn ask(&self, plan: &Plan) {
        let id = rand::random::<[u8; 16]>().to_vec();
        let mut state = self.state();
        let mut waiting = BTreeSet::new();
        for node in &plan.nodes {
            let Some((_, attendant)) = state.attendants.get(&node.id) else {
                continue;
            };
            if node.attends
                && attendant
                    .send(Ok(plan.request(node, &id, PACKET_TIMEOUT)))
                    .is_ok()
            {
                waiting.insert(node.id.clone());
            }
        }
        state.open = Some(Examination {
            id,
            waiting,
            reports: BTreeMap::new(),
        });
    }

    fn is_waiting(&self) -> bool {
        let state = self.state();
        let open = state.open.as_ref();
        open.is_some_and(|open| !open.waiting.is_empty())
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

#[cfg(test)]
mod tests;
