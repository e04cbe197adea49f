//! Cluster volumes. The API only records the desired state: the leader has drivers create, grow and delete them.

use std::{collections::BTreeSet, sync::Arc};

use skep_lease::replica_set::{asks_for_replication, is_replicated};
use skep_objects::{
    ids::new_id,
    swarmkit::{
        CapacityRange, CreateVolumeRequest, CreateVolumeResponse, GetVolumeRequest,
        GetVolumeResponse, ListVolumesRequest, ListVolumesResponse, RemoveVolumeRequest,
        RemoveVolumeResponse, UpdateVolumeRequest, UpdateVolumeResponse, Volume, VolumeSpec,
    },
    volume_notes::{self, Note, snapshots},
};
use skep_store::{StoreObject, Tx, TxError, View};

use super::{
    error::ControlError,
    filter::{any, name_filter},
    replicated_volume,
    validate::validate_object_name,
};
use crate::volumes::{calls::was_never_asked_for, find_secret};

type Answer<T> = Result<T, ControlError>;

fn refuse<T>(text: impl Into<String>) -> Answer<T> {
    Err(ControlError::Invalid(text.into()))
}

/// Stores a volume. Its driver creates it when there is one.
pub fn create(tx: &mut Tx, request: CreateVolumeRequest) -> Answer<CreateVolumeResponse> {
    let spec = request.spec.ok_or_else(ControlError::missing_argument)?;
    if let Some(driver) = spec
        .driver
        .clone()
        .filter(|it| it.name == skep_lease::DRIVER)
    {
        let name = spec.annotations.as_ref().map_or("", |it| &it.name);
        let is_known = crate::volumes::replicated::named(tx, name).is_some();
        if !(is_known || asks_for_replication(&driver)) || spec.access_mode.is_some() {
            return refuse("the driver skep does not support cluster volume options: use copies=2");
        }
        let volume = replicated_volume::create(tx, spec.annotations.unwrap_or_default(), driver)?;
        return Ok(CreateVolumeResponse {
            volume: Some(volume),
        });
    }
    validate(tx, &spec)?;
    let volume = Volume {
        id: new_id(),
        spec: Some(spec),
        ..Volume::default()
    };
    match tx.create_volume(volume) {
        Ok(volume) => Ok(CreateVolumeResponse {
            volume: Some(Volume::clone(&volume)),
        }),
        Err(TxError::NameConflict { name, .. }) => Err(ControlError::Exists(format!(
            "volume {name} already exists"
        ))),
        Err(error) => Err(error.into()),
    }
}

fn validate(view: &View, spec: &VolumeSpec) -> Answer<()> {
    validate_object_name(spec.annotations.as_ref())?;
    let driver = spec.driver.as_ref().map_or("", |driver| &driver.name);
    if matches!(driver, "" | "local") {
        return refuse("a cluster volume needs a storage driver (CSI): name one with --driver");
    }
    let access = spec.access_mode.as_ref();
    if access.is_none_or(|access| access.access_type.is_none()) {
        return refuse("the volume's access mode must say whether it is mounted or a block device");
    }
    validate_capacity(spec.capacity_range.as_ref())?;
    let mut keys = BTreeSet::new();
    for secret in &spec.secrets {
        if !keys.insert(&secret.key) {
            return refuse(format!("duplicate secret key {}", secret.key));
        }
        let Some(found) = find_secret(view, &secret.secret) else {
            return refuse(format!("secret {} not found", secret.secret));
        };
        if found.spec.as_ref().is_some_and(|it| it.driver.is_some()) {
            return refuse(format!(
                "secret {} comes from a plugin, which provides it to tasks only",
                secret.secret
            ));
        }
    }
    Ok(())
}

fn validate_capacity(range: Option<&CapacityRange>) -> Answer<()> {
    let Some(range) = range else { return Ok(()) };
    if range.required_bytes < 0 || range.limit_bytes < 0 {
        return refuse("a volume's size cannot be negative");
    }
    if range.limit_bytes > 0 && range.required_bytes > range.limit_bytes {
        return refuse("a volume's required bytes cannot exceed its limit");
    }
    Ok(())
}

/// Returns a volume by id.
pub fn get(view: &View, request: &GetVolumeRequest) -> Answer<GetVolumeResponse> {
    let volume = find(view, &request.volume_id)?;
    Ok(GetVolumeResponse {
        volume: Some(Volume::clone(volume)),
    })
}

/// Returns the volumes that pass the filters.
pub fn list(view: &View, request: ListVolumesRequest) -> Answer<ListVolumesResponse> {
    let filters = request.filters.unwrap_or_default();
    let passing = view.volumes().filter(|volume| {
        let spec = volume.spec.as_ref();
        let labels = volume.labels();
        let driver = spec
            .and_then(|spec| spec.driver.as_ref())
            .map_or("", |driver| &driver.name);
        let group = spec.map_or("", |spec| &spec.group);
        name_filter!(filters).passes(&volume.id, volume.name(), labels)
            && any(&filters.groups, |wanted| wanted == group)
            && any(&filters.drivers, |wanted| wanted == driver)
    });
    Ok(ListVolumesResponse {
        volumes: passing.map(|volume| Volume::clone(volume)).collect(),
    })
}

