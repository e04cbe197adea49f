//! A slot with local mounts, and how long its tasks wait for a node.

use std::sync::Arc;
use std::time::Duration;

use skep_lease::replica_set::mounts;
use skep_objects::labels::data::{allows_overlap, parse_lost_after};
use skep_objects::local_data::kind;
use skep_objects::swarmkit::{Service, Task, TaskSpec, TaskState};
use skep_objects::{LOST_AFTER_LABEL, ONE_OFF_LABEL};
use skep_store::{StoreObject as _, View};

use super::claim::Claim;
use super::mounts::{DataUse, SlotMounts, Writes, expand, task_slot};
use super::names::{Read, is_group};
use crate::named::{labels, labels_of_swarm};
use crate::transitions::is_live;

/// How long a scheduled run waits by default for a node that is down.
const REBOOT_WAIT: Duration = Duration::from_secs(5 * 60);

/// A slot that has data or a preferred mount.
#[derive(Debug, Clone)]
pub struct DataSlot {
    pub service: Arc<Service>,
    /// From 1, also for jobs.
    pub number: u64,
    /// The strongest kind first. Never empty.
    pub uses: Vec<DataUse>,
}

impl DataSlot {
    /// By the task's own mounts. A hook or a one-off task counts as a task of the service that it runs for.
    #[must_use]
    pub fn of_task(view: &View, task: &Task) -> Option<Self> {
        let service = view.service(&task.service_id)?;
        let spec = task.spec.as_deref();
        match labels(service).and_then(|it| it.get(ONE_OFF_LABEL)) {
            // It has a node of its own, as with `service run --node`.
            Some(_) if labels(service)?.contains_key(LOST_AFTER_LABEL) => None,
            Some(id) => Self::for_one_off(view, id, spec),
            None => Self::with_spec(view, service, number_of(task), spec),
        }
    }

    /// The slot whose data a one-off task of this service gets: the first that runs.
    #[must_use]
    pub fn for_one_off(view: &View, service: &str, spec: Option<&TaskSpec>) -> Option<Self> {
        let live = view.tasks_by_service(service).filter(|it| is_live(it));
        let first = live.min_by_key(|it| (it.observed_state() != TaskState::Running, it.slot));
        let number = first.map_or(1, |it| number_of(it));
        Self::with_spec(view, view.service(service)?, number, spec)
    }

    /// By the service's current mounts.
    #[must_use]
    pub fn of_service(view: &View, service: &Arc<Service>, number: u64) -> Option<Self> {
        let spec = service.spec.as_ref()?.task.as_deref();
        Self::with_spec(view, service, number, spec)
    }

    fn with_spec(
        view: &View,
        service: &Arc<Service>,
        number: u64,
        spec: Option<&TaskSpec>,
    ) -> Option<Self> {
        if labels(service).is_some_and(|labels| labels.contains_key(ONE_OFF_LABEL)) {
            return None;
        }
        let uses = SlotMounts::new(view, service, number, spec).local_uses();
        (!uses.is_empty()).then(|| Self {
            service: Arc::clone(service),
            number,
            uses,
        })
    }

    /// Otherwise all of its local mounts are preferred.
    #[must_use]
    pub fn has_data(&self) -> bool {
        self.uses.iter().any(DataUse::is_data)
    }

    /// A group without files has nothing to wait for on a node that is down.
    #[must_use]
    pub fn has_files_as_data(&self) -> bool {
        self.uses
            .iter()
            .any(|data| data.is_data() && !is_group(&data.source))
    }

    /// Whether its claim on this is to count as data from now on. Scaling down does not make data of the surplus slots' volumes,
    /// and a node that cannot tell whether a path was written can do so after its upgrade.
    pub(super) fn keeps_as_data(&self, data: &DataUse) -> bool {
        data.is_data()
            && data.writes != Writes::Presumed
            && Some(self.number) <= replicas(&self.service)
    }

    /// Whether a task of another slot of the service is on the node.
    pub(super) fn has_sibling_on(&self, view: &View, node: &str) -> bool {
        view.tasks_by_node(node).any(|task| {
            task.service_id == self.service.id && number_of(task) != self.number && is_live(task)
        })
    }

    /// The slot that has this claim, unless its service is gone, has fewer replicas or no longer mounts the data.
    #[must_use]
    pub fn of_claim(view: &View, claim: &Claim) -> Option<Self> {
        let service = view.service_by_name(&claim.service)?;
        let slot = Self::of_service(view, service, claim.slot)?;
        (slot.use_of(&claim.source).is_some() && slot.is_wanted(view)).then_some(slot)
    }

