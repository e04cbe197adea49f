//! The gRPC service Liveness: a node's heartbeats on one stream, of which only some are answered.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{BoxStream, Stream, StreamExt as _, TryStreamExt as _};
use skep_grpc::Streaming;
use skep_objects::swarmkit::{HeartbeatRequest, HeartbeatResponse};
use skep_objects::timestamp::duration_message;
use skep_rpc::{caller_of, skep_v1::liveness_server::Liveness};
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use super::Dispatcher;
use super::server::DispatcherServer;

/// The least time between answers. They show the agent that this manager has not hung.
const ANSWER_PAUSE: Duration = Duration::from_millis(1900);

#[skep_async_trait::async_trait]
impl Liveness for DispatcherServer {
    type HeartbeatsStream = BoxStream<'static, Result<HeartbeatResponse, Status>>;

    async fn heartbeats(
        &self,
        request: Request<Streaming<HeartbeatRequest>>,
    ) -> Result<Response<Self::HeartbeatsStream>, Status> {
        let (dispatcher, node) = (self.dispatcher.get()?, caller_of(&request)?.node_id);
        Ok(Response::new(
            answers(dispatcher, node, request.into_inner()).boxed(),
        ))
    }
}

pub(super) fn answers(
    dispatcher: Arc<Dispatcher>,
    node: String,
    heartbeats: impl Stream<Item = Result<HeartbeatRequest, Status>>,
) -> impl Stream<Item = Result<HeartbeatResponse, Status>> {
    let stopped = dispatcher.stop.clone().cancelled_owned();
    let mut last: Option<(Instant, Duration)> = None;
    let mut answer = move |period: Duration| {
        // A smaller difference is jitter.
        let is_known = |known: Duration| known.abs_diff(period) < known / 4;
        if last.is_some_and(|(at, known)| at.elapsed() < ANSWER_PAUSE && is_known(known)) {
            return None;
        }
        last = Some((Instant::now(), period));
        Some(HeartbeatResponse {
            period: Some(duration_message(period)),
        })
    };
    heartbeats
        .take_until(stopped)
        .try_filter_map(move |heartbeat| {
            std::future::ready(
                dispatcher
                    .beat(&node, &heartbeat.session_id)
                    .map(&mut answer),
            )
        })
}
