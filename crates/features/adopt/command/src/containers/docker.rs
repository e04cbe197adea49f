//! dockerd's record of a container: `config.v2.json` and `hostconfig.json` in its folder. The files carry no version;
//! fields come and go, so that a missing one has its zero value.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use skep_files::FileError;
use skep_objects::api::container::{Config, HostConfig};
use skep_objects::api::network::EndpointSettings;

use crate::error::{AdoptError, Result};
use crate::host::Host;

/// The label of a task's container. These are not migrated: the swarm creates new ones.
pub(super) const TASK: &str = "com.docker.swarm.task.id";

/// A container as dockerd keeps it.
#[derive(Debug, Default)]
pub(super) struct DockerContainer {
    pub folder: PathBuf,
    pub record: DockerRecord,
    pub host: HostConfig,
    /// dockerd does not list it, because it is from another storage driver.
    pub is_hidden: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerRecord {
    pub state: DockerState,
    #[serde(rename = "ID")]
    pub id: String,
    pub created: String,
    pub driver: String,
    pub path: String,
    pub args: Option<Vec<String>>,
    pub config: Config,
    /// Id of its image.
    pub image: String,
    pub network_settings: DockerNetworks,
    /// With a slash.
    pub name: String,
    /// The swarm has created it. A label of a task may also come from a committed image.
    pub managed: bool,
    pub restart_count: i64,
    pub has_been_started_before: bool,
    pub has_been_manually_stopped: bool,
    pub mount_points: Option<BTreeMap<String, DockerMount>>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerState {
    #[serde(rename = "OOMKilled")]
    pub oom_killed: bool,
    pub exit_code: i64,
    pub error: String,
    pub started_at: String,
    pub finished_at: String,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerNetworks {
    pub networks: Option<BTreeMap<String, Option<DockerEndpoint>>>,
}

/// A network endpoint, with both requested and assigned settings.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct DockerEndpoint {
    #[serde(flatten)]
    pub settings: EndpointSettings,
    /// The requested MAC address, since dockerd 25.
    #[serde(rename = "DesiredMacAddress")]
    pub desired_mac: String,
    /// The swarm has assigned the address in `IPAMConfig`, and not the user.
    #[serde(rename = "IPAMOperational")]
    pub is_address_assigned: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerMount {
    #[serde(rename = "Type")]
    pub kind: String,
    pub source: String,
    pub destination: String,
    #[serde(rename = "RW")]
    pub rw: bool,
    pub name: String,
    pub driver: String,
    /// The mode of `-v`.
    pub relabel: String,
    pub propagation: String,
    pub spec: DockerMountSpec,
}

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct DockerMountSpec {
    /// Empty for an anonymous volume.
    pub source: String,
    /// Has the propagation, if the user named one.
    pub bind_options: serde_json::Value,
}

impl DockerContainer {
    fn load(folder: &Path, host: &Host) -> Result<Self> {
        let record: DockerRecord = json(&folder.join("config.v2.json"))?;
        Ok(Self {
            folder: folder.to_owned(),
            is_hidden: !record.driver.is_empty() && host.info["Driver"] != record.driver,
            record,
            host: json(&folder.join("hostconfig.json"))?,
        })
    }

    /// All of dockerd's containers, except those of swarm tasks.
    pub fn all(host: &Host) -> Result<Vec<Self>> {
        Self::matching(host, |it| it.task().is_none())
    }

    /// The containers of these tasks. A dockerd that stops may exit before it has removed them.
    pub fn of_tasks(host: &Host, tasks: &BTreeSet<String>) -> Result<Vec<Self>> {
        Self::matching(host, |it| {
            it.record.managed && it.task().is_some_and(|task| tasks.contains(task))
        })
    }

    fn matching(host: &Host, is_wanted: impl Fn(&Self) -> bool) -> Result<Vec<Self>> {
        let root = host.docker.join("containers");
        let mut all = Vec::new();
        for entry in fs::read_dir(&root).map_err(FileError::on("read", &root))? {
            let folder = entry.map_err(FileError::on("read", &root))?.path();
            if folder.is_file() {
                // A file of the user's, in a data root that is shared.
                continue;
            }
            match Self::load(&folder, host) {
                // It is being removed, or dockerd failed to make it.
                Err(error) if error.is_missing() => {}
                read => all.push(read?),
            }
        }
        all.retain(is_wanted);
        all.sort_by(|one, other| one.record.created.cmp(&other.record.created));
        Ok(all)
    }

    fn task(&self) -> Option<&String> {
        self.record.config.labels.as_ref()?.get(TASK)
    }

    pub fn name(&self) -> &str {
        self.record.name.trim_start_matches('/')
    }

    pub fn mounts(&self) -> impl Iterator<Item = &DockerMount> {
        self.record.mount_points.iter().flat_map(BTreeMap::values)
    }
}

fn json<T: DeserializeOwned>(path: &Path) -> Result<T> {
    let text = fs::read(path).map_err(FileError::on("read", path))?;
    serde_json::from_slice(&text).map_err(|error| AdoptError::content(path, error))
}
