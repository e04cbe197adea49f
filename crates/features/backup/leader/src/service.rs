//! Plugs volume backups into the manager.

use std::sync::Arc;

use skep_async_trait::async_trait;
use skep_manager::local_data::Replacement;
use skep_manager::support::{ControlError, KeptBackups, LeaderPart};
use skep_manager::{Diagnostics, LeaderService, ReadHooks, Reference, Sessions, Term, WriteHooks};
use skep_objects::problems::Problem;
use skep_objects::swarmkit::{Service, Volume};
use skep_rpc::skep_v1::backup_secrets_server::{BackupSecrets, BackupSecretsServer};
use skep_rpc::skep_v1::backup_states_server::{BackupStates, BackupStatesServer};
use skep_store::records::{Record as _, UnreadableRecord};
use skep_store::{Store, Tx, TxError, View};
use skep_supervisor::{ServiceError, StatusHandle};
use tonic::service::RoutesBuilder;
use tonic::{Request, Response, Status};

use crate::{last_mounts, lost_nodes, secrets, states};

/// Answers the nodes that back volumes up.
#[derive(Debug, Clone)]
pub struct VolumeBackups(LeaderPart<Store>);

impl Default for VolumeBackups {
    fn default() -> Self {
        Self(LeaderPart::new("store of backup policies"))
    }
}

#[async_trait]
impl LeaderService for VolumeBackups {
    fn name(&self) -> &'static str {
        "backup policies"
    }

    fn add_routes(&self, routes: &mut RoutesBuilder, _: &Sessions) {
        routes.add_service(BackupSecretsServer::new(self.clone()));
        routes
            .add_service(BackupStatesServer::new(self.clone()).max_decoding_message_size(16 << 10));
    }

    fn begin_term(&self, store: &Store) {
        self.0.set(Some(Arc::new(store.clone())));
    }

    fn end_term(&self) {
        self.0.set(None);
    }

    async fn run(&self, term: &Term, _: &StatusHandle) -> Result<(), ServiceError> {
        let names = states::orphans(&term.store.view());
        for name in names {
            let removed = term
                .store
                .update(|tx| states::LastRun::remove_named(tx, &name));
            removed.await?;
        }
        Ok(())
    }
}

impl WriteHooks for VolumeBackups {
    fn on_service_change(
        &self,
        tx: &mut Tx,
        id: &str,
        old: Option<&Service>,
    ) -> Result<(), ControlError> {
        Ok(last_mounts::note_change(tx, id, old)?)
    }

    fn on_service_removal(&self, tx: &mut Tx, service: &Service) -> Result<(), TxError> {
        last_mounts::note_removal(tx, service)?;
        states::remove_of(tx, &service.id)
    }

    fn references(&self, view: &View) -> Vec<Reference> {
        secrets::references(view)
    }
}

impl ReadHooks for VolumeBackups {
    fn describe_volume(&self, volume: &mut Volume) {
        if let Ok(store) = self.0.get() {
            states::describe(&store.view(), volume);
        }
    }
}

impl Diagnostics for VolumeBackups {
    fn problems(&self, view: &View) -> Vec<Problem> {
        [secrets::problems(view), lost_nodes::problems(view)].concat()
    }

    fn unreadable_records(&self, view: &View) -> Vec<UnreadableRecord> {
        let unreadable = [
            states::LastRun::unreadable(view),
            last_mounts::LastMount::unreadable(view),
            KeptBackups::unreadable(view),
            Replacement::unreadable(view),
        ];
        unreadable.into_iter().flatten().collect()
    }
}

#[async_trait]
impl BackupSecrets for VolumeBackups {
    async fn get(&self, request: Request<String>) -> Result<Response<Vec<u8>>, Status> {
        let (view, name) = (self.0.get()?.view(), request.get_ref());
        let is_granted = secrets::is_granted(&view, &skep_rpc::caller_of(&request)?.node_id, name)
            .map_err(|error| Status::failed_precondition(error.to_string()))?;
        if !is_granted {
            return Err(Status::permission_denied(
                "this node gets it only for a replicated volume, or one that a task here mounts with that label",
            ));
        }
        secrets::content(&view, name).map(Response::new)
    }
}

#[async_trait]
impl BackupStates for VolumeBackups {
    async fn exchange(&self, request: Request<Vec<u8>>) -> Result<Response<Vec<u8>>, Status> {
        let invalid = |error: serde_json::Error| Status::invalid_argument(error.to_string());
        let (store, caller) = (self.0.get()?, skep_rpc::caller_of(&request)?);
        let report = serde_json::from_slice(request.get_ref()).map_err(invalid)?;
        let state = store.update(|tx| states::exchange(tx, &caller.node_id, report));
        let state = state.await.map_err(|error| error.into::<ControlError>())?;
        Ok(Response::new(serde_json::to_vec(&state).map_err(invalid)?))
    }
}
