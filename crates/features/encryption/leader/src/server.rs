//! The gRPC service Tunnels.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use skep_grpc::Streaming;
use skep_manager::Sessions;
use skep_manager::support::{ControlError, EncryptionStage as Stage, LeaderPart};
use skep_objects::skep_v1::{SwitchEncryptionRequest, TunnelReport, TunnelUpdate};
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{caller_of, skep_v1::tunnels_server::Tunnels};
use skep_store::records::NamedRecord as _;
use skep_store::{TxError, UpdateError};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};
use tonic::{Request, Response, Status};

use crate::leading::{Checks, Leading, Table, snapshot, with_stage};
use crate::members::Reports;
use crate::status::Snapshot;
use crate::switch::{self, summary};

/// How long a client waits for a switch. It continues afterwards.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the nodes may take to test their paths for a client. Those that take longer are named.
const CHECK_TIMEOUT: Duration = Duration::from_secs(7);
const MAX_ERROR_CHARS: usize = 400;

#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub leading: LeaderPart<Leading>,
    pub sessions: Sessions,
}

/// The updates for one node.
struct UpdateStream {
    node: String,
    tables: watch::Receiver<Option<Arc<Table>>>,
    checks: watch::Receiver<Checks>,
    /// What the node has been sent.
    sent: Option<(Arc<Table>, u64)>,
}

#[skep_async_trait::async_trait]
impl Tunnels for Server {
    type AttendStream = BoxStream<'static, Result<TunnelUpdate, Status>>;

    async fn attend(
        &self,
        request: Request<Streaming<TunnelReport>>,
    ) -> Result<Response<Self::AttendStream>, Status> {
        let leading = self.leading.get()?;
        let node = caller_of(&request)?.node_id;
        let mut reports = request.into_inner();
        let first = reports.message().await?;
        let first = first.ok_or_else(|| Status::invalid_argument("session id missing"))?;
        let ended = self.sessions.check(&node, &first.session_id)?;
        let updates = UpdateStream {
            node: node.clone(),
            tables: leading.table.subscribe(),
            checks: leading.checks.subscribe(),
            sent: None,
        };
        let mut last = leading.set_report(&node, bounded(first));
        let session = ended.clone();
        skep_async::spawn(async move {
            while let Some(Ok(Some(report))) = session.run_until_cancelled(reports.message()).await
            {
                last = leading.set_report(&node, bounded(report));
            }
            leading.remove_report(&node, &last);
        });
        let updates = futures::stream::unfold(updates, |mut updates| async move {
            Some((Ok(updates.next().await?), updates))
        });
        Ok(Response::new(
            updates.take_until(ended.cancelled_owned()).boxed(),
        ))
    }

    async fn switch(
        &self,
        request: Request<SwitchEncryptionRequest>,
    ) -> Result<Response<()>, Status> {
        let leading = self.leading.get()?;
        let is_wanted = request.into_inner().enabled;
        begin_switch(&leading, is_wanted).await?;
        let deadline = Instant::now() + SWITCH_TIMEOUT;
        let mut passes = leading.passes.subscribe();
        let mut reports = leading.reports.subscribe();
        loop {
            let now = read(&leading)?;
            let obstacles = switch::obstacles(&now.record, &now.members, now.data_path_port);
            match now.record.stage {
                Stage::On | Stage::Off if (now.record.stage == Stage::On) != is_wanted => {
                    let failure = leading.failure.lock().clone();
                    return Err(Status::invalid_argument(format!(
                        "nothing was changed: {failure}"
                    )));
                }
                // A swarm that has never switched may have nodes that cannot report.
                Stage::On | Stage::Off if obstacles.is_empty() || now.record.step == 0 => {
                    return Ok(Response::new(()));
                }
                _ => {}
            }
            let changed = async {
                tokio::select! {
                    _ = passes.changed() => {}
                    _ = reports.changed() => {}
                }
            };
            if timeout_at(deadline, changed).await.is_err() {
                let text = format!(
                    "the switch has not finished, and continues: {}",
                    summary(&obstacles)
                );
                return Err(Status::deadline_exceeded(text));
            }
            // The client asks the next leader.
            self.leading.get()?;
        }
    }

