//! The gRPC service Engines.

use std::{pin::Pin, sync::Arc};

use futures::{Stream, StreamExt};
use skep_grpc::Streaming;
use skep_objects::skep_v1::{
    EngineAttendance, EngineRequest, LoadsRequest, LoadsResponse, TunnelPart,
};
use skep_rpc::{caller_of, skep_v1::engines_server};
use tokio::sync::mpsc;
use tokio_stream::wrappers::{ReceiverStream, UnboundedReceiverStream};
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use super::{Engines, NodeEnd};
use crate::{
    LeaderServices,
    dispatcher::Dispatcher,
    leader_part::{LateStore, LeaderPart},
};

/// The number of buffered parts of a connection: a slow reader slows down the writer.
const MAX_WAITING_PARTS: usize = 8;

type Parts = Pin<Box<dyn Stream<Item = Result<TunnelPart, Status>> + Send>>;

/// The service. It uses the leader's tunnels while this manager leads.
#[derive(Debug, Clone)]
pub struct EnginesServer {
    engines: LeaderPart<Engines>,
    dispatcher: LeaderPart<Dispatcher>,
    services: LeaderServices,
    store: LateStore,
}

impl EnginesServer {
    /// Creates the service. Only nodes that have a session with the dispatcher may attend and serve.
    pub fn new(
        engines: LeaderPart<Engines>,
        dispatcher: LeaderPart<Dispatcher>,
        services: LeaderServices,
        store: LateStore,
    ) -> Self {
        Self {
            engines,
            dispatcher,
            services,
            store,
        }
    }
}

#[skep_async_trait::async_trait]
impl engines_server::Engines for EnginesServer {
    type AttendStream = Pin<Box<dyn Stream<Item = Result<EngineRequest, Status>> + Send>>;
    type ServeStream = Parts;
    type OpenStream = Parts;

    async fn attend(
        &self,
        request: Request<Streaming<EngineAttendance>>,
    ) -> Result<Response<Self::AttendStream>, Status> {
        let (engines, dispatcher) = (self.engines.get()?, self.dispatcher.get()?);
        let node = caller_of(&request)?.node_id;
        let mut said = request.into_inner();
        let first = said.message().await?.ok_or_else(missing)?;
        let session = dispatcher.session(&node, &first.session_id)?;
        let (number, requests) = engines.attend(&node);
        let reader = Reader {
            engines,
            node,
            number,
        };
        let ended = session.ended.clone();
        skep_async::spawn(ended.run_until_cancelled_owned(reader.run(said)));
        let requests = UnboundedReceiverStream::new(requests);
        let requests = requests.take_until(session.ended.cancelled_owned());
        Ok(Response::new(Box::pin(requests)))
    }

    async fn serve(
        &self,
        request: Request<Streaming<TunnelPart>>,
    ) -> Result<Response<Parts>, Status> {
        let (engines, dispatcher) = (self.engines.get()?, self.dispatcher.get()?);
        let node = caller_of(&request)?.node_id;
        let mut from_node = request.into_inner();
        let first = from_node.message().await?.ok_or_else(missing)?;
        dispatcher.session(&node, &first.session_id)?;
        let (to_node, outgoing) = mpsc::channel(MAX_WAITING_PARTS);
        let end = NodeEnd { from_node, to_node };
        engines.serve(&node, first.id, end)?;
        Ok(Response::new(Box::pin(ReceiverStream::new(outgoing))))
    }

    async fn open(
        &self,
        request: Request<Streaming<TunnelPart>>,
    ) -> Result<Response<Parts>, Status> {
        let engines = self.engines.get()?;
        let mut wanted = request.into_inner();
        let first = wanted.message().await?.ok_or_else(missing)?;
        let NodeEnd { from_node, to_node } = engines.open(&first.node_id).await?;
        let whole = CancellationToken::new();
        // The tunnel ends with the response stream, whose reader may have gone without notice.
        let guard = whole.clone().drop_guard();
        skep_async::spawn(whole.run_until_cancelled_owned(async move {
            loop {
                let part = match wanted.message().await {
                    Ok(Some(part)) => part,
                    // The request is complete but the response is not: an empty part signals this to the node.
                    Ok(None) => TunnelPart::default(),
                    Err(_) => return,
                };
                let is_end = part.data.is_empty();
                if to_node.send(Ok(part)).await.is_err() {
                    return;
                }
                if is_end {
                    return to_node.closed().await;
                }
            }
        }));
        let answers = from_node.map(move |part| {
            let _ = &guard;
            part
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn loads(&self, _: Request<LoadsRequest>) -> Result<Response<LoadsResponse>, Status> {
        let engines = self.engines.get()?;
        let problems = self
            .services
            .leader_problems(&self.store.get()?.view(), &engines);
        Ok(Response::new(LoadsResponse {
            nodes: engines.loads(),
            problems: serde_json::to_string(&problems).unwrap_or_default(),
        }))
    }
}

fn missing() -> Status {
    Status::invalid_argument("the first message is missing")
}

/// Reads a node's load and health. When that ends, the node's stream ends.
struct Reader {
    engines: Arc<Engines>,
    node: String,
    number: u64,
}

impl Reader {
    async fn run(self, mut said: Streaming<EngineAttendance>) {
        while let Ok(Some(message)) = said.message().await {
            if let Some(load) = message.load {
                self.engines.note(&self.node, load);
            }
            if let Some(unhealthy) = message.unhealthy {
                let health = &mut self.engines.state().health;
                health.set_unhealthy(&self.node, unhealthy.services);
            }
        }
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.engines.leave(&self.node, self.number);
    }
}
