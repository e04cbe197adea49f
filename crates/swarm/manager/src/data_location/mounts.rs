//! Gathers what the swarm knows about the mounts of a slot, for [`DataPolicy::kind`].

use skep_lease::replica_set::mounts;
use skep_objects::local_data::kind::{DataPolicy, MountFacts, MountKind};
use skep_objects::local_data::storage::Storage;
use skep_objects::swarmkit::{Mount, NodeDescription, Service, Task, TaskSpec};
use skep_store::{StoreObject as _, View};
use skep_template::task::TaskContext;

use super::claim::Claim;
use super::inventory::{NodeVolume, SharedPath};
use super::names::is_path;
use crate::volumes::replicated::named;

/// One volume or directory of a slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataUse {
    /// A volume's name or a path, with its templates expanded.
    pub source: String,
    pub kind: MountKind,
    /// A bind mount, or a volume that counts as one.
    pub is_host_path: bool,
    pub is_written: bool,
    /// `skep.data` lists it, so all of its users run on one node.
    pub is_shared: bool,
    /// A node that lacks it creates it empty, and does not reject the task.
    pub is_created: bool,
    /// What is known about the writes to a host path.
    pub writes: Writes,
}

/// What decides whether a host path is data, unless a label does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Writes {
    /// No node has reported one. This is also the value for what is no host path.
    Unseen,
    Seen,
    /// The slot's node does not report writes, because it runs dockerd or an earlier skep.
    Presumed,
    /// They do not count, because other nodes see them too.
    Shared,
}

impl DataUse {
    /// Otherwise its node is at most preferred.
    #[must_use]
    pub fn is_data(&self) -> bool {
        self.kind.is_data()
    }
}

/// The mounts of one slot, in the service's spec or in that of a task.
#[derive(Debug)]
pub struct SlotMounts<'a> {
    view: &'a View,
    service: &'a Service,
    number: u64,
    mounts: &'a [Mount],
    policy: DataPolicy,
}

impl<'a> SlotMounts<'a> {
    #[must_use]
    pub fn new(
        view: &'a View,
        service: &'a Service,
        number: u64,
        spec: Option<&'a TaskSpec>,
    ) -> Self {
        Self {
            view,
            service,
            number,
            mounts: mounts(spec),
            policy: service
                .spec
                .as_ref()
                .map(DataPolicy::of)
                .unwrap_or_default(),
        }
    }

    /// The local ones, with the strongest kind first. A source that is mounted twice has the stronger of its kinds.
    #[must_use]
    pub fn local_uses(&self) -> Vec<DataUse> {
        if self.policy.is_exempt() {
            return Vec::new();
        }
        let mounted = self.mounts.iter().map(|mount| self.use_of(mount));
        let mut all: Vec<DataUse> = mounted.chain(self.only_listed()).collect();
        all.retain(|data| data.kind != MountKind::NotLocal);
        all.sort_by_key(|data| std::cmp::Reverse((data.kind, data.is_shared, data.is_written)));
        let mut uses: Vec<DataUse> = Vec::new();
        for data in all {
            if uses.iter().all(|known| known.source != data.source) {
                uses.push(data);
            }
        }
        uses
    }

    #[must_use]
    pub fn use_of(&self, mount: &Mount) -> DataUse {
        let (storage, template) = Storage::of_mount(mount);
        let is_listed = self.policy.lists(template) || self.policy.lists(&mount.source);
        let mut data = self.classify(template, storage, Some(mount), is_listed);
        let bind = mount.bind_options.as_ref();
        data.is_created |= bind.is_some_and(|options| options.createmountpoint);
        data
    }

    /// What `skep.data` lists although the service does not mount it, such as the parent of a mounted directory.
    fn only_listed(&self) -> impl Iterator<Item = DataUse> {
        let is_mounted = |source: &str| {
            let names =
                |mount: &Mount| mount.source == source || Storage::of_mount(mount).1 == source;
            self.mounts.iter().any(names)
        };
        let listed = self.policy.listed.iter().flatten();
        listed
            .filter(move |source| !is_mounted(source) && !source.contains("{{"))
            .map(|source| {
                let storage = if is_path(source) {
                    Storage::HostPath
                } else {
                    Storage::Volume
                };
                self.classify(source, storage, None, true)
            })
    }

