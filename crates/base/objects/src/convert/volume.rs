//! Cluster volumes.

use std::collections::BTreeMap;

use crate::api::cluster_volume as api;
use crate::api::node::Topology;
use crate::api::volume::{Volume, VolumeCreate};
use crate::swarmkit as proto;
use crate::volume_notes::{self, Note};
use proto::volume_access_mode::{self as mode, AccessType, Scope, Sharing};
use proto::volume_publish_status::State;
use proto::volume_spec::VolumeAvailability;

use super::{ConvertError, annotations, invalid, meta, proto_name, to_annotations, word};

/// A cluster volume as the API shows it, beside local ones.
pub fn from_volume(volume: &proto::Volume) -> Volume {
    let (version, created_at, updated_at) = meta(volume.meta.as_ref());
    let spec = volume.spec.clone().unwrap_or_default();
    let (name, labels) = annotations(spec.annotations.as_ref());
    let driver = spec.driver.clone().unwrap_or_default();
    Volume {
        cluster_volume: Some(api::ClusterVolume {
            id: volume.id.clone(),
            version,
            created_at: created_at.clone(),
            updated_at,
            publish_status: volume.publish_status.iter().map(from_status).collect(),
            info: volume.volume_info.as_ref().map(from_info),
            spec: from_spec(spec),
        }),
        created_at,
        driver: driver.name,
        labels,
        name,
        options: Some(driver.options),
        scope: "global".to_owned(),
        // Docker has this field for whatever a volume's driver wants to say.
        status: status(volume),
        ..Volume::default()
    }
}

/// Why the driver has not done what the volume needs, and the volume's snapshots.
fn status(volume: &proto::Volume) -> Option<serde_json::Value> {
    let mut status = serde_json::Map::new();
    if let Some(problem) = volume_notes::read(volume, Note::Problem) {
        status.insert("Problem".to_owned(), problem.into());
    }
    if let Some(bytes) = volume_notes::pending_size(volume) {
        let text =
            format!("waiting for a node that mounts the volume to expand it to {bytes} bytes");
        status.insert("Expansion".to_owned(), text.into());
    } else if let Some(bytes) = volume_notes::missing_size(volume) {
        let text = format!("waiting for the driver to expand the volume to {bytes} bytes");
        status.insert("Expansion".to_owned(), text.into());
    }
    let snapshots = volume_notes::snapshots(volume).filter(|(_, id)| !id.is_empty());
    let snapshots: serde_json::Map<_, _> = snapshots
        .map(|(name, id)| (name.to_owned(), id.into()))
        .collect();
    if !snapshots.is_empty() {
        status.insert("Snapshots".to_owned(), snapshots.into());
    }
    (!status.is_empty()).then(|| status.into())
}

fn from_spec(spec: proto::VolumeSpec) -> api::ClusterVolumeSpec {
    let secret = |secret: proto::VolumeSecret| api::VolumeSecret {
        key: secret.key,
        secret: secret.secret,
    };
    let topologies = |list: Vec<proto::Topology>| {
        let list: Vec<Topology> = list.into_iter().map(from_topology).collect();
        Some(list).filter(|list| !list.is_empty())
    };
    let secrets: Vec<_> = spec.secrets.iter().cloned().map(secret).collect();
    api::ClusterVolumeSpec {
        availability: word(spec.availability().as_str_name(), "VOLUME_AVAILABILITY_"),
        group: spec.group,
        access_mode: spec.access_mode.as_ref().map(from_access),
        accessibility_requirements: spec.accessibility_requirements.map(|wanted| {
            api::TopologyRequirement {
                requisite: topologies(wanted.requisite),
                preferred: topologies(wanted.preferred),
            }
        }),
        capacity_range: spec.capacity_range.map(|range| api::CapacityRange {
            required_bytes: range.required_bytes,
            limit_bytes: range.limit_bytes,
        }),
        secrets: Some(secrets).filter(|secrets| !secrets.is_empty()),
    }
}