    async fn status(&self, request: Request<String>) -> Result<Response<Vec<u8>>, Status> {
        let leading = self.leading.get()?;
        let caller = caller_of(&request)?;
        let is_manager = caller.role == Some(NodeRole::Manager);
        let node = if is_manager {
            request.into_inner()
        } else {
            caller.node_id
        };
        let node = Some(node.as_str()).filter(|id| !id.is_empty());
        let before = read(&leading)?;
        let mut check = None;
        if before.record.stage != Stage::Off {
            check = Some(check_paths(&leading, &before, node).await);
        }
        let after = read(&leading)?;
        let mut status = after.status(node);
        status
            .problems
            .extend(check.and_then(|check| after.untested_nodes(node, check)));
        if !is_manager {
            let is_own =
                |subject: &skep_objects::problems::Subject| Some(subject.id.as_str()) == node;
            status
                .problems
                .retain(|problem| problem.about.iter().any(is_own));
        }
        let json =
            serde_json::to_vec(&status).map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(json))
    }
}

impl UpdateStream {
    /// Waits for the next change. `None` when the term has ended.
    async fn next(&mut self) -> Option<TunnelUpdate> {
        loop {
            let check = self.checks.borrow_and_update().of(&self.node);
            let table = self.tables.borrow_and_update().clone();
            if let Some(table) = table {
                let is_sent = |(sent, sent_check): &(Arc<Table>, u64)| {
                    Arc::ptr_eq(sent, &table) && *sent_check == check
                };
                if !self.sent.as_ref().is_some_and(is_sent) {
                    let before = self.sent.replace((Arc::clone(&table), check));
                    return Some(update(
                        before.as_ref().map(|(sent, _)| &**sent),
                        &table,
                        check,
                    ));
                }
            }
            tokio::select! {
                changed = self.tables.changed() => changed.ok()?,
                changed = self.checks.changed() => changed.ok()?,
            }
        }
    }
}

/// The changes from one table to another.
fn update(before: Option<&Table>, now: &Table, check: u64) -> TunnelUpdate {
    let known = |id: &str| before.and_then(|before| before.peers.get(id));
    let changed = now
        .peers
        .iter()
        .filter(|(id, peer)| known(id) != Some(peer));
    let former = before.iter().flat_map(|before| before.peers.keys());
    TunnelUpdate {
        settings: Some(now.settings),
        complete: before.is_none(),
        set_peers: changed
            .map(|(id, peer)| (id.clone(), peer.clone()))
            .collect(),
        removed_peers: former
            .filter(|id| !now.peers.contains_key(*id))
            .cloned()
            .collect(),
        check,
    }
}

/// A node's error is shown to operators, so it must not be long.
fn bounded(mut report: TunnelReport) -> TunnelReport {
    report.error = report.error.chars().take(MAX_ERROR_CHARS).collect();
    report
}

fn read(leading: &Leading) -> Result<Snapshot, Status> {
    leading
        .snapshot()
        .map_err(|error| Status::internal(error.to_string()))
}

async fn begin_switch(leading: &Leading, is_wanted: bool) -> Result<(), Status> {
    // In the transaction, so that no node joins between the check and the change.
    let begun = leading.store.update(|tx| -> Result<(), ControlError> {
        let now = snapshot(tx, &Reports::new()).map_err(TxError::from)?;
        let stage = switch::requested(now.record.stage, is_wanted, &now.members)
            .map_err(ControlError::Invalid)?;
        if stage != now.record.stage {
            with_stage(&now.record, stage).put(tx)?;
        }
        Ok(())
    });
    begun.await.map_err(|error| match error {
        UpdateError::Refused(error) => error.into(),
        UpdateError::Commit(error) => Status::unavailable(error.to_string()),
    })
}

/// Has one node or all test their paths, and waits for them. Returns the number of this check.
async fn check_paths(leading: &Leading, snapshot: &Snapshot, node: Option<&str>) -> u64 {
    let mut check = 0;
    leading
        .checks
        .send_modify(|checks| check = checks.ask(node));
    let is_done = |reports: &Reports| {
        let mut asked = snapshot.ready_nodes(node);
        asked.all(|(id, _)| reports.get(id).is_some_and(|report| report.check >= check))
    };
    let _ = timeout(CHECK_TIMEOUT, leading.reports.subscribe().wait_for(is_done)).await;
    check
}
