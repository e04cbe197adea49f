//! `/volumes/*`: volumes of this host, and of the swarm.

use http::StatusCode;
use skep_objects::ErrorKind;
use skep_objects::api::volume::{Volume, VolumeCreate};
use skep_objects::labels::Kind;

use super::call::{self, Call, Response};
use super::cluster;
use super::error::{ApiError, Result};
use super::label_check;

pub async fn route(mut call: Call, path: &[&str]) -> Result<Response> {
    let engine = call.api.engine.clone();
    let volumes = engine.volumes();
    let method = call.method();
    match (method.as_str(), path) {
        ("GET", ["volumes"]) => list(&call).await,
        ("POST", ["volumes", "create"]) => {
            let mut request: VolumeCreate = call.json_or_default().await?;
            label_check::new(Kind::Volume, &request)?;
            let created = match request.cluster_volume_spec.take() {
                Some(spec) => cluster::volumes::create(&call, request, spec).await?,
                None if cluster::volumes::asks_for_replication(&call, &request).await => {
                    cluster::volumes::create_replicated(&call, request).await?
                }
                None => volumes.create(request).await?,
            };
            call::json(StatusCode::CREATED, &created)
        }
        ("POST", ["volumes", "prune"]) => {
            let mut filters = call.query.filters()?;
            // Clients below 1.42 mean every unused volume, not only anonymous ones.
            if call.version < crate::settings::ApiVersion(1, 42) && !filters.contains("all") {
                filters = filters.with("all", "true");
            }
            let mut claimed = Default::default();
            if filters.flag("all")? == Some(true) {
                claimed = call.api.swarm.claimed_volumes().await.map_err(|why| {
                    ApiError::unavailable(format!(
                        "nothing was pruned, because it is unknown which volumes have the data of services: {why}"
                    ))
                })?;
            }
            call::ok(&volumes.prune(&filters, &claimed).await?)
        }
        ("GET", ["volumes", name]) => match volumes.inspect(name).await {
            // A volume of this host goes before one of the swarm.
            Err(error) => match cluster::volumes::inspect(&call, name).await? {
                Some(volume) => call::ok(&volume),
                None => Err(error.into()),
            },
            Ok(mut volume) => {
                // The leader knows of all replicas. Without one, this node says what it knows.
                if is_part_of_swarms(&volume)
                    && let Ok(Some(whole)) = cluster::volumes::inspect(&call, name).await
                {
                    volume.status = whole.status;
                }
                call.api.backups.describe(&mut volume).await;
                call::ok(&volume)
            }
        },
        ("PUT", ["volumes", name]) => {
            cluster::volumes::update(&mut call, name).await?;
            Ok(call::empty(StatusCode::OK))
        }
        ("DELETE", ["volumes", name]) => {
            let force = call.query.flag("force");
            // Also one whose plugin does not answer is here. It is not the swarm's volume of the same name.
            let found = volumes.inspect(name).await;
            let is_here = match found {
                Ok(volume) => !is_part_of_swarms(&volume),
                Err(error) => error.kind() != ErrorKind::NotFound,
            };
            if is_here {
                skep_replication_leader::volume_names::refuse_ambiguous_removal(&call.api, name)?;
            }
            if is_here || !cluster::volumes::remove(&call, name, force).await? {
                volumes.remove(name, force).await?;
            }
            Ok(call::empty(StatusCode::NO_CONTENT))
        }
        _ => Err(ApiError::no_route()),
    }
}

async fn list(call: &Call) -> Result<Response> {
    let filters = call.query.filters()?;
    let mut all = call.api.engine.volumes().list(&filters).await?;
    // As in Docker, a manager without a quorum still lists its own volumes.
    let mut of_swarm = cluster::volumes::list(call, &filters)
        .await
        .unwrap_or_else(|error| {
            all.warnings.get_or_insert_default().push(error.message);
            Vec::new()
        });
    for volume in all.volumes.iter_mut().flatten() {
        let same = of_swarm.iter().position(|it| it.name == volume.name);
        if let Some(at) = same.filter(|_| is_part_of_swarms(volume)) {
            volume.status = of_swarm.remove(at).status;
        }
        call.api.backups.describe(volume).await;
    }
    all.volumes.get_or_insert_default().extend(of_swarm);
    call::ok(&all)
}

/// Whether a volume of this host is its part of a replicated volume.
fn is_part_of_swarms(volume: &Volume) -> bool {
    volume.driver == skep_lease::DRIVER && volume.scope == "global"
}