fn from_access(access: &proto::VolumeAccessMode) -> api::AccessMode {
    let scope = match access.scope() {
        Scope::SingleNode => "single",
        Scope::MultiNode => "multi",
    };
    let sharing = match access.sharing() {
        Sharing::None => "none",
        Sharing::ReadOnly => "readonly",
        Sharing::OneWriter => "onewriter",
        Sharing::All => "all",
    };
    let mut shown = api::AccessMode {
        scope: scope.to_owned(),
        sharing: sharing.to_owned(),
        ..api::AccessMode::default()
    };
    match &access.access_type {
        Some(AccessType::Block(_)) => shown.block_volume = Some(api::BlockVolume {}),
        Some(AccessType::Mount(mount)) => {
            shown.mount_volume = Some(api::MountVolume {
                fs_type: mount.fs_type.clone(),
                mount_flags: Some(mount.mount_flags.clone()).filter(|flags| !flags.is_empty()),
            });
        }
        None => {}
    }
    shown
}

fn from_topology(topology: proto::Topology) -> Topology {
    Topology {
        segments: topology.segments,
    }
}

fn from_status(status: &proto::VolumePublishStatus) -> api::PublishStatus {
    let state = match status.state() {
        State::PendingPublish => "pending-publish",
        State::Published => "published",
        State::PendingNodeUnpublish => "pending-node-unpublish",
        State::PendingUnpublish => "pending-controller-unpublish",
    };
    api::PublishStatus {
        node_id: status.node_id.clone(),
        state: state.to_owned(),
        publish_context: status.publish_context.clone(),
    }
}

fn from_info(info: &proto::VolumeInfo) -> api::VolumeInfo {
    let topology = info.accessible_topology.iter().cloned();
    api::VolumeInfo {
        capacity_bytes: info.capacity_bytes,
        volume_context: info.volume_context.clone(),
        volume_id: info.volume_id.clone(),
        accessible_topology: topology.map(from_topology).collect(),
    }
}

/// The spec in a request for a new cluster volume.
pub fn to_created_spec(
    request: VolumeCreate,
    cluster: api::ClusterVolumeSpec,
) -> Result<proto::VolumeSpec, ConvertError> {
    let driver = proto::Driver {
        name: request.driver,
        options: request.driver_opts.unwrap_or_default(),
    };
    Ok(proto::VolumeSpec {
        annotations: to_annotations(request.name, request.labels),
        driver: Some(driver),
        ..to_spec(cluster)?
    })
}

/// What an update changes of a stored volume. Name and driver are not in such a request.
pub fn to_updated_spec(
    stored: proto::VolumeSpec,
    cluster: api::ClusterVolumeSpec,
    labels: Option<BTreeMap<String, String>>,
) -> Result<proto::VolumeSpec, ConvertError> {
    let mut annotations = stored.annotations.unwrap_or_default();
    if let Some(labels) = labels {
        annotations.labels = labels;
    }
    Ok(proto::VolumeSpec {
        annotations: Some(annotations),
        driver: stored.driver,
        ..to_spec(cluster)?
    })
}

