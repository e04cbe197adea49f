//! Receives the managers' assignments of replicated volumes, and reports the state of the volumes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use skep_agent::ManagerSession;
use skep_grpc::Streaming;
use skep_lease::messages::{Assignments, Hello, NodeMessage};
use skep_rpc::skep_v1::copies_client::CopiesClient;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::ReplicationNode;
use super::context::{Context, tell};
use super::lease;

/// A disk that hangs causes no event.
const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// So many names of set-aside volumes fit into one message.
const MAX_NAMES: usize = 100;

/// Forgets the channel when the session ends.
struct Leave<'a>(&'a Context);

impl Drop for Leave<'_> {
    fn drop(&mut self) {
        *self.0.managers.lock() = None;
    }
}

impl ReplicationNode {
    /// Listens and reports until the stream breaks.
    pub(crate) async fn attend(self: &Arc<Self>, session: &ManagerSession) -> Status {
        let channel = &session.channel;
        *self.context.managers.lock() = Some(channel.clone());
        let _leave = Leave(&self.context);
        let (session_id, addr) = (session.id.clone(), self.context.addr);
        let hello = Hello {
            session_id,
            addr,
            sends_inventory: true,
        };
        let hello = serde_json::to_vec(&hello).unwrap_or_default();
        let mut client = CopiesClient::new(channel.clone());
        match client.watch(hello).await {
            Ok(assignments) => tokio::select! {
                error = self.listen(assignments.into_inner(), channel) => error,
                error = self.report(channel) => error,
            },
            Err(error) => error,
        }
    }

    async fn listen(self: &Arc<Self>, mut stream: Streaming<Vec<u8>>, channel: &Channel) -> Status {
        loop {
            let assignments: Assignments = match stream.message().await {
                Ok(Some(text)) => match serde_json::from_slice(&text) {
                    Ok(assignments) => assignments,
                    Err(error) => return Status::invalid_argument(error.to_string()),
                },
                Ok(None) => return Status::unavailable("the manager has ended the stream"),
                Err(error) => return error,
            };
            if assignments.is_restored {
                match self.send_inventory(channel).await {
                    Ok(()) => continue,
                    Err(error) => return error,
                }
            }
            let service = Arc::clone(self);
            let _ = skep_async::spawn_blocking(move || service.apply(assignments)).await;
            self.context.status.succeeded();
        }
    }

    async fn send_inventory(&self, channel: &Channel) -> Result<(), Status> {
        for volume in self.volumes() {
            let assignment = volume.state.lock().record.assignment.clone();
            let message = NodeMessage::Inventory(Some(Box::new(assignment)));
            tell(channel.clone(), &message).await?;
            // The managers have dropped its report if they did not know that the volume is here.
            let report = volume.report.lock().clone();
            if let Some(report) = report {
                let (volume, report) = (volume.id.clone(), Box::new(report));
                tell(channel.clone(), &NodeMessage::Report { volume, report }).await?;
            }
        }
        tell(channel.clone(), &NodeMessage::Inventory(None)).await
    }

    /// Reports all volumes, and then each one that changes.
    async fn report(&self, channel: &Channel) -> Status {
        let (mut told, mut told_lost) = (BTreeMap::new(), Vec::new());
        loop {
            let mut before = std::mem::take(&mut told);
            for volume in self.volumes() {
                // All threads of the volume may be waiting for a write of its state file.
                lease::report_disk_failure(&volume);
                let Some(report) = volume.report.lock().clone() else {
                    continue;
                };
                if before.remove(&volume.id).as_ref() != Some(&report) {
                    let message = NodeMessage::Report {
                        volume: volume.id.clone(),
                        report: Box::new(report.clone()),
                    };
                    if let Err(error) = tell(channel.clone(), &message).await {
                        return error;
                    }
                }
                told.insert(volume.id.clone(), report);
            }
            let mut lost = self.context.volumes.with_lost_writes();
            lost.truncate(MAX_NAMES);
            if lost != told_lost {
                match tell(channel.clone(), &NodeMessage::LostWrites(lost.clone())).await {
                    Err(error) if error.code() != Code::InvalidArgument => return error,
                    _ => told_lost = lost,
                }
            }
            let has_volumes = !told.is_empty() || !told_lost.is_empty();
            tokio::select! {
                () = self.context.news.notified() => {}
                () = tokio::time::sleep(DISK_CHECK_INTERVAL), if has_volumes => {}
            }
        }
    }
}
