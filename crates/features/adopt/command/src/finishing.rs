//! Finishes a migration: removes Docker's data, and handles the later removal of Docker's or skep's packages.

use std::path::Path;

use crate::binds::Bind;
use crate::cleanup::Cleanup;
use crate::docker_paths::DockerPaths;
use crate::error::Result;
use crate::host::adoption;
use crate::migration::{Migration, Stage};
use crate::purge::purged_with_docker;
use crate::{guard, tree};

/// Removes Docker's data. No rollback is possible afterwards.
pub(crate) fn finish(migration: &mut Migration, cleanup: &Cleanup) -> Result<()> {
    migration.stage = Stage::Finished;
    migration.save()?;
    cleanup.perform()?;
    // The migration of an earlier release has not recorded them.
    crate::step::perform(&migration.paths().record()?)?;
    migration.paths().update_all()?;
    migration.paths().mount_for_backups()?;
    migration.preparation()?.close()?;
    tree::remove(&adoption(&migration.skep).join("copies"))
}

/// Keeps dockerd disabled after `--finish` while it is installed: it would start empty beside skep's containers, and
/// take the socket by which clients reach them. Removes all state once it is uninstalled. Returns whether it is
/// installed.
pub(crate) fn stay_finished(migration: &Migration) -> Result<bool> {
    let units = migration.dockerd.units();
    if guard::is_docker_installed(migration.dockerd.command.first()) {
        guard::keep(units, &migration.switch())?;
        return Ok(true);
    }
    if migration.dockerd.has_unit() {
        guard::remove(units)?;
    }
    tree::remove(&adoption(&migration.skep))?;
    Ok(false)
}

/// Describes Docker's state after its data is removed, and how to use it again.
pub(crate) fn what_holds(migration: &Migration) -> String {
    let mut text = match migration.dockerd.has_unit() {
        true => "Docker is still installed, but is prevented from starting on this host.",
        false => "Docker is still installed, and nothing prevents it from starting.",
    }
    .to_owned();
    text += " Install skep-docker, which replaces its packages.\nIf you only remove them, the `docker` command and \
             docker.service are gone, and units that need it stop.";
    text
}

/// What purging Docker's packages would delete that is still needed, if anything.
pub(crate) fn purge_warning(
    migration: &Migration,
    cleanup: &Cleanup,
    binds: &[Bind],
) -> Option<String> {
    let mut lost = Vec::new();
    let mut check = |path: &Path, what: String| {
        // The directory itself stays.
        let purged = path.parent().and_then(purged_with_docker);
        lost.extend(purged.map(|_| format!("  {} ({what})", path.display())));
    };
    check(&migration.skep, "skep's data".to_owned());
    for (path, reason) in cleanup
        .keep
        .iter()
        .filter(|(path, _)| *path != migration.skep)
    {
        check(path, reason.clone());
    }
    for bind in binds {
        check(&bind.source, format!("{} mounts it", bind.user));
    }
    (!lost.is_empty()).then(|| {
        format!(
            "Do not purge Docker's packages (`apt purge`, `snap remove`). That would delete:\n{}\n\
             `apt remove` deletes none of it.",
            lost.join("\n")
        )
    })
}

/// Called when skep's packages are removed and its data is kept.
pub fn prepare_package_removal(skep: &Path) -> Result<()> {
    if let Some(paths) = DockerPaths::adopted(skep)? {
        paths.unmount()?;
    }
    let Some(migration) = Migration::load(skep)? else {
        return Ok(());
    };
    if migration.stage == Stage::Finished {
        guard::deactivate(migration.dockerd.units())?;
        return guard::remove(migration.dockerd.units());
    }
    if !migration.journal()?.is_empty() {
        println!(
            "Docker will not start, because its containers and volumes are in {}. Reinstall skep and run `skep adopt \
             --undo` to roll back.",
            migration.skep.display()
        );
    }
    Ok(())
}
