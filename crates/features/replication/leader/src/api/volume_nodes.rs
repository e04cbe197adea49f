//! Finds the node that has a volume, so that any manager can back it up or restore it.

use futures::StreamExt as _;
use skep_api::{ApiError, Daemon, Manager, Result, ask, lookup::Search};
use skep_lease::replica_set::mounts;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_manager::local_data::{Claim, DataSlot, NodeVolume};
use skep_manager::volumes::replicated::state;
use skep_objects::swarmkit::{self as proto, mount, node_status::State};
use skep_store::View;

use super::volume_names::{CONCURRENT_NODES, NODE_TIMEOUT, inspect, is_own, is_plain, name_of};

/// The id of the other node that has a volume: the primary of a replicated one, or the node of a service's data. None on a
/// worker, without a leader, if this node has it, or if no node has.
pub async fn find(daemon: &Daemon, name: &str, search: Search) -> Result<Option<String>> {
    let Some(manager) = daemon.manager().ok().filter(|_| is_plain(name)) else {
        return Ok(None);
    };
    let local = daemon.engine.volumes().inspect(name).await;
    let is_here = local.is_ok_and(|it| it.driver != skep_lease::DRIVER || it.scope != "global");
    let own = daemon.swarm.node_id();
    let of_service =
        node_of_data(&daemon.swarm.view()?, name).filter(|it| Some(it) != own.as_ref());
    // A volume here that no container uses may be one that the service has left behind.
    let is_unused = daemon.engine.volumes().users_of(name).is_empty();
    match of_service {
        Some(_) if is_here && is_unused && search == Search::OfServices => {
            return Err(ApiError::invalid(format!(
                "this node has a volume {name}, but its service uses that of another node: say which with --node"
            )));
        }
        Some(node) if is_unused => return Ok(Some(node)),
        _ if is_here => return Ok(None),
        _ => {}
    }
    // The leader is asked, since this manager's store may lag. A restore must also work after a loss of the quorum.
    let Ok(listed) = ask!(manager, list_volumes, proto::ListVolumesRequest::default()) else {
        return Ok(None);
    };
    let mut named = listed.volumes.iter().filter(|it| name_of(it) == name);
    if let Some(replica_set) = named.find_map(|it| ReplicaSet::of(it).transpose()) {
        let replica_set = replica_set.map_err(|it| ApiError::internal(it.to_string()))?;
        let primary = replica_set.primary().ok_or_else(|| {
            ApiError::invalid(format!(
                "volume {name} is on no node yet: start its service once"
            ))
        })?;
        return Ok(Some(primary.to_owned()).filter(|it| Some(it) != own.as_ref()));
    }
    // A service that is deployed again returns to its volume.
    let is_claimed = !Claim::on(&daemon.swarm.view()?, name).is_ok_and(|it| it.is_empty());
    if search == Search::OfServices && !is_claimed && !is_mounted_by_service(&manager, name).await?
    {
        return Ok(None);
    }
    other_node_with(daemon, &manager, name).await
}

/// The node on which the swarm's services have their data under this name, if that is one node, and it is up.
fn node_of_data(view: &View, name: &str) -> Option<String> {
    let mut claims = Claim::on(view, name).ok()?;
    claims.retain(|claim| claim.is_data && DataSlot::of_claim(view, claim).is_some());
    let node = claims.pop()?.node;
    let is_up = view.node(&node).is_some_and(|it| state(it) == State::Ready);
    let is_only = claims.iter().all(|claim| claim.node == node);
    (is_up && is_only && NodeVolume::is_on(view, name, &node)).then_some(node)
}

/// The only other node that has a volume of its own with this name.
pub(super) async fn other_node_with(
    daemon: &Daemon,
    manager: &Manager,
    name: &str,
) -> Result<Option<String>> {
    let own = daemon.swarm.node_id();
    let mut nodes = ask!(manager, list_nodes, proto::ListNodesRequest::default())?.nodes;
    nodes.retain(|node| {
        let is_down = node.status.as_ref().map(|it| it.state()) == Some(State::Down);
        !is_down && Some(&node.id) != own.as_ref() && !node.runs_dockerd()
    });
    only_node_with(daemon, nodes, name).await
}

async fn only_node_with(
    daemon: &Daemon,
    nodes: Vec<proto::Node>,
    name: &str,
) -> Result<Option<String>> {
    let answers = futures::stream::iter(nodes).map(|node| async move {
        let found = tokio::time::timeout(NODE_TIMEOUT, inspect(daemon, &node.id, name)).await;
        let host = node.description.map_or(node.id.clone(), |it| it.hostname);
        match found {
            Ok(Ok(found)) => Ok(found.filter(is_own).map(|_| (host, node.id))),
            Ok(Err(_)) | Err(_) => Err(ApiError::unavailable(format!(
                "cannot check whether node {host} has the volume {name}: try again, or say where it is with --node"
            ))),
        }
    });
    let answers: Vec<_> = answers.buffer_unordered(CONCURRENT_NODES).collect().await;
    let found = answers.into_iter().filter_map(Result::transpose);
    let mut found = found.collect::<Result<Vec<(String, String)>>>()?;
    found.sort();
    if found.len() > 1 {
        let hosts: Vec<String> = found.into_iter().map(|(host, _)| host).collect();
        let hosts = hosts.join(", ");
        return Err(ApiError::invalid(format!(
            "{hosts} have a volume {name}: say which with --node"
        )));
    }
    Ok(found.pop().map(|(_, id)| id))
}

async fn is_mounted_by_service(manager: &Manager, name: &str) -> Result<bool> {
    let services = ask!(
        manager,
        list_services,
        proto::ListServicesRequest::default()
    )?
    .services;
    let tasks = services.iter().map(|it| it.spec.as_ref()?.task.as_deref());
    let mut all = tasks.flat_map(mounts);
    Ok(all.any(|it| it.r#type() == mount::Type::Volume && it.source == name))
}
