//! `POST /volumes/promote`, which only skep has: the content of local volumes replaces that of replicated ones.

use std::time::{Duration, SystemTime};

use serde::Deserialize;
use serde_json::Value;
use skep_api::{ApiError, Call, Manager, Response, Result, ask, call, call_leader, lookup};
use skep_lease::conversion::Promotion;
use skep_lease::replica_set::is_replicated;
use skep_lease::{ReplicaSet, VolumeRecord as _};
use skep_objects::api::encode::parse_time;
use skep_objects::ids::new_id;
use skep_objects::swarmkit as proto;
use skep_objects::{ErrorKind, SET_ASIDE_LABEL};
use skep_rpc::skep_v1::promotions_client::PromotionsClient;

use super::volume_names::{NODE_TIMEOUT, inspect, is_own, is_plain, name_of};
use super::volume_nodes;

/// How often the request looks whether the promotion has ended, and for how long the leader may not answer.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);
/// The volumes of a task are usually set aside within this time of each other.
const MAX_TIME_APART: Duration = Duration::from_secs(15);

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default, deny_unknown_fields)]
struct Request {
    volumes: Vec<String>,
    node: String,
    force: bool,
}

/// Answers with the names of the replicated volumes when they have the new content. It goes on without the client.
pub async fn promote(mut call: Call) -> Result<Response> {
    let request: Request = call.json().await?;
    let manager = call.api.manager()?;
    let first = request.volumes.first();
    let first = first.filter(|_| request.volumes.iter().all(|it| is_plain(it)));
    let first = first.ok_or_else(|| ApiError::invalid("Volumes must be names of volumes"))?;
    let node = match request.node.as_str() {
        "" => node_with(&call, &manager, first).await?,
        node => lookup::node(&manager, node).await?.id,
    };
    let known = ask!(manager, list_volumes, proto::ListVolumesRequest::default())?.volumes;
    let (mut volumes, mut names, mut times) = (Vec::new(), Vec::new(), Vec::new());
    for source in request.volumes {
        let found = local_volume(&call, &node, &source).await?;
        let target = target_of(&source, &found, &known)?;
        times.extend(set_aside_at(&found).map(|at| (at, source.clone())));
        let name = name_of(target).to_owned();
        if names.contains(&name) {
            return Err(ApiError::invalid(format!(
                "two volumes would replace {name}"
            )));
        }
        names.push(name);
        volumes.push((target.id.clone(), source));
    }
    if !request.force {
        check_times(&times).map_err(ApiError::invalid)?;
    }
    let id = new_id();
    let promotion = Promotion {
        id,
        node,
        volumes,
        is_forced: request.force,
    };
    let text = serde_json::to_vec(&promotion).unwrap_or_default();
    call_leader(call.api.leader()?, text, |leader, text| async {
        PromotionsClient::new(leader).begin(text).await
    })
    .await?;
    for (volume, _) in &promotion.volumes {
        await_end(&manager, volume, &promotion.id).await?;
    }
    call::ok(&serde_json::json!({"Volumes": names}))
}

async fn node_with(call: &Call, manager: &Manager, name: &str) -> Result<String> {
    let other = volume_nodes::other_node_with(&call.api, manager, name).await?;
    let here = call.api.engine.volumes().inspect(name).await;
    let here = here.ok().filter(|it| it.scope != "global");
    match (here.and(call.api.swarm.node_id()), other) {
        (Some(node), None) | (None, Some(node)) => Ok(node),
        (None, None) => Err(not_found(
            name,
            "no node that is up has such a local volume",
        )),
        (Some(_), Some(_)) => Err(ApiError::invalid(format!(
            "several nodes have a volume {name}: say which with --node"
        ))),
    }
}

fn not_found(name: &str, why: &str) -> ApiError {
    ApiError::new(ErrorKind::NotFound, format!("promote {name}: {why}"))
}

fn set_aside_at(volume: &Value) -> Option<SystemTime> {
    volume["Labels"].get(SET_ASIDE_LABEL)?;
    parse_time(volume["CreatedAt"].as_str()?).map(Into::into)
}

