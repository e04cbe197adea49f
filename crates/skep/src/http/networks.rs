//! `/networks/*`: local networks from the engine, swarm networks from the managers.

use http::StatusCode;
use skep_engine::Filters;
use skep_objects::api::network::{
    Network, NetworkConnect, NetworkCreate, NetworkDisconnect, NetworkPrune, NetworkStatus,
};
use skep_objects::go_bool;
use skep_objects::labels::Kind;

use super::Api;
use super::call::{self, Call, Response};
use super::cluster::{addresses, networks as swarm};
use super::error::{ApiError, Result};
use super::label_check;
use super::version::{answers, requests};

/// Filters that Docker knows.
const KNOWN: [&str; 7] = ["dangling", "driver", "id", "label", "name", "scope", "type"];

pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    let engine = call.api.engine.clone();
    let networks = engine.networks();
    match (call.method().as_str(), path) {
        ("GET", ["networks"]) => {
            let mut rows = list(&call.api, &call.query.filters()?).await?;
            if answers::lists_members(call.version) {
                add_members(&call.api, &mut rows).await;
            }
            call::ok(&rows)
        }
        ("POST", ["networks", "create"]) => create(call).await,
        ("POST", ["networks", "prune"]) => {
            call::ok(&prune(&call.api, &call.query.filters()?).await?)
        }
        ("GET", ["networks", id]) => {
            let scope = call.query.get("scope");
            let verbose = match call.query.get("verbose") {
                "" => false,
                text => go_bool::parse(text).ok_or_else(|| {
                    ApiError::invalid(format!(
                        "invalid value for verbose: {text}: strconv.ParseBool: parsing {text:?}: invalid syntax"
                    ))
                })?,
            };
            let mut network = match find(&call.api, id, scope, verbose).await {
                Err(missing) if missing.status == StatusCode::NOT_FOUND && scope != "local" => {
                    elsewhere(&call.api, id).await.ok_or(missing)?
                }
                found => found?,
            };
            if answers::tells_addresses(call.version) && network.scope == "swarm" {
                network.status = status(&call.api, &network).await;
            }
            answers::network(call.version, &mut network);
            call::ok(&network)
        }
        ("DELETE", ["networks", id]) => remove(&call, id).await,
        ("POST", ["networks", id, "connect"]) => {
            let mut request: NetworkConnect = call.json().await?;
            requests::connect(call.version, request.endpoint_config.as_mut());
            let name = attachable(&call.api, id).await?;
            networks.connect(&name, request).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("POST", ["networks", id, "disconnect"]) => {
            let request: NetworkDisconnect = call.json().await?;
            let name = absent_network(&call.api, id).await.map(|it| it.name);
            networks
                .disconnect(name.as_deref().unwrap_or(id), request)
                .await?;
            Ok(call::empty(StatusCode::OK))
        }
        _ => Err(ApiError::no_route()),
    }
}

/// The swarm's networks first, then this host's that are not among them.
async fn list(api: &Api, filters: &Filters) -> Result<Vec<Network>> {
    filters.validate(&KNOWN)?;
    let mut rows = Vec::new();
    let mut knows_swarm = false;
    // Without a leader the local networks can be shown all the same.
    if let Ok(manager) = api.manager()
        && let Ok(known) = swarm::list(&manager, filters).await
    {
        rows = known;
        knows_swarm = true;
    }
    for mut local in api.engine.networks().list(filters).await? {
        // One of the swarm's that is removed lasts here until its last task has ended.
        let is_removed = knows_swarm && local.scope == "swarm";
        if !is_removed && rows.iter().all(|row| row.id != local.id) {
            // Lists do not show a network's containers.
            local.containers = Some(std::collections::BTreeMap::new());
            rows.push(local);
        }
    }
    Ok(rows)
}

/// The address usage of a swarm network, if a manager is available to report it.
async fn status(api: &Api, network: &Network) -> Option<NetworkStatus> {
    let manager = api.manager().ok()?;
    addresses::status(&manager, network).await.ok()
}

