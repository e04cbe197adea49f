//! The cluster volumes that a task can have, and on which nodes.

use std::collections::{BTreeMap, BTreeSet};

use skep_csi::names::{bare, is_same};
use skep_objects::swarmkit::volume_access_mode::{Scope, Sharing};
use skep_objects::swarmkit::volume_spec::VolumeAvailability;
use skep_objects::swarmkit::{
    Mount, Node, NodeCsiInfo, Task, Volume, VolumeAttachment, mount, node_status,
    task_spec::Runtime,
};
use skep_objects::volume_notes::{self, Note};
use skep_store::{StoreObject, View};

use super::replicated::{self, ReplicatedChoice};
use crate::volumes::publishing::is_detached;
use crate::volumes::replicated::named;
use crate::volumes::{VolumeUse, VolumeUsers};

/// The source of a mount that may have any volume of a group begins with this.
const GROUP_PREFIX: &str = "group:";

/// For each mount, the volumes that it can use now.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumeChoices {
    mounts: Vec<Choice>,
    /// Why no volume is available for a mount.
    problem: Option<String>,
    attached: Attached,
    /// The mounts of replicated volumes.
    replicated: Vec<ReplicatedChoice>,
    /// The candidate nodes; `None` means all nodes.
    only: Option<BTreeSet<String>>,
    /// Nodes that are no candidates.
    except: BTreeSet<String>,
}

/// A topology segment of the swarm, such as `zone=a`.
type Segments = BTreeMap<String, String>;

/// The volumes that each node has, by the names of node and driver.
type Attached = BTreeMap<(String, String), BTreeSet<String>>;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Choice {
    source: String,
    target: String,
    volumes: Vec<Candidate>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Candidate {
    id: String,
    driver: String,
    /// Where the volume can be used. Empty means everywhere.
    topology: Vec<Segments>,
    /// The nodes that have the volume.
    nodes: BTreeSet<String>,
    /// Only those nodes can have it.
    stays: bool,
    /// The volume is for one task only.
    is_for_one_task: bool,
}

/// The mounts of a task that want cluster volumes, or replicated volumes.
pub fn cluster_mounts(task: &Task, view: &View) -> Vec<Mount> {
    let runtime = task.spec.as_ref().and_then(|spec| spec.runtime.as_ref());
    let Some(Runtime::Container(container)) = runtime else {
        return Vec::new();
    };
    let mounts = container.mounts.iter();
    let cluster = mounts.filter(|mount| {
        mount.r#type() == mount::Type::Cluster || replicated_volume(view, mount).is_some()
    });
    cluster.cloned().collect()
}

fn replicated_volume<'a>(view: &'a View, mount: &Mount) -> Option<&'a Volume> {
    let is_volume = mount.r#type() == mount::Type::Volume;
    let found = is_volume.then(|| named(view, &mount.source))?;
    found.map(|volume| &**volume)
}

impl VolumeChoices {
    /// Looks for volumes for all mounts of a task.
    pub fn of(view: &View, mounts: &[Mount], users: &VolumeUsers) -> Self {
        let mut choices = Self {
            attached: attached(view, users),
            ..Self::default()
        };
        for mount in mounts {
            if let Some(volume) = replicated_volume(view, mount) {
                match ReplicatedChoice::of(view, volume, mount) {
                    Ok(choice) => choices.replicated.push(choice),
                    Err(why) => choices.problem = Some(why),
                }
                continue;
            }
            let (mut volumes, mut problems) = (Vec::new(), Vec::new());
            for volume in meant(view, &mount.source) {
                match candidate(view, volume, mount, users) {
                    Ok(candidate) => volumes.push(candidate),
                    Err(why) => problems.push(format!("volume {} {why}", volume.name())),
                }
            }
            if volumes.is_empty() && choices.problem.is_none() {
                let first = problems.into_iter().next();
                let none = || match mount.source.strip_prefix(GROUP_PREFIX) {
                    Some(group) => format!("no volume is in the group {group}"),
                    None => format!("volume {} not found", mount.source),
                };
                choices.problem = Some(first.unwrap_or_else(none));
            }
            choices.mounts.push(Choice {
                source: mount.source.clone(),
                target: mount.target.clone(),
                volumes,
            });
        }
        choices
    }

