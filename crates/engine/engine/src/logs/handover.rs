//! Hands the log files of tasks over to the kept logs, when they are rotated out or their container is removed.
//!
//! A file is moved to `<data root>/kept-logs/incoming/SERVICE.TASK.SLOT.NUMBER[.gz]`, so each line is in one place.

use std::fs::{self, DirBuilder};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use super::log_path;
use crate::record::Record;

/// The task that has written a log.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogOwner {
    pub service: String,
    pub task: String,
    /// 0 for a task of a global service.
    pub slot: u64,
}

impl LogOwner {
    /// `container_name` is `SERVICE.SLOT.TASK`. The ids become parts of paths, so `None` for any that is not alphanumeric.
    #[must_use]
    pub fn new(service: &str, task: &str, container_name: &str) -> Option<Self> {
        let is_id =
            |id: &str| !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric());
        let slot = container_name
            .rsplit('.')
            .nth(1)
            .and_then(|slot| slot.parse().ok());
        (is_id(service) && is_id(task)).then(|| Self {
            service: service.to_owned(),
            task: task.to_owned(),
            slot: slot.unwrap_or(0),
        })
    }

    /// The owner of a file in [`incoming_dir`].
    #[must_use]
    pub fn of_file(name: &str) -> Option<Self> {
        let mut parts = name.split('.');
        let owner = Self::new(parts.next()?, parts.next()?, "")?;
        let slot = parts.next()?.parse().ok()?;
        Some(Self { slot, ..owner })
    }
}

/// The directory with everything that a node keeps of logs.
#[must_use]
pub fn kept_dir(data_root: &Path) -> PathBuf {
    data_root.join("kept-logs")
}

#[must_use]
pub fn incoming_dir(data_root: &Path) -> PathBuf {
    kept_dir(data_root).join("incoming")
}

/// Creates [`incoming_dir`], which only root can read.
///
/// # Errors
/// The disk fails.
pub fn create_incoming_dir(data_root: &Path) -> io::Result<()> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(incoming_dir(data_root))
}

/// How the names of the container's files begin. `None` unless it is a task whose log is only on this node.
pub(super) fn prefix(record: &Record, data_root: &Path) -> Option<PathBuf> {
    let is_file = matches!(
        &*record.host_config.log_config.driver,
        "json-file" | "local"
    );
    let task = record.task.as_ref().filter(|_| is_file)?;
    let LogOwner {
        service,
        task,
        slot,
    } = LogOwner::new(&task.service_id, &task.task_id, &record.name)?;
    Some(incoming_dir(data_root).join(format!("{service}.{task}.{slot}")))
}

/// Moves all log files of a container that is about to be removed. Blocks.
pub(crate) fn of_removed(record: &Record, dir: &Path, data_root: &Path) -> io::Result<()> {
    let log = log_path(&record.host_config.log_config, &record.id, dir);
    let Some((prefix, log)) = prefix(record, data_root).zip(log) else {
        return Ok(());
    };
    let log_name = log.file_name().unwrap_or_default().to_string_lossy();
    create_incoming_dir(data_root)?;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name();
        if let Some(suffix) = name.to_string_lossy().strip_prefix(&*log_name)
            && !suffix.ends_with(".tmp")
            && entry.metadata()?.len() > 0
        {
            let mut target = prefix.clone().into_os_string();
            target.push(format!(".removed{suffix}"));
            fs::rename(entry.path(), target)?;
        }
    }
    Ok(())
}
