//! Rollback of containers, volumes and networks. Changes since the migration are written to dockerd's files while it is
//! stopped, and new objects are created through its API.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use skep_files::FileError;

use super::contents::Contents;
use super::docker::DockerContainer;
use super::layers::WritableLayers;
use super::new_containers::in_creation_order;
use super::new_objects::{
    give_container, give_volume, is_same_network, redefine_volume, remove_network,
};
use super::skep_state::{SkepObjects, runs};
use super::{connections, logs, networks, survey, volumes};
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::{Api, Host};
use crate::journal::Step;
use crate::json::{each, name, text};
use crate::step;

/// Below Docker's data root: its directories of the volumes that were removed since. They may be on a disk of their own.
pub(crate) const REMOVED_VOLUMES: &str = "volumes/.skep-removed";

/// The state of a rollback.
#[derive(Debug)]
pub struct Rollback {
    /// What skep had when it was stopped.
    pub now: SkepObjects,
    /// What it had before the migration: that stays.
    pub own: BTreeSet<String>,
    /// Containers that are to be started by dockerd, by their ids there.
    pub to_start: Vec<String>,
}

impl Rollback {
    /// Fails if a record of dockerd's that [`Rollback::steps`] needs cannot be read.
    pub(crate) fn check_records(host: &Host) -> Result<()> {
        WritableLayers::of(host)?;
        DockerContainer::all(host)?;
        volumes::all(host).map(drop)
    }

    /// Fails if dockerd cannot take something without a loss.
    pub(crate) fn check_supported(&self, host: &Host) -> Result<()> {
        let volumes = self
            .now
            .volumes
            .iter()
            .filter(|it| it["Driver"] == "skep" && !self.own.contains(name(it)));
        let mut problems: Vec<String> = volumes
            .map(|it| {
                format!(
                    "volume {} has the driver skep: copy its data to a plain volume, and remove it",
                    name(it)
                )
            })
            .collect();
        for container in self
            .new_containers(host)
            .iter()
            .filter(|_| host.release() < 26)
        {
            if each(&container["HostConfig"]["Mounts"])
                .any(|it| !text(&it["VolumeOptions"], "Subpath").is_empty())
            {
                problems.push(format!(
                    "container {} has a volume-subpath, and would see the whole volume: remove it",
                    name(container)
                ));
            }
        }
        match problems.is_empty() {
            true => Ok(()),
            false => Err(AdoptError::Refused(format!(
                "This Docker cannot take everything:\n  {}",
                problems.join("\n  ")
            ))),
        }
    }

    /// The steps that update the objects dockerd already knows. Both engines are stopped.
    pub fn steps(&self, host: &Host) -> Result<Vec<Step>> {
        let mut steps = Vec::new();
        let (layers, contents) = (WritableLayers::of(host)?, Contents::of(host)?);
        for container in DockerContainer::all(host)? {
            if survey::reason_to_stay(&container).is_some() {
                continue;
            }
            let id = &container.record.id;
            let mut all = self.now.containers.iter();
            let Some(now) = all.find(|it| text(it, "Id") == id) else {
                steps.extend(removal(host, &container, &layers)?);
                continue;
            };
            steps.extend(changes(&container, now)?);
            steps.extend(logs::steps_back(&contents, &container.folder, id)?);
        }
        // dockerd would take the old exit code for the task's, and a task that has completed may never be restarted.
        for container in DockerContainer::of_tasks(host, &self.now.tasks)? {
            steps.extend(removal(host, &container, &layers)?);
        }
        for volume in volumes::all(host)? {
            let is_here = |it: &Value| text(it, "Name") == volume.name;
            let folder = match step::aside(&volume.folder(host)) {
                kept if kept.exists() => kept,
                _ => volume.folder(host),
            };
            if volume.is_local() && folder.exists() && !self.now.volumes.iter().any(is_here) {
                let to = host.docker.join(REMOVED_VOLUMES).join(&volume.name);
                steps.push(Step::Rename { from: folder, to });
            }
        }
        Ok(steps)
    }

