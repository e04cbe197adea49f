//! The gRPC service Quorum: streams of raft messages, one from each other skep manager.

use std::time::Duration;

use skep_grpc::Streaming;
use skep_objects::swarmkit::{StreamRaftMessageRequest, StreamRaftMessageResponse};
use skep_rpc::{Caller, caller_of, skep_v1::quorum_server::Quorum as QuorumApi};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};

use super::service::RaftService;

/// How long after a message its confirmation is sent. One confirmation covers several messages: one
/// for each would cost as much as the messages themselves.
const CONFIRMATION_DELAY: Duration = Duration::from_millis(500);
/// How much longer the confirmation waits for another message, which saves a wake-up for the timer.
const TIMER_SLACK: Duration = Duration::from_millis(250);

type StreamReply = Result<StreamRaftMessageResponse, Status>;

#[skep_async_trait::async_trait]
impl QuorumApi for RaftService {
    type MessagesStream = ReceiverStream<StreamReply>;

    async fn messages(
        &self,
        request: Request<Streaming<StreamRaftMessageRequest>>,
    ) -> Result<Response<Self::MessagesStream>, Status> {
        let (words, stream) = mpsc::channel(4);
        let stop = self.0.stopping();
        let caller = caller_of(&request)?;
        let messages = request.into_inner();
        skep_async::spawn(take(self.clone(), caller, messages, words, stop));
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

/// Receives messages until one side ends the stream.
async fn take(
    service: RaftService,
    caller: Caller,
    mut messages: Streaming<StreamRaftMessageRequest>,
    words: mpsc::Sender<StreamReply>,
    stop: CancellationToken,
) {
    let mut due: Option<Instant> = None;
    // The first confirmation makes this member count as reachable.
    let mut delay = Duration::ZERO;
    loop {
        tokio::select! {
            message = messages.message() => {
                let Ok(Some(message)) = message else { return };
                if let Err(status) = service.take(message.message, &caller) {
                    // The sender may have disconnected.
                    let _ = words.send(Err(status)).await;
                    return;
                }
                let now = Instant::now();
                if now < *due.get_or_insert(now + delay) {
                    continue;
                }
            }
            () = until(due.map(|due| due + TIMER_SLACK)) => {}
            () = stop.cancelled() => return,
        }
        (due, delay) = (None, CONFIRMATION_DELAY);
        if words.send(Ok(StreamRaftMessageResponse {})).await.is_err() {
            return;
        }
    }
}

async fn until(due: Option<Instant>) {
    match due {
        Some(at) => tokio::time::sleep_until(at).await,
        None => std::future::pending().await,
    }
}
