//! Dry-run findings for containers, volumes and networks: what is not migrated or loses something, and what to do.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde_json::Value;
use skep_files::FileError;
use skep_objects::api::network::Network;

use super::contents::Contents;
use super::docker::{DockerContainer, DockerMount};
use super::volumes::DockerVolume;
use super::{layers, networks};
use crate::error::Result;
use crate::fact::Subject;
use crate::finding::Finding;
use crate::host::Host;

/// Why a container cannot run here: it stays with Docker.
pub(super) fn reason_to_stay(container: &DockerContainer) -> Option<Finding> {
    let name = container.name();
    if container.is_hidden {
        let driver = &container.record.driver;
        return Some(Finding::warning(
            format!(
                "Docker hides a container {name} of its former storage driver {driver}. It stays with Docker."
            ),
            "`skep adopt --finish` removes it",
        ));
    }
    let mut mounts = container.mounts();
    let is_foreign = |driver: &str| !matches!(driver, "" | "local");
    if let Some(mount) = mounts.find(|it| it.kind == "volume" && is_foreign(&it.driver)) {
        return Some(Finding::warning(
            format!(
                "Container {name} uses a volume of the plugin {}, which is not migrated. It stays with Docker.",
                mount.driver
            ),
            "Install the plugin after the migration, and re-create the container",
        ));
    }
    if container.mounts().any(|it| it.kind == "image") {
        return Some(Finding::warning(
            format!("Container {name} mounts an image. It stays with Docker."),
            "Re-create it after the migration",
        ));
    }
    let log = container.host.log_config.driver.as_str();
    let is_known = skep_engine::log_drivers().contains(&log) || matches!(log, "" | "none");
    (!is_known).then(|| {
        Finding::warning(
            format!(
                "Container {name} uses the log driver {log}, which skep does not have. It stays with Docker."
            ),
            "Re-create it after the migration, with that driver's plugin or another log driver",
        )
    })
}

/// containerd's store drops an image when its tag is built again, and keeps only the containers' snapshots.
fn without_image(name: &str) -> Finding {
    Finding::blocker(
        format!("Docker no longer has the image of container {name}, so skep could not start it."),
        "Re-create or remove the container. `docker export` saves its files",
    )
}

/// Warnings about settings and state that a migrated container loses.
fn losses(container: &DockerContainer) -> Vec<Finding> {
    let name = container.name();
    let mut losses = Vec::new();
    let options = container.host.storage_opt.iter().flatten();
    for (_, size) in options.filter(|(key, _)| *key == "size") {
        losses.push(Finding::warning(
            format!(
                "Container {name} has a storage limit of {size} in Docker. skep has no such limit."
            ),
            "Give it a volume on a file system of its own",
        ));
    }
    let checkpoints = container.folder.join("checkpoints");
    if fs::read_dir(checkpoints).is_ok_and(|mut all| all.next().is_some()) {
        losses.push(Finding::warning(
            format!("Checkpoints of container {name} are not migrated."),
            "It starts without them",
        ));
    }
    if container.host.auto_remove {
        let removed = Finding::warning(
            format!("Container {name} was started with --rm: Docker removes it when it stops."),
            "Start it again after the migration",
        );
        losses.push(removed.leaving(&Subject::Container(name.to_owned())));
    }
    for mount in volumes_lost_with(container) {
        let lost = Finding::lost_volume("Container", name, &mount.destination);
        losses.push(lost.leaving(&Subject::Volume(mount.name.clone())));
    }
    losses
}

/// Docker removes the anonymous volumes of a container with `--rm` too.
fn volumes_lost_with(container: &DockerContainer) -> impl Iterator<Item = &DockerMount> {
    let is_lost = |mount: &&DockerMount| {
        container.host.auto_remove && mount.kind == "volume" && mount.spec.source.is_empty()
    };
    container.mounts().filter(is_lost)
}

/// A reason why no container of this Docker can be migrated.
fn blocker(host: &Host, containers: &[DockerContainer]) -> Option<Finding> {
    let options = host.info["SecurityOptions"].to_string();
    if options.contains("name=rootless") {
        return Some(Finding::blocker(
            "This Docker is rootless, and skep needs root.",
            "Save its images and volumes, and load them into skep",
        ));
    }
    if options.contains("name=userns") && host.owners.is_none() {
        return Some(Finding::blocker(
            "Docker uses userns-remap, but its id ranges are not in /etc/subuid and /etc/subgid.",
            "Restore the ranges that were there when Docker started",
        ));
    }
    let is_known = containers.is_empty() || layers::is_known(host);
    (!is_known).then(|| {
        let driver = layers::driver(host);
        Finding::blocker(
            format!(
                "Docker uses the storage driver {driver}, whose containers skep cannot migrate."
            ),
            "Save the containers as images (docker commit), and remove them",
        )
    })
}

fn device(path: &Path) -> Result<u64> {
    Ok(fs::metadata(path)
        .map_err(FileError::on("stat", path))?
        .dev())
}

