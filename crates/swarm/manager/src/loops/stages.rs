//! The stages of the leader, which run one after the other over one transaction.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use skep_store::{Event, Object, Tx, TxError, View};

use super::{is_own, written_at};
use crate::allocator::Allocator;
use crate::clock::{Moment, MonotonicTime};
use crate::orchestrator::autoscale::Autoscaler;
use crate::orchestrator::data_moves::DataMover;
use crate::orchestrator::{ConstraintEnforcer, NodeWatch, Orchestrator, TaskReaper};
use crate::oversized::OversizedObjects;
use crate::pass::{Pass, Stage};
use crate::scheduler::Scheduler;
use crate::usage::UsageBook;
use crate::volumes::VolumePublisher;

/// How often the stages run over one transaction. Remaining work goes into the next one.
const MAX_ROUNDS: usize = 8;
/// How long a stage may use all its steps in every pass without a write.
const LIVELOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// The stages, in the order in which a change of a service passes through them.
pub struct Stages {
    pub(super) stages: Vec<Box<dyn Stage>>,
    pub(super) oversized: OversizedObjects,
    /// Versions of the last transactions that the loops made themselves. The stages know their
    /// changes already.
    pub(super) own: VecDeque<u64>,
    /// Stages that use all their steps without a write, and since when.
    spinning: BTreeMap<&'static str, MonotonicTime>,
}

impl std::fmt::Debug for Stages {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list()
            .entries(self.stages.iter().map(|stage| stage.name()))
            .finish()
    }
}

impl Stages {
    /// Creates the stages without any state.
    #[must_use]
    pub fn new(seed: u64, usage: UsageBook) -> Self {
        Self {
            stages: vec![
                Box::new(Autoscaler::new(usage)),
                Box::new(NodeWatch::default()),
                Box::new(DataMover::default()),
                Box::new(ConstraintEnforcer::default()),
                Box::new(Orchestrator::default()),
                Box::new(Allocator::default()),
                Box::new(Scheduler::new(seed)),
                Box::new(VolumePublisher::default()),
                Box::new(TaskReaper::default()),
            ],
            oversized: OversizedObjects::default(),
            own: VecDeque::new(),
            spinning: BTreeMap::new(),
        }
    }

    /// Reads the state from the store.
    pub fn load(&mut self, view: &View, now: Moment) {
        self.own.clear();
        self.spinning.clear();
        for stage in &mut self.stages {
            stage.load(view, now);
        }
    }

    /// Handles events and runs the stages over a transaction. Returns when to call this again.
    pub fn pass(
        &mut self,
        tx: &mut Tx,
        events: &[Event],
        now: Moment,
        capacity: usize,
    ) -> Result<Option<MonotonicTime>, TxError> {
        if events.iter().any(|event| self.oversized.observe(event)) {
            self.load(&View::clone(tx), now);
        }
        for event in events {
            if is_own(&self.own, event) {
                continue;
            }
            for stage in &mut self.stages {
                stage.observe(event, tx, now);
            }
        }
        let mut told = tx.changes().len();
        let mut wake = None;
        for round in 0..MAX_ROUNDS {
            let before = tx.changes().len();
            let mut pass = Pass::new(tx, now, capacity, &self.oversized);
            for at in 0..self.stages.len() {
                self.stages[at].plan(&mut pass)?;
                let changes = pass.tx.changes()[told..].to_vec();
                told += changes.len();
                let name = self.stages[at].name();
                if pass.end_stage() && changes.is_empty() {
                    self.spinning.entry(name).or_insert(now.monotonic);
                } else {
                    self.spinning.remove(name);
                }
                for event in &changes {
                    for stage in &mut self.stages {
                        stage.observe(event, pass.tx, now);
                    }
                }
            }
            wake = pass.next_wake();
            let unfinished = wake == Some(now.monotonic);
            if tx.changes().len() == before || (unfinished && round > 0) {
                break;
            }
        }
        self.oversized.find_in(tx);
        self.remember_own(tx);
        Ok(wake)
    }

    /// The name of a stage that works without progress. [`Self::load`] gives it a fresh state.
    #[must_use]
    pub fn livelocked(&self, now: MonotonicTime) -> Option<&'static str> {
        let mut stages = self.spinning.iter();
        let found = stages.find(|(_, since)| now >= **since + LIVELOCK_TIMEOUT);
        found.map(|(name, _)| *name)
    }

    /// Records the version of a transaction. One without changes is not committed, and its version
    /// is used again.
    fn remember_own(&mut self, tx: &Tx) {
        let lasting = |event: &&Event| match event.object() {
            Some(Object::Task(task)) => tx.task(&task.id).is_some(),
            Some(Object::Service(service)) => tx.service(&service.id).is_some(),
            Some(Object::Node(node)) => tx.node(&node.id).is_some(),
            Some(Object::Network(network)) => tx.network(&network.id).is_some(),
            Some(Object::Volume(volume)) => tx.volume(&volume.id).is_some(),
            _ => false,
        };
        let version = tx
            .changes()
            .iter()
            .rev()
            .filter(lasting)
            .find_map(written_at);
        self.own.extend(version);
        if self.own.len() > 64 {
            self.own.pop_front();
        }
    }
}
