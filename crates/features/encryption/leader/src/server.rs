//! The gRPC service Tunnels.

use std::net::IpAddr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use skep_grpc::Streaming;
use skep_manager::Sessions;
use skep_manager::support::{ControlError, EncryptionStage as Stage, LeaderPart, role_of_token};
use skep_objects::skep_v1::{
    SwitchEncryptionRequest, TunnelReport, TunnelUpdate, VisitRequest, VisitResponse,
    VisitedManager,
};
use skep_objects::swarmkit::NodeRole;
use skep_rpc::{caller_of, skep_v1::tunnels_server::Tunnels};
use skep_store::records::NamedRecord as _;
use skep_store::{TxError, UpdateError};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tonic::{Request, Response, Status};

use crate::leading::{Leading, choose_plain_text, snapshot, with_stage};
use crate::members::Reports;
use crate::status::Snapshot;
use crate::switch::{self, summary};
use crate::updates::UpdateStream;

/// How long a client waits for a switch, and how much longer for each node. The switch continues afterwards.
const SWITCH_TIMEOUT: Duration = Duration::from_secs(60);
const SWITCH_TIME_PER_NODE: Duration = Duration::from_secs(2);
/// Each look at a switch reads all paths, so reports within this time are looked at together.
const SWITCH_POLL_PAUSE: Duration = Duration::from_millis(50);
const KEY_BYTES: usize = 32;
/// How long the nodes may take to test their paths for a client. Those that take longer are named.
const CHECK_TIMEOUT: Duration = Duration::from_secs(7);
const MAX_ERROR_CHARS: usize = 400;

#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub leading: LeaderPart<Leading>,
    pub sessions: Sessions,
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
        let updates = UpdateStream::new(node.clone(), &leading);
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

    async fn visit(
        &self,
        request: Request<VisitRequest>,
    ) -> Result<Response<VisitResponse>, Status> {
        let leading = self.leading.get()?;
        let seen_endpoint = caller_of(&request)?.remote_addr.unwrap_or_default();
        let VisitRequest { token, guest } = request.into_inner();
        let view = leading.store.view();
        view.the_cluster()
            .and_then(|cluster| role_of_token(cluster, &token))
            .ok_or_else(|| Status::invalid_argument("a valid join token is necessary"))?;
        let guest = guest
            .filter(|guest| {
                guest.public_key.len() == KEY_BYTES && guest.address.parse::<IpAddr>().is_ok()
            })
            .ok_or_else(|| Status::invalid_argument("a guest needs a key and an address"))?;
        leading
            .guests
            .send_if_modified(|guests| guests.admit(guest, Instant::now()));
        let members = read(&leading)?.members.into_values();
        let managers = members
            .filter(|member| {
                member.is_ready && member.peer.as_ref().is_some_and(|peer| peer.is_manager)
            })
            .map(|member| VisitedManager {
                error: member
                    .report
                    .map(|report| report.error.clone())
                    .unwrap_or_default(),
                name: member.name,
                peer: member.peer,
            });
        Ok(Response::new(VisitResponse {
            managers: managers.collect(),
            seen_endpoint,
        }))
    }

    async fn switch(
        &self,
        request: Request<SwitchEncryptionRequest>,
    ) -> Result<Response<()>, Status> {
        let leading = self.leading.get()?;
        let is_wanted = request.into_inner().enabled;
        let first_step = begin_switch(&leading, is_wanted).await?;
        let nodes = u32::try_from(read(&leading)?.members.len()).unwrap_or(u32::MAX);
        let deadline = Instant::now() + SWITCH_TIMEOUT + SWITCH_TIME_PER_NODE * nodes;
        let mut passes = leading.passes.subscribe();
        let mut reports = leading.reports.subscribe();
        loop {
            let now = read(&leading)?;
            let obstacles = switch::obstacles(&now.record, &now.members, now.data_path_port);
            match now.record.stage {
                Stage::On | Stage::Off if (now.record.stage == Stage::On) != is_wanted => {
                    let failure = now.failed_tests.cause;
                    return Err(Status::invalid_argument(format!(
                        "nothing was changed: {failure}"
                    )));
                }
                // A swarm that is not switched may have nodes that cannot report.
                Stage::On | Stage::Off if obstacles.is_empty() || now.record.step == first_step => {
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
            sleep(SWITCH_POLL_PAUSE).await;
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

/// Returns the step from before the request.
async fn begin_switch(leading: &Leading, is_wanted: bool) -> Result<u64, Status> {
    // In the transaction, so that no node joins between the check and the change.
    let begun = leading.store.update(|tx| -> Result<u64, ControlError> {
        let now = snapshot(tx, &Reports::new()).map_err(TxError::from)?;
        // The operator's request replaces a test that the leader has begun.
        let before = if now.record.is_automatic {
            Stage::Off
        } else {
            now.record.stage
        };
        let stage =
            switch::requested(before, is_wanted, &now.members).map_err(ControlError::Invalid)?;
        if stage != now.record.stage || now.record.is_automatic {
            with_stage(&now.record, stage).put(tx)?;
        }
        // Otherwise the leader records the choice when the test has passed.
        if stage == if is_wanted { Stage::On } else { Stage::Off } {
            choose_plain_text(tx, !is_wanted)?;
        }
        Ok(now.record.step)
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
