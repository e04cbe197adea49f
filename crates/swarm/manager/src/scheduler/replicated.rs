//! The nodes for a task with replicated volumes. It runs where they are stored if it can. If not, they follow it.

use std::collections::BTreeSet;

use skep_lease::VolumeRecord as _;
use skep_lease::replica_set::options_of;
use skep_lease::{Conversion, ConversionKind, ReplicaSet};
use skep_objects::swarmkit::{Mount, Node, Task, Volume, VolumeAttachment, task_spec::Runtime};
use skep_store::{StoreObject as _, View};

use crate::volumes::replicated as nodes;

/// A mount of such a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicatedChoice {
    attachment: VolumeAttachment,
    name: String,
    replica_set: ReplicaSet,
    architectures: Vec<String>,
    /// Names a node that cannot have replicated volumes, and says why.
    obstacle: Option<String>,
}

impl ReplicatedChoice {
    /// An error says why no task can have the volume.
    pub fn of(view: &View, volume: &Volume, mount: &Mount) -> Result<Self, String> {
        let name = volume.name();
        let replica_set = ReplicaSet::of(volume).map_err(|why| format!("volume {name}: {why}"))?;
        let (Some(replica_set), Some(options)) = (replica_set, options_of(volume)) else {
            return Err(format!("volume {name} cannot be read"));
        };
        let blocker = replica_set.conversion_blocker();
        if let Some(why) = blocker
            .filter(|_| replica_set.converting().is_some() || replica_set.is_promoted_in_part())
        {
            return Err(format!("volume {name}: {why}"));
        }
        let architectures = match replica_set.is_made {
            true => Ok(vec![replica_set.architecture.clone()]),
            false => nodes::architectures_for(view, options.copies),
        };
        Ok(Self {
            attachment: VolumeAttachment {
                id: volume.id.clone(),
                source: mount.source.clone(),
                target: mount.target.clone(),
            },
            architectures: architectures.map_err(|why| format!("volume {name}: {why}"))?,
            name: name.to_owned(),
            obstacle: obstacle(view, &replica_set),
            replica_set,
        })
    }

    /// The conversion that the mount asks for, if it has failed. The task then runs with the volume as it was.
    fn failed_conversion(&self) -> Option<&Conversion> {
        self.replica_set
            .conversion
            .as_ref()
            .filter(|it| it.changes_driver())
    }

    /// The node whose local volume the task gets instead.
    fn local_node(&self) -> Option<&str> {
        let failed = self.failed_conversion()?;
        (failed.kind == ConversionKind::ToReplicated).then_some(&failed.node)
    }

    pub fn attachment(&self) -> Option<VolumeAttachment> {
        self.local_node().is_none().then(|| self.attachment.clone())
    }

    /// Takes the driver of a failed conversion out of a task's own spec, since its node would reject that.
    pub fn adapt(&self, task: &mut Task) {
        if self.failed_conversion().is_some()
            && let Some(Runtime::Container(container)) =
                task.spec.as_mut().and_then(|it| it.runtime.as_mut())
        {
            let mounts = container
                .mounts
                .iter_mut()
                .filter(|it| it.source == self.name);
            for options in mounts.filter_map(|it| it.volume_options.as_mut()) {
                options.driver_config = None;
            }
        }
    }

    pub fn fits(&self, node: &Node) -> bool {
        if let Some(only) = self.local_node() {
            return node.id == only;
        }
        let mut architectures = self.architectures.iter();
        architectures.any(|architecture| nodes::can_have(node, architecture))
            && self.replica_set.unusable().all(|it| it.node != node.id)
    }

    /// Names a node that is excluded, and says why.
    pub fn exclusion(&self) -> Option<String> {
        let failed = self.replica_set.unusable().next();
        failed
            .map(|member| nodes::failed_on(&self.name, member))
            .or_else(|| self.obstacle.clone())
    }
}

/// Once the volume exists, only its members are checked.
fn obstacle(view: &View, replica_set: &ReplicaSet) -> Option<String> {
    let members = replica_set
        .members
        .iter()
        .filter_map(|it| view.node(&it.node));
    let others = view.nodes().take_while(|_| !replica_set.is_made);
    members.chain(others).find_map(|node| {
        let (host, why) = (nodes::host(node), nodes::blocker(node)?);
        Some(format!("{host} cannot store replicated volumes: {why}"))
    })
}

/// The nodes to try first, the best set first: primaries, standbys, nodes with a replica.
pub fn preferred(choices: &[ReplicatedChoice]) -> Vec<BTreeSet<String>> {
    let made = || {
        choices
            .iter()
            .map(|it| &it.replica_set)
            .filter(|it| it.is_made)
    };
    let primaries = made().filter_map(ReplicaSet::primary);
    let standbys = made().filter_map(ReplicaSet::standby);
    let members = made()
        .flat_map(|it| &it.members)
        .filter(|it| !it.is_leaving);
    let sets: [BTreeSet<String>; 3] = [
        primaries.map(str::to_owned).collect(),
        standbys.map(str::to_owned).collect(),
        members.map(|member| member.node.clone()).collect(),
    ];
    sets.into_iter().filter(|set| !set.is_empty()).collect()
}
