//! Volume capabilities: the access mode and access type that a cluster volume requests from its driver.

use skep_objects::swarmkit as proto;
use skep_objects::swarmkit::VolumeAccessMode;
use skep_objects::swarmkit::volume_access_mode::{AccessType, Scope, Sharing};

use crate::messages::{
    AccessMode, BlockVolume, Mode, MountVolume, Topology, TopologyRequirement, VolumeCapability,
};

/// The capability for a volume's access mode.
#[must_use]
pub fn of(access: &VolumeAccessMode) -> VolumeCapability {
    let mut capability = VolumeCapability {
        access_mode: Some(AccessMode {
            mode: mode(access).into(),
        }),
        ..VolumeCapability::default()
    };
    match &access.access_type {
        Some(AccessType::Block(_)) => capability.block = Some(BlockVolume {}),
        Some(AccessType::Mount(mount)) => {
            capability.mount = Some(MountVolume {
                fs_type: mount.fs_type.clone(),
                mount_flags: mount.mount_flags.clone(),
            });
        }
        None => capability.mount = Some(MountVolume::default()),
    }
    capability
}

fn mode(access: &VolumeAccessMode) -> Mode {
    match (access.scope(), access.sharing()) {
        (Scope::SingleNode, Sharing::ReadOnly) => Mode::SingleNodeReaderOnly,
        // One task at a time is on one node at a time.
        (Scope::SingleNode, _) | (Scope::MultiNode, Sharing::None) => Mode::SingleNodeWriter,
        (Scope::MultiNode, Sharing::ReadOnly) => Mode::MultiNodeReaderOnly,
        (Scope::MultiNode, Sharing::OneWriter) => Mode::MultiNodeSingleWriter,
        (Scope::MultiNode, Sharing::All) => Mode::MultiNodeMultiWriter,
    }
}

/// Whether the volume may be attached to one node only at any time.
#[must_use]
pub fn is_for_one_node(access: &VolumeAccessMode) -> bool {
    matches!(
        mode(access),
        Mode::SingleNodeWriter | Mode::SingleNodeReaderOnly
    )
}

/// Whether tasks only read the volume.
#[must_use]
pub fn is_read_only(access: &VolumeAccessMode) -> bool {
    access.sharing() == Sharing::ReadOnly
}

/// Whether tasks get a device instead of a file system.
#[must_use]
pub fn is_block(access: &VolumeAccessMode) -> bool {
    matches!(access.access_type, Some(AccessType::Block(_)))
}

/// A driver's topology as the swarm keeps it.
#[must_use]
pub fn from_topology(topology: Topology) -> proto::Topology {
    proto::Topology {
        segments: topology.segments,
    }
}

/// The topology requirements of a volume's spec. None if it has none.
#[must_use]
pub fn requirement(wanted: &proto::TopologyRequirement) -> Option<TopologyRequirement> {
    let all = |list: &[proto::Topology]| -> Vec<Topology> {
        let named = list.iter().filter(|topology| !topology.segments.is_empty());
        let topology = |t: &proto::Topology| Topology {
            segments: t.segments.clone(),
        };
        named.map(topology).collect()
    };
    let requirement = TopologyRequirement {
        requisite: all(&wanted.requisite),
        preferred: all(&wanted.preferred),
    };
    let is_empty = requirement.requisite.is_empty() && requirement.preferred.is_empty();
    (!is_empty).then_some(requirement)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(scope: Scope, sharing: Sharing, expected: Mode) {
        let access = VolumeAccessMode {
            scope: scope.into(),
            sharing: sharing.into(),
            access_type: None,
        };
        assert_eq!(mode(&access), expected, "{scope:?} {sharing:?}");
    }

    #[test]
    fn scope_and_sharing_become_a_mode() {
        check(Scope::SingleNode, Sharing::None, Mode::SingleNodeWriter);
        check(Scope::SingleNode, Sharing::All, Mode::SingleNodeWriter);
        check(
            Scope::SingleNode,
            Sharing::ReadOnly,
            Mode::SingleNodeReaderOnly,
        );
        check(Scope::MultiNode, Sharing::None, Mode::SingleNodeWriter);
        check(
            Scope::MultiNode,
            Sharing::ReadOnly,
            Mode::MultiNodeReaderOnly,
        );
        check(
            Scope::MultiNode,
            Sharing::OneWriter,
            Mode::MultiNodeSingleWriter,
        );
        check(Scope::MultiNode, Sharing::All, Mode::MultiNodeMultiWriter);
    }
}
