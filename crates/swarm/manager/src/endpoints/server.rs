//! The loop around the hub, and the gRPC service Endpoints.

use std::{collections::BTreeMap, pin::Pin, sync::Arc};

use futures::{Stream, StreamExt};
use skep_async::boxed;
use skep_grpc::Streaming;
use skep_objects::skep_v1::{EndpointsAck, EndpointsMessage, TunnelMode};
use skep_rpc::{caller_of, skep_v1::endpoints_server::Endpoints};
use skep_store::{Store, View, Watch};
use tokio::{
    sync::{
        mpsc::{self, error::TrySendError},
        oneshot,
    },
    time::{Instant, sleep_until},
};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tonic::{Request, Response, Status};

use super::hub::{Hub, StreamId};
use crate::{dispatcher::Dispatcher, leader_part::LeaderPart, usage::UsageBook};

/// Commands of streams that are processed between two reads of the store.
const MAX_COMMANDS_PER_ROUND: usize = 256;
/// Messages that may wait in a stream. A node that acknowledges what it reads never has more. The
/// stream of another node ends.
const MAX_WAITING_MESSAGES: usize = 8;

type Outgoing = mpsc::Sender<Result<EndpointsMessage, Status>>;

/// A command of a stream to the loop.
#[derive(Debug)]
enum Command {
    Open {
        node: String,
        out: Outgoing,
        id: oneshot::Sender<StreamId>,
    },
    Acknowledge(StreamId, EndpointsAck),
}

/// The endpoint tables of a leader.
#[derive(Debug)]
pub struct EndpointTables {
    /// Commands of the streams. Senders wait when there are too many.
    commands: mpsc::Sender<Command>,
    /// Streams that ended. These senders cannot wait, but each stream sends only one message.
    ended: mpsc::UnboundedSender<StreamId>,
    usage: UsageBook,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl EndpointTables {
    /// Builds the tables and follows the store. The load that nodes report goes to `usage`.
    pub fn spawn(store: &Store, usage: UsageBook) -> Arc<Self> {
        let (view, watch) = store.watch();
        let (commands, inbox) = mpsc::channel(MAX_COMMANDS_PER_ROUND);
        let (ended, endings) = mpsc::unbounded_channel();
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        tasks.spawn(boxed(
            stop.clone()
                .run_until_cancelled_owned(run(view, watch, inbox, endings)),
        ));
        tasks.close();
        Arc::new(Self {
            commands,
            ended,
            usage,
            stop,
            tasks,
        })
    }

    /// Ends every stream.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.tasks.wait().await;
    }
}

async fn run(
    view: View,
    mut watch: Watch,
    mut inbox: mpsc::Receiver<Command>,
    mut endings: mpsc::UnboundedReceiver<StreamId>,
) {
    let mut hub = Hub::load(view, Instant::now());
    let mut outgoing: BTreeMap<StreamId, Outgoing> = BTreeMap::new();
    let mut commands = Vec::with_capacity(MAX_COMMANDS_PER_ROUND);
    loop {
        let limit = hub.next_limit();
        tokio::select! {
            commit = watch.recv_commit() => match commit {
                Some(commit) => hub.follow(&commit, Instant::now()),
                None => return,
            },
            taken = inbox.recv_many(&mut commands, MAX_COMMANDS_PER_ROUND) => {
                if taken == 0 {
                    return;
                }
                commands.drain(..).for_each(|command| command.apply(&mut hub, &mut outgoing));
            }
            Some(id) = endings.recv() => {
                hub.close(id);
                outgoing.remove(&id);
            }
            () = sleep_until(limit.unwrap_or_else(Instant::now)), if limit.is_some() => {
                hub.expire(Instant::now());
            }
        }
        for (id, message) in hub.messages() {
            // A stream that ended reports that itself.
            if let Some(out) = outgoing.get(&id)
                && let Err(TrySendError::Full(_)) = out.try_send(Ok(message))
            {
                hub.close(id);
                outgoing.remove(&id);
            }
        }
    }
}