/// The labels that say what a volume is made of. Whether it is deleted depends on them.
fn origin(spec: &VolumeSpec) -> Vec<(&String, &String)> {
    use skep_objects::{VOLUME_FROM_LABEL, VOLUME_FROM_SNAPSHOT_LABEL, VOLUME_ID_LABEL};
    const ORIGIN: [&str; 3] = [
        VOLUME_ID_LABEL,
        VOLUME_FROM_LABEL,
        VOLUME_FROM_SNAPSHOT_LABEL,
    ];
    let labels = spec.annotations.iter().flat_map(|it| &it.labels);
    labels
        .filter(|(label, _)| ORIGIN.contains(&label.as_str()))
        .collect()
}

/// Changes a volume's labels and availability, and makes it larger. Nothing else about it can change.
pub fn update(tx: &mut Tx, request: UpdateVolumeRequest) -> Answer<UpdateVolumeResponse> {
    let (Some(version), Some(mut spec)) = (request.volume_version, request.spec) else {
        return Err(ControlError::missing_argument());
    };
    let stored = find(tx, &request.volume_id)?.clone();
    let was = stored.spec.clone().unwrap_or_default();
    if is_replicated(&stored) {
        return refuse(
            "to change the options of a replicated volume, repeat `volume create` with the new ones",
        );
    }
    let fixed = VolumeSpec {
        annotations: was.annotations.clone(),
        availability: was.availability,
        capacity_range: was.capacity_range,
        ..spec.clone()
    };
    let annotations = spec.annotations.get_or_insert_default();
    if fixed != was || annotations.name != stored.name() {
        return refuse("only the labels, the availability and the size of a volume can be changed");
    }
    if origin(&spec) != origin(&was) {
        return refuse("labels that define a volume's source cannot be changed (skep.volume.*)");
    }
    let is_being_created = stored.volume_info.is_none() && !was_never_asked_for(&stored);
    if is_being_created && spec.capacity_range != was.capacity_range {
        // The driver is asked again until it answers, and has to get the same request each time.
        return Err(ControlError::Precondition(
            "volume is still being created: change its size afterwards".to_owned(),
        ));
    }
    let required = |spec: &VolumeSpec| spec.capacity_range.map_or(0, |range| range.required_bytes);
    validate_capacity(spec.capacity_range.as_ref())?;
    // A size that the driver has refused can be corrected.
    let actual = stored
        .volume_info
        .as_ref()
        .map_or(i64::MAX, |it| it.capacity_bytes);
    if required(&spec) < required(&was).min(actual) {
        return refuse("a volume cannot be made smaller");
    }
    skep_objects::records::notes::keep(&mut spec, was.annotations.as_ref());
    let is_corrected =
        volume_notes::pending_size(&stored).is_some_and(|it| it > required(&spec).max(actual));
    let mut volume = Volume::clone(&stored);
    let is_resized = spec.capacity_range != was.capacity_range;
    volume.spec = Some(spec);
    if is_resized {
        volume_notes::write(&mut volume, Note::Problem, None);
    }
    if is_corrected {
        volume_notes::write(&mut volume, Note::PendingSize, None);
    }
    let volume = tx.update_spec(volume, version.index)?;
    Ok(UpdateVolumeResponse {
        volume: Some(Volume::clone(&volume)),
    })
}

/// Removes a volume that is not attached to any node: its driver deletes it first. With `force`, forgets it in any case,
/// and leaves to the storage system what it has.
pub fn remove(tx: &mut Tx, request: &RemoveVolumeRequest) -> Answer<RemoveVolumeResponse> {
    let volume = find(tx, &request.volume_id)?.clone();
    if is_replicated(&volume) {
        return replicated_volume::remove(tx, &volume, request.force)
            .map(|()| RemoveVolumeResponse {});
    }
    if request.force || was_never_asked_for(&volume) {
        tx.remove_volume(&volume.id)?;
        return Ok(RemoveVolumeResponse {});
    }
    if !volume.publish_status.is_empty() {
        return Err(ControlError::Precondition(
            "volume is still in use".to_owned(),
        ));
    }
    if let Some((name, _)) = snapshots(&volume).next() {
        return Err(ControlError::Precondition(format!(
            "volume has the snapshot {name}: remove it first, or use force to keep it"
        )));
    }
    tx.edit_volume(&volume.id, |volume| volume.pending_delete = true)?;
    Ok(RemoveVolumeResponse {})
}

fn find<'a>(view: &'a View, id: &str) -> Answer<&'a Arc<Volume>> {
    if id.is_empty() {
        return Err(ControlError::missing_argument());
    }
    view.volume(id)
        .ok_or_else(|| ControlError::not_found("volume", id))
}