    /// Adds what is wrong with the volumes to the text that says why a task gets no node.
    pub fn explain(&self, mut text: String) -> String {
        if self.mounts.is_empty() {
            text = text.replace(
                super::filter::NO_CSI_VOLUMES,
                "replicated volume unavailable",
            );
        }
        let excluded = || self.replicated.iter().find_map(ReplicatedChoice::exclusion);
        match self.problem.clone().or_else(excluded) {
            Some(problem) => format!("{text}: {problem}"),
            None => text,
        }
    }

    /// These choices restricted to each set of preferred nodes, the best set first. The `avoided` nodes come after all
    /// others.
    pub fn preferred(&self, avoided: &BTreeSet<String>) -> Vec<Self> {
        let sets = replicated::preferred(&self.replicated)
            .into_iter()
            .map(Some);
        let others = sets.clone().chain([None]).filter(|_| !avoided.is_empty());
        let others = others.map(|only| (only, avoided.clone()));
        let all = others.chain(sets.map(|only| (only, BTreeSet::new())));
        all.map(|(only, except)| Self {
            only,
            except,
            ..self.clone()
        })
        .collect()
    }

    pub fn has_replicated(&self) -> bool {
        !self.replicated.is_empty()
    }

    /// A volume for each mount on this node. None if a mount gets none there.
    pub fn on(&self, node: &Node) -> Option<Vec<VolumeAttachment>> {
        let is_left_out = self.only.as_ref().is_some_and(|it| !it.contains(&node.id))
            || self.except.contains(&node.id);
        if self.problem.is_some() || is_left_out || !self.replicated.iter().all(|it| it.fits(node))
        {
            return None;
        }
        let mut taken = BTreeSet::new();
        let chosen = self.mounts.iter().map(|mount| {
            let volumes = mount.volumes.iter();
            let free = volumes.filter(|volume| {
                volume.fits(node, &self.attached)
                    && !(volume.is_for_one_task && taken.contains(&volume.id))
            });
            // A volume that is already on the node need not be attached.
            let best = free.min_by_key(|volume| !volume.nodes.contains(&node.id))?;
            taken.insert(best.id.clone());
            Some(VolumeAttachment {
                id: best.id.clone(),
                source: mount.source.clone(),
                target: mount.target.clone(),
            })
        });
        let replicated = self
            .replicated
            .iter()
            .filter_map(ReplicatedChoice::attachment);
        chosen.chain(replicated.map(Some)).collect()
    }

    /// Changes the spec of a task that gets these volumes, where that is needed.
    pub fn adapt(&self, task: &mut Task) {
        self.replicated.iter().for_each(|it| it.adapt(task));
    }
}

/// The volumes that the source of a mount refers to.
fn meant<'a>(view: &'a View, source: &str) -> Vec<&'a Volume> {
    if let Some(group) = source.strip_prefix(GROUP_PREFIX) {
        let is_meant = |volume: &&Volume| {
            let spec = volume.spec.as_ref();
            spec.is_some_and(|spec| spec.group == group)
        };
        return view
            .volumes()
            .map(|volume| &**volume)
            .filter(is_meant)
            .collect();
    }
    let named = view.by_name::<Volume>(source).next();
    let found = named.or_else(|| view.volume(source));
    found.map(|volume| &**volume).into_iter().collect()
}