fn to_spec(spec: api::ClusterVolumeSpec) -> Result<proto::VolumeSpec, ConvertError> {
    let availability = match spec.availability.as_str() {
        "" => VolumeAvailability::Active,
        text => VolumeAvailability::from_str_name(&proto_name("VOLUME_AVAILABILITY_", text))
            .ok_or_else(|| invalid("Availability", text))?,
    };
    let topologies = |list: Option<Vec<Topology>>| {
        let list = list.unwrap_or_default().into_iter();
        let topology = |topology: Topology| proto::Topology {
            segments: topology.segments,
        };
        list.map(topology).collect()
    };
    let secret = |secret: api::VolumeSecret| proto::VolumeSecret {
        key: secret.key,
        secret: secret.secret,
    };
    Ok(proto::VolumeSpec {
        group: spec.group,
        access_mode: spec.access_mode.map(to_access).transpose()?,
        accessibility_requirements: spec.accessibility_requirements.map(|wanted| {
            proto::TopologyRequirement {
                requisite: topologies(wanted.requisite),
                preferred: topologies(wanted.preferred),
            }
        }),
        capacity_range: spec.capacity_range.map(|range| proto::CapacityRange {
            required_bytes: range.required_bytes,
            limit_bytes: range.limit_bytes,
        }),
        secrets: spec
            .secrets
            .unwrap_or_default()
            .into_iter()
            .map(secret)
            .collect(),
        availability: availability.into(),
        ..proto::VolumeSpec::default()
    })
}

fn to_access(access: api::AccessMode) -> Result<proto::VolumeAccessMode, ConvertError> {
    let scope = match access.scope.as_str() {
        "" | "single" => Scope::SingleNode,
        "multi" => Scope::MultiNode,
        other => return Err(invalid("Scope", other)),
    };
    let sharing = match access.sharing.as_str() {
        "" | "none" => Sharing::None,
        "readonly" => Sharing::ReadOnly,
        "onewriter" => Sharing::OneWriter,
        "all" => Sharing::All,
        other => return Err(invalid("Sharing", other)),
    };
    let access_type = match (access.mount_volume, access.block_volume) {
        (Some(_), Some(_)) => {
            return Err(ConvertError(
                "a volume is either a MountVolume or a BlockVolume".to_owned(),
            ));
        }
        (Some(mount), None) => Some(AccessType::Mount(mode::MountVolume {
            fs_type: mount.fs_type,
            mount_flags: mount.mount_flags.unwrap_or_default(),
        })),
        (None, Some(_)) => Some(AccessType::Block(mode::BlockVolume {})),
        (None, None) => None,
    };
    Ok(proto::VolumeAccessMode {
        scope: scope.into(),
        sharing: sharing.into(),
        access_type,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_spec_comes_back_as_it_was_sent() {
        let spec = json!({
            "Group": "data",
            "AccessMode": {"Scope": "multi", "Sharing": "onewriter", "MountVolume": {"FsType": "xfs"}},
            "AccessibilityRequirements": {"Requisite": [{"Segments": {"zone": "a"}}]},
            "CapacityRange": {"RequiredBytes": 5, "LimitBytes": 0},
            "Secrets": [{"Key": "password", "Secret": "storage"}],
            "Availability": "drain",
        });
        let request = VolumeCreate {
            name: "v".to_owned(),
            driver: "nfs".to_owned(),
            ..VolumeCreate::default()
        };
        let cluster = serde_json::from_value(spec.clone()).unwrap();
        let volume = proto::Volume {
            id: "id".to_owned(),
            spec: Some(to_created_spec(request, cluster).unwrap()),
            ..proto::Volume::default()
        };
        let shown = serde_json::to_value(from_volume(&volume)).unwrap();
        assert_eq!(shown["ClusterVolume"]["Spec"], spec);
        assert_eq!(
            (&shown["Name"], &shown["Driver"], &shown["Scope"]),
            (&json!("v"), &json!("nfs"), &json!("global"))
        );
    }

    #[test]
    fn words_that_mean_nothing_are_refused() {
        let check = |spec: serde_json::Value, text: &str| {
            let refused = to_spec(serde_json::from_value(spec).unwrap()).unwrap_err();
            assert_eq!(refused.0, text);
        };
        check(
            json!({"Availability": "bogus"}),
            "invalid Availability: \"bogus\"",
        );
        check(
            json!({"AccessMode": {"Scope": "all"}}),
            "invalid Scope: \"all\"",
        );
        check(
            json!({"AccessMode": {"Sharing": "some"}}),
            "invalid Sharing: \"some\"",
        );
    }
}
