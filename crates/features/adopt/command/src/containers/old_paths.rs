//! Dry-run findings for containers and volumes that mount paths in Docker's data root, whose content is moved.

use std::path::{Path, PathBuf};

use super::volumes::DockerVolume;
use crate::docker_paths::DockerPaths;
use crate::error::Result;
use crate::finding::Finding;
use crate::host::Host;
use crate::layout::{self, Origin};
use crate::{backup_mount, binds};

pub(super) fn findings(host: &Host, volumes: &[DockerVolume]) -> Result<Vec<Finding>> {
    // A path that cannot be resolved, as on an NFS server that is down, is compared as it is written.
    let resolve = |path: &Path| binds::resolve(path).unwrap_or_else(|_| path.to_owned());
    let (root, old) = (resolve(&host.docker), host.docker.join("volumes"));
    let new = host.skep.join("volumes");
    let moving = volumes.iter().filter(|volume| volume.is_here(host));
    let moving: Vec<PathBuf> = moving.map(|it| resolve(&it.folder(host))).collect();
    let aliases = DockerPaths::new(&host.docker, &host.skep).aliases()?;
    let mut found = Vec::new();
    for bind in binds::all(&host.dockerd)? {
        let source = resolve(&bind.source);
        let mounts = format!("The {} mounts {}", bind.user, bind.source.display());
        let below = source.strip_prefix(&root);
        if let Some((_, own)) = aliases
            .iter()
            .find(|(old, _)| *old == bind.source && bind.user.starts_with("container"))
        {
            found.push(Finding::migrated(format!(
                "{mounts}, and will get {} instead.",
                own.display()
            )));
        } else if moving.iter().any(|folder| source.starts_with(folder)) {
            found.push(Finding::warning(
                format!(
                    "{mounts}, which will be a symbolic link to the volume after the migration."
                ),
                format!(
                    "Mount the volume by its name before {} is purged or deleted",
                    host.docker.display()
                ),
            ));
        } else if resolve(&old).starts_with(&source)
            || root.starts_with(&source)
            || below.is_ok_and(|below| layout::origin(below) != Origin::Other)
        {
            found.push(Finding::warning(
                format!("{mounts}, and will not find volumes, logs or layers at Docker's paths."),
                format!(
                    "If it needs them, recreate it with {} or {}",
                    new.display(),
                    host.skep.join("containers").display()
                ),
            ));
        }
    }
    if !moving.is_empty() {
        let (old, new) = (old.display(), new.display());
        found.push(Finding::migrated(format!(
            "Volumes move to {new}. Each {old}/NAME becomes a symbolic link, and backups of {old} have the data in {}.",
            backup_mount::FOLDER
        )));
    }
    Ok(found)
}
