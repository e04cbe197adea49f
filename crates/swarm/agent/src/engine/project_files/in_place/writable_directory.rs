//! Rolls back the user's edits in a writable directory, on the node that has the project.
//!
//! The directory may hold data, so it stays mounted and is not changed. The old version of each edited file is mounted over that
//! file. It is read-only, so that no write can end up outside the project.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::Result;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use prost::Message as _;
use skep_image::digest_of;
use skep_objects::project_files::Entry;

use super::copier::{Copier, is_own, read, write};
use super::directory_scan::{TextFile, text_files};
use super::directory_writers::{watch, writer_since};
use super::file_name;
use super::history::Writer;
use super::project_mount::{Outcome, ProjectMount, create_parent};

/// Extensions of files for which empty means the same as absent.
const CONFIGURATION: [&str; 7] = ["conf", "cnf", "cfg", "ini", "toml", "yaml", "yml"];

pub(super) struct WritableDirectory<'a> {
    mount: &'a ProjectMount,
    root: PathBuf,
    /// Without the node's own copies, which the [`Copier`] rolls back.
    files: BTreeMap<PathBuf, TextFile>,
}

impl<'a> WritableDirectory<'a> {
    /// Reads and watches it. `None` for other mounts, and for a directory that the node has copied.
    pub(super) fn open(mount: &'a ProjectMount) -> Option<Self> {
        let root = mount
            .source
            .canonicalize()
            .ok()
            .filter(|it| mount.is_shared && it.is_dir())?;
        if is_own(&mount.markers, &mount.source, &read(&root).ok()??) {
            return None;
        }
        let mut files = text_files(&root);
        files.retain(|path, it| {
            !Copier::has_written(&mount.markers, &mount.source.join(path), &it.content)
        });
        watch(&root, &mount.target, &files, mount.is_rollback);
        Some(Self { mount, root, files })
    }

    /// For the `data` of a snapshot's directory, which the [`Copier`] ignores: it must not recreate data that a container has deleted.
    pub(super) fn encode(self) -> Vec<u8> {
        let files = self.files.into_iter().map(|(path, it)| {
            (
                path.to_string_lossy().into_owned(),
                Entry {
                    data: it.content,
                    ..Entry::default()
                },
            )
        });
        Entry {
            children: files.collect(),
            ..Entry::default()
        }
        .encode_to_vec()
    }

    /// Writes the task's [`old_versions`]. A configuration file that the user has added is empty there.
    pub(super) fn restore(&self, version: &Entry) -> Result<()> {
        let wanted = contents(version)?;
        for (path, now) in &self.files {
            let old = wanted.get(path).map_or(&[][..], Vec::as_slice);
            let may_be_data = !wanted.contains_key(path)
                && !CONFIGURATION
                    .iter()
                    .any(|it| path.extension() == Some(it.as_ref()));
            if may_be_data
                || old == now.content
                || self.writer(path, old, now) != Some(Writer::Host)
            {
                continue;
            }
            let (copy, marker) = (
                versions_dir(&self.mount.private).join(path),
                self.marker(path, old, now),
            );
            create_parent(&marker)?;
            File::create(marker)?;
            create_parent(&copy)?;
            let entry = Entry {
                mode: now.meta.mode(),
                uid: now.meta.uid(),
                gid: now.meta.gid(),
                data: old.to_vec(),
                ..Entry::default()
            };
            write(&copy, &entry, &entry, false)?;
        }
        Ok(())
    }

    /// Compares what the task gets with `version`. `skipped` has the paths that the [`Copier`] has not updated.
    pub(super) fn outcome(&self, version: &Entry, skipped: Vec<PathBuf>) -> Result<Outcome> {
        let (wanted, source) = (contents(version)?, &self.mount.source);
        let (mut restored, mut kept) = (Vec::new(), Vec::new());
        let deleted = wanted
            .keys()
            .map(|it| source.join(it))
            .filter(|it| it.symlink_metadata().is_err());
        let mut unknown = BTreeSet::from_iter(deleted.chain(skipped));
        for (path, now) in &self.files {
            let (old, shown) = (
                wanted.get(path).map_or(&[][..], Vec::as_slice),
                source.join(path),
            );
            let is_mounted = versions_dir(&self.mount.private).join(path).exists();
            unknown.remove(&shown);
            match (self.writer(path, old, now), is_mounted) {
                _ if old == now.content => {}
                (Some(Writer::Host), true) => restored.push(shown),
                (Some(Writer::Container), false) => {}
                (_, false) if old.is_empty() => unknown.extend([shown]),
                _ => kept.push(shown),
            }
        }
        Ok(Outcome::Directory {
            restored,
            kept,
            unknown: Vec::from_iter(unknown),
        })
    }

    fn writer(&self, path: &Path, old: &[u8], now: &TextFile) -> Option<Writer> {
        writer_since(&self.root.join(path), old)
            .or_else(|| self.marker(path, old, now).exists().then_some(Writer::Host))
    }

    /// Exists if this change was rolled back, so that a rollback outlasts a reboot.
    fn marker(&self, path: &Path, old: &[u8], now: &TextFile) -> PathBuf {
        let change = format!(
            "{}:{}:{}",
            self.root.join(path).display(),
            digest_of(old),
            digest_of(&now.content)
        );
        self.mount
            .markers
            .join(file_name(&change))
            .with_extension("edit")
    }
}

/// By relative path, the files of a release or a snapshot.
fn contents(dir: &Entry) -> Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut all = BTreeMap::new();
    for (name, child) in dir
        .children
        .iter()
        .chain(&Entry::decode(dir.data.as_slice())?.children)
    {
        if child.is_dir() {
            all.extend(
                contents(child)?
                    .into_iter()
                    .map(|(path, it)| (Path::new(name).join(path), it)),
            );
        } else if !child.is_symlink() {
            all.insert(name.into(), child.data.clone());
        }
    }
    Ok(all)
}

fn versions_dir(private: &Path) -> PathBuf {
    private.with_file_name("old")
}

/// The sources and targets of the files to mount, for the directory at `target`.
pub(super) fn old_versions(private: &Path, target: &Path) -> Vec<(PathBuf, PathBuf)> {
    let (mut files, mut open) = (Vec::new(), vec![(versions_dir(private), target.to_owned())]);
    while let Some((source, target)) = open.pop() {
        match fs::read_dir(&source) {
            Ok(all) => open.extend(
                all.flatten()
                    .map(|it| (it.path(), target.join(it.file_name()))),
            ),
            Err(_) => files.extend(source.is_file().then_some((source, target))),
        }
    }
    files
}
