//! The routes below `/swarm/recovery`, with which a client replaces lost nodes, and the restore of a swarm from a repository.
//!
//! The client takes the steps, since only it reaches the new servers. The swarm stores what it needs to repeat them.

use std::sync::Arc;

use skep_api::{ApiError, Call, Response, Result, call, lookup};
use skep_backup_leader::lost_nodes::{describe, waiting_claims};
use skep_manager::RecordClient;
use skep_manager::local_data::Replacement;
use skep_manager::volumes::replicated::{host, state};
use skep_node::SwarmNode;
use skep_objects::ErrorKind;
use skep_objects::api::swarm::InitRequest;
use skep_objects::capabilities::unsupported_by_dockerd;
use skep_objects::recovery::{Finish, LostNode, Plan, ReplacementState, SwarmBackup};
use skep_objects::swarmkit::{NodeRole, node_status::State};
use skep_store::View;
use skep_store::records::{Record as _, UnreadableRecord};

use super::{credentials, target};
use crate::{BackupFailure, Backups};

fn unreadable(error: UnreadableRecord) -> ApiError {
    ApiError::internal(error.to_string())
}

fn records(call: &Call) -> Result<RecordClient<Replacement>> {
    Ok(RecordClient::new(call.api.manager()?))
}

async fn stored_nodes(call: &Call) -> Result<Vec<LostNode>> {
    let stored = records(call)?
        .with_prefix(&Replacement::name_of(""))
        .await?;
    Ok(stored.into_iter().map(|(_, record)| record.0).collect())
}

/// `GET /swarm/recovery`: for the swarm backup in the repository `from`, or else for the nodes that are being replaced and
/// the one with the id `node`. With `hostname`, only for nodes of that name.
pub(super) async fn plan(call: Call) -> Result<Response> {
    let backups = call.api.state::<Backups>()?;
    let (repository, wanted) = (call.query.get("from"), call.query.get("node"));
    let mut plan = Plan::default();
    let view = if repository.is_empty() {
        plan.nodes = stored_nodes(&call).await?;
        if !wanted.is_empty() && plan.nodes.iter().all(|node| node.id != wanted) {
            plan.nodes.push(describe_down_node(&call, wanted).await?);
        }
        call.api.swarm.view()?
    } else {
        // The client then sees whether its earlier run has restored the swarm.
        drop(backups.0.swarm_restore.lock().await);
        let target = target(&call, None, repository).await?;
        let fetched = backups.fetch_swarm(call.query.get("id"), &target).await?;
        let view = SwarmNode::preview_backup(&fetched.file, &fetched.key).await?;
        plan.nodes = all_nodes(&view)?;
        plan.backup = Some(SwarmBackup {
            id: fetched.backup.id,
            cluster_id: view
                .the_cluster()
                .map(|it| it.id.clone())
                .unwrap_or_default(),
            time: fetched.backup.time,
            services: view.services().count(),
            has_images: fetched.backup.load.is_some(),
        });
        view
    };
    let hostname = call.query.get("hostname");
    plan.nodes
        .retain(|node| hostname.is_empty() || node.hostname == hostname);
    if !call.query.flag("nodesOnly") {
        plan.volumes = backups
            .lost_volumes(&view, &plan.nodes, &credentials(&call)?)
            .await;
    }
    call::ok(&plan)
}

/// Also those that were being replaced when the backup was made.
fn all_nodes(backup: &View) -> Result<Vec<LostNode>> {
    let earlier = Replacement::all(backup).map(|record| record.map(|it| it.0));
    let nodes = backup
        .nodes()
        .filter(|node| !Replacement::exists_for(backup, &node.id));
    let all = earlier.chain(nodes.map(|node| describe(backup, node, true)));
    let of_backup = |node: LostNode| LostNode {
        is_from_backup: true,
        ..node
    };
    all.map(|node| node.map(of_backup).map_err(unreadable))
        .collect()
}

