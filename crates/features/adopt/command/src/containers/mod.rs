//! Migrates this host's containers (with writable layers and logs), volumes and networks.
//!
//! Writable layers are renamed, or else copied, but never linked. Records are written in the engine's own format
//! ([`skep_engine::adopted`]).

mod behaviour;
mod connections;
mod contents;
mod docker;
mod gateways;
mod layers;
mod local_log;
mod logs;
mod networks;
mod new_containers;
mod new_objects;
pub(crate) mod obstacles;
mod old_paths;
mod rollback;
mod skep_state;
mod survey;
mod translate;
mod volumes;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use skep_engine::adopted::{AdoptedContainer, AdoptedVolume};
use skep_objects::api::network::Network;

use crate::binds::Bind;
use crate::copies;
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::journal::Step;
use crate::part::Part;
pub(crate) use behaviour::anonymous_volumes_of_task;
use contents::Contents;
use docker::DockerContainer;
pub(crate) use networks::{bridges, local_networks};
pub(crate) use rollback::REMOVED_VOLUMES;
pub use rollback::Rollback;
pub use skep_state::SkepObjects;

/// The migration of containers, volumes and networks. Images are a separate part.
#[derive(Debug, Default)]
pub struct Containers {
    /// What dockerd reported before it stopped.
    networks: Vec<Network>,
    volumes_made: BTreeMap<String, String>,
    /// By container. dockerd's files keep the names from before a rename.
    links: BTreeMap<String, Vec<String>>,
    /// Ids of those that ran until the migration stopped them.
    pub(crate) ran: BTreeSet<String>,
    /// Whether files have to be copied or unmounted after all containers have stopped.
    pub(crate) needs_standstill: bool,
    /// Receives the copy progress.
    report: Option<fn(&str)>,
}

impl Containers {
    /// Reports progress if data has to be copied.
    pub(crate) fn reporting(report: fn(&str)) -> Self {
        Self {
            report: Some(report),
            ..Self::default()
        }
    }

    /// dockerd's networks on this host, once it was asked.
    pub(crate) fn networks(&self) -> &[Network] {
        &self.networks
    }

    /// The record comes first: skep removes folders of containers that have none.
    fn steps_of(&self, contents: &Contents<'_>, container: &DockerContainer) -> Result<Vec<Step>> {
        let host = contents.host;
        let id = &container.record.id;
        let folder = host.skep.join(AdoptedContainer::folder(id));
        let make = |path| Step::Make { path, mode: 0o755 };
        let mut steps = vec![make(folder.clone())];
        let mut adopted = translate::translate(container);
        adopted.state.manually_stopped &= !self.ran.contains(id);
        if let Some(links) = self.links.get(id) {
            adopted.host_config.links = Some(links.clone());
        }
        for record in adopted.records(&host.skep)? {
            let path = host.skep.join(record.path);
            steps.push(Step::write(path, record.text, 0o600)?);
        }
        let [written, others @ ..] = AdoptedContainer::FOLDERS;
        steps.extend(others.map(|name| make(folder.join(name))));
        let to = folder.join(written);
        steps.push(match contents.of_container(container)? {
            Some(content) => content.step(to)?,
            None => make(to),
        });
        steps.extend(logs::steps(contents, container)?);
        Ok(steps)
    }
}

impl Part for Containers {
    fn survey(&mut self, host: &Host) -> Result<Vec<Finding>> {
        let containers = DockerContainer::all(host)?;
        let (volumes, networks) = (volumes::all(host)?, networks::all(host)?);
        let mut findings = survey::findings(host, &containers, &volumes, &networks)?;
        findings.extend(old_paths::findings(host, &volumes)?);
        findings.extend(behaviour::findings(host)?);
        Ok(findings)
    }

    fn before_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        let contents = Contents::of(host)?;
        let mut containers = DockerContainer::all(host)?;
        containers.retain(|container| survey::reason_to_stay(container).is_none());
        let volumes = volumes::all(host)?;
        let copied = contents.copied(&containers, &volumes)?;
        self.needs_standstill = !copied.is_empty() || volumes.iter().any(|it| it.has_device());
        if !copied.is_empty() {
            let mut report = self.report;
            if let Some(report) = report {
                report("Copying container data while containers keep running");
            }
            let report = report.as_mut().map(|report| report as &mut dyn FnMut(&str));
            contents::copy(&copied, report)?;
        }
        for container in &containers {
            logs::prepare(&contents, container)?;
        }
        self.networks = networks::all(host)?;
        self.volumes_made = volumes::creation_times(host)?;
        let links = |it: &serde_json::Value| {
            Some((
                it["Id"].as_str()?.to_owned(),
                serde_json::from_value(it["HostConfig"]["Links"].clone()).ok()?,
            ))
        };
        self.links = host
            .dockerd
            .containers()?
            .iter()
            .filter_map(links)
            .collect();
        Ok(Vec::new())
    }

    fn after_stop(&mut self, host: &Host) -> Result<Vec<Step>> {
        let mut containers = DockerContainer::all(host)?;
        containers.retain(|container| survey::reason_to_stay(container).is_none());
        let own = fs::read_dir(host.skep.join("containers"));
        let is_new_here = own.map_or(true, |mut all| all.next().is_none());
        let mut steps = networks::steps(host, &self.networks, is_new_here)?;
        let anonymous = anonymous_volumes(&containers);
        let contents = Contents::of(host)?;
        for volume in volumes::all(host)? {
            if volume.is_here(host) {
                let made = self.volumes_made.get(&volume.name);
                let data = host.skep.join(AdoptedVolume::data(&volume.name));
                let content = contents.of_volume(&volume).step(data)?;
                steps.extend(volume.steps(host, content, made, &anonymous)?);
            }
        }
        for container in &containers {
            steps.extend(self.steps_of(&contents, container)?);
        }
        if steps.iter().any(|step| matches!(step, Step::Place { .. })) {
            // Once the first step has run, the content at the destination is authoritative.
            copies::sync(&host.skep)?;
        }
        Ok(steps)
    }
}

/// Names of the containers that were not migrated and are removed with Docker's data, and their bind mounts, which are
/// kept.
pub(crate) fn left_behind(host: &Host) -> Result<(Vec<String>, Vec<Bind>)> {
    let mut stayed = match DockerContainer::all(host) {
        Err(error) if error.is_missing() => Vec::new(),
        all => all?,
    };
    stayed.retain(|it| survey::reason_to_stay(it).is_some());
    let mut binds = Vec::new();
    for container in &stayed {
        let mounts = container.mounts().filter(|it| it.kind == "bind");
        binds.extend(mounts.map(|mount| Bind {
            user: format!("container {}", container.name()),
            source: mount.source.clone().into(),
        }));
    }
    let names = stayed.iter().map(|it| it.name().to_owned());
    Ok((names.collect(), binds))
}

/// Names of anonymous volumes.
fn anonymous_volumes(containers: &[DockerContainer]) -> BTreeSet<String> {
    let mounts = containers.iter().flat_map(DockerContainer::mounts);
    let anonymous = mounts.filter(|it| it.kind == "volume" && it.spec.source.is_empty());
    anonymous.map(|mount| mount.name.clone()).collect()
}
