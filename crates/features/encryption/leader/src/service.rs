//! Plugs the feature into the manager.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_manager::support::{ControlError, Encryption, LeaderPart};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Sessions, Term, WriteHooks};
use skep_objects::problems::Problem;
use skep_rpc::skep_v1::tunnels_server::TunnelsServer;
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;

use crate::leading::Leading;
use crate::members::members;
use crate::server::Server;
use crate::status::unreachable_as_manager;

#[derive(Debug)]
pub(crate) struct EncryptionLeader(LeaderPart<Leading>);

impl Default for EncryptionLeader {
    fn default() -> Self {
        Self(LeaderPart::new("list of the tunnel's peers"))
    }
}

#[async_trait]
impl LeaderService for EncryptionLeader {
    fn name(&self) -> &'static str {
        "tunnel peers"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, sessions: &Sessions) {
        routes.add_service(TunnelsServer::new(Server {
            leading: self.0.clone(),
            sessions: sessions.clone(),
        }));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(Arc::new(Leading::new(store.clone()))));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, status: &StatusHandle) -> Result<(), ServiceError> {
        let leading = self.0.get()?;
        term.stop
            .run_until_cancelled(leading.run(status))
            .await
            .unwrap_or(Ok(()))
    }
}

impl WriteHooks for EncryptionLeader {
    fn check_promotion(&self, view: &View, node: &str) -> Result<(), ControlError> {
        let Ok(leading) = self.0.get() else {
            return Ok(());
        };
        let members = members(view, &leading.reports.borrow());
        match unreachable_as_manager(node, &members) {
            Some(Problem { text, why, .. }) => Err(ControlError::Precondition(format!(
                "{text}: {why}. Only a worker can be behind NAT"
            ))),
            None => Ok(()),
        }
    }
}

impl ReadHooks for EncryptionLeader {}

impl Diagnostics for EncryptionLeader {
    fn leader_problems(&self) -> Vec<Problem> {
        let Ok(leading) = self.0.get() else {
            return Vec::new();
        };
        leading
            .snapshot()
            .map(|snapshot| snapshot.problems())
            .unwrap_or_default()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        Encryption::unreadable(view)
    }
}
