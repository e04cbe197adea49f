//! SwarmKit's ResourceAllocator service, and skep's Networks service, which finds attachable
//! networks.

use skep_objects::swarmkit::{
    AttachNetworkRequest, AttachNetworkResponse, DetachNetworkRequest, DetachNetworkResponse,
    GetNetworkRequest, GetNetworkResponse,
};
use skep_rpc::{
    caller_of, skep_v1::networks_server::Networks,
    swarmkit::resource_allocator_server::ResourceAllocator,
};
use skep_store::{Tx, UpdateError};
use tonic::{Request, Response, Status};

use super::{AttachError, attach, detach, find_attachable};
use crate::{
    dispatcher::Dispatcher,
    leader_part::{LateStore, LeaderPart},
};

#[derive(Debug, Clone)]
pub struct ResourceServer {
    store: LateStore,
    dispatcher: LeaderPart<Dispatcher>,
}

impl ResourceServer {
    /// Creates the services. Only nodes that have a session with the dispatcher may use them.
    pub fn new(store: impl Into<LateStore>, dispatcher: LeaderPart<Dispatcher>) -> Self {
        Self {
            store: store.into(),
            dispatcher,
        }
    }

    async fn write<T>(
        &self,
        change: impl FnOnce(&mut Tx) -> Result<T, AttachError>,
    ) -> Result<T, Status> {
        self.store
            .get()?
            .update(change)
            .await
            .map_err(|error| match error {
                UpdateError::Refused(error) => error.into(),
                UpdateError::Commit(error) => Status::unavailable(error.to_string()),
            })
    }
}

#[skep_async_trait::async_trait]
impl ResourceAllocator for ResourceServer {
    async fn attach_network(
        &self,
        request: Request<AttachNetworkRequest>,
    ) -> Result<Response<AttachNetworkResponse>, Status> {
        let node = caller_of(&request)?.node_id;
        // Without a session the node would never receive the addresses.
        self.dispatcher
            .get()?
            .current_session(&node)
            .map_err(|error| Status::unavailable(error.message().to_owned()))?;
        let request = request.into_inner();
        let attachment_id = self.write(|tx| attach(tx, &node, request)).await?;
        Ok(Response::new(AttachNetworkResponse { attachment_id }))
    }

    async fn detach_network(
        &self,
        request: Request<DetachNetworkRequest>,
    ) -> Result<Response<DetachNetworkResponse>, Status> {
        let node = caller_of(&request)?.node_id;
        let attachment = request.into_inner().attachment_id;
        self.write(|tx| detach(tx, &node, &attachment)).await?;
        Ok(Response::new(DetachNetworkResponse {}))
    }
}

#[skep_async_trait::async_trait]
impl Networks for ResourceServer {
    async fn find(
        &self,
        request: Request<GetNetworkRequest>,
    ) -> Result<Response<GetNetworkResponse>, Status> {
        let view = self.store.get()?.view();
        let network = Some(find_attachable(&view, &request.into_inner().network_id)?);
        Ok(Response::new(GetNetworkResponse { network }))
    }
}
