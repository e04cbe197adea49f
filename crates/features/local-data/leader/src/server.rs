//! The gRPC services `LocalData`, for nodes, and `DataMoves`, for the clients of managers.

use futures::StreamExt as _;
use futures::stream::BoxStream;
use serde::Serialize;
use serde::de::DeserializeOwned;
use skep_async_trait::async_trait;
use skep_manager::support::{ControlError, LeaderPart};
use skep_manager::{Sessions, local_data};
use skep_objects::local_data::MoveRequest;
use skep_objects::volume_moves::Assignments;
use skep_rpc::caller_of;
use skep_rpc::skep_v1::{data_moves_server::DataMoves, local_data_server::LocalData};
use skep_store::{Store, TxError, UpdateError};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use crate::{assignments, claimed, reports};

/// What exists while this manager leads.
#[derive(Debug)]
pub struct Leading {
    pub store: Store,
    pub assignments: watch::Sender<Assignments>,
}

#[derive(Debug, Clone)]
pub struct Server {
    pub leading: LeaderPart<Leading>,
    pub sessions: Sessions,
}

#[async_trait]
impl LocalData for Server {
    type WatchStream = BoxStream<'static, Result<Vec<u8>, Status>>;

    async fn watch(&self, request: Request<String>) -> Result<Response<Self::WatchStream>, Status> {
        let node = caller_of(&request)?.node_id;
        let ended = self.sessions.check(&node, request.get_ref())?;
        let all = self.leading.get()?.assignments.subscribe();
        let changes =
            futures::stream::unfold((all, node, None), |(mut all, node, sent)| async move {
                loop {
                    let own = assignments::for_node(&all.borrow_and_update(), &node);
                    if sent.as_ref() != Some(&own) {
                        return Some((encode(&own), (all, node, Some(own))));
                    }
                    all.changed().await.ok()?;
                }
            });
        Ok(Response::new(
            changes.take_until(ended.cancelled_owned()).boxed(),
        ))
    }

    async fn report(&self, request: Request<Vec<u8>>) -> Result<Response<()>, Status> {
        let (leading, node) = (self.leading.get()?, caller_of(&request)?.node_id);
        reports::store(&leading.store, &node, decode(request.get_ref())?).await?;
        Ok(Response::new(()))
    }

    async fn claimed(&self, request: Request<()>) -> Result<Response<Vec<u8>>, Status> {
        let view = self.leading.get()?.store.view();
        let volumes =
            claimed::volumes_on(&view, &caller_of(&request)?.node_id).map_err(TxError::from);
        encode(&volumes.map_err(ControlError::from)?).map(Response::new)
    }
}

#[async_trait]
impl DataMoves for Server {
    async fn begin(&self, request: Request<Vec<u8>>) -> Result<Response<()>, Status> {
        let (service, request): (String, MoveRequest) = decode(request.get_ref())?;
        let leading = self.leading.get()?;
        let begun = leading
            .store
            .update(|tx| local_data::begin(tx, &service, &request))
            .await;
        begun.map_err(UpdateError::into::<ControlError>)?;
        Ok(Response::new(()))
    }

    async fn locate(&self, request: Request<String>) -> Result<Response<Vec<u8>>, Status> {
        let (view, id) = (self.leading.get()?.store.view(), request.get_ref());
        let service = view
            .service(id)
            .ok_or_else(|| ControlError::not_found("service", id))?;
        let located = local_data::locate(&view, service).map_err(TxError::from);
        encode(&located.map_err(ControlError::from)?).map(Response::new)
    }
}

fn encode(message: &impl Serialize) -> Result<Vec<u8>, Status> {
    serde_json::to_vec(message).map_err(|error| Status::internal(error.to_string()))
}

fn decode<T: DeserializeOwned>(text: &[u8]) -> Result<T, Status> {
    serde_json::from_slice(text).map_err(|error| Status::invalid_argument(error.to_string()))
}
