//! Stores the files with which a task from Docker's CLI has started, for a rollback to its spec.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::OFlags;
use skep_files::Durability;
use skep_objects::project_files::{Entry, MAX_BYTES, MAX_DEPTH, MAX_ENTRIES};

use super::copier::{is_own, open, path_of, read};
use super::project_mount::{ProjectMount, create_parent};
use super::restored_file::sync_parent;
use super::writable_directory::WritableDirectory;

/// As many as a stack has releases.
const KEPT: usize = 10;
/// Docker's default for how long an update monitors a task.
pub(super) const STABLE_AFTER: Duration = Duration::from_secs(5);
/// From the last task that has run for [`STABLE_AFTER`].
const STABLE: &str = "stable";
/// From the last task that has started.
const LATEST: &str = "latest";

/// The files [`STABLE`] and [`LATEST`] in `dir/id`, each a packed [`Entry`].
pub(super) struct Snapshot {
    /// Has the snapshots of one source for one service.
    pub dir: PathBuf,
    pub id: i64,
    /// Has the files of one task until that is stable.
    pub of_task: PathBuf,
}

impl Snapshot {
    fn path(&self, id: i64) -> PathBuf {
        self.dir.join(id.to_string())
    }

    /// Prefers the stable one, because a task may restart after a bad edit.
    pub(super) fn load(&self) -> Result<Option<Entry>> {
        for name in [STABLE, LATEST] {
            match fs::read(self.path(self.id).join(name)) {
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                packed => return Entry::unpack(&packed?).map(Some),
            }
        }
        Ok(None)
    }

    /// Makes the task's files the stable ones. A second call does nothing.
    pub(super) fn confirm(&self) -> Result<()> {
        let stable = self.path(self.id).join(STABLE);
        match fs::rename(&self.of_task, &stable) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            renamed => renamed.and_then(|()| sync_parent(&stable)),
        }
    }

    /// `None` if the source is missing or data.
    pub(super) fn take(&self, mount: &ProjectMount) -> Result<Option<Entry>> {
        let Some(mut entry) = read_source(mount)? else {
            return Ok(None);
        };
        if let Some(directory) = WritableDirectory::open(mount) {
            entry.data = directory.encode();
        }
        let packed = entry.pack()?;
        for path in [&self.of_task, &self.path(self.id).join(LATEST)] {
            create_parent(path)?;
            skep_files::replace(path, &packed, 0o600, Durability::Full)?;
        }
        let files = fs::read_dir(&self.dir)?.flatten();
        let mut others: Vec<i64> = files
            .filter_map(|it| it.file_name().to_str()?.parse().ok())
            .filter(|it| *it != self.id)
            .collect();
        others.sort_unstable();
        for id in others.into_iter().rev().skip(KEPT - 1) {
            fs::remove_dir_all(self.path(id))?;
        }
        Ok(Some(entry))
    }
}

/// Of a writable source, only a text file that is mounted by itself and the node's unchanged copies are read.
pub(super) fn read_source(mount: &ProjectMount) -> Result<Option<Entry>> {
    if !mount.source.try_exists()? {
        return Ok(None);
    }
    Reader {
        mount,
        entries: 0,
        bytes: 0,
    }
    .read(&mount.source.canonicalize()?, &mount.source, 0)
}

struct Reader<'a> {
    mount: &'a ProjectMount,
    entries: usize,
    bytes: u64,
}

impl Reader<'_> {
    /// `at` reaches `path` through its open parent, so a container cannot redirect it with a link.
    fn read(&mut self, at: &Path, path: &Path, depth: usize) -> Result<Option<Entry>> {
        let Some(mut entry) = read(at)? else {
            return Ok(None);
        };
        self.entries += 1;
        self.bytes += entry.data.len() as u64;
        if self.entries > MAX_ENTRIES || self.bytes > MAX_BYTES || depth > MAX_DEPTH {
            return Err(Error::other("it exceeds the limits for project files"));
        }
        let may_be_data = depth > 0 || entry.mode == 0 || entry.data.contains(&0);
        if self.mount.is_shared && may_be_data && !is_own(&self.mount.markers, path, &entry) {
            return Ok(None);
        }
        let unsupported = || {
            Error::other(format!(
                "{} has an unsupported type, size or name",
                path.display()
            ))
        };
        if entry.mode == 0 {
            return Err(unsupported());
        }
        if entry.is_dir() {
            let dir = open(at, OFlags::DIRECTORY)?;
            for child in fs::read_dir(path_of(&dir))? {
                let child = child?;
                let name = child.file_name().into_string().map_err(|_| unsupported())?;
                let found = self.read(&child.path(), &path.join(&name), depth + 1)?;
                entry.children.extend(found.map(|it| (name, it)));
            }
        }
        Ok(Some(entry))
    }
}

#[cfg(test)]
mod tests {
    use super::super::copier::Copier;
    use super::*;

    fn mount(root: &Path, is_shared: bool) -> ProjectMount {
        ProjectMount {
            source: root.join("conf"),
            target: "/conf".into(),
            private: root.join("task/copy"),
            record: root.join("record"),
            markers: root.join("markers"),
            is_writable: is_shared,
            is_shared,
            is_rollback: false,
            deployed_at: (0, 0),
        }
    }

    #[test]
    fn the_newest_snapshots_have_the_files_of_their_last_stable_task() {
        let root = tempfile::tempdir().unwrap();
        let mount = mount(root.path(), false);
        let snapshot = |id| Snapshot {
            dir: root.path().join("all"),
            id,
            of_task: root.path().join("task/snapshot"),
        };
        let start = |id, content: &str| {
            fs::write(&mount.source, content).unwrap();
            snapshot(id).take(&mount).unwrap();
        };
        for id in 1..=11 {
            for content in ["first", &id.to_string()] {
                start(id, content);
                snapshot(id).confirm().unwrap();
            }
            start(id, "invalid");
        }
        start(12, "invalid");
        start(12, "12");
        let contents = [2, 3, 12].map(|id| snapshot(id).load().unwrap().map(|it| it.data));
        assert_eq!(contents, [None, Some(b"3".to_vec()), Some(b"12".to_vec())]);
    }

    #[test]
    fn data_in_a_writable_directory_is_left_out() {
        let root = tempfile::tempdir().unwrap();
        let [read_only, writable] = [false, true].map(|it| mount(root.path(), it));
        fs::create_dir(&writable.source).unwrap();
        fs::write(writable.source.join("app"), "setting").unwrap();
        let project = read_source(&read_only).unwrap().unwrap();
        assert_eq!(project.children["app"].data, b"setting");
        fs::remove_dir_all(&writable.source).unwrap();
        Copier::run(&writable.markers, &writable.source, &project, true).unwrap();
        fs::write(writable.source.join("rows"), "1").unwrap();
        assert_eq!(read_source(&writable).unwrap(), Some(project));
    }
}