/// A database whose volumes are from different times is corrupt.
fn check_times(times: &[(SystemTime, String)]) -> Result<(), String> {
    let Some((first, last)) = times.iter().min().zip(times.iter().max()) else {
        return Ok(());
    };
    let apart = last.0.duration_since(first.0).unwrap_or_default();
    if apart <= MAX_TIME_APART {
        return Ok(());
    }
    let (first, last, seconds) = (&first.1, &last.1, apart.as_secs());
    Err(format!(
        "{first} was set aside {seconds} s before {last}: choose volumes with the same CreatedAt, or use --force"
    ))
}

async fn local_volume(call: &Call, node: &str, source: &str) -> Result<Value> {
    let found = tokio::time::timeout(NODE_TIMEOUT, inspect(&call.api, node, source)).await;
    let found = found.unwrap_or_else(|_| Err("its node does not answer".to_owned()));
    let found = found.map_err(|why| ApiError::unavailable(format!("promote {source}: {why}")))?;
    let why = "the node has no such local volume. All volumes of one command must be on one node";
    found.filter(is_own).ok_or_else(|| not_found(source, why))
}

/// The replicated volume that `source` was set aside from, or else that which its name refers to.
fn target_of<'a>(
    source: &str,
    found: &Value,
    known: &'a [proto::Volume],
) -> Result<&'a proto::Volume> {
    let replicated = || known.iter().filter(|it| is_replicated(it));
    let origin = found["Labels"][SET_ASIDE_LABEL].as_str();
    let is_named = |it: &&proto::Volume| {
        let rest = source.strip_prefix(name_of(it));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("-of-"))
    };
    let by_name = || {
        replicated()
            .filter(is_named)
            .max_by_key(|it| name_of(it).len())
    };
    let target = replicated().find(|it| Some(it.id.as_str()) == origin);
    let why = "it belongs to no replicated volume: create that first, with the name that comes before -of-";
    target
        .or_else(by_name)
        .ok_or_else(|| not_found(source, why))
}

/// The copy takes as long as the volume is large. The leader ends it if its node goes down before the commit.
async fn await_end(manager: &Manager, volume: &str, promotion: &str) -> Result<()> {
    let mut heard = tokio::time::Instant::now();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let volume_id = volume.to_owned();
        let stored = match ask!(manager, get_volume, proto::GetVolumeRequest { volume_id }) {
            Ok(answer) => answer.volume.unwrap_or_default(),
            Err(status) if status.code() == tonic::Code::NotFound => return Err(status.into()),
            Err(_) if heard.elapsed() < LEADER_TIMEOUT => continue,
            Err(status) => return Err(status.into()),
        };
        heard = tokio::time::Instant::now();
        let state = ReplicaSet::of(&stored)
            .map_err(|why| ApiError::internal(format!("volume {}: {why}", name_of(&stored))))?
            .unwrap_or_default();
        let Some(conversion) = state.conversion.as_ref().filter(|it| it.id == promotion) else {
            return Ok(());
        };
        let what = conversion.describe(state.host(&conversion.node));
        let what = format!("volume {}: {what}", name_of(&stored));
        let is_needed = |node: &str| node == conversion.node || state.primary() == Some(node);
        let down = state
            .members
            .iter()
            .find(|it| it.is_down && is_needed(&it.node));
        if conversion.failure.is_some() {
            return Err(ApiError::new(ErrorKind::Conflict, what));
        } else if let Some(down) = down.filter(|it| conversion.is_committed && !it.is_leaving) {
            let why = format!("{what}. It continues when {} is back or removed", down.host);
            return Err(ApiError::unavailable(why));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_that_were_set_aside_at_different_times_are_refused() {
        let at = |name: &str, second: u8| {
            let time = format!("2026-05-01T03:00:{second}Z");
            let volume = serde_json::json!({"Labels": {SET_ASIDE_LABEL: "id"}, "CreatedAt": time});
            (set_aside_at(&volume).unwrap(), name.to_owned())
        };
        assert_eq!(check_times(&[at("data", 12), at("wal", 10)]), Ok(()));
        let refused = check_times(&[at("data", 40), at("wal", 10)]).unwrap_err();
        assert!(refused.starts_with("wal was set aside 30 s before data"));
    }
}
