//! The gRPC service Copies.

use std::collections::BTreeMap;
use std::pin::Pin;

use futures::{Stream, StreamExt as _};
use serde::de::DeserializeOwned;
use skep_lease::Request as Change;
use skep_lease::group::FailoverRequest;
use skep_lease::messages::{
    Assignments, Hello, LEASE_HEADER, NodeMessage, Report, VolumeAssignment,
};
use skep_manager::volumes::restored::RestoredNodes;
use skep_manager::{Sessions, support::LeaderPart};
use skep_rpc::{caller_of, skep_v1::copies_server, skep_v1::promotions_server};
use skep_store::{Tx, TxError};
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status};

use super::{ReplicatedVolumes, conversions, inventory, read, run};

/// A report is kept in memory, and shown to users.
const MAX_MESSAGE_BYTES: usize = 64 * 1024;

/// The service. It uses what the leader knows while this manager leads.
#[derive(Debug, Clone)]
pub(crate) struct CopiesServer {
    copies: LeaderPart<ReplicatedVolumes>,
    sessions: Sessions,
}

impl CopiesServer {
    pub fn new(copies: LeaderPart<ReplicatedVolumes>, sessions: Sessions) -> Self {
        Self { copies, sessions }
    }
}

#[skep_async_trait::async_trait]
impl copies_server::Copies for CopiesServer {
    type WatchStream = Pin<Box<dyn Stream<Item = Result<Vec<u8>, Status>> + Send>>;

    async fn watch(
        &self,
        request: Request<Vec<u8>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let copies = self.copies.get()?;
        let node = caller_of(&request)?.node_id;
        let hello: Hello = decode(request.get_ref())?;
        let ended = self.sessions.check(&node, &hello.session_id)?;
        let mut assignments = copies.assignments.subscribe();
        let own = assignments_for(&assignments.borrow(), &node).volumes;
        let mut heard = copies.heard.lock();
        heard.addrs.insert(node.clone(), hello.addr);
        heard.lost_writes.remove(&node);
        heard
            .marked
            .extend(own.into_iter().map(|assignment| assignment.id));
        drop(heard);
        copies.news.notify_one();
        assignments.mark_changed();
        let news = futures::stream::unfold(
            (assignments, None, node, copies),
            |(mut assignments, told, node, copies)| async move {
                loop {
                    assignments.changed().await.ok()?;
                    // First, so that the assignments are at least as new.
                    let is_restored = copies.is_restored(&node);
                    let now = Some(match is_restored {
                        true => Assignments {
                            is_restored,
                            ..Assignments::default()
                        },
                        false => assignments_for(&assignments.borrow(), &node),
                    });
                    if now != told {
                        let text = serde_json::to_vec(&now);
                        let text = text.map_err(|error| Status::internal(error.to_string()));
                        return Some((text, (assignments, now, node, copies)));
                    }
                }
            },
        );
        let news = news.take_until(ended.cancelled_owned());
        Ok(Response::new(Box::pin(news)))
    }

    async fn tell(&self, request: Request<Vec<u8>>) -> Result<Response<()>, Status> {
        let copies = self.copies.get()?;
        let node = caller_of(&request)?.node_id;
        let mut response = Response::new(());
        match decode(request.get_ref())? {
            NodeMessage::Report { volume, report } => copies.hear(&volume, node, *report),
            NodeMessage::Inventory(held) => copies.take_inventory(&node, held.as_deref()).await?,
            NodeMessage::LostWrites(names) => {
                copies.heard.lock().lost_writes.insert(node, names);
            }
            NodeMessage::Change {
                volume,
                request,
                snapshot_time,
            } => {
                let grant = |tx: &mut Tx| copies.grant(tx, &volume, &node, &request, snapshot_time);
                let written = copies.store.update(grant).await;
                written.map_err(|error| Status::unavailable(error.to_string()))?;
                if let Some(lease) = copies.encoded_lease(&volume, &node) {
                    response
                        .metadata_mut()
                        .insert_bin(LEASE_HEADER, MetadataValue::from_bytes(&lease));
                }
            }
        }
        Ok(response)
    }
}

