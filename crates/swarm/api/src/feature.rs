//! How a feature plugs into the daemon and its API.

use std::fmt::Debug;
use std::path::PathBuf;
use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_engine::Engine;
use skep_manager::LeaderService;
use skep_node::{Finding, SwarmNode};
use skep_objects::swarmkit::{ClusterSpec, SecretSpec};
use skep_supervisor::Supervisor;

use crate::daemon::{Call, Daemon, Program};
use crate::error::Result;
use crate::route::Route;
use crate::service_change::ServiceChange;

/// A feature with routes. The `admit` methods run on the manager that the client has asked, and may refuse its request.
#[async_trait]
pub trait Feature: Debug + Sync {
    /// Of two that match a request, the first counts.
    fn routes(&self) -> &'static [Route];

    /// Adds its leader services and its state, when the daemon starts.
    fn register(&self, _setup: &mut Setup) {}

    /// Checks and completes a spec for a creation, an update or a dry run.
    async fn admit_service(&self, _call: &Call, _change: &mut ServiceChange) -> Result<()> {
        Ok(())
    }

    fn admit_swarm(
        &self,
        _daemon: &Daemon,
        _spec: &ClusterSpec,
        _current: Option<&ClusterSpec>,
    ) -> Result<()> {
        Ok(())
    }

    fn admit_secret(&self, _spec: &SecretSpec) -> Result<()> {
        Ok(())
    }

    /// What `swarm doctor` must find without the leader.
    async fn findings(&self, _daemon: &Daemon) -> Vec<Finding> {
        Vec::new()
    }
}

/// Collects what the features register.
#[derive(Debug)]
pub struct Setup {
    pub data_root: PathBuf,
    pub supervisor: Supervisor,
    pub program: Arc<dyn Program>,
    pub leader: Vec<Arc<dyn LeaderService>>,
    state: http::Extensions,
}

impl Setup {
    pub fn new(data_root: PathBuf, supervisor: Supervisor, program: Arc<dyn Program>) -> Self {
        Self {
            data_root,
            supervisor,
            program,
            leader: Vec::new(),
            state: http::Extensions::new(),
        }
    }

    pub fn add_leader(&mut self, service: impl LeaderService) {
        self.leader.push(Arc::new(service));
    }

    /// Routes get it from [`Daemon::state`].
    pub fn add_state<T: Send + Sync + 'static>(&mut self, state: T) {
        self.state.insert(Arc::new(state));
    }

    /// The state that a feature has added.
    pub fn state<T: Send + Sync + 'static>(&self) -> Option<Arc<T>> {
        self.state.get().cloned()
    }

    pub fn finish(self, engine: Engine, swarm: SwarmNode) -> Daemon {
        Daemon {
            engine,
            swarm,
            program: self.program,
            stopping: Default::default(),
            state: self.state,
        }
    }
}
