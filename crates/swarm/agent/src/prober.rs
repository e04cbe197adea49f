//! Connection tests. A manager asks this node to send packets to others, and the node reports the
//! results. A manager without this service runs dockerd; then there are no tests.

use std::time::Duration;

use skep_async_trait::async_trait;
use skep_objects::skep_v1::{Attendance, ProbeReport, ProbeRequest};
use skep_rpc::{Backoff, skep_v1::probes_client::ProbesClient};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::debug;

use crate::session::SessionError;

/// Tests connections from this host.
#[async_trait]
pub trait Prober: Send + Sync + 'static {
    /// Runs the tests. Returns soon after the end of the request's time window.
    async fn probe(&self, request: ProbeRequest) -> ProbeReport;
}

/// Answers requests for as long as the session lasts.
pub(crate) async fn attend(
    channel: Channel,
    session_id: String,
    prober: &dyn Prober,
) -> SessionError {
    let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(5));
    loop {
        match stream(channel.clone(), &session_id, prober, &mut backoff).await {
            Err(status) if status.code() == Code::Unimplemented => {
                debug!("manager does not send connection tests");
                return std::future::pending().await;
            }
            Err(error) => debug!(%error, "connection test stream reconnects"),
            Ok(()) => {}
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn stream(
    channel: Channel,
    session_id: &str,
    prober: &dyn Prober,
    backoff: &mut Backoff,
) -> Result<(), Status> {
    let closed = |_| Status::unavailable("connection test stream is closed");
    let (reports, outgoing) = mpsc::channel(1);
    let first = Attendance {
        session_id: session_id.to_owned(),
        report: None,
    };
    reports.send(first).await.map_err(closed)?;
    let mut client = ProbesClient::new(channel);
    let answer = client.attend(ReceiverStream::new(outgoing)).await?;
    let mut requests = answer.into_inner();
    while let Some(request) = requests.message().await? {
        backoff.reset();
        let report = prober.probe(request).await;
        let message = Attendance {
            session_id: String::new(),
            report: Some(report),
        };
        reports.send(message).await.map_err(closed)?;
    }
    Ok(())
}
