//! [`Cleanup`]: what `--finish` removes from Docker's data root, and what it keeps. A path is removed only if dockerd
//! created it, nothing mounts it, and it is not the content of a volume that was not migrated.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use skep_files::FileError;

use crate::binds::{self, Bind};
use crate::error::Result;
use crate::journal::Step;
use crate::layout::{self, Origin};
use crate::{backup_mount, mounts, step, tree};

/// For a directory with more entries than this, only their number is printed.
const MAX_LISTED: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Cleanup {
    /// Directories among these are removed recursively.
    pub remove: Vec<PathBuf>,
    /// With the reason.
    pub keep: Vec<(PathBuf, String)>,
    /// Old paths of volumes and containers, and their link targets.
    links: BTreeMap<PathBuf, PathBuf>,
}

/// The inputs that decide whether a path is removed. All paths are resolved.
struct Rules {
    root: PathBuf,
    skep: PathBuf,
    /// Not resolved, as the links to it have it.
    skep_as_named: PathBuf,
    binds: Vec<Bind>,
    /// Origins that the journal proves.
    known: BTreeMap<PathBuf, Origin>,
}

impl Cleanup {
    /// `steps` are those of the migration. Nothing is changed.
    pub fn plan(docker: &Path, skep: &Path, steps: &[Step], binds: &[Bind]) -> Result<Self> {
        let mut rules = Rules {
            root: binds::resolve(docker)?,
            skep: binds::resolve(skep)?,
            skep_as_named: skep.to_owned(),
            binds: Vec::new(),
            known: BTreeMap::new(),
        };
        for bind in binds {
            let source = binds::resolve(&bind.source)?;
            // A monitoring agent that mounts `/` does not need dockerd's own files.
            if !rules.root.starts_with(&source) {
                let user = bind.user.clone();
                rules.binds.push(Bind { user, source });
            }
        }
        let mut cleanup = Self::default();
        for (name, is_copied) in moved_volumes(skep, steps) {
            let old = rules.root.join("volumes").join(&name);
            let original = step::current_path(steps, &docker.join("volumes").join(&name));
            let original = original.strip_prefix(docker).unwrap_or(&original);
            rules.add_volume(&rules.root.join(original), is_copied);
            cleanup.links.insert(old, skep.join("volumes").join(name));
        }
        if step::is_present(&rules.root)? {
            cleanup.visit_entries(&rules, &rules.root)?;
        }
        Ok(cleanup)
    }

    fn visit_entries(&mut self, rules: &Rules, folder: &Path) -> Result<()> {
        let entries = fs::read_dir(folder).map_err(FileError::on("read", folder))?;
        let paths: std::io::Result<Vec<_>> = entries.map(|it| Ok(it?.path())).collect();
        let mut paths = paths.map_err(FileError::on("read", folder))?;
        paths.sort();
        paths.iter().try_for_each(|path| self.visit(rules, path))
    }

    fn visit(&mut self, rules: &Rules, path: &Path) -> Result<()> {
        let meta = path.symlink_metadata();
        let is_dir = meta.map_err(FileError::on("stat", path))?.is_dir();
        if self.is_link(path) || path == rules.root.join("volumes").join(backup_mount::FOLDER) {
            return Ok(());
        }
        let below = path.strip_prefix(&rules.root).unwrap_or(path);
        if step::leads_to(path, &rules.skep_as_named.join(below)) {
            self.links
                .insert(path.to_owned(), rules.skep_as_named.join(below));
            return Ok(());
        }
        let origin = match rules.origin(path) {
            Origin::Mixed if !is_dir => Origin::Other,
            origin => origin,
        };
        if let Some(reason) = rules.reason_to_keep(path, origin) {
            self.keep.push((path.to_owned(), reason));
            return Ok(());
        }
        let mount = match is_dir {
            true => mounts::within(path)?,
            false => None,
        };
        if origin == Origin::Mixed {
            let (removed, kept) = (self.remove.len(), self.keep.len());
            self.visit_entries(rules, path)?;
            let mut links = self.links.keys();
            let has_links = links.any(|old| old.parent() == Some(path) && self.is_link(old));
            if self.keep.len() > kept || has_links || mount.is_some() {
                return Ok(());
            }
            self.remove.truncate(removed);
        }
        match mount {
            Some(mount) => {
                let reason = format!("{} is a mount point", mount.display());
                self.keep.push((path.to_owned(), reason));
            }
            None => self.remove.push(path.to_owned()),
        }
        Ok(())
    }

