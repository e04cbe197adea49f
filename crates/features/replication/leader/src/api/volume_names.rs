//! Finds the volumes that nodes have under the name of a new replicated volume. One of them is converted, because the
//! service would otherwise start on an empty volume.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _};
use http::{Request, StatusCode};
use skep_api::{ApiError, Daemon, Result, ask, tunnel};
use skep_lease::conversion::{FROM_OPTION, LABELS_OPTION, SOURCES_OPTION};
use skep_lease::replica_set::{
    asks_for_replication, driver_of, is_replicated, mounts, replicating_drivers,
};
use skep_lease::{DRIVER, VolumeOptions};
use skep_manager::volumes::replicated::{host, state};
use skep_objects::ErrorKind;
use skep_objects::swarmkit::{self as proto, node_status::State};
use skep_rpc::Backoff;
use tokio::time::{Instant, sleep, timeout_at};

/// How long a node may take to answer. After an election it first has to find the new leader.
pub(super) const NODE_TIMEOUT: Duration = Duration::from_secs(10);
pub(super) const CONCURRENT_NODES: usize = 32;
/// The value of the option `from` for a volume that begins empty.
const NO_SOURCE: &str = "none";

pub(super) fn name_of(volume: &proto::Volume) -> &str {
    let annotations = volume.annotations();
    annotations.map_or("", |it| &it.name)
}

/// [`find_sources`] for the replicated volumes that a service would create.
pub(super) async fn check_service(daemon: &Daemon, spec: &mut proto::ServiceSpec) -> Result<()> {
    for (name, driver) in replicating_drivers(spec) {
        find_sources(daemon, name, driver).await?;
    }
    Ok(())
}

/// Refuses an update that gives the driver `skep`, without replicas, to a volume that a node with a task of the service
/// has with another driver. The update would stop that task, and the node would reject the next one.
pub(super) async fn check_update(
    daemon: &Daemon,
    service: &proto::Service,
    spec: &proto::ServiceSpec,
) -> Result<()> {
    let is_skep = |mount: &&proto::Mount| driver_of(mount).is_some_and(|it| it.name == DRIVER);
    let before = mounts(service.spec.as_ref().and_then(|it| it.task.as_deref()));
    let is_new = |mount: &&proto::Mount| {
        !before
            .iter()
            .filter(is_skep)
            .any(|it| it.source == mount.source)
    };
    let added: Vec<_> = mounts(spec.task.as_deref())
        .iter()
        .filter(is_skep)
        .filter(is_new)
        .filter(|it| is_plain(&it.source) && !driver_of(it).is_some_and(asks_for_replication))
        .collect();
    if added.is_empty() {
        return Ok(());
    }
    let view = daemon.swarm.view()?;
    let running = view
        .tasks_by_service(&service.id)
        .filter(|it| it.observed_state() == proto::TaskState::Running);
    let nodes: std::collections::BTreeSet<String> =
        running.map(|it| it.node_id.to_string()).collect();
    for mount in added {
        let name = &mount.source;
        let drivers = nodes
            .iter()
            .map(|node| tokio::time::timeout(NODE_TIMEOUT, inspect(daemon, node, name)));
        // A node that does not answer loses nothing: it rejects the task, as Docker does.
        let found = futures::future::join_all(drivers).await;
        if let Some(volume) = found
            .into_iter()
            .flatten()
            .flatten()
            .flatten()
            .find(|it| it["Driver"] != DRIVER)
        {
            return Err(ApiError::invalid(format!(
                "volume {name} already exists with the driver {}, and can only be converted to a replicated volume: add copies=2",
                volume["Driver"]
            )));
        }
    }
    Ok(())
}

/// The managers refuse other names, with the rules for names.
pub(super) fn is_plain(name: &str) -> bool {
    name.len() >= 2
        && name
            .chars()
            .all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it))
}

/// For a new replicated volume: adds the nodes that have a volume of its name to the options. Every skep node has to
/// answer, except those that are down if the option `from` rules them out.
pub async fn find_sources(daemon: &Daemon, name: &str, driver: &mut proto::Driver) -> Result<()> {
    let invalid = |why: String| ApiError::invalid(format!("volume {name}: {why}"));
    VolumeOptions::parse(&driver.options).map_err(invalid)?;
    if !is_plain(name) {
        return Ok(());
    }
    let manager = daemon.manager()?;
    let known = ask!(manager, list_volumes, proto::ListVolumesRequest::default())?.volumes;
    if known
        .iter()
        .any(|it| is_replicated(it) && name_of(it) == name)
    {
        return Ok(());
    }
    let mut nodes = ask!(manager, list_nodes, proto::ListNodesRequest::default())?.nodes;
    let from = driver.options.get(FROM_OPTION).map(String::as_str);
    let is_ruled_out = |node: &proto::Node| {
        state(node) == State::Down && from.is_some_and(|it| it != node.id && it != host(node))
    };
    nodes.retain(|node| !node.runs_dockerd() && !is_ruled_out(node));
    let answers = futures::stream::iter(nodes).map(|node| source_on(daemon, node, name));
    let answers = answers.buffer_unordered(CONCURRENT_NODES);
    let sources: Vec<Option<Source>> = answers.try_collect().await?;
    let sources = choose(sources.into_iter().flatten().collect(), from).map_err(invalid)?;
    if let Some(chosen) = sources.first() {
        let nodes: Vec<&str> = sources.iter().map(|it| it.node.as_str()).collect();
        let (options, labels) = (&mut driver.options, &chosen.volume["Labels"]);
        options.insert(SOURCES_OPTION.to_owned(), nodes.join(" "));
        if labels.is_object() {
            options.insert(LABELS_OPTION.to_owned(), labels.to_string());
        }
    }
    Ok(())
}

