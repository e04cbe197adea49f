//! Lets managers call this node's engine, through tunnels that it opens to the leader, and reports its load
//! and health to them. A manager without this service runs dockerd; then there is neither.

use std::time::Duration;

use skep_async::boxed;
use skep_async_trait::async_trait;
use skep_objects::skep_v1::{EngineAttendance, EngineRequest, HostLoad, TunnelPart};
use skep_rpc::{Backoff, skep_v1::engines_client::EnginesClient};
use skep_supervisor::Supervisor;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::debug;

use crate::health;
use crate::session::SessionError;

/// Time between two reports of the load.
const LOAD_REPORT_PERIOD: Duration = Duration::from_secs(15);
/// The most bytes in one part.
const MAX_PART_BYTES: usize = 32 << 10;
/// How long the last parts of a tunnel may be on their way.
const LAST_PARTS_TIMEOUT: Duration = Duration::from_secs(30);
/// The most tunnels at a time.
const MAX_TUNNELS: usize = 256;

#[async_trait]
pub trait HostEngine: Send + Sync + 'static {
    /// A connection to its API; none while the daemon starts.
    fn connect(&self) -> Option<DuplexStream>;
    /// The host's load since the previous call.
    async fn load(&self) -> HostLoad;
}

/// Answers requests for as long as the session lasts.
pub(crate) async fn attend(
    channel: Channel,
    session_id: String,
    engine: &dyn HostEngine,
    supervisor: &Supervisor,
) -> SessionError {
    let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(5));
    loop {
        match stream(
            channel.clone(),
            &session_id,
            engine,
            supervisor,
            &mut backoff,
        )
        .await
        {
            Err(status) if status.code() == Code::Unimplemented => {
                debug!("manager does not send engine requests");
                return std::future::pending().await;
            }
            Err(error) => debug!(%error, "engine request stream reconnects"),
            Ok(()) => {}
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn stream(
    channel: Channel,
    session_id: &str,
    engine: &dyn HostEngine,
    supervisor: &Supervisor,
    backoff: &mut Backoff,
) -> Result<(), Status> {
    let closed = |_| Status::unavailable("stream of requests is closed");
    let (said, outgoing) = mpsc::channel(1);
    let first = EngineAttendance {
        session_id: session_id.to_owned(),
        ..EngineAttendance::default()
    };
    said.send(first).await.map_err(closed)?;
    let mut client = EnginesClient::new(channel.clone());
    let answer = client.attend(ReceiverStream::new(outgoing)).await?;
    let mut requests = answer.into_inner();
    // Tunnels end with the stream: the managers have given this session up.
    let mut tunnels = JoinSet::new();
    let mut loads = std::pin::pin!(send_loads(engine, &said));
    let mut health = std::pin::pin!(health::send_changes(supervisor, &said));
    loop {
        tokio::select! {
            () = &mut loads => return Ok(()),
            () = &mut health => return Ok(()),
            request = requests.message() => {
                let Some(EngineRequest { id }) = request? else { return Ok(()) };
                backoff.reset();
                if tunnels.len() < MAX_TUNNELS && let Some(io) = engine.connect() {
                    let client = EnginesClient::new(channel.clone());
                    tunnels.spawn(boxed(serve(client, session_id.to_owned(), id, io)));
                }
            }
            Some(_) = tunnels.join_next() => {}
        }
    }
}

/// Sends the load at intervals, until the stream is closed.
async fn send_loads(engine: &dyn HostEngine, stream: &mpsc::Sender<EngineAttendance>) {
    let mut ticks = tokio::time::interval(LOAD_REPORT_PERIOD);
    loop {
        ticks.tick().await;
        let message = EngineAttendance {
            load: Some(engine.load().await),
            ..EngineAttendance::default()
        };
        if stream.send(message).await.is_err() {
            return;
        }
    }
}

/// Opens a tunnel, and carries bytes until either side ends.
async fn serve(mut client: EnginesClient, session_id: String, id: u64, io: DuplexStream) {
    let (parts, outgoing) = mpsc::channel(8);
    let first = TunnelPart {
        session_id,
        id,
        ..TunnelPart::default()
    };
    if parts.send(first).await.is_err() {
        return;
    }
    let mut incoming = match client.serve(ReceiverStream::new(outgoing)).await {
        Ok(answer) => answer.into_inner(),
        Err(error) => return debug!(%error, "opening a tunnel to the engine failed"),
    };
    let (mut reader, mut writer) = tokio::io::split(io);
    let answers = async move {
        let mut buffer = vec![0; MAX_PART_BYTES];
        while let Ok(count @ 1..) = reader.read(&mut buffer).await {
            let part = TunnelPart {
                data: buffer[..count].to_vec(),
                ..TunnelPart::default()
            };
            if parts.send(part).await.is_err() {
                return;
            }
        }
    };
    let requests = async {
        while let Ok(Some(part)) = incoming.message().await {
            // An empty part means that the peer has finished sending. Its request is still answered.
            let written = match part.data.is_empty() {
                true => writer.shutdown().await,
                false => writer.write_all(&part.data).await,
            };
            if written.is_err() {
                // The engine no longer reads, but its response may still be in transit.
                return std::future::pending().await;
            }
        }
    };
    tokio::select! {
        () = answers => {}
        () = requests => return,
    }
    // The call is not given up before the managers have its last parts.
    let rest = async { while let Ok(Some(_)) = incoming.message().await {} };
    let _ = tokio::time::timeout(LAST_PARTS_TIMEOUT, rest).await;
}
