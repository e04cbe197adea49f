//! [`Migration`]: the persistent state of one migration: both daemons, and what they had.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use skep_files::{Durability, FileError};
use skep_image::archive::OwnerMap;

use crate::check::Record;
use crate::containers::SkepObjects;
use crate::daemon::Daemon;
use crate::docker_paths::DockerPaths;
use crate::error::{AdoptError, Result};
use crate::fact::Fact;
use crate::host::{Api, Host, adoption};
use crate::journal::Journal;
use crate::json::read_optional;
use crate::systemd;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// dockerd has the containers, or had them when it was stopped.
    #[default]
    Begun,
    /// skep has them, and has started them.
    Moved,
    /// `--finish` removed Docker's data.
    Finished,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Migration {
    pub stage: Stage,
    pub docker: PathBuf,
    pub containerd: Option<PathBuf>,
    pub skep: PathBuf,
    pub info: Value,
    /// With `userns-remap`, the host's ids that dockerd's containers have.
    pub owners: Option<OwnerMap>,
    /// dockerd's address.
    pub docker_host: String,
    pub dockerd: Daemon,
    pub skepd: Daemon,
    /// Interfaces of dockerd's bridges.
    pub bridges: Vec<String>,
    /// Ids of the containers that ran when dockerd stopped.
    pub ran: BTreeSet<String>,
    /// systemd services that depend on the engine, until all containers run again.
    #[serde(default)]
    pub dependents: Vec<String>,
    /// Whether dockerd's stop has been requested.
    pub stops: bool,
    /// What skep had before the migration.
    pub own: BTreeSet<String>,
    /// dockerd's settings that skep takes over.
    #[serde(skip)]
    pub flags: Vec<String>,
    /// What worked before the migration or the rollback, until that is checked.
    #[serde(default)]
    pub before: Record,
    /// What of it the plan has said would change.
    #[serde(default)]
    pub announced: BTreeSet<Fact>,
    /// What skep had when the rollback began.
    #[serde(rename = "returning")]
    pub rollback: Option<SkepObjects>,
}

impl Migration {
    /// The migration of this data root, if there is one.
    pub fn load(skep: &Path) -> Result<Option<Self>> {
        read_optional(&path(skep))
    }

    pub fn save(&self) -> Result<()> {
        let path = path(&self.skep);
        let folder = adoption(&self.skep);
        fs::create_dir_all(&folder).map_err(FileError::on("create", &folder))?;
        let text = serde_json::to_vec(self);
        let text = text.map_err(|error| AdoptError::content(&path, error))?;
        // It has the environment of both daemons.
        let written = skep_files::replace(&path, &text, 0o600, Durability::Full);
        Ok(written.map_err(FileError::on("write", path))?)
    }

    /// Notes which services have to be started again after an engine's stop, besides those that are noted.
    pub fn note_dependents(&mut self) -> Result<()> {
        for service in systemd::dependents(self.dockerd.units())? {
            if !self.dependents.contains(&service) {
                self.dependents.push(service);
            }
        }
        Ok(())
    }

    /// Removes the migration's state.
    pub fn forget(&self) -> Result<()> {
        crate::tree::remove(&path(&self.skep))?;
        crate::tree::remove(&self.folder("handover"))?;
        crate::tree::remove(&self.folder("copies"))?;
        crate::tree::remove(&self.folder("staging"))
    }

    /// The host as parts see it.
    pub fn host(&self, dockerd: Api) -> Host {
        Host {
            docker: self.docker.clone(),
            containerd: self.containerd.clone(),
            skep: self.skep.clone(),
            info: self.info.clone(),
            owners: self.owners.clone(),
            dockerd,
        }
    }

    pub fn paths(&self) -> DockerPaths {
        DockerPaths::new(&self.docker, &self.skep)
    }

    fn folder(&self, name: &str) -> PathBuf {
        adoption(&self.skep).join(name)
    }

    /// Steps that were done while dockerd ran.
    pub fn preparation(&self) -> Result<Journal> {
        Journal::open(&self.folder("prepared"))
    }

    /// Steps that were done while containers were stopped. Once it has a line, they are skep's.
    pub fn journal(&self) -> Result<Journal> {
        Journal::open(&self.folder("moved"))
    }

    /// Steps during a rollback, before the others are undone.
    pub fn changes(&self) -> Result<Journal> {
        Journal::open(&self.folder("changed"))
    }

    /// Whether a rollback has begun and skep no longer has the containers' data.
    pub fn has_returned(&self) -> Result<bool> {
        let journal = self.journal()?;
        let is_undone = self.rollback.is_some() && journal.is_empty();
        Ok(is_undone || journal.returns() || !self.changes()?.is_empty())
    }

    /// The file whose presence keeps dockerd's units from starting.
    pub fn switch(&self) -> PathBuf {
        Journal::path(&self.folder("moved"))
    }

    /// The log file of a daemon that the migration starts as a plain process.
    pub fn log(&self, name: &str) -> PathBuf {
        self.skep.join(format!("{name}.log"))
    }
}

/// Whether the host with this data root can still return to Docker. A state that cannot be read counts as one that can.
#[must_use]
pub fn can_undo(skep: &Path) -> bool {
    match Migration::load(skep) {
        Ok(migration) => migration.is_some_and(|migration| migration.stage != Stage::Finished),
        Err(_) => true,
    }
}

fn path(skep: &Path) -> PathBuf {
    adoption(skep).join("move.json")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Step;

    #[test]
    fn docker_has_its_data_again_from_the_first_step_of_a_rollback() {
        let dir = tempfile::tempdir().unwrap();
        let mut migration = Migration {
            skep: dir.path().to_owned(),
            ..Migration::default()
        };
        assert!(!migration.has_returned().unwrap());
        let step = Step::Make {
            path: dir.path().join("made"),
            mode: 0o755,
        };
        let mut journal = migration.journal().unwrap();
        journal.perform(vec![step], &mut |_| {}).unwrap();
        migration.rollback = Some(SkepObjects::default());
        assert!(!migration.has_returned().unwrap());
        journal.undo(&mut |_| {}).unwrap();
        assert!(migration.has_returned().unwrap());
        journal.close().unwrap();
        assert!(migration.has_returned().unwrap());
    }
}
