//! Discovers both engines of a host.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;
use skep_client::{Client, Endpoint};
use skep_image::archive::OwnerMap;
use tokio::runtime::Handle;

use crate::containers::SkepObjects;
use crate::daemon::Daemon;
use crate::error::{AdoptError, Result};
use crate::finding::Finding;
use crate::host::Api;
use crate::migration::Migration;
use crate::owners;

/// A client of dockerd.
pub(crate) fn dockerd(address: &str, runtime: Handle) -> Api {
    let client = Client::new(Endpoint::parse(address, None), None, Vec::new());
    Api::new(client, runtime)
}

/// skep's data root. Fails where another engine answers.
pub(crate) fn data_root(skep: &Api) -> Result<PathBuf> {
    let info = skep.get("/info")?;
    let root = PathBuf::from(info["DockerRootDir"].as_str().unwrap_or_default());
    match root.join("engine.lock").exists() {
        true => Ok(root),
        false => Err(AdoptError::Refused(
            "Docker answers instead of skep: start skep's daemon, which an interrupted migration leaves stopped, and check DOCKER_HOST and the current context"
                .to_owned(),
        )),
    }
}

/// Everything that the migration has to know of both.
pub(crate) fn migration(
    skep: &Api,
    root: PathBuf,
    dockerd: &Api,
    address: &str,
) -> Result<Migration> {
    let info = dockerd.get("/info")?;
    let docker = PathBuf::from(info["DockerRootDir"].as_str().unwrap_or_default());
    if docker == root {
        return Err(AdoptError::Refused(format!(
            "Docker is not running: {address} is served by skep"
        )));
    }
    let dockerd_itself = Daemon::serving(&dockerd.socket()?, "docker")?;
    Ok(Migration {
        containerd: containerd_root(&info, &docker),
        owners: owners(&info, &docker, &dockerd_itself),
        docker,
        skep: root,
        info,
        docker_host: address.to_owned(),
        dockerd: dockerd_itself,
        skepd: Daemon::serving(&skep.socket()?, "skep")?,
        own: SkepObjects::of(skep)?.keys(),
        ..Migration::default()
    })
}

/// With `userns-remap`, the ids of dockerd's containers.
fn owners(info: &Value, docker: &Path, dockerd: &Daemon) -> Option<OwnerMap> {
    if !info["SecurityOptions"].to_string().contains("name=userns") {
        return None;
    }
    let [subuid, subgid] = ["etc/subuid", "etc/subgid"]
        .map(|file| fs::read_to_string(dockerd.root().join(file)).unwrap_or_default());
    let name = docker.file_name()?.to_str()?;
    owners::of_data_root(name, &subuid, &subgid)
}

/// Where containerd keeps images, if dockerd has them there: in a root of its own, or below dockerd's where that starts it.
fn containerd_root(info: &Value, docker: &Path) -> Option<PathBuf> {
    let status = info["DriverStatus"].to_string();
    if !status.contains("io.containerd.snapshotter") {
        return None;
    }
    let managed = docker.join("containerd/daemon");
    let address = info["Containerd"]["Address"].as_str().unwrap_or_default();
    if managed.exists() && !address.starts_with("/run/containerd/") {
        return Some(managed);
    }
    let settings = fs::read_to_string("/etc/containerd/config.toml").unwrap_or_default();
    let root = settings.lines().find_map(|line| {
        let (name, value) = line.split_once('=')?;
        let value = value.trim().trim_matches(['"', '\'']);
        (name.trim() == "root").then(|| PathBuf::from(value))
    });
    Some(root.unwrap_or_else(|| "/var/lib/containerd".into()))
}

/// A dockerd that is not a systemd service cannot be prevented from starting.
pub(crate) fn start_by_others(dockerd: &Daemon) -> Option<Finding> {
    (!dockerd.has_unit()).then(|| {
        Finding::warning(
            "Docker is not managed by systemd, so nothing prevents it from starting while skep has its containers.",
            "Disable whatever starts it",
        )
    })
}