    /// The first slot also counts while its service is stopped.
    #[must_use]
    pub fn is_wanted(&self, view: &View) -> bool {
        self.number <= replicas(&self.service).unwrap_or(0).max(1)
            || self.tasks(view).any(|it| is_live(it))
    }

    #[must_use]
    pub fn use_of(&self, source: &str) -> Option<&DataUse> {
        self.uses.iter().find(|it| it.source == source)
    }

    pub fn claim(&self, view: &View, source: &str) -> Read<Option<Claim>> {
        let stored = Claim::stored(view, source, self.service.name(), self.number)?;
        Ok(stored.and_then(|it| it.effective(view)))
    }

    /// In the order of `uses`.
    pub fn claims(&self, view: &View) -> Read<Vec<(&DataUse, Claim)>> {
        let mut all = Vec::new();
        for data in &self.uses {
            all.extend(self.claim(view, &data.source)?.map(|it| (data, it)));
        }
        Ok(all)
    }

    /// Including those that have ended.
    pub fn tasks<'a>(&'a self, view: &'a View) -> impl Iterator<Item = &'a Arc<Task>> {
        view.tasks_by_slot(&self.service.id, task_slot(&self.service, self.number))
    }

    /// What `skep service move` calls it.
    #[must_use]
    pub fn name(&self) -> String {
        match replicas(&self.service) > Some(1) {
            true => format!("{}.{}", self.service.name(), self.number),
            false => self.service.name().to_owned(),
        }
    }

    /// A mount's source as this slot's own tasks get it.
    #[must_use]
    pub fn expand(&self, source: &str) -> String {
        expand(&self.service, self.number, source)
    }

    /// The slots of a service that have local data.
    #[must_use]
    pub fn all_of(view: &View, service: &Arc<Service>) -> Vec<Self> {
        if Self::of_service(view, service, 1).is_none() {
            return Vec::new();
        }
        let tasks = view.tasks_by_service(&service.id).map(|it| number_of(it));
        let numbers: std::collections::BTreeSet<u64> = tasks.chain([1]).collect();
        let slots = numbers.into_iter();
        slots
            .filter_map(|it| Self::of_service(view, service, it))
            .collect()
    }
}

/// The local volume or directory because of which a task stops before its successor starts, whatever the update order.
/// Only one task of the service writes to it, and a second writer would corrupt a database.
#[must_use]
pub fn single_writer_source(view: &View, service: &Service) -> Option<String> {
    if allows_overlap(service.spec.as_ref()?) {
        return None;
    }
    let policy = kind::DataPolicy::of(service.spec.as_ref()?);
    let spec = service.spec.as_ref()?.task.as_deref();
    let slot = SlotMounts::new(view, service, 1, spec);
    let found = mounts(spec).iter().find(|mount| {
        let data = slot.use_of(mount);
        let may_have_data = match data.kind {
            kind::MountKind::NotLocal => false,
            // Nobody watches a shared file system for writes.
            kind::MountKind::Preferred if data.is_host_path => {
                data.writes == Writes::Shared && !policy.lists_nothing()
            }
            kind::MountKind::Preferred | kind::MountKind::Movable | kind::MountKind::Fixed => true,
        };
        policy.is_only_writer(mount) && may_have_data
    });
    found.map(|mount| mount.source.clone())
}

/// The slots of jobs count from 0.
#[must_use]
pub fn number_of(task: &Task) -> u64 {
    task.slot + u64::from(task.job_iteration.is_some())
}

fn replicas(service: &Service) -> Option<u64> {
    kind::replicas(service.spec.as_ref()?)
}

/// The time in the service's own label `skep.lost-after`.
#[must_use]
pub fn own_lost_after(service: &Service) -> Option<Duration> {
    parse_lost_after(labels(service)?.get(LOST_AFTER_LABEL)?)
}

/// How long a task waits for data that is out of reach. Only the service's own label ends that.
#[must_use]
pub fn wait_for_data(service: &Service) -> Duration {
    own_lost_after(service).unwrap_or(Duration::MAX)
}

/// How long a task without data waits for a node that is down. The service's label decides. The swarm's does not shorten the
/// time of a task that `awaits_reboot`.
#[must_use]
pub fn lost_after(view: &View, service: &Service, awaits_reboot: bool) -> Duration {
    let swarm_labels = view
        .the_cluster()
        .and_then(|cluster| labels_of_swarm(cluster));
    let of_swarm = swarm_labels.and_then(|labels| parse_lost_after(labels.get(LOST_AFTER_LABEL)?));
    let least = awaits_reboot.then_some(REBOOT_WAIT);
    own_lost_after(service)
        .or(of_swarm.max(least))
        .unwrap_or_default()
}