/// Blockers, warnings and counts for all containers, volumes and networks.
pub(super) fn findings(
    host: &Host,
    containers: &[DockerContainer],
    volumes: &[DockerVolume],
    networks: &[Network],
) -> Result<Vec<Finding>> {
    let mut found: Vec<Finding> = blocker(host, containers).into_iter().collect();
    let (stay, come): (Vec<_>, Vec<_>) = containers
        .iter()
        .partition(|it| reason_to_stay(it).is_some());
    for container in stay {
        // A hidden one may have the name of another.
        let name = if container.is_hidden {
            ""
        } else {
            container.name()
        };
        found.extend(
            reason_to_stay(container).map(|it| it.leaving(&Subject::Container(name.to_owned()))),
        );
    }
    let images = crate::images::migrated_ids(host)?;
    let lacking = come
        .iter()
        .filter(|it| !it.host.auto_remove && !images.contains(&it.record.image));
    found.extend(lacking.map(|it| without_image(it.name())));
    found.extend(come.iter().flat_map(|container| losses(container)));
    let lost = containers.iter().flat_map(volumes_lost_with);
    let lost = BTreeSet::from_iter(lost.map(|mount| &mount.name));
    let mut moved = 0;
    for volume in volumes.iter().filter(|volume| !lost.contains(&volume.name)) {
        match volume.is_local() {
            true => moved += 1,
            false => found.push(Finding::warning(
                format!(
                    "Volume {} belongs to the plugin {}.",
                    volume.name, volume.driver
                ),
                "It stays with Docker",
            )),
        }
        found.extend(own_file_system(host, volume)?);
    }
    for network in networks.iter().filter(|it| !networks::is_known(it)) {
        found.push(
            Finding::warning(
                format!(
                    "Network {} belongs to the plugin {}.",
                    network.name, network.driver
                ),
                "Create another network for its containers",
            )
            .leaving(&Subject::Network(network.name.clone())),
        );
    }
    let contents = Contents::of(host)?;
    let copied = contents.copied(come.iter().copied(), volumes)?;
    found.extend(contents.finding(&copied)?);
    found.extend(taken_names(host, containers, volumes, networks));
    let own = networks.iter().filter(|it| !networks::is_predefined(it));
    for (count, one, many) in [
        (
            come.iter().filter(|it| !it.host.auto_remove).count(),
            "container",
            "containers",
        ),
        (moved, "volume", "volumes"),
        (own.count(), "network", "networks"),
    ] {
        match count {
            0 => {}
            1 => found.push(Finding::migrated(format!("1 {one} will be migrated."))),
            _ => found.push(Finding::migrated(format!(
                "{count} {many} will be migrated."
            ))),
        }
    }
    Ok(found)
}

/// A volume whose content is a mount point cannot be renamed. One with a device is not mounted while no container runs.
fn own_file_system(host: &Host, volume: &DockerVolume) -> Result<Option<Finding>> {
    let data = volume.folder(host).join("_data");
    let is_elsewhere = || -> Result<bool> {
        let all = host.docker.join("volumes");
        Ok(device(&data)? != device(&all)? || !crate::mounts::are_together(&data, &all)?)
    };
    if !volume.is_local() || volume.has_device() || !data.exists() || !is_elsewhere()? {
        return Ok(None);
    }
    Ok(Some(Finding::blocker(
        format!("{} is on a mount of its own.", data.display()),
        "Use a volume with that device or directory instead (docker volume create --opt device=…)",
    )))
}

/// Name conflicts between skep's objects and Docker's.
fn taken_names(
    host: &Host,
    containers: &[DockerContainer],
    volumes: &[DockerVolume],
    networks: &[Network],
) -> Vec<Finding> {
    let own = |folder: &str, file: &str| -> BTreeSet<String> {
        let entries = fs::read_dir(host.skep.join(folder)).into_iter().flatten();
        let texts = entries
            .flatten()
            .map(|entry| match file {
                "" => entry.path(),
                file => entry.path().join(file),
            })
            .filter_map(|path| fs::read(path).ok());
        let records = texts.filter_map(|text| serde_json::from_slice::<Value>(&text).ok());
        records
            .filter_map(|record| record["name"].as_str().map(str::to_owned))
            .collect()
    };
    let theirs = |kind, names: Vec<&str>, own: BTreeSet<String>| -> Vec<Finding> {
        let taken = names.into_iter().filter(|name| own.contains(*name));
        let finding = |name: &str| {
            Finding::blocker(
                format!("Both skep and Docker have a {kind} named {name}."),
                "Rename or remove one of them",
            )
        };
        taken.map(finding).collect()
    };
    let names = containers.iter().map(DockerContainer::name).collect();
    let mut found = theirs("container", names, own("containers", "container.json"));
    let names = volumes.iter().map(|it| it.name.as_str()).collect();
    found.extend(theirs("volume", names, own("volumes", "volume.json")));
    let names = networks
        .iter()
        .filter(|it| !networks::is_predefined(it))
        .map(|it| it.name.as_str());
    let names = names.collect();
    found.extend(theirs("network", names, own("networks", "")));
    found
}