impl Command {
    fn apply(self, hub: &mut Hub, outgoing: &mut BTreeMap<StreamId, Outgoing>) {
        match self {
            Command::Open { node, out, id } => {
                if let Some(old) = hub.stream_of(&node) {
                    outgoing.remove(&old);
                }
                let opened = hub.open(&node);
                outgoing.insert(opened, out);
                if id.send(opened).is_err() {
                    hub.close(opened);
                    outgoing.remove(&opened);
                }
            }
            Command::Acknowledge(id, ack) => {
                hub.withdraw(id, &ack.withdrawn_tasks, Instant::now());
                hub.acknowledge(id, ack.sequence);
            }
        }
    }
}

/// The service. It uses the leader's tables while this manager leads.
#[derive(Debug, Clone)]
pub struct EndpointsServer {
    tables: LeaderPart<EndpointTables>,
    dispatcher: LeaderPart<Dispatcher>,
}

impl EndpointsServer {
    /// Creates the service. Only nodes that have a session with the dispatcher may use it.
    pub fn new(tables: LeaderPart<EndpointTables>, dispatcher: LeaderPart<Dispatcher>) -> Self {
        Self { tables, dispatcher }
    }
}

#[skep_async_trait::async_trait]
impl Endpoints for EndpointsServer {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<EndpointsMessage, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Streaming<EndpointsAck>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let (tables, dispatcher) = (self.tables.get()?, self.dispatcher.get()?);
        let node = caller_of(&request)?.node_id;
        let mut acks = request.into_inner();
        let first = acks.message().await?;
        let first = first.ok_or_else(|| Status::invalid_argument("session id missing"))?;
        let session = dispatcher.session(&node, &first.session_id)?;
        let mut requires_tunnel = dispatcher.tunnel_mode() >= TunnelMode::Sending;
        let (out, incoming) = mpsc::channel(MAX_WAITING_MESSAGES);
        let (reply, id) = oneshot::channel();
        let stopped = || Status::aborted("endpoint tables are stopped");
        let open = Command::Open {
            node: node.clone(),
            out,
            id: reply,
        };
        tables.commands.send(open).await.map_err(|_| stopped())?;
        let id = id.await.map_err(|_| stopped())?;
        let reader = AckReader {
            usage: tables.usage.clone(),
            tables,
            dispatcher,
            node,
            session: first.session_id,
            id,
        };
        skep_async::spawn(
            session
                .ended
                .clone()
                .run_until_cancelled_owned(reader.run(acks)),
        );
        let messages = ReceiverStream::new(incoming).map(move |message| {
            let requires_tunnel = std::mem::take(&mut requires_tunnel);
            message.map(|message| EndpointsMessage {
                requires_tunnel,
                ..message
            })
        });
        Ok(Response::new(Box::pin(
            messages.take_until(session.ended.cancelled_owned()),
        )))
    }
}

/// Reads a node's acknowledgements. When they end, the stream ends.
struct AckReader {
    usage: UsageBook,
    tables: Arc<EndpointTables>,
    dispatcher: Arc<Dispatcher>,
    node: String,
    session: String,
    id: StreamId,
}

impl AckReader {
    async fn run(self, mut acks: Streaming<EndpointsAck>) {
        while let Ok(Some(mut ack)) = acks.message().await {
            self.usage
                .record(&self.node, std::mem::take(&mut ack.usage));
            // An acknowledgement counts as a heartbeat. If the session has ended, its own stream
            // says so.
            let _ = self.dispatcher.beat(&self.node, &self.session);
            let acknowledge = Command::Acknowledge(self.id, ack);
            if self.tables.commands.send(acknowledge).await.is_err() {
                return;
            }
        }
    }
}

impl Drop for AckReader {
    fn drop(&mut self) {
        let _ = self.tables.ended.send(self.id);
    }
}
