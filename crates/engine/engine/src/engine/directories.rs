//! Acquires the directories of a daemon, and locks them against a second daemon.

use std::fs::{File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use rustix::fs::FlockOperation;
use skep_objects::ErrorKind;

use crate::config::EngineConfig;
use crate::error::{EngineError, Result};

/// Makes the directories and locks them against a second daemon.
pub(super) fn take(config: &EngineConfig) -> Result<File> {
    for dir in [&config.data_root, &config.exec_root] {
        std::fs::create_dir_all(dir).map_err(EngineError::io("create", dir))?;
    }
    // The users of containers can pass through this directory to their own files, but cannot list it.
    let passage = Permissions::from_mode(0o711);
    let _ = std::fs::set_permissions(&config.data_root, passage);
    if config.remap.is_some() {
        check_way_to(&config.data_root)?;
    }
    let path = config.data_root.join("engine.lock");
    let file = File::create(&path).map_err(EngineError::io("create", &path))?;
    rustix::fs::flock(&file, FlockOperation::NonBlockingLockExclusive).map_err(|_| {
        EngineError::refused(
            ErrorKind::Conflict,
            format!("{} is in use by another daemon", config.data_root.display()),
        )
    })?;
    // Filters are written when a container starts, and none has started yet.
    skep_files::remove_unfinished(&config.exec_root.join("seccomp"));
    Ok(file)
}

/// Containers with a user namespace have only the permissions of "others" on the path to their files.
fn check_way_to(data_root: &Path) -> Result<()> {
    for dir in data_root.ancestors() {
        let meta = std::fs::metadata(dir).map_err(EngineError::io("stat", dir))?;
        if meta.mode() & 0o001 == 0 {
            return Err(EngineError::invalid(format!(
                "the remapped root user cannot reach {}: run `chmod o+x` on the directories of that path",
                dir.display()
            )));
        }
    }
    Ok(())
}
