//! Cluster volumes in `/volumes/*`, beside those of this host. Only managers know them.

use std::time::Duration;

use http::StatusCode;
use skep_engine::Filters;
use skep_lease::VolumeRecord as _;
use skep_lease::replica_set::{STATUS_NOTE, is_replicated};
use skep_objects::api::cluster_volume::{ClusterVolumeSpec, VolumeUpdate};
use skep_objects::api::volume::{Volume, VolumeCreate};
use skep_objects::convert::volume;
use skep_objects::records::notes;
use skep_objects::swarmkit as proto;
use skep_replication_leader::volume_names;

use super::{ask, lookup};
use crate::http::call::Call;
use crate::http::error::{ApiError, Result};
use crate::settings::ApiVersion;

/// The first version of the API with cluster volumes. Older clients neither see nor remove any.
const SINCE: ApiVersion = ApiVersion(1, 42);

/// How long the removal of a replicated volume waits for the nodes, and how often it checks.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(15);
const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Whether the client is to see a volume. All know replicated ones, which are mounted as any other.
fn is_known(call: &Call, volume: &proto::Volume) -> bool {
    call.version >= SINCE || is_replicated(volume)
}

/// A volume as the API shows it.
fn view(stored: &proto::Volume) -> Volume {
    let mut shown = volume::from_volume(stored);
    if is_replicated(stored) {
        let status = notes::get(stored, STATUS_NOTE);
        shown.status = status.and_then(|status| serde_json::from_str(status).ok());
        shown.cluster_volume = None;
    }
    shown
}

/// The volume that a text means, if there is one.
async fn find(call: &Call, reference: &str) -> Result<Option<proto::Volume>> {
    let Ok(manager) = call.api.manager() else {
        return Ok(None);
    };
    match lookup::volume(&manager, reference).await {
        Ok(found) => Ok(Some(found).filter(|found| is_known(call, found))),
        Err(refused) if refused.status == StatusCode::NOT_FOUND || call.version < SINCE => Ok(None),
        Err(refused) => Err(refused),
    }
}

/// Those that pass the filters. None if this node is not a manager.
pub async fn list(call: &Call, filters: &Filters) -> Result<Vec<Volume>> {
    if call.api.manager().is_err() {
        return Ok(Vec::new());
    }
    let dangling = filters.flag("dangling")?;
    let request = proto::ListVolumesRequest::default();
    let mut known = match ask!(call.api.manager()?, list_volumes, request) {
        // The leader is a dockerd before release 23.
        Err(status) if status.code() == tonic::Code::Unimplemented => Vec::new(),
        Err(_) if call.version < SINCE => Vec::new(),
        listed => listed?.volumes,
    };
    known.retain(|volume| is_known(call, volume));
    // A replicated volume never counts as dangling, so that removing all dangling volumes spares it.
    let is_unused = |it: &proto::Volume| it.publish_status.is_empty() && !is_replicated(it);
    let known = known
        .iter()
        .filter(|volume| dangling.is_none_or(|dangling| dangling == is_unused(volume)));
    let volumes = known.map(view).filter(|volume| {
        let labels = volume.labels.clone().unwrap_or_default();
        filters.exact("driver", &volume.driver)
            && filters.pattern("name", &volume.name)
            && filters.labels("label", &labels)
    });
    Ok(volumes.collect())
}

/// None if there is no such volume, or this node is not a manager.
pub async fn inspect(call: &Call, reference: &str) -> Result<Option<Volume>> {
    let found = find(call, reference).await?;
    Ok(found.as_ref().map(view))
}

pub async fn create(
    call: &Call,
    request: VolumeCreate,
    cluster: ClusterVolumeSpec,
) -> Result<Volume> {
    call.api.swarm.settled().await;
    let manager = call.api.manager()?;
    let request = proto::CreateVolumeRequest {
        spec: Some(volume::to_created_spec(request, cluster)?),
    };
    let created = ask!(manager, create_volume, request)?.volume;
    Ok(volume::from_volume(&created.unwrap_or_default()))
}

/// Whether a request is for a replicated volume, and this node is a manager.
pub async fn asks_for_replication(call: &Call, request: &VolumeCreate) -> bool {
    let driver = driver_of(request);
    if driver.name != skep_lease::DRIVER || !driver.options.contains_key("copies") {
        return false;
    }
    call.api.swarm.settled().await;
    if !skep_lease::replica_set::asks_for_replication(&driver) {
        // `copies=1` removes the replicas of one that exists.
        let known = find(call, &request.name).await;
        return known.is_ok_and(|it| it.is_some_and(|it| is_replicated(&it)));
    }
    call.api.manager().is_ok()
}

fn driver_of(request: &VolumeCreate) -> proto::Driver {
    proto::Driver {
        name: request.driver.clone(),
        options: request.driver_opts.clone().unwrap_or_default(),
    }
}

pub async fn create_replicated(call: &Call, request: VolumeCreate) -> Result<Volume> {
    let mut driver = driver_of(&request);
    volume_names::find_sources(&call.api, &request.name, &mut driver).await?;
    let spec = proto::VolumeSpec {
        driver: Some(driver),
        annotations: Some(proto::Annotations {
            name: request.name,
            labels: request.labels.unwrap_or_default(),
            ..proto::Annotations::default()
        }),
        ..proto::VolumeSpec::default()
    };
    let request = proto::CreateVolumeRequest { spec: Some(spec) };
    let created = ask!(call.api.manager()?, create_volume, request)?.volume;
    Ok(view(&created.unwrap_or_default()))
}

pub async fn update(call: &mut Call, reference: &str) -> Result<()> {
    let index = call.query.version("volume")?;
    let VolumeUpdate { spec, labels } = call.json().await?;
    let spec = spec.ok_or_else(|| ApiError::invalid("the volume's Spec is missing"))?;
    let manager = call.api.manager()?;
    let stored = lookup::volume(&manager, reference).await?;
    let request = proto::UpdateVolumeRequest {
        volume_id: stored.id,
        volume_version: Some(proto::Version { index }),
        spec: Some(volume::to_updated_spec(
            stored.spec.unwrap_or_default(),
            spec,
            labels,
        )?),
    };
    ask!(manager, update_volume, request)?;
    Ok(())
}

/// Returns false if there is no such volume, or this node is not a manager.
pub async fn remove(call: &Call, reference: &str, force: bool) -> Result<bool> {
    let Some(volume) = find(call, reference).await? else {
        return Ok(false);
    };
    let replica_set = skep_lease::ReplicaSet::of(&volume)
        .map_err(|error| ApiError::internal(format!("volume {reference}: {error}")))?;
    let request = proto::RemoveVolumeRequest {
        volume_id: volume.id.clone(),
        force,
    };
    ask!(call.api.manager()?, remove_volume, request)?;
    // Its name should be free when the command returns. Nodes that are down delete it when they are back.
    if replica_set.is_some_and(|it| force || it.members.iter().all(|member| !member.is_down)) {
        let gone = async {
            while let Ok(Some(_)) = find(call, &volume.id).await {
                tokio::time::sleep(REMOVAL_POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(REMOVAL_TIMEOUT, gone).await;
    }
    Ok(true)
}