async fn describe_down_node(call: &Call, id: &str) -> Result<LostNode> {
    let node = lookup::node(&call.api.manager()?, id).await?;
    if state(&node) != State::Down {
        let name = host(&node);
        return Err(ApiError::new(
            ErrorKind::Conflict,
            format!(
                "node {name} is not down: turn it off first, or add a server with `skep node add` and drain {name}"
            ),
        ));
    }
    let view = call.api.swarm.view()?;
    let mut managers = view
        .nodes()
        .filter(|it| it.role() == NodeRole::Manager && it.id != node.id);
    if let Some(dockerd) = managers.find(|manager| manager.runs_dockerd()) {
        let manager = format!("the manager {}", host(dockerd));
        let refusal = unsupported_by_dockerd(&manager, "the replacement of nodes");
        return Err(ApiError::not_implemented(refusal));
    }
    describe(&view, &node, false).map_err(unreadable)
}

/// From now on the node can be removed, and slots keep waiting for its data.
pub(super) async fn begin(call: Call, id: &str) -> Result<Response> {
    let (records, name) = (records(&call)?, Replacement::name_of(id));
    let mut node = match records.get(&name).await? {
        Some(Replacement(node)) => node,
        None => describe_down_node(&call, id).await?,
    };
    if node.state == ReplacementState::Vacant {
        node.state = ReplacementState::Begun;
    }
    records.put(&name, &Replacement(node)).await?;
    Ok(call::empty(http::StatusCode::NO_CONTENT))
}

/// The record keeps only what is still to be done, and is removed if that is nothing.
pub(super) async fn finish(mut call: Call, id: &str) -> Result<Response> {
    let Finish {
        is_vacant,
        mut missing,
    } = call.json_or_default().await?;
    let (records, name) = (records(&call)?, Replacement::name_of(id));
    if let Some(Replacement(mut node)) = records.get(&name).await? {
        node.started_without
            .retain(|volume, _| missing.contains(volume));
        let waiting = waiting_claims(&call.api.swarm.view()?, &node).map_err(unreadable)?;
        missing.extend(waiting.into_iter().map(|claim| claim.source));
        for volumes in [&mut node.data, &mut node.backed_up, &mut node.replicated] {
            volumes.retain(|volume| missing.contains(volume));
        }
        if node.state != ReplacementState::Replaced {
            node.state = if is_vacant {
                ReplacementState::Vacant
            } else {
                ReplacementState::Replaced
            };
        }
        if missing.is_empty() && node.state == ReplacementState::Replaced {
            records.remove(&name).await?;
        } else {
            records.put(&name, &Replacement(node)).await?;
        }
    }
    Ok(call::empty(http::StatusCode::NO_CONTENT))
}

/// `POST /swarm/restore?from=REPOSITORY`. With `allLost`, every node of the backup is to be replaced, and this one runs no
/// task until it is made active.
pub async fn restore_from_repository(call: &Call, mut request: InitRequest) -> Result<Response> {
    let target = target(call, None, call.query.get("from")).await?;
    let (backups, swarm) = (call.api.state::<Backups>()?, call.api.swarm.clone());
    let turn = Arc::clone(&backups.0.swarm_restore).lock_owned().await;
    let fetched = backups.fetch_swarm(call.query.get("id"), &target).await?;
    let mut lost = Vec::new();
    if call.query.flag("allLost") {
        lost = all_nodes(&SwarmNode::preview_backup(&fetched.file, &fetched.key).await?)?;
        "pause".clone_into(&mut request.availability);
    }
    swarm.refuse_member()?;
    // It goes on without its client. The images come first, so that a swarm that exists has them.
    let restored = skep_async::spawn(async move {
        let _turn = turn;
        backups.restore_images(&fetched.backup, &target).await?;
        let restored = swarm.restore(&fetched.file, &fetched.key, request, lost);
        Ok::<_, ApiError>(restored.await?)
    });
    call::ok(&restored.await.map_err(|_| BackupFailure::Broken)??)
}