#[skep_async_trait::async_trait]
impl promotions_server::Promotions for CopiesServer {
    async fn begin(&self, request: Request<Vec<u8>>) -> Result<Response<()>, Status> {
        let (copies, promotion) = (self.copies.get()?, decode(request.get_ref())?);
        let begun = copies
            .store
            .update(|tx| conversions::promote(tx, &promotion));
        let begun = begun
            .await
            .map_err(|it| Status::unavailable(it.to_string()))?;
        begun.map(Response::new).map_err(Status::invalid_argument)
    }
}

impl ReplicatedVolumes {
    fn is_restored(&self, node: &str) -> bool {
        // Without a readable record, the assignments may be older than what the node has.
        !RestoredNodes::of(&self.store.view()).is_ok_and(|it| !it.nodes.contains(node))
    }

    /// Only for the primary, and not from a restored state that may be outdated.
    fn encoded_lease(&self, id: &str, node: &str) -> Option<Vec<u8>> {
        let view = self.store.view();
        let is_current = !self.is_restored(node) && inventory::blocker(&view, id).is_none();
        let lease = read(view.volume(id)?)?.0.lease;
        serde_json::to_vec(&lease.filter(|it| is_current && it.primary == node)?).ok()
    }

    async fn take_inventory(
        &self,
        node: &str,
        held: Option<&VolumeAssignment>,
    ) -> Result<(), Status> {
        let taken = self
            .store
            .update(|tx| inventory::take(tx, node, held))
            .await;
        taken.map_err(|error| Status::unavailable(error.to_string()))?;
        // The node must not get assignments from before its inventory.
        held.inspect(|held| self.note_volume(&held.id));
        Ok(())
    }

    /// Records a report, if the volume is stored on that node.
    fn hear(&self, volume: &str, node: String, report: Report) {
        let assignments = self.assignments.borrow();
        let assignment = assignments.get(volume);
        if assignment.is_none_or(|assignment| assignment.replica_set.member(&node).is_none()) {
            return;
        }
        drop(assignments);
        let mut heard = self.heard.lock();
        let reports = heard.reports.entry(volume.to_owned()).or_default();
        reports.insert(node, report);
        heard.marked.insert(volume.to_owned());
        self.news.notify_one();
    }

    fn grant(
        &self,
        tx: &mut Tx,
        id: &str,
        node: &str,
        change: &Change,
        snapshot_time: Option<u64>,
    ) -> Result<(), TxError> {
        // Nodes repeat their requests.
        if inventory::blocker(tx, id).is_some() {
            return Ok(());
        }
        if let Change::FailOver { epoch } = *change {
            let request = FailoverRequest {
                node: node.to_owned(),
                epoch,
                snapshot_time,
            };
            return self.fail_over(tx, id, request);
        }
        let Some((mut replica_set, _)) = tx.volume(id).and_then(|volume| read(volume)) else {
            return Ok(());
        };
        replica_set.grant(node, change, snapshot_time);
        run::write(tx, id, &replica_set)
    }
}

fn assignments_for(assignments: &BTreeMap<String, VolumeAssignment>, node: &str) -> Assignments {
    let own = assignments
        .values()
        .filter(|it| it.replica_set.member(node).is_some());
    let unreadable = assignments.values().filter(|it| it.is_unreadable);
    Assignments {
        unreadable: unreadable.map(|assignment| assignment.id.clone()).collect(),
        volumes: own.cloned().collect(),
        is_restored: false,
        names: assignments
            .values()
            .map(|assignment| assignment.name.clone())
            .collect(),
    }
}

fn decode<T: DeserializeOwned>(text: &[u8]) -> Result<T, Status> {
    if text.len() > MAX_MESSAGE_BYTES {
        return Err(Status::invalid_argument("the message is too long"));
    }
    serde_json::from_slice(text).map_err(|error| Status::invalid_argument(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::assignment_of;
    use skep_manager::volumes::replicated::tests::undecodable_volume;

    #[test]
    fn nodes_keep_a_volume_whose_state_cannot_be_decoded() {
        let assignment = assignment_of(&undecodable_volume()).unwrap();
        let sent = assignments_for(&[(assignment.id.clone(), assignment)].into(), "n1");
        let got: Assignments = serde_json::from_slice(&serde_json::to_vec(&sent).unwrap()).unwrap();
        assert!(got.volumes.is_empty());
        assert_eq!(got.unreadable, ["v1".to_owned()].into());
        assert_eq!(got.names, ["data".to_owned()].into());
    }
}