    fn classify(
        &self,
        template: &str,
        declared: Storage,
        mount: Option<&Mount>,
        is_listed: bool,
    ) -> DataUse {
        let source = expand(self.service, self.number, template);
        let is_written = mount.is_some_and(|mount| !mount.readonly);
        let (storage, mut is_claimed) = match declared {
            Storage::Volume => self.facts_of_volume(&source),
            other => (other, false),
        };
        let mut writes = Writes::Unseen;
        if storage == Storage::HostPath {
            let is_watched =
                !is_listed && mount.is_some_and(|mount| self.policy.watches_writes(mount));
            writes = self.writes_to(&source, is_watched);
            is_claimed = matches!(writes, Writes::Seen | Writes::Presumed);
        }
        let mut kind = self.policy.kind(&MountFacts {
            source: template,
            storage,
            is_written,
            is_listed,
            is_claimed,
            is_only_copy: storage != declared
                && NodeVolume::is_at_one_host_path(self.view, &source),
        });
        if kind.is_data() && self.has_replicated_volume() {
            kind = MountKind::Preferred;
        }
        DataUse {
            kind,
            is_host_path: storage == Storage::HostPath,
            is_written,
            is_shared: is_listed,
            is_created: is_listed || !is_path(&source),
            writes,
            source,
        }
    }

    fn writes_to(&self, source: &str, is_watched: bool) -> Writes {
        if SharedPath::is_known(self.view, source) {
            return Writes::Shared;
        }
        let Ok(stored) = Claim::stored(self.view, source, self.service.name(), self.number) else {
            // As data, its tasks wait until the record can be read.
            return Writes::Presumed;
        };
        let Some(claim) = stored.and_then(|claim| claim.effective(self.view)) else {
            return Writes::Unseen;
        };
        let node = self.view.node(&claim.node);
        if claim.is_data {
            Writes::Seen
        } else if is_watched && node.map_or(!claim.is_watched, |node| node.lacks_write_watches()) {
            Writes::Presumed
        } else {
            Writes::Unseen
        }
    }

    /// Where its files are, and whether it has been the slot's data.
    fn facts_of_volume(&self, volume: &str) -> (Storage, bool) {
        match Claim::stored(self.view, volume, self.service.name(), self.number) {
            Ok(stored) => {
                let claim = stored.and_then(|claim| claim.effective(self.view));
                let node = claim.as_ref().map(|claim| claim.node.as_str());
                let storage = storage_of_volume(self.view, volume, node);
                (storage, claim.is_some_and(|claim| claim.is_data))
            }
            // As data, its tasks wait until the record can be read.
            Err(_) => (Storage::Volume, true),
        }
    }

    fn has_replicated_volume(&self) -> bool {
        let mut mounts = self.mounts.iter();
        mounts.any(|mount| named(self.view, &mount.source).is_some())
    }
}

/// What the swarm knows about a volume that is mounted without options. If `node` has the volume, its report decides.
#[must_use]
pub fn storage_of_volume(view: &View, volume: &str, node: Option<&str>) -> Storage {
    if named(view, volume).is_some() {
        return Storage::Replicated;
    }
    let on_node = node.and_then(|node| NodeVolume::storage_on(view, volume, node));
    on_node.unwrap_or_else(|| NodeVolume::storage_anywhere(view, volume))
}

/// A source as the slot's tasks get it. One that depends on the task or its node stays a template.
#[must_use]
pub fn expand(service: &Service, number: u64, source: &str) -> String {
    if !source.contains("{{") || skep_objects::local_data::kind::is_per_task_or_node(source) {
        return source.to_owned();
    }
    let task = Task {
        service_id: service.id.as_str().into(),
        service_annotations: service.annotations().cloned().map(Into::into),
        slot: task_slot(service, number),
        // Slot 0 expands to it.
        node_id: "{{.Node.ID}}".into(),
        ..Task::default()
    };
    let context = TaskContext {
        task: &task,
        node: &NodeDescription::default(),
        payload: None,
    };
    context.expand(source).unwrap_or_else(|_| source.to_owned())
}

/// The slots of jobs count from 0.
#[must_use]
pub fn task_slot(service: &Service, number: u64) -> u64 {
    number.saturating_sub(u64::from(service.job_status.is_some()))
}
