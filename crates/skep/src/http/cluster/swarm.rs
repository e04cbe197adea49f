//! `/swarm/*`: the swarm itself, and this node's membership.

use http::StatusCode;
use serde_json::json;
use skep_objects::api::swarm::{InitRequest, JoinRequest, SwarmSpec, UnlockKey};
use skep_objects::convert::swarm;
use skep_objects::labels::Kind;
use skep_objects::swarmkit as proto;

use super::{ask, backup, lookup};
use crate::http::call::{self, Call, Response};
use crate::http::error::{ApiError, Result};
use crate::http::label_check;

pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    let node = call.api.swarm.clone();
    match (call.method().as_str(), path) {
        ("GET", ["swarm"]) => {
            let cluster = lookup::cluster(&call.api.manager()?).await?;
            call::ok(&swarm::from_cluster(
                &cluster,
                skep_node::tls_info(&cluster),
            ))
        }
        ("GET", ["swarm", "references"]) => call::ok(&node.references()?),
        ("POST", ["swarm", "init"]) => {
            let request: InitRequest = call.json().await?;
            call.audit("created a swarm".to_owned());
            call::ok(&node.init(request).await?)
        }
        ("POST", ["swarm", "join"]) => {
            let request: JoinRequest = call.json().await?;
            call.audit("added this node to a swarm".to_owned());
            node.join(request).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["swarm", "leave"]) => {
            node.leave(call.query.flag("force")).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["swarm", "move"]) => {
            let request: InitRequest = call.json().await?;
            node.move_to(request).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["swarm", "update"]) => update(call).await,
        ("GET", ["swarm", "tasks"]) => super::feed::follow(&call),
        ("GET", ["swarm", "doctor"]) => doctor(&call).await,
        ("GET", ["swarm", "session"]) => call::ok(&serde_json::json!({
            "HasSkepLeader": node.has_skep_leader(),
            "IsActive": !node.is_paused_or_drained(),
            "IsEncrypted": node.is_encrypted(),
        })),
        ("GET", ["swarm", "firewall"]) => call::ok(&node.setup_warnings().await),
        ("POST", ["swarm", "backup"]) => backup::make(call::for_feature(call)).await,
        ("POST", ["swarm", "restore"]) => backup::restore(call::for_feature(call)).await,
        ("GET", ["swarm", "unlockkey"]) => call::ok(&UnlockKey {
            unlock_key: node.unlock_key().await?,
        }),
        ("POST", ["swarm", "unlock"]) => {
            let key: UnlockKey = call.json().await?;
            node.unlock(&key.unlock_key).await?;
            Ok(call::empty(StatusCode::OK))
        }
        _ => Err(ApiError::no_route()),
    }
}

async fn update(mut call: Call) -> Result<Response> {
    let spec: SwarmSpec = call.json().await?;
    let index = call.query.version("swarm")?;
    let rotation = proto::KeyRotation {
        worker_join_token: rotates(&call, "rotateWorkerToken")?,
        manager_join_token: rotates(&call, "rotateManagerToken")?,
        manager_unlock_key: rotates(&call, "rotateManagerUnlockKey")?,
    };
    let manager = call.api.manager()?;
    let cluster = lookup::cluster(&manager).await?;
    label_check::update(Kind::Swarm, &spec, &json!({"Labels": cluster.labels()}))?;
    // The body is the whole spec: what it leaves out goes back to its default.
    let spec = swarm::to_spec(spec, swarm::default_spec())?;
    for feature in call.api.features {
        feature.admit_swarm(&call.api, &spec, cluster.spec.as_ref())?;
    }
    let labels = spec.annotations.clone().unwrap_or_default().labels;
    let request = proto::UpdateClusterRequest {
        cluster_id: cluster.id.clone(),
        cluster_version: Some(proto::Version { index }),
        spec: Some(spec),
        rotation: Some(rotation),
    };
    ask!(manager, update_cluster, request)?;
    let mut warnings = Vec::new();
    // The update has succeeded, also if this manager stops now.
    if let Ok(view) = call.api.swarm.view() {
        let proxies = call.api.facts.config().engine.registries.proxies.clone();
        let proxy: skep_alerts::HttpProxy = Box::new(move || proxies.rule());
        warnings.extend(
            skep_alerts::test_changed_channels(&view, cluster.labels(), &labels, &proxy).await,
        );
    }
    // Docker's answer has no body, and its clients ignore one.
    if warnings.is_empty() {
        return Ok(call::empty(StatusCode::OK));
    }
    call::ok(&json!({"Warnings": warnings}))
}

/// A boolean as Go parses it; anything else is refused.
fn rotates(call: &Call, name: &str) -> Result<bool> {
    match call.query.get(name) {
        "" | "0" | "f" | "F" | "false" | "False" | "FALSE" => Ok(false),
        "1" | "t" | "T" | "true" | "True" | "TRUE" => Ok(true),
        other => Err(ApiError::invalid(format!(
            "invalid value for {name}: strconv.ParseBool: parsing {other:?}: invalid syntax"
        ))),
    }
}

async fn doctor(call: &Call) -> Result<Response> {
    let of_features =
        futures::future::join_all(call.api.features.iter().map(|it| it.findings(&call.api)));
    let (found, of_features) = tokio::join!(call.api.swarm.doctor(), of_features);
    let mut found = [of_features.concat(), found?].concat();
    found.sort_by_key(|it| std::cmp::Reverse(it.level));
    call::ok(&found)
}
