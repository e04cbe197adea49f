//! The stream of endpoint tables. Each message goes to the executor, and is acknowledged when the
//! kernel has applied it. A manager without this service runs dockerd; then there is no stream.

use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;

use skep_objects::skep_v1::EndpointsAck;
use skep_rpc::{Backoff, skep_v1::endpoints_client::EndpointsClient};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tracing::{debug, warn};

use crate::drain::DrainAuthority;
use crate::meter;
use crate::service::RunningServices;
use crate::worker::Worker;

/// Runs for as long as the session lasts.
pub(crate) async fn follow(
    channel: Channel,
    session_id: String,
    worker: &Worker,
    services: &RunningServices,
) {
    let drain = worker.shared().drain.clone();
    let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(2));
    loop {
        let outcome = stream(channel.clone(), &session_id, worker, services, &mut backoff).await;
        drain.set_authority(DrainAuthority::Disconnected);
        match outcome {
            Err(status) if status.code() == Code::Unimplemented => {
                drain.set_authority(DrainAuthority::Unsupported);
                worker.shared().sources.use_gossip();
                debug!("manager does not send endpoint tables");
                std::future::pending::<()>().await;
            }
            Err(error) => debug!(%error, "endpoint table stream reconnects"),
            Ok(()) => {}
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}

async fn stream(
    channel: Channel,
    session_id: &str,
    worker: &Worker,
    services: &RunningServices,
    backoff: &mut Backoff,
) -> Result<(), Status> {
    let (acks, outgoing) = mpsc::channel(16);
    let first = EndpointsAck {
        session_id: session_id.to_owned(),
        ..EndpointsAck::default()
    };
    let closed = |_| Status::unavailable("endpoint stream is closed");
    acks.send(first).await.map_err(closed)?;
    let mut client = EndpointsClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut incoming = client
        .watch(ReceiverStream::new(outgoing))
        .await?
        .into_inner();
    let drain = worker.shared().drain.clone();
    drain.set_authority(DrainAuthority::Connected);
    let mut changes = drain.subscribe();
    changes.mark_changed();
    let (mut sequence, mut told) = (0, BTreeSet::new());
    // Load readings have their own channel, so that the tables do not wait for them.
    let (readings, mut read) = mpsc::channel(1);
    let mut metering = pin!(meter::run(worker, readings));
    loop {
        let ack = tokio::select! {
            message = incoming.message() => {
                let Some(mut message) = message? else { return Ok(()) };
                backoff.reset();
                let mut names = worker.shared().names.lock().await;
                names.complete(&mut message);
                worker.shared().dockerd_sources.lock().complete(&mut message);
                worker.shared().excluded.lock().amend(&mut message);
                let applied = worker.executor().apply_endpoints(&message).await;
                if let Err(error) = applied {
                    // A new stream starts with whole tables, which repair those that were applied
                    // in part.
                    warn!(%error, "applying endpoint tables failed");
                    return Ok(());
                }
                worker.shared().sources.hear(&message);
                drop(names);
                for service in services.iter() {
                    service.on_endpoints(&message).await;
                }
                drain.drained(&message.drained_tasks);
                sequence = message.sequence;
                ack(sequence, Vec::new())
            }
            Ok(()) = changes.changed() => {
                let withdrawn = changes.borrow_and_update().withdrawn.clone();
                let new: Vec<String> = withdrawn.difference(&told).cloned().collect();
                told = withdrawn;
                if new.is_empty() {
                    continue;
                }
                ack(sequence, new)
            }
            Some(usage) = read.recv() => EndpointsAck { usage, ..ack(sequence, Vec::new()) },
            never = &mut metering => match never {},
        };
        acks.send(ack).await.map_err(closed)?;
    }
}

fn ack(sequence: u64, withdrawn_tasks: Vec<String>) -> EndpointsAck {
    EndpointsAck {
        session_id: String::new(),
        sequence,
        withdrawn_tasks,
        usage: Vec::new(),
    }
}
