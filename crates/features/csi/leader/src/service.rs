//! Plugs the feature into the manager.

use skep_async_trait::async_trait;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Term, WriteHooks};
use skep_supervisor::{ServiceError, StatusHandle};

use crate::controller::NodeControllers;

/// Has CSI drivers create, attach and delete cluster volumes.
#[derive(Debug)]
pub struct CsiLeader;

#[async_trait]
impl LeaderService for CsiLeader {
    fn name(&self) -> &'static str {
        "CSI controller"
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let controllers = std::sync::Arc::new(NodeControllers::new(term.engines.clone()));
        crate::run(
            term.store.clone(),
            controllers,
            status.clone(),
            term.stop.clone(),
        )
        .await;
        Ok(())
    }
}

impl WriteHooks for CsiLeader {}

impl ReadHooks for CsiLeader {}

impl Diagnostics for CsiLeader {}