    /// Creates the new objects in the running dockerd. Returns findings for those that stay with skep.
    /// `images` has dockerd's image ids, by container, where the container's name for it does not lead to it.
    pub fn hand_over(
        &mut self,
        host: &Host,
        images: &BTreeMap<String, String>,
    ) -> Result<Vec<Finding>> {
        // First, because a new network may have the name or the subnet of a removed one.
        let mut findings = self.remove_networks(host)?;
        let known = host.dockerd.get("/networks")?;
        let known: BTreeSet<&str> = known
            .as_array()
            .into_iter()
            .flatten()
            .map(|it| text(it, "Name"))
            .collect();
        let now = self.now.clone();
        let is_new = |key: &str| !self.own.contains(key);
        for network in now.networks.iter().filter(|it| is_new(text(it, "Id"))) {
            let name = text(network, "Name");
            if !known.contains(name) {
                let made = host.dockerd.post("/networks/create", network);
                findings.extend(refusal("Network", name, made.err()));
            }
        }
        for volume in now.volumes.iter().filter(|it| is_new(text(it, "Name"))) {
            let name = text(volume, "Name");
            findings.extend(redefine_volume(host, volume).err().map(|why| {
                Finding::warning(format!("Failed to update volume {name}: {why}."), "")
            }));
            // Cluster volumes stay in the swarm, and anonymous ones may have gone with their containers.
            let is_gone =
                volume["Driver"] == "local" && !host.skep.join("volumes").join(name).exists();
            if is_gone || volume["ClusterVolume"].is_object() {
                continue;
            }
            findings.extend(refusal("Volume", name, give_volume(host, volume).err()));
        }
        let there = DockerContainer::all(host)?;
        let there: BTreeSet<&str> = there.iter().map(|it| it.record.id.as_str()).collect();
        for container in &in_creation_order(&now.containers) {
            let id = text(container, "Id");
            let name = text(container, "Name").trim_start_matches('/');
            if there.contains(id) {
                let connected = connections::restore(host, container);
                findings.extend(connected.err().map(|why| {
                    let what =
                        format!("Failed to update the networks of container {name}, which are as before the migration: {why}.");
                    Finding::warning(what, "Use docker network connect and disconnect")
                }));
                self.to_start.extend(runs(container).then(|| id.to_owned()));
                continue;
            }
            // A container with --rm was removed when it stopped.
            if self.own.contains(id) || container["HostConfig"]["AutoRemove"] == true {
                continue;
            }
            match give_container(host, container, images.get(id)) {
                Ok(id) if runs(container) => self.to_start.push(id),
                given => findings.extend(refusal("Container", name, given.err())),
            }
        }

        Ok(findings)
    }

    /// Networks that were removed since.
    fn remove_networks(&self, host: &Host) -> Result<Vec<Finding>> {
        let mut findings = Vec::new();
        for network in networks::all(host)? {
            let dockers = json!(network);
            let came = networks::is_known(&network)
                && !networks::is_predefined(&network)
                && network.name != networks::GATEWAY;
            if came
                && !self
                    .now
                    .networks
                    .iter()
                    .any(|it| is_same_network(&dockers, it))
            {
                findings.extend(remove_network(host, &network.name).err().map(|why| {
                    let what = format!("Failed to remove network {}: {why}.", network.name);
                    Finding::warning(what, "Remove it: docker network rm")
                }));
            }
        }
        Ok(findings)
    }

    /// The containers that dockerd does not have, and has to create.
    pub(crate) fn new_containers(&self, host: &Host) -> Vec<Value> {
        let is_new = |id: &str| {
            !self.own.contains(id)
                && !host
                    .docker
                    .join("containers")
                    .join(id)
                    .join("config.v2.json")
                    .exists()
        };
        self.now
            .containers
            .iter()
            .filter(|it| is_new(text(it, "Id")))
            .cloned()
            .collect()
    }

