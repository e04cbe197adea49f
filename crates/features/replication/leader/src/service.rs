//! Plugs the feature into the manager.

use skep_async_trait::async_trait;
use skep_manager::metrics::MetricFamily;
use skep_manager::support::LeaderPart;
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_objects::problems::Problem;
use skep_objects::swarmkit::{Task, Volume};
use skep_rpc::skep_v1::copies_server::CopiesServer as CopiesGrpc;
use skep_rpc::skep_v1::promotions_server::PromotionsServer;
use skep_store::Store;
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;

use crate::server::CopiesServer;
use crate::{ReplicatedVolumes, metrics, run};

/// Decides on which nodes each replicated volume is stored, and which one is its primary.
#[derive(Debug)]
pub struct ReplicationLeader(LeaderPart<ReplicatedVolumes>);

impl Default for ReplicationLeader {
    fn default() -> Self {
        Self(LeaderPart::new("list of replicated volumes"))
    }
}

#[async_trait]
impl LeaderService for ReplicationLeader {
    fn name(&self) -> &'static str {
        "replica placement"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, sessions: &Sessions) {
        let server = CopiesServer::new(self.0.clone(), sessions.clone());
        routes.add_service(PromotionsServer::new(server.clone()));
        routes.add_service(CopiesGrpc::new(server));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(ReplicatedVolumes::new(store.clone())));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        run::run(self.0.get()?, status, term.stop.clone()).await;
        Ok(())
    }
}

impl WriteHooks for ReplicationLeader {}

impl ReadHooks for ReplicationLeader {
    fn describe_volume(&self, volume: &mut Volume) {
        if let Ok(volumes) = self.0.get() {
            volumes.describe(volume);
        }
    }

    fn task_warning(&self, task: &Task) -> Option<String> {
        task.volumes.first()?;
        self.0.get().ok()?.remarks(task)
    }
}

impl Diagnostics for ReplicationLeader {
    fn leader_problems(&self) -> Vec<Problem> {
        self.0
            .get()
            .map(|volumes| volumes.problems())
            .unwrap_or_default()
    }

    fn metrics(&self) -> Vec<MetricFamily> {
        let all = self.0.get().map(|volumes| volumes.metrics());
        metrics::families(&all.unwrap_or_default()).into()
    }
}
