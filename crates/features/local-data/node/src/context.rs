//! The state that the session and the moves of a node share.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use skep_agent::Executor;
use skep_engine::Engine;
use skep_objects::volume_moves::{Assignments, MoveAssignment, Phase, Progress};
use skep_rpc::NodeIdentity;
use skep_supervisor::StatusHandle;
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

use crate::content::Description;
use crate::watches::Watches;

/// The name under which a move holds a volume.
pub const USER: &str = "move";

pub struct Context {
    pub engine: Engine,
    pub executor: Arc<dyn Executor>,
    pub identity: NodeIdentity,
    pub addr: SocketAddr,
    pub runtime: Handle,
    pub status: StatusHandle,
    pub stop: CancellationToken,
    /// They outlast a session, so that an election does not interrupt a move.
    pub assignments: watch::Sender<Assignments>,
    /// Of the moves that this node is the source of, by id.
    pub progress: watch::Sender<BTreeMap<String, Progress>>,
    pub watches: Watches,
    /// Limits how many of them copy at full speed.
    pub copies: Semaphore,
    /// Held while a volume is replaced, so that it is not reported as removed in between.
    pub renaming: Mutex<()>,
    /// The volumes that the managers know of. They outlast a session, so that a removal during an outage is reported.
    pub reported: Mutex<BTreeMap<String, Description>>,
}

impl Context {
    /// None if the move has failed or ended.
    pub fn active(&self, id: &str) -> Option<MoveAssignment> {
        let found = self.assignments.borrow().moves.get(id).cloned();
        found.filter(|it| it.phase != Phase::Failed)
    }

    /// Returns when the move's phase meets the condition. An unknown move counts as failed.
    pub async fn reaches(&self, id: &str, condition: impl Fn(Phase) -> bool) {
        let phase = |all: &Assignments| all.moves.get(id).map_or(Phase::Failed, |it| it.phase);
        let _ = self
            .assignments
            .subscribe()
            .wait_for(|all| condition(phase(all)))
            .await;
    }

    pub fn set_progress(&self, id: &str, new: Progress) {
        self.progress
            .send_if_modified(|all| all.get_mut(id).map(|it| *it = new).is_some());
    }
}