    /// Whether this is the link from the old path of a volume.
    fn is_link(&self, path: &Path) -> bool {
        let target = self.links.get(path);
        target.is_some_and(|target| step::leads_to(path, target))
    }

    /// Removes the paths, and creates the links that the migration of an earlier release did not.
    pub fn perform(&self) -> Result<()> {
        self.remove.iter().try_for_each(|path| tree::remove(path))?;
        for (old, new) in &self.links {
            if !step::is_present(old)? && step::is_present(new)? {
                step::symlink(old, new)?;
            }
        }
        Ok(())
    }

    /// What is removed, a line each.
    pub fn removed_lines(&self) -> Vec<String> {
        let mut by_folder: BTreeMap<&Path, Vec<&PathBuf>> = BTreeMap::new();
        for path in &self.remove {
            let folder = path.parent().unwrap_or(path);
            by_folder.entry(folder).or_default().push(path);
        }
        let mut lines = Vec::new();
        for (folder, paths) in by_folder {
            match paths.len() {
                ..=MAX_LISTED => lines.extend(paths.iter().map(|it| it.display().to_string())),
                count => lines.push(format!(
                    "{count} entries of dockerd in {}",
                    folder.display()
                )),
            }
        }
        lines
    }
}

impl Rules {
    /// Records dockerd's directory of a migrated volume. Its content is a duplicate only if it was copied: after a
    /// rename, whatever is there was written later.
    fn add_volume(&mut self, folder: &Path, is_copied: bool) {
        let content = match is_copied {
            true => Origin::Dockerd,
            false => Origin::Mixed,
        };
        self.known.insert(folder.join("_data"), content);
        self.known.insert(folder.join("opts.json"), Origin::Dockerd);
        for above in folder.ancestors().take(2) {
            self.known.insert(above.to_owned(), Origin::Mixed);
        }
    }

    fn origin(&self, path: &Path) -> Origin {
        match (self.known.get(path), path.strip_prefix(&self.root)) {
            (Some(origin), _) => *origin,
            (None, Ok(below)) => layout::origin(below),
            (None, Err(_)) => Origin::Other,
        }
    }

    fn reason_to_keep(&self, path: &Path, origin: Origin) -> Option<String> {
        // In a mixed directory each entry is judged on its own.
        let overlaps = |used: &Path| {
            path.starts_with(used) || (origin != Origin::Mixed && used.starts_with(path))
        };
        if self.skep.starts_with(path) && overlaps(&self.skep) {
            return Some("skep's data".to_owned());
        }
        if let Some(bind) = self.binds.iter().find(|bind| overlaps(&bind.source)) {
            return Some(format!("{} mounts {}", bind.user, bind.source.display()));
        }
        let is_volume = path.parent() == Some(&self.root.join("volumes"));
        match origin {
            Origin::Dockerd | Origin::Mixed => None,
            Origin::Other if is_volume && path.join("_data").exists() => {
                Some("a volume that was not migrated".to_owned())
            }
            Origin::Other => Some("not known to be dockerd's".to_owned()),
        }
    }
}

/// Names of the volumes whose content these steps bring to skep, and whether it is copied.
pub(crate) fn moved_volumes(skep: &Path, steps: &[Step]) -> BTreeMap<OsString, bool> {
    let volumes = skep.join("volumes");
    let moved = |step: &Step| {
        let (Step::Rename { to, .. } | Step::Place { to, .. }) = step else {
            return None;
        };
        let name = to.strip_prefix(&volumes).ok()?.iter().next()?;
        Some((name.to_owned(), matches!(step, Step::Place { .. })))
    };
    steps.iter().filter_map(moved).collect()
}

#[cfg(test)]
mod tests;
