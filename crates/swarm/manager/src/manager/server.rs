//! The server of a manager: all services on one port.

use std::{sync::Arc, time::Duration};

use skep_rpc::{
    AuthorizeLayer, ForwardLayer, Listener, MAX_MESSAGE_BYTES, NodeIdentity,
    skep_v1::{
        endpoints_server::EndpointsServer as EndpointsGrpc,
        engines_server::EnginesServer as EnginesGrpc,
        liveness_server::LivenessServer as LivenessGrpc,
        networks_server::NetworksServer as NetworksGrpc, probes_server::ProbesServer as ProbesGrpc,
    },
    swarmkit::{
        ca_server::CaServer as CaGrpc, control_server::ControlServer as ControlGrpc,
        dispatcher_server::DispatcherServer as DispatcherGrpc,
        log_broker_server::LogBrokerServer as LogBrokerGrpc, logs_server::LogsServer as LogsGrpc,
        node_ca_server::NodeCaServer as NodeCaGrpc,
        resource_allocator_server::ResourceAllocatorServer as ResourceGrpc,
    },
};
use tokio_util::sync::CancellationToken;
use tonic::service::RoutesBuilder;
use tracing::{error, info};

use super::trust::StoreTrust;
use crate::{
    ca::server::CaServer,
    control::ControlServer,
    dispatcher::server::DispatcherServer,
    endpoints::EndpointsServer,
    engines::EnginesServer,
    leader::LeaderParts,
    leader_part::LateStore,
    logbroker::{LogBrokerServer, LogsServer},
    probes::ProbesServer,
    raft::Quorum,
    resource::ResourceServer,
    service::Sessions,
};

/// How long open streams may take to end by themselves.
const OPEN_STREAMS_TIMEOUT: Duration = Duration::from_millis(500);
/// How many calls on one connection may be cancelled before they were read. Beyond that it is closed. A follower forwards
/// the calls of many nodes, and cancels them all when the leader changes.
const MAX_CANCELLED_CALLS: usize = 2048;

/// The parts that the services use.
pub struct Services {
    pub identity: NodeIdentity,
    pub advertise_addr: String,
    pub quorum: Quorum,
    pub control: ControlServer,
    pub store: LateStore,
    pub parts: LeaderParts,
}

/// Serves until `stop` is cancelled.
pub async fn serve(listener: Listener, services: Services, stop: CancellationToken) {
    let Services {
        identity,
        advertise_addr,
        quorum,
        control,
        store,
        parts,
    } = services;
    let trust = StoreTrust {
        identity: identity.clone(),
        advertise_addr,
        store: store.clone(),
    };
    let ca = CaServer::new(store.clone());
    let resources = ResourceServer::new(store.clone(), parts.dispatcher.clone());
    let (mut features, sessions) = (RoutesBuilder::default(), Sessions(parts.dispatcher.clone()));
    for service in parts.services.iter() {
        service.add_routes(&mut features, &sessions);
    }
    let incoming = listener.incoming(identity, stop.clone());
    let server = tonic::transport::Server::builder()
        .initial_stream_window_size(skep_rpc::STREAM_WINDOW_BYTES)
        .initial_connection_window_size(skep_rpc::CONNECTION_WINDOW_BYTES)
        .http2_max_pending_accept_reset_streams(Some(MAX_CANCELLED_CALLS))
        .layer(ForwardLayer::new(Arc::new(quorum.clone())))
        .layer(AuthorizeLayer::new(Arc::new(trust)))
        .add_routes(features.routes())
        .add_service(quorum.raft_service())
        .add_service(quorum.stream_service())
        .add_service(quorum.membership_service())
        .add_service(quorum.health_service())
        .add_service(CaGrpc::new(ca.clone()))
        .add_service(NodeCaGrpc::new(ca))
        .add_service(DispatcherGrpc::new(DispatcherServer::new(
            parts.dispatcher.clone(),
        )))
        .add_service(LivenessGrpc::new(DispatcherServer::new(
            parts.dispatcher.clone(),
        )))
        .add_service(EndpointsGrpc::new(EndpointsServer::new(
            parts.endpoints,
            parts.dispatcher.clone(),
        )))
        .add_service(ProbesGrpc::new(ProbesServer::new(
            parts.probes,
            parts.dispatcher.clone(),
        )))
        .add_service(EnginesGrpc::new(EnginesServer::new(
            parts.engines,
            parts.dispatcher.clone(),
            parts.services,
            store,
        )))
        .add_service(NetworksGrpc::new(resources.clone()))
        .add_service(ResourceGrpc::new(resources))
        .add_service(LogsGrpc::new(LogsServer::new(parts.logs.clone())))
        .add_service(LogBrokerGrpc::new(LogBrokerServer::new(
            parts.logs,
            parts.dispatcher,
        )))
        .add_service(ControlGrpc::new(control).max_decoding_message_size(MAX_MESSAGE_BYTES))
        .serve_with_incoming_shutdown(incoming, stop.clone().cancelled_owned());
    // A client that keeps its stream open must not delay the stop.
    let cut = async {
        stop.cancelled().await;
        tokio::time::sleep(OPEN_STREAMS_TIMEOUT).await;
    };
    tokio::select! {
        served = server => match served {
            Ok(()) => info!("manager port closed"),
            Err(error) => error!(%error, "manager port failed"),
        },
        () = cut => info!("manager port closed, open calls were cut off"),
    }
}
