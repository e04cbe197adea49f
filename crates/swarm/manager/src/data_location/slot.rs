//! What counts as the local data of a slot, and how strictly it binds the slot's tasks.

use std::sync::Arc;
use std::time::Duration;

use skep_lease::DRIVER;
use skep_lease::replica_set::{asks_for_replication, mounts};
use skep_objects::local_data::{NEVER, is_data_path, parse_sources};
use skep_objects::swarmkit::service_spec::Mode;
use skep_objects::swarmkit::{Mount, NodeDescription, Service, Task, TaskSpec, TaskState, mount};
use skep_objects::{DATA_LABEL, LOST_AFTER_LABEL, ONE_OFF_LABEL, go_duration};
use skep_store::{StoreObject as _, View};
use skep_template::task::TaskContext;

use super::claim::Claim;
use super::inventory::NodeVolume;
use super::names::{Read, is_path, is_per_node};
use crate::named::{labels, labels_of_swarm};
use crate::transitions::is_live;
use crate::volumes::replicated::named;

/// How long a task waits by default for a node that is down, if it should not start elsewhere.
const REBOOT_WAIT: Duration = Duration::from_secs(5 * 60);

/// One volume or directory of a slot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataUse {
    pub source: String,
    /// Otherwise its node is only preferred: it may be shared storage, or other replicas have the same volume.
    pub is_required: bool,
    /// `skep.data` lists it, so all of its users run on one node.
    pub is_shared: bool,
    /// A node that lacks it creates it empty, and does not reject the task.
    pub is_created: bool,
}

