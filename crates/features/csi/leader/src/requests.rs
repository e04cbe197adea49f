//! Builds driver requests from a volume's spec and the nodes' descriptions.

use std::collections::BTreeMap;

use skep_csi::capability;
use skep_csi::messages as csi;
use skep_csi::names::is_same;
use skep_objects::VOLUME_FROM_LABEL as SOURCE_LABEL;
use skep_objects::VOLUME_FROM_SNAPSHOT_LABEL as SNAPSHOT_LABEL;
pub(super) use skep_objects::VOLUME_ID_LABEL as EXISTING_LABEL;
use skep_objects::swarmkit::{Driver, NodeCsiInfo, Volume, VolumeInfo, VolumeSpec};
use skep_objects::volume_notes::{self, Note};
use skep_store::{StoreObject as _, View};

use super::CallError;

fn refuse(text: String) -> CallError {
    CallError {
        text,
        is_final: true,
    }
}

pub(super) fn spec(volume: &Volume) -> VolumeSpec {
    volume.spec.clone().unwrap_or_default()
}

pub(super) fn driver(volume: &Volume) -> Driver {
    spec(volume).driver.unwrap_or_default()
}

pub(super) fn label<'a>(volume: &'a Volume, name: &str) -> Option<&'a str> {
    let annotations = volume.annotations()?;
    let value = annotations.labels.get(name).map(String::as_str);
    value.filter(|value| !value.is_empty())
}

/// The volume's secrets, by the names that its driver knows.
pub(super) fn secrets(view: &View, volume: &Volume) -> Result<BTreeMap<String, String>, CallError> {
    let wanted = spec(volume).secrets.into_iter();
    let found = wanted.map(|wanted| {
        let secret = skep_manager::volumes::find_secret(view, &wanted.secret)
            .ok_or_else(|| refuse(format!("secret {} not found", wanted.secret)))?;
        let data = secret.spec.as_ref().map_or(&[][..], |spec| &spec.data);
        let text = String::from_utf8(data.to_vec());
        let text =
            text.map_err(|_| refuse(format!("secret {} is not valid UTF-8", wanted.secret)))?;
        Ok((wanted.key, text))
    });
    found.collect()
}

/// The request for a new volume. Its name is made of the volume's id, since other swarms may use the same storage, and
/// a volume of the same name may have been here before.
pub(super) fn create(
    view: &View,
    volume: &Volume,
    has_topology: bool,
) -> Result<csi::CreateVolumeRequest, CallError> {
    let spec = spec(volume);
    let range = spec.capacity_range.unwrap_or_default();
    let has_range = range.required_bytes > 0 || range.limit_bytes > 0;
    let wanted = spec.accessibility_requirements.as_ref();
    let wanted = wanted.and_then(capability::requirement);
    if wanted.is_some() && !has_topology {
        return Err(refuse(
            "the driver does not support topology, so the volume cannot have one".to_owned(),
        ));
    }
    Ok(csi::CreateVolumeRequest {
        name: format!("skep-{}", volume.id),
        capacity_range: has_range.then_some(csi::CapacityRange {
            required_bytes: range.required_bytes,
            limit_bytes: range.limit_bytes,
        }),
        volume_capabilities: vec![capability::of(&spec.access_mode.unwrap_or_default())],
        parameters: spec.driver.unwrap_or_default().options,
        secrets: secrets(view, volume)?,
        volume_content_source: content(view, volume)?,
        accessibility_requirements: wanted,
    })
}

fn find<'a>(view: &'a View, name: &str) -> Option<&'a Volume> {
    let known = view.by_name::<Volume>(name).next();
    Some(known.or_else(|| view.volume(name))?)
}

/// The volume and the snapshot of `VOLUME@SNAPSHOT`. Without such a volume it is the driver's id, as with ZFS.
fn source_snapshot<'a>(view: &'a View, volume: &'a Volume) -> Option<(&'a Volume, &'a str)> {
    let (of, name) = label(volume, SNAPSHOT_LABEL)?.split_once('@')?;
    Some((find(view, of)?, name))
}

