//! Stores the files with which a task from Docker's CLI has started, for a rollback to its spec.

use std::fs;
use std::io::{Error, ErrorKind, Result};
use std::path::{Path, PathBuf};

use rustix::fs::OFlags;
use skep_files::Durability;
use skep_objects::project_files::{Entry, MAX_BYTES, MAX_DEPTH, MAX_ENTRIES};

use super::copier::{is_own, open, path_of, read};
use super::project_mount::{ProjectMount, create_parent};

/// As many as a stack has releases.
const KEPT: usize = 10;

/// A packed [`Entry`] in the file `dir/id`.
pub(super) struct Snapshot {
    /// Has the snapshots of one source for one service.
    pub dir: PathBuf,
    pub id: i64,
}

impl Snapshot {
    fn path(&self, id: i64) -> PathBuf {
        self.dir.join(id.to_string())
    }

    pub(super) fn load(&self) -> Result<Option<Entry>> {
        match fs::read(self.path(self.id)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            packed => Entry::unpack(&packed?).map(Some),
        }
    }

    /// The first one stays, because a task may restart after a bad edit. `None` if the source is missing or data.
    pub(super) fn take_once(&self, mount: &ProjectMount) -> Result<Option<Entry>> {
        if let Some(entry) = self.load()? {
            return Ok(Some(entry));
        }
        let Some(entry) = read_source(mount)? else {
            return Ok(None);
        };
        let path = self.path(self.id);
        create_parent(&path)?;
        skep_files::replace(&path, &entry.pack()?, 0o600, Durability::Full)?;
        let files = fs::read_dir(&self.dir)?.flatten();
        let mut others: Vec<i64> = files
            .filter_map(|it| it.file_name().to_str()?.parse().ok())
            .filter(|it| *it != self.id)
            .collect();
        others.sort_unstable();
        for id in others.into_iter().rev().skip(KEPT - 1) {
            fs::remove_file(self.path(id))?;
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
    fn the_first_content_of_each_of_the_newest_snapshots_stays() {
        let root = tempfile::tempdir().unwrap();
        let mount = mount(root.path(), false);
        let snapshot = |id| Snapshot {
            dir: root.path().join("all"),
            id,
        };
        for id in 1..=12 {
            for content in [&id.to_string(), "edited"] {
                fs::write(&mount.source, content).unwrap();
                snapshot(id).take_once(&mount).unwrap();
            }
        }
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