/// A slot that has local data.
#[derive(Debug, Clone)]
pub struct DataSlot {
    pub service: Arc<Service>,
    /// From 1, also for jobs.
    pub number: u64,
    /// The required ones first. Never empty.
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
        let label = |name| labels(service)?.get(name);
        let replicas = replicas(service)?;
        let wait = label(LOST_AFTER_LABEL).and_then(|it| parse_lost_after(it));
        if wait == Some(Duration::ZERO) || label(ONE_OFF_LABEL).is_some() {
            return None;
        }
        let shared = label(DATA_LABEL).and_then(|it| parse_sources(it).ok());
        let shared = shared.into_iter().flatten().map(|source| DataUse {
            source,
            is_required: true,
            is_shared: true,
            is_created: true,
        });
        let mounted = mounts(spec).iter().filter_map(|mount| {
            let template = source_of(mount)?;
            let source = expand(service, number, template)?;
            let is_only_user = replicas <= 1 || template.contains(".Task.Slot");
            let is_movable = !is_path(&source) && !is_per_node(&source);
            let bind = mount.bind_options.as_ref();
            Some(DataUse {
                is_required: is_movable && (is_only_user || wait == Some(Duration::MAX)),
                is_shared: false,
                is_created: !is_path(&source) || bind.is_some_and(|it| it.createmountpoint),
                source,
            })
        });
        let mut slot = Self {
            service: Arc::clone(service),
            number,
            uses: Vec::new(),
        };
        for data in shared.chain(mounted) {
            if slot.use_of(&data.source).is_none() && slot.is_local(view, &data.source) {
                slot.uses.push(data);
            }
        }
        // A task follows its replicated volumes.
        let follows = mounts(spec)
            .iter()
            .any(|it| named(view, &it.source).is_some());
        for data in &mut slot.uses {
            data.is_required &= !follows;
        }
        slot.uses.sort_by_key(|it| !it.is_required);
        (!slot.uses.is_empty()).then_some(slot)
    }

    /// A mount without options may name a replicated volume, or one that the nodes have created for a file server.
    fn is_local(&self, view: &View, source: &str) -> bool {
        let is_on_disk = |claim: Claim| NodeVolume::is_on(view, source, &claim.node);
        let has_own = || {
            self.claim(view, source)
                .map_or(true, |it| it.is_some_and(is_on_disk))
        };
        named(view, source).is_none() && (!NodeVolume::is_remote(view, source) || has_own())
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
        expand(&self.service, self.number, source).unwrap_or_else(|| source.to_owned())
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

/// A local volume or directory that only one task of the service writes. `start-first` adds a second writer.
#[must_use]
pub fn single_writer_source(view: &View, service: &Service) -> Option<String> {
    let is_single = replicas(service)? <= 1;
    let all = mounts(service.spec.as_ref()?.task.as_deref()).iter();
    let written = all.filter(|it| !it.readonly).filter_map(source_of);
    let mut own = written.filter(|it| is_single || it.contains(".Task.Slot"));
    own.find_map(|template| {
        let slot = DataSlot::of_service(view, &Arc::new(service.clone()), 1)?;
        slot.use_of(&slot.expand(template))
            .map(|_| template.to_owned())
    })
}

/// The slots of jobs count from 0.
#[must_use]
pub fn number_of(task: &Task) -> u64 {
    task.slot + u64::from(task.job_iteration.is_some())
}

fn task_slot(service: &Service, number: u64) -> u64 {
    number.saturating_sub(u64::from(service.job_status.is_some()))
}

/// None for global services, whose tasks never change their node.
fn replicas(service: &Service) -> Option<u64> {
    match &service.spec.as_ref()?.mode {
        Some(Mode::Replicated(it)) => Some(it.replicas),
        Some(Mode::ReplicatedJob(it)) => Some(it.total_completions),
        Some(Mode::Global(_) | Mode::GlobalJob(_)) => None,
        None => Some(1),
    }
}

/// The volume or directory on the node's own disk that a mount names.
fn source_of(mount: &Mount) -> Option<&str> {
    let writable = |path| Some(path).filter(|it: &&str| !mount.readonly && is_data_path(it));
    let options = mount.volume_options.as_ref();
    let driver = options.and_then(|it| it.driver_config.as_ref());
    match (mount.r#type(), driver) {
        (mount::Type::Bind, _) => writable(&mount.source),
        (mount::Type::Volume, _) if mount.source.is_empty() => None,
        (mount::Type::Volume, None) => Some(&mount.source),
        (mount::Type::Volume, Some(driver)) => match (&*driver.name, driver.options.get("o")) {
            (DRIVER, _) => (!asks_for_replication(driver)).then_some(&mount.source),
            ("" | "local", _) if driver.options.is_empty() => Some(&mount.source),
            ("" | "local", Some(flags)) if flags.split(',').any(|it| it == "bind") => {
                writable(driver.options.get("device")?)
            }
            _ => None,
        },
        _ => None,
    }
}

/// None if each task gets another name. A name that depends on the node stays a template.
fn expand(service: &Service, number: u64, source: &str) -> Option<String> {
    if source.contains(".Task.ID") || source.contains(".Task.Name") {
        return None;
    }
    if !source.contains("{{") || source.contains(".Node") {
        return Some(source.to_owned());
    }
    let task = Task {
        service_id: service.id.as_str().into(),
        service_annotations: service.spec.as_ref()?.annotations.clone().map(Into::into),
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
    context.expand(source).ok()
}

pub fn parse_lost_after(value: &str) -> Option<Duration> {
    go_duration::parse_length(value).or((value == NEVER).then_some(Duration::MAX))
}

/// How long a task waits for a node that is down. The service's label decides. The swarm's does not shorten the time of
/// a task that `awaits_reboot`.
#[must_use]
pub fn lost_after(view: &View, service: &Service, awaits_reboot: bool) -> Duration {
    let of_swarm = view.the_cluster().and_then(|it| labels_of_swarm(it));
    let [own, of_swarm] =
        [labels(service), of_swarm].map(|it| parse_lost_after(it?.get(LOST_AFTER_LABEL)?));
    let least = awaits_reboot.then_some(REBOOT_WAIT);
    own.or(of_swarm.max(least)).unwrap_or_default()
}