/// The containers on each of these networks, as far as this host knows.
async fn add_members(api: &Api, rows: &mut [Network]) {
    for row in rows {
        if let Ok(network) = api.engine.networks().inspect(&row.id, false).await {
            row.containers = network.containers;
        }
    }
}

/// The swarm's networks first, then this host's.
async fn prune(api: &Api, filters: &Filters) -> Result<NetworkPrune> {
    let mut deleted = match api.manager() {
        Ok(manager) => swarm::prune(&manager, filters).await?,
        Err(_) => Vec::new(),
    };
    let local = api.engine.networks().prune(filters).await?;
    deleted.extend(local.networks_deleted.into_iter().flatten());
    Ok(NetworkPrune {
        networks_deleted: Some(deleted).filter(|deleted| !deleted.is_empty()),
    })
}

/// What the engine is to call a network that a container is connected to. One that this host does not
/// know may be the swarm's: managers know its name; elsewhere it is asked for when it is needed.
async fn attachable(api: &Api, reference: &str) -> Result<String> {
    let known = api.engine.networks().inspect(reference, false).await;
    let Ok(manager) = api.manager() else {
        return Ok(reference.to_owned());
    };
    if known.is_ok() {
        return Ok(reference.to_owned());
    }
    match swarm::find(&manager, reference).await? {
        Some(found) => Ok(found.name),
        None => Err(ApiError::not_found(format!(
            "network {reference} not found"
        ))),
    }
}

/// A network of the swarm that is not on this host. Stopped containers know it by its name.
async fn absent_network(api: &Api, reference: &str) -> Option<Network> {
    api.engine
        .networks()
        .inspect(reference, false)
        .await
        .err()?;
    match api.manager() {
        Ok(manager) => swarm::find(&manager, reference).await.ok()?,
        Err(_) => elsewhere(api, reference).await,
    }
}

async fn create(mut call: Call) -> Result<Response> {
    let mut request: NetworkCreate = call.json().await?;
    requests::network(call.version, &mut request);
    label_check::new(Kind::Network, &request)?;
    let taken = || {
        let text = format!("network with name {} already exists", request.name);
        ApiError::new(skep_objects::ErrorKind::AlreadyExists, text)
    };
    let manager = call.api.manager();
    if let Ok(manager) = &manager
        && swarm::named(manager, &request.name).await?.is_some()
    {
        return Err(taken());
    }
    let created = if swarm::is_swarm(&call.api, &request).await? {
        swarm::check(&call.api, &request).await?;
        let manager = manager?;
        let local = call.api.engine.networks().list(&Filters::default()).await?;
        let has_name = |other: &Network| other.scope == "local" && other.name == request.name;
        if local.iter().any(has_name) {
            return Err(taken());
        }
        swarm::create(&call.api, &manager, request).await?
    } else {
        call.api.engine.networks().create(request).await?
    };
    call::json(StatusCode::CREATED, &created)
}

