//! Migrates `live-restore` containers one at a time. While one restarts, the others keep running on the same bridges,
//! under Docker or skep.
//!
//! ```text
//! <skep>/adopt/handover   what still runs with Docker, and the steps that bring each here
//! ```

mod live;
mod neighbours;
mod order;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use skep_engine::adopted::AdoptedContainer;
use skep_files::{Durability, FileError};

use crate::error::{AdoptError, Result};
use crate::host::{Api, adoption};
use crate::journal::{Journal, Step};
use crate::json::read_optional;
use crate::migration::Migration;
use crate::{leftovers, start, tree};
use live::LiveContainer;

/// Containers that stop together.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Wave {
    containers: Vec<LiveContainer>,
    steps: Vec<Step>,
}

/// The containers that still run under Docker, inspected just before dockerd stops.
#[derive(Debug)]
pub(crate) struct Handover(Vec<LiveContainer>);

impl Handover {
    pub fn of(dockerd: &Api, running: &BTreeSet<String>) -> Result<Self> {
        let mut containers = Vec::new();
        for id in running {
            let container = dockerd.get(&format!("/containers/{id}/json"))?;
            if container["State"]["Paused"] == true {
                // A paused container cannot handle its stop signal.
                dockerd.post(
                    &format!("/containers/{id}/unpause"),
                    &serde_json::Value::Null,
                )?;
            }
            containers.push(container);
        }
        let name = |container: &serde_json::Value| {
            let name = container["Name"].as_str()?.trim_start_matches('/');
            Some((name.to_owned(), container["Id"].as_str()?.to_owned()))
        };
        let ids: BTreeMap<String, String> = containers.iter().filter_map(name).collect();
        let containers = containers.iter().map(|it| LiveContainer::of(it, &ids));
        Ok(Self(containers.collect()))
    }

    /// Saves the steps that run when each container stops, and returns the shared ones, which can be done while
    /// everything runs.
    pub fn plan(mut self, skep: &Path, steps: Vec<Step>) -> Result<Vec<Step>> {
        let waves = order::waves(&mut self.0);
        let folders = self
            .0
            .iter()
            .map(|it| skep.join(AdoptedContainer::folder(&it.id)));
        let folders: Vec<PathBuf> = folders.collect();
        let (mut own, mut common) = (vec![Vec::new(); folders.len()], Vec::new());
        for step in steps {
            let owner = folders
                .iter()
                .position(|folder| step.target().starts_with(folder));
            owner.map_or(&mut common, |at| &mut own[at]).push(step);
        }
        let waves = waves.into_iter().map(|range| Wave {
            containers: self.0[range.clone()].to_vec(),
            steps: own[range].concat(),
        });
        save(skep, &waves.collect::<Vec<_>>())?;
        Ok(common)
    }
}

fn path(skep: &Path) -> PathBuf {
    adoption(skep).join("handover")
}

fn load(skep: &Path) -> Result<Vec<Wave>> {
    Ok(read_optional(&path(skep))?.unwrap_or_default())
}

fn save(skep: &Path, waves: &[Wave]) -> Result<()> {
    let path = path(skep);
    if waves.is_empty() {
        return tree::remove(&path);
    }
    let text = serde_json::to_vec(waves).map_err(|error| AdoptError::content(&path, error))?;
    let written = skep_files::replace(&path, &text, 0o600, Durability::Full);
    Ok(written.map_err(FileError::on("write", path))?)
}

/// Migrates the remaining containers, and returns the longest downtime.
pub(crate) fn resume(migration: &mut Migration, skep: &Api) -> Result<Option<Duration>> {
    let mut longest = None;
    let mut is_open = false;
    loop {
        // skep's daemon does the rest itself where nothing of it runs any more.
        let mut waves = load(&migration.skep)?;
        if waves.is_empty() {
            return Ok(longest);
        }
        if !is_open {
            leftovers::open(&migration.bridges)?;
            is_open = true;
        }
        let wave = waves.remove(0);
        let begun = Instant::now();
        end(&wave.containers)?;
        let addresses = wave.containers.iter().flat_map(|it| &it.addresses);
        let addresses: Vec<_> = addresses.map(|(_, address)| *address).collect();
        leftovers::forget(&addresses)?;
        let with_docker = waves.iter().flat_map(|wave| &wave.containers);
        let with_docker = with_docker
            .filter(|it| it.is_alive())
            .map(|it| it.pid.into());
        let with_skep = migration.ran.iter().filter_map(|id| {
            let container = skep.get(&format!("/containers/{id}/json")).ok()?;
            container["State"]["Pid"].as_i64()
        });
        neighbours::forget(&addresses, &migration.bridges, with_docker.chain(with_skep));
        migration.skepd.stop()?;
        migration.journal()?.perform(wave.steps, &mut |_| {})?;
        save(&migration.skep, &waves)?;
        if waves.is_empty() {
            leftovers::remove(&migration.bridges)?;
        }
        migration.skepd.start(&migration.log("skepd"))?;
        start::wait_until_ready(skep)?;
        let ids = wave.containers.into_iter().map(|it| it.id).collect();
        // A container that fails to start is retried and reported after all are migrated.
        start::start_all(skep, &ids);
        longest = longest.max(Some(begun.elapsed()));
    }
}

/// Stops these in parallel, each with its own timeout.
fn end(containers: &[LiveContainer]) -> Result<()> {
    std::thread::scope(|scope| {
        let ends: Vec<_> = containers
            .iter()
            .map(|container| scope.spawn(|| container.end()))
            .collect();
        ends.into_iter().try_for_each(|end| {
            let failed =
                || AdoptError::Refused("failed to wait for a container to stop".to_owned());
            end.join().map_err(|_| failed())?
        })
    })
}

/// Called when skep's daemon starts: migrates the remaining containers if none of them runs, as after a reboot. Returns
/// whether all are migrated.
pub(crate) fn complete_if_stopped(skep: &Path, journal: &mut Journal) -> Result<bool> {
    let waves = load(skep)?;
    if waves
        .iter()
        .flat_map(|wave| &wave.containers)
        .any(LiveContainer::is_alive)
    {
        return Ok(false);
    }
    for wave in waves {
        journal.perform(wave.steps, &mut |_| {})?;
    }
    save(skep, &[])?;
    Ok(true)
}