/// The volume whose content a new one gets.
pub(super) fn source<'a>(view: &'a View, volume: &'a Volume) -> Option<&'a Volume> {
    let of_snapshot = source_snapshot(view, volume).map(|(of, _)| of);
    let by_id = || {
        let id = label(volume, SNAPSHOT_LABEL)?;
        let found = view
            .volumes()
            .find(|it| volume_notes::snapshots(it).any(|(_, known)| known == id))?;
        find(view, &found.id)
    };
    of_snapshot
        .or_else(by_id)
        .or_else(|| find(view, label(volume, SOURCE_LABEL)?))
}

pub(super) fn snapshot_parameters(volume: &Volume) -> BTreeMap<String, String> {
    let labels = spec(volume)
        .annotations
        .unwrap_or_default()
        .labels
        .into_iter();
    let own = labels.filter_map(|(key, value)| {
        Some((
            key.strip_prefix(skep_objects::VOLUME_SNAPSHOT_OPT_LABEL)?
                .to_owned(),
            value,
        ))
    });
    own.collect()
}

fn content(view: &View, volume: &Volume) -> Result<Option<csi::VolumeContentSource>, CallError> {
    let source = |id: &str| Some(csi::SourceId { id: id.to_owned() });
    if let Some(snapshot) = label(volume, SNAPSHOT_LABEL) {
        let id = match source_snapshot(view, volume) {
            Some((of, name)) => volume_notes::read(of, Note::Snapshot(name))
                .filter(|id| !id.is_empty())
                .ok_or_else(|| refuse(format!("volume {} has no snapshot {name}", of.name())))?,
            None => snapshot,
        };
        return Ok(Some(csi::VolumeContentSource {
            snapshot: source(id),
            volume: None,
        }));
    }
    let Some(name) = label(volume, SOURCE_LABEL) else {
        return Ok(None);
    };
    let known = find(view, name).ok_or_else(|| refuse(format!("volume {name} not found")))?;
    let info = known.volume_info.as_ref().ok_or_else(|| CallError {
        text: format!("volume {} is not created yet", known.name()),
        is_final: true,
    })?;
    Ok(Some(csi::VolumeContentSource {
        snapshot: None,
        volume: source(&info.volume_id),
    }))
}

/// What the swarm keeps of a new volume. Where the driver does not know the size, it is taken to be what was wanted.
pub(super) fn created(volume: &Volume, answer: csi::Volume) -> VolumeInfo {
    let wanted = spec(volume).capacity_range.unwrap_or_default();
    let topology = answer.accessible_topology.into_iter();
    VolumeInfo {
        capacity_bytes: match answer.capacity_bytes {
            0 => wanted.required_bytes,
            bytes => bytes,
        },
        volume_context: answer.volume_context,
        volume_id: answer.volume_id,
        accessible_topology: topology.map(capability::from_topology).collect(),
    }
}

/// What the swarm keeps of a volume that was there before. The driver gets the options with every call.
pub(super) fn existing(volume: &Volume, id: &str) -> VolumeInfo {
    VolumeInfo {
        capacity_bytes: spec(volume).capacity_range.map_or(0, |r| r.required_bytes),
        volume_context: driver(volume).options,
        volume_id: id.to_owned(),
        accessible_topology: spec(volume)
            .accessibility_requirements
            .unwrap_or_default()
            .requisite,
    }
}

/// The node info that a driver reports.
pub(super) fn node_info<'a>(view: &'a View, node: &str, driver: &str) -> Option<&'a NodeCsiInfo> {
    let description = view.node(node)?.description.as_ref()?;
    let mut drivers = description.csi_info.iter();
    drivers.find(|info| is_same(&info.plugin_name, driver))
}

/// The node's id in the volume's driver.
pub(super) fn name_of_node(view: &View, volume: &Volume, node: &str) -> Option<String> {
    let info = node_info(view, node, &driver(volume).name)?;
    Some(info.node_id.clone())
}

/// The node's id in the driver at the time when the volume was attached. The node may be gone.
pub(super) fn attached_name(view: &View, volume: &Volume, node: &str) -> Option<String> {
    let noted = volume_notes::read(volume, Note::NodeName(node)).map(str::to_owned);
    noted.or_else(|| name_of_node(view, volume, node))
}