/// A node's own volume with the name of a new replicated one.
struct Source {
    host: String,
    node: String,
    volume: serde_json::Value,
}

/// Puts the volume to convert first.
fn choose(mut sources: Vec<Source>, from: Option<&str>) -> Result<Vec<Source>, String> {
    let is_chosen = |it: &Source| from.is_none_or(|from| from == it.host || from == it.node);
    sources.sort_by_key(|it| (!is_chosen(it), it.host.clone()));
    match (sources.iter().filter(|it| is_chosen(it)).count(), from) {
        (0, None | Some(NO_SOURCE)) => {
            return match sources.first() {
                Some(it) => Err(format!(
                    "{} has a volume of this name: convert or remove it",
                    it.host
                )),
                None => Ok(Vec::new()),
            };
        }
        (0, Some(from)) => return Err(format!("{from} has no volume of this name to convert")),
        (1, _) => {}
        _ => {
            let hosts: Vec<&str> = sources.iter().map(|it| it.host.as_str()).collect();
            return Err(format!(
                "{} have a volume of this name: choose the one to convert with the driver option from=NODE",
                hosts.join(", ")
            ));
        }
    }
    let Source { host, volume, .. } = &sources[0];
    let has_options = volume["Options"]
        .as_object()
        .is_some_and(|it| !it.is_empty());
    if volume["Driver"] != DRIVER && (volume["Driver"] != "local" || has_options) {
        return Err(format!(
            "it already exists on {host}, and is not stored on that node's disk: use a new name, and restore a \
             backup into it"
        ));
    }
    Ok(sources)
}

async fn source_on(daemon: &Daemon, node: proto::Node, name: &str) -> Result<Option<Source>> {
    let host = node.description.map_or(node.id.clone(), |it| it.hostname);
    let (deadline, mut cause) = (Instant::now() + NODE_TIMEOUT, "it is down".to_owned());
    let mut backoff = Backoff::doubling(Duration::from_millis(50), Duration::from_secs(1));
    while node.status.as_ref().map(|it| it.state()) != Some(State::Down)
        && Instant::now() < deadline
    {
        cause = match timeout_at(deadline, inspect(daemon, &node.id, name)).await {
            Ok(Ok(found)) => {
                let (own, node) = (found.filter(is_own), node.id);
                return Ok(own.map(|volume| Source { host, node, volume }));
            }
            Ok(Err(error)) => error,
            Err(_) => "it does not answer".to_owned(),
        };
        sleep(backoff.next_delay()).await;
    }
    Err(ApiError::unavailable(format!(
        "volume {name}: cannot check whether node {host} has a volume of this name: {cause}. Bring the node back, \
         or remove it with `docker node rm {host}`. If it is down and has none, add the driver option from=none, \
         or from=NODE for a conversion"
    )))
}

/// Whether a node's volume is not its part of a replicated one, or the leftover of that.
pub(super) fn is_own(volume: &serde_json::Value) -> bool {
    volume["Driver"] != DRIVER || volume["Scope"] != "global"
}

pub(super) async fn inspect(
    daemon: &Daemon,
    node: &str,
    name: &str,
) -> Result<Option<serde_json::Value>, String> {
    // This version of the API has no cluster volumes.
    let request = Request::get(format!("/v1.41/volumes/{name}"));
    let (status, body) = tunnel::ask(&daemon.swarm, node, request).await?;
    match status {
        StatusCode::OK => Ok(Some(body)),
        StatusCode::NOT_FOUND => Ok(None),
        _ => Err(body["message"]
            .as_str()
            .unwrap_or(status.as_str())
            .to_owned()),
    }
}

/// Refuses to remove this host's volume by a name that a replicated volume has too.
pub fn refuse_ambiguous_removal(daemon: &Daemon, name: &str) -> Result<()> {
    let Ok(view) = daemon.swarm.view() else {
        return Ok(());
    };
    let mut volumes = view.volumes();
    match volumes.find(|it| is_replicated(it) && name_of(it) == name) {
        None => Ok(()),
        Some(replicated) => Err(ApiError::new(
            ErrorKind::Conflict,
            format!(
                "remove {name}: both a volume of this host and a replicated volume have this name. Remove the \
                 replicated one by its id: docker volume rm {}",
                replicated.id
            ),
        )),
    }
}