    /// Removes skep's networks that Docker has now. Two bridges with one subnet would make one of them unreachable.
    pub(crate) fn remove_duplicate_networks(
        &self,
        host: &Host,
        skep: &Api,
    ) -> Result<Vec<Finding>> {
        let (dockers, containers) = (host.dockerd.get("/networks")?, skep.containers()?);
        let mut findings = Vec::new();
        for network in each(&skep.get("/networks")?) {
            let (id, name) = (text(network, "Id"), name(network));
            let is_given = !self.own.contains(id)
                && !networks::PREDEFINED.contains(&name)
                && each(&dockers).any(|it| it["Name"] == name);
            let is_used = containers
                .iter()
                .any(|it| it["NetworkSettings"]["Networks"].get(name).is_some());
            if network["Scope"] == "local" && (is_given || name == "docker_gwbridge") && !is_used {
                findings.extend(skep.delete(&format!("/networks/{id}")).err().map(|why| {
                    Finding::warning(
                        format!("Both engines have the network {name}: {why}."),
                        "Remove it from skep",
                    )
                }));
            }
        }
        Ok(findings)
    }
}

fn refusal(kind: &str, name: &str, error: Option<AdoptError>) -> Option<Finding> {
    let what = format!(
        "Failed to move {kind} {name} to Docker, so it stays with skep: {}.",
        error?
    );
    Some(Finding::warning(
        what,
        "Re-create it with Docker, and remove it from skep",
    ))
}

/// Moves aside dockerd's folder of a removed object.
fn aside(host: &Host, folder: &Path) -> Step {
    let below = folder.strip_prefix(&host.docker).unwrap_or(folder);
    let below = below.strip_prefix("/").unwrap_or(below);
    Step::Rename {
        from: folder.to_owned(),
        to: host.docker_staging().join("removed").join(below),
    }
}

/// For a container that was removed or replaced since.
fn removal(
    host: &Host,
    container: &DockerContainer,
    layers: &WritableLayers<'_>,
) -> Result<Vec<Step>> {
    let mut folders = layers.folders(&container.record.id)?;
    folders.insert(0, container.folder.clone());
    Ok(folders.iter().map(|folder| aside(host, folder)).collect())
}

/// What `docker update` changes, and `docker rename` of a linked container.
const UPDATED: [&str; 15] = [
    "Links",
    "BlkioWeight",
    "CpuPeriod",
    "CpuQuota",
    "CpuRealtimePeriod",
    "CpuRealtimeRuntime",
    "CpuShares",
    "CpusetCpus",
    "CpusetMems",
    "Memory",
    "MemoryReservation",
    "MemorySwap",
    "NanoCpus",
    "PidsLimit",
    "RestartPolicy",
];

/// Name, limits, restart policy, and whether the user stopped it.
fn changes(container: &DockerContainer, now: &Value) -> Result<Vec<Step>> {
    let folder = &container.folder;
    let mut steps = Vec::new();
    let path = folder.join("hostconfig.json");
    let came = serde_json::to_value(&container.host);
    let came = came.map_err(|error| AdoptError::content(&path, error))?;
    steps.extend(edited(&path, |host| {
        // Unchanged fields stay exactly as dockerd wrote them.
        for name in UPDATED
            .iter()
            .filter(|name| now["HostConfig"][**name] != came[**name])
        {
            host[*name] = now["HostConfig"][*name].clone();
        }
    })?);
    steps.extend(edited(&folder.join("config.v2.json"), |config| {
        config["Name"] = now["Name"].clone();
        config["HasBeenManuallyStopped"] = json!(!runs(now));
    })?);
    Ok(steps)
}

fn edited(path: &Path, edit: impl FnOnce(&mut Value)) -> Result<Option<Step>> {
    let text = fs::read(path).map_err(FileError::on("read", path))?;
    let before: Value =
        serde_json::from_slice(&text).map_err(|error| AdoptError::content(path, error))?;
    let mut after = before.clone();
    edit(&mut after);
    match after == before {
        true => Ok(None),
        false => Step::write(path, after.to_string(), 0o600).map(Some),
    }
}
