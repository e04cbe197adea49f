//! The two records of a release: its specs, which never change, and its progress.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use skep_manager::support::ControlError;
use skep_objects::release::{Dependencies, Options, Release, State};
use skep_objects::swarmkit::ServiceSpec;
use skep_store::records::formats::{RELEASE_SPECS, Shape};
use skep_store::records::{Json, NamedRecord, Protobuf, Record};
use skep_store::{TxError, View};

use crate::replacement::Replacements;

pub type Result<T> = std::result::Result<T, ControlError>;

/// All services that the stack has after a release, by name.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Specs {
    pub services: BTreeMap<String, Entry>,
    /// The ids of the newest versions of its secrets and configs.
    pub objects: BTreeSet<String>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Entry {
    pub spec: Protobuf<ServiceSpec>,
    pub depends_on: Dependencies,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    pub stack: String,
    pub release: Release,
    pub options: Options,
    /// The services that it applies, each after those that it depends on.
    pub steps: Vec<Step>,
    /// The services that it still has to remove.
    pub removals: BTreeSet<String>,
    /// The release that had the specs from before this one, if they were recorded.
    pub predecessor: Option<u64>,
    /// The stack had no services before.
    pub is_first: bool,
    /// The hooks of earlier deployments have ended.
    pub has_begun: bool,
    /// In milliseconds since 1970.
    pub progressed_at: i64,
    /// The spec versions of the stack's services when it ended.
    pub final_versions: BTreeMap<String, u64>,
    /// The ids of the secrets and configs that were created for it.
    pub created: BTreeSet<String>,
    /// The names of its secrets and configs resolve to its versions.
    pub is_activated: bool,
    /// The backups that it makes before anything else.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<VolumeBackup>,
    /// The backups that a rollback still has to restore before anything else.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub restores: Vec<VolumeBackup>,
    /// The ids of the services that it has stopped for that, and has not started again.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<String>,
    /// What has become of the volumes that it restores.
    #[serde(skip_serializing_if = "Replacements::is_unused")]
    pub replacements: Replacements,
}

/// The backup of one volume before a release.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBackup {
    pub volume: String,
    /// The service that writes to it.
    pub service: String,
    /// 0 if the volume is no slot's local data.
    pub slot: u64,
    /// Empty for a replicated volume.
    pub node: String,
    /// `None` until it is made.
    pub id: Option<String>,
    /// In a rollback: the repository has it and the node has space, so the services can be stopped.
    #[serde(default)]
    pub is_found: bool,
    /// In the release that has made it: a rollback has restored this backup, or an earlier one.
    #[serde(default)]
    pub is_undone: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Step {
    pub service: String,
    pub stage: Stage,
    /// The other steps that it waits for.
    pub depends_on: Dependencies,
    /// A hook depends on it, so it does not wait for the release's hooks.
    pub precedes_hooks: bool,
    /// It stores data and gets a new secret, as a database does its password. The services that have not begun wait for it.
    #[serde(default)]
    pub goes_first: bool,
    /// The highest number of its new tasks that were up. A higher one counts as progress.
    pub tasks_up: u64,
    /// The version that its spec got.
    pub spec_version: u64,
    #[serde(default)]
    pub is_rollback: bool,
    /// Its canary runs and is not judged yet. The release's own time limit does not apply meanwhile.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_canary: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Stage {
    NeedsHook,
    HookRuns,
    Waiting,
    Applied,
    Ready,
}

/// The stack files of a stack's last deployment.
#[derive(Serialize, Deserialize)]
pub struct Source(pub String);

impl Record for Source {
    const KIND: &str = "skep.stack-source";
    type Encoding = Json;
}

impl Source {
    pub fn name(stack: &str) -> String {
        format!("stack-source/{}", hex::encode(stack))
    }
}

impl Record for Specs {
    const KIND: &str = "skep.release-specs";
    const SHAPES: &[Shape] = RELEASE_SPECS;
    type Encoding = Json;
}

impl Record for Progress {
    const KIND: &str = "skep.release";
    type Encoding = Json;
}

impl NamedRecord for Progress {
    fn name(&self) -> String {
        format!("{}{}", prefix(&self.stack), self.release.number)
    }
}

/// Names of records ignore case, and names of stacks may have any character.
pub fn prefix(stack: &str) -> String {
    format!("release/{}/", hex::encode(stack))
}

impl Progress {
    /// The releases of a stack, the newest first.
    pub fn of_stack(view: &View, stack: &str) -> std::result::Result<Vec<Self>, TxError> {
        let mut all = Self::with_id_prefix(view, &prefix(stack))?;
        all.sort_by_key(|it| std::cmp::Reverse(it.release.number));
        Ok(all)
    }

    pub fn running(view: &View, stack: &str) -> std::result::Result<Option<Self>, TxError> {
        Ok(Self::of_stack(view, stack)?
            .into_iter()
            .find(Self::is_running))
    }

    /// The release with this record name, unless it has ended.
    pub fn if_running(view: &View, name: &str) -> Result<Option<Self>> {
        let stored = Self::get(view, name).map_err(TxError::from)?;
        Ok(stored.filter(Self::is_running))
    }

    pub fn is_running(&self) -> bool {
        self.release.state == State::Running
    }

    /// The removal of a failed first release is no target for a rollback.
    pub fn is_good(&self) -> bool {
        self.release.state == State::Succeeded
            && self.release.rolled_back_by.is_none()
            && !self.final_versions.is_empty()
    }

    pub fn made_backups(&self) -> impl Iterator<Item = &VolumeBackup> {
        self.backups.iter().filter(|backup| backup.id.is_some())
    }

    pub fn specs_name(&self) -> String {
        format!("specs-of-{}", self.name())
    }

    pub fn specs(&self, view: &View) -> Result<Specs> {
        let name = self.specs_name();
        let found = Specs::get(view, &name).map_err(TxError::from)?;
        found.ok_or_else(|| ControlError::not_found("record", &name))
    }

    /// Appends a line to the log, unless that has it already.
    pub fn log(&mut self, line: String) {
        if !self.release.log.contains(&line) {
            self.release.log.push(line);
        }
    }
}

impl VolumeBackup {
    /// Empty until it is made.
    pub fn id(&self) -> &str {
        self.id.as_deref().unwrap_or_default()
    }

    /// A slot's volume stays the same when it moves. Any other is that of one node.
    pub fn is_of_same_volume(&self, other: &Self) -> bool {
        let is_same_place = self.slot == other.slot && (self.slot > 0 || self.node == other.node);
        self.volume == other.volume && is_same_place
    }
}

impl Specs {
    pub fn of(&self, service: &str) -> Result<&ServiceSpec> {
        let found = self.services.get(service).map(|it| &it.spec.0);
        found.ok_or_else(|| ControlError::not_found("service", service))
    }

    pub fn iter(&self) -> impl Iterator<Item = &ServiceSpec> {
        self.services.values().map(|it| &it.spec.0)
    }
}