/// A volume that the mount can have, or why it cannot.
fn candidate(
    view: &View,
    volume: &Volume,
    mount: &Mount,
    users: &VolumeUsers,
) -> Result<Candidate, String> {
    let spec = volume.spec.clone().unwrap_or_default();
    let access = spec.access_mode.clone().unwrap_or_default();
    if volume.pending_delete {
        return Err("is being removed".to_owned());
    }
    match spec.availability() {
        VolumeAvailability::Active => {}
        VolumeAvailability::Pause => return Err("is paused".to_owned()),
        VolumeAvailability::Drain => return Err("is drained".to_owned()),
    }
    let Some(info) = &volume.volume_info else {
        return Err(match volume_notes::read(volume, Note::Problem) {
            Some(problem) => format!("cannot be created: {problem}"),
            None => "is not created yet".to_owned(),
        });
    };
    // A task on a node that is down is presumed to have stopped. The volume is attached elsewhere when the
    // storage system has detached it from that node.
    let active: Vec<&VolumeUse> = users
        .of(&volume.id)
        .map(|(_, user)| user)
        .filter(|user| is_up(view, user.node.as_str()))
        .collect();
    let writers = users.of(&volume.id).map(|(_, user)| user);
    let mut writers = writers.filter(|user| user.writes);
    let has_writer = writers.any(|user| may_write(view, volume, user.node.as_str()));
    match access.sharing() {
        Sharing::None if !active.is_empty() => {
            return Err(skep_objects::problems::VOLUME_IN_USE.to_owned());
        }
        Sharing::ReadOnly if !mount.readonly => {
            return Err("is read-only: mount it with readonly".to_owned());
        }
        Sharing::OneWriter if !mount.readonly && has_writer => {
            return Err("has a task that writes to it".to_owned());
        }
        Sharing::None | Sharing::ReadOnly | Sharing::OneWriter | Sharing::All => {}
    }
    let nodes: BTreeSet<String> = active.iter().map(|user| user.node.to_string()).collect();
    Ok(Candidate {
        id: volume.id.clone(),
        topology: info
            .accessible_topology
            .iter()
            .map(|t| t.segments.clone())
            .collect(),
        stays: access.scope() == Scope::SingleNode && !nodes.is_empty(),
        nodes,
        is_for_one_task: access.sharing() == Sharing::None,
        driver: spec.driver.unwrap_or_default().name,
    })
}

fn is_up(view: &View, node: &str) -> bool {
    let status = view.node(node).and_then(|node| node.status.as_ref());
    status.is_some_and(|status| status.state() != node_status::State::Down)
}

/// Whether a task on the node may still write to the volume. On a node that is down it may until the storage
/// system has detached the volume.
fn may_write(view: &View, volume: &Volume, node: &str) -> bool {
    let mut entries = volume.publish_status.iter();
    is_up(view, node) || entries.any(|entry| entry.node_id == node && !is_detached(entry))
}

fn attached(view: &View, users: &VolumeUsers) -> Attached {
    let mut attached = Attached::new();
    for volume in view.volumes() {
        let driver = volume.spec.as_ref().and_then(|spec| spec.driver.as_ref());
        let driver = driver.map_or("", |driver| bare(&driver.name));
        let entries = volume.publish_status.iter();
        let entries = entries.map(|entry| entry.node_id.as_str());
        let using = users.of(&volume.id).map(|(_, user)| user.node.as_str());
        for node in entries.chain(using) {
            let volumes = attached.entry((node.to_owned(), driver.to_owned()));
            volumes.or_default().insert(volume.id.clone());
        }
    }
    attached
}

impl Candidate {
    fn fits(&self, node: &Node, attached: &Attached) -> bool {
        let description = node.description.as_ref();
        let mut drivers = description.into_iter().flat_map(|d| &d.csi_info);
        let Some(driver) = drivers.find(|info| is_same(&info.plugin_name, &self.driver)) else {
            return false;
        };
        let here = attached.get(&(node.id.clone(), bare(&self.driver).to_owned()));
        let others = here.map_or(0, |here| here.iter().filter(|id| **id != self.id).count());
        let most = usize::try_from(driver.max_volumes_per_node).unwrap_or(0);
        let has_room = most == 0 || others < most;
        (!self.stays || self.nodes.contains(&node.id)) && has_room && self.is_reached_by(driver)
    }

    fn is_reached_by(&self, driver: &NodeCsiInfo) -> bool {
        let empty = BTreeMap::new();
        let place = driver.accessible_topology.as_ref();
        let place = place.map_or(&empty, |place| &place.segments);
        let contains = |topology: &Segments| {
            let mut segments = topology.iter();
            segments.all(|(key, value)| place.get(key) == Some(value))
        };
        self.topology.is_empty() || self.topology.iter().any(contains)
    }
}