/// The one network that `reference` means: full ids first, then names, then beginnings of ids.
/// What this host knows of a swarm network goes before what managers know: it has containers.
async fn find(api: &Api, reference: &str, scope: &str, verbose: bool) -> Result<Network> {
    let fits = |network: &Network| scope.is_empty() || network.scope == scope;
    let local = api.engine.networks().list(&Filters::default()).await?;
    let mut candidates: Vec<(String, String)> = local
        .iter()
        .filter(|network| fits(network))
        .map(|network| (network.id.clone(), network.name.clone()))
        .collect();
    let mut of_swarm = Vec::new();
    if let Ok(manager) = api.manager() {
        // Lists hide the swarm's side of `host` and `bridge`; `service create --network host` asks
        // for it by name.
        if scope == "swarm"
            && let Some(found) = swarm::named(&manager, reference).await?
            && local.iter().all(|network| network.id != found.id)
        {
            return Ok(found);
        }
        if let Ok(known) = swarm::list(&manager, &Filters::default()).await {
            // One that is removed lasts here until its last task has ended.
            candidates.retain(|(id, _)| {
                let is_local = |n: &Network| n.id == *id && n.scope == "local";
                local.iter().any(is_local) || known.iter().any(|network| network.id == *id)
            });
            of_swarm = known;
        }
        let others = of_swarm
            .iter()
            .filter(|network| fits(network) && local.iter().all(|it| it.id != network.id));
        candidates.extend(others.map(|n| (n.id.clone(), n.name.clone())));
    }
    let id = choose(&candidates, reference)?;
    // A swarm network leaves this host with its last task, which may have ended since the list was made.
    let here = api.engine.networks().inspect(&id, verbose).await;
    match (here, of_swarm.into_iter().find(|network| network.id == id)) {
        (Ok(here), _) if here.id == id => Ok(here),
        (_, Some(network)) => Ok(network),
        (here, None) => Ok(here?),
    }
}

/// A network that this host may have containers on and has no part in yet. Lists on workers leave it out,
/// as Docker's do; clients that find none there look here, and give up without an answer.
async fn elsewhere(api: &Api, reference: &str) -> Option<Network> {
    if api.manager().is_ok() {
        return None;
    }
    let network = api.swarm.network(reference).await?;
    Some(skep_objects::convert::network::from_network(&network))
}

/// Picks an id among `(id, name)` pairs.
fn choose(candidates: &[(String, String)], reference: &str) -> Result<String> {
    let full = candidates.iter().find(|(id, _)| id == reference);
    if let Some((id, _)) = full {
        return Ok(id.clone());
    }
    let by_name: Vec<_> = candidates
        .iter()
        .filter(|(_, name)| name == reference)
        .collect();
    let by_prefix: Vec<_> = candidates
        .iter()
        .filter(|(id, _)| id.starts_with(reference))
        .collect();
    for (found, how) in [(by_name, "name"), (by_prefix, "ID prefix")] {
        match found.as_slice() {
            [] => {}
            [(id, _)] => return Ok(id.clone()),
            many => {
                let count = many.len();
                let text =
                    format!("network {reference} is ambiguous ({count} matches found on {how})");
                return Err(ApiError::invalid(text));
            }
        }
    }
    Err(ApiError::not_found(format!(
        "network {reference} not found"
    )))
}

async fn remove(call: &Call, reference: &str) -> Result<Response> {
    let found = match (
        find(&call.api, reference, "", false).await,
        call.api.manager(),
    ) {
        // `find` ignores managers that do not answer. Their error is no proof that the network is gone.
        (Err(missing), Ok(manager)) if missing.status == StatusCode::NOT_FOUND => {
            swarm::find(&manager, reference).await?;
            return Err(missing);
        }
        (found, _) => found?,
    };
    if found.scope == "swarm" {
        swarm::remove(&call.api.manager()?, &found.id).await?;
    } else {
        call.api.engine.networks().remove(&found.id).await?;
    }
    Ok(call::empty(StatusCode::NO_CONTENT))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_found_by_id_then_name_then_prefix() {
        let pairs = [("abc1", "web"), ("abc2", "abc1"), ("d1", "x"), ("d2", "x")];
        let pairs = pairs.map(|(id, name)| (id.to_owned(), name.to_owned()));
        let check = |reference: &str, expect: Result<&str, &str>| {
            let got = choose(&pairs, reference).map_err(|error| error.message);
            assert_eq!(
                got.as_deref().map_err(String::as_str),
                expect,
                "{reference}"
            );
        };
        check("abc1", Ok("abc1"));
        check("web", Ok("abc1"));
        check("d1", Ok("d1"));
        check(
            "abc",
            Err("network abc is ambiguous (2 matches found on ID prefix)"),
        );
        check("x", Err("network x is ambiguous (2 matches found on name)"));
        check("nope", Err("network nope not found"));
    }
}
