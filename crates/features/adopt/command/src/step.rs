//! [`Step`]: one change of a migration. It is idempotent and can be undone.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::{Durability, FileError};

use crate::error::{AdoptError, Result};
use crate::{copies, tree};

/// Where a directory is kept while a link replaces it. No volume can have this name.
pub(crate) const ASIDE: &str = ".skep-adopt";

/// A change, as recorded in the journal. Missing parent folders of its target are created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    /// Creates a folder. Undoing it removes the folder with its content: the user's data was renamed into it by a later
    /// step, which is undone by then.
    Make { path: PathBuf, mode: u32 },
    /// Writes a small file; undone, it is as it was `before`. What is large is made in the staging folder and renamed.
    Write {
        path: PathBuf,
        text: String,
        mode: u32,
        before: Option<String>,
    },
    /// Moves a file or folder within one file system.
    Rename { from: PathBuf, to: PathBuf },
    /// Puts a copy of Docker's files (`copies`) in place. Undoing it writes the changes made since to Docker's files.
    Place { copy: PathBuf, to: PathBuf },
    /// Hard-links a file, or all files in a folder, that are never modified in place; copies them where that fails.
    /// Undoing it removes them.
    Link { from: PathBuf, to: PathBuf },
    /// Renames the directory `path` to `aside`, and puts a symbolic link to `to` in its place.
    Redirect {
        path: PathBuf,
        aside: PathBuf,
        to: PathBuf,
    },
}

impl Step {
    /// A [`Step::Write`] whose undo restores the file's current content.
    pub fn write(path: impl Into<PathBuf>, text: impl Into<String>, mode: u32) -> Result<Self> {
        let path = path.into();
        let before = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            text => Some(text.map_err(FileError::on("read", &path))?),
        };
        let text = text.into();
        Ok(Self::Write {
            path,
            text,
            mode,
            before,
        })
    }

    /// A [`Step::Redirect`] that keeps the directory on its file system.
    pub fn redirect(path: PathBuf, to: PathBuf) -> Result<Self> {
        let aside = aside(&path);
        if is_present(&aside)? {
            return Err(AdoptError::Refused(format!(
                "{} is left over from an earlier migration: move it elsewhere",
                aside.display()
            )));
        }
        Ok(Self::Redirect { path, aside, to })
    }

    /// What is there when it is done.
    pub(crate) fn target(&self) -> &Path {
        let (Self::Make { path, .. }
        | Self::Write { path, .. }
        | Self::Redirect { path, .. }
        | Self::Rename { to: path, .. }
        | Self::Place { to: path, .. }
        | Self::Link { to: path, .. }) = self;
        path
    }
}

pub(crate) fn perform(step: &Step) -> Result<()> {
    make_parent(step.target())?;
    match step {
        Step::Make { path, mode } => make(path, *mode),
        Step::Write {
            path, text, mode, ..
        } => write(path, text, *mode),
        // Done before a crash, and so is the redirect that follows it.
        Step::Rename { from, to } if is_redirected(from, to) => Ok(()),
        Step::Rename { from, to } => rename(from, to),
        Step::Place { copy, to } => rename(&copies::data(copy), to),
        Step::Link { from, to } => tree::link(from, to),
        Step::Redirect { path, to, .. } if leads_to(path, to) => Ok(()),
        Step::Redirect { path, aside, to } => {
            make_parent(aside)?;
            rename(path, aside)?;
            symlink(path, to)
        }
    }
}

pub(crate) fn undo(step: &Step) -> Result<()> {
    match step {
        Step::Write {
            path,
            mode,
            before: Some(text),
            ..
        } => write(path, text, *mode),
        Step::Make { path, .. } | Step::Write { path, .. } | Step::Link { to: path, .. } => {
            tree::remove(path)
        }
        // It was never moved, or the user has removed it since.
        Step::Rename { to, .. } | Step::Place { to, .. } if !is_present(to)? => Ok(()),
        Step::Place { copy, to } => {
            copies::give_back(copy, to, false)?;
            rename(to, &copies::data(copy))
        }
        Step::Rename { from, to } => {
            // The staging folder is gone by then.
            make_parent(from)?;
            rename_back(to, from)
        }
        Step::Redirect { path, aside, to } => {
            if leads_to(path, to) {
                tree::remove(path)?;
            }
            if is_present(aside)? {
                rename_back(aside, path)?;
            }
            // Removed with its last entry, because dockerd would list it as a volume.
            let _ = aside.parent().map(fs::remove_dir);
            Ok(())
        }
    }
}

/// Where [`Step::redirect`] keeps a directory.
pub(crate) fn aside(path: &Path) -> PathBuf {
    let name = path.file_name().unwrap_or_default();
    path.with_file_name(ASIDE).join(name)
}

/// Where a path of Docker's is after these steps, without following the link of a [`Step::Redirect`] to skep's data.
pub(crate) fn current_path(steps: &[Step], original: &Path) -> PathBuf {
    let displaced = steps.iter().find_map(|step| {
        let Step::Redirect { path, aside, .. } = step else {
            return None;
        };
        let mut displaced = aside.clone();
        displaced.extend(original.strip_prefix(path).ok()?);
        Some(displaced)
    });
    displaced.unwrap_or_else(|| original.to_owned())
}

/// Whether `path` is a symbolic link to `target`.
pub(crate) fn leads_to(path: &Path, target: &Path) -> bool {
    fs::read_link(path).is_ok_and(|it| it == target)
}

fn is_redirected(from: &Path, to: &Path) -> bool {
    let folders = from.parent().zip(to.parent());
    leads_to(from, to) || folders.is_some_and(|(from, to)| leads_to(from, to))
}

pub(crate) fn symlink(path: &Path, target: &Path) -> Result<()> {
    make_parent(path)?;
    Ok(std::os::unix::fs::symlink(target, path).map_err(FileError::on("create", path))?)
}

/// Empty directories at the old path are removed: a bind mount of a missing path creates them.
fn rename_back(from: &Path, to: &Path) -> Result<()> {
    if !leads_to(to, from) {
        check_vacant(to)?;
    }
    tree::remove(to)?;
    rename(from, to)
}

/// Fails unless the path is missing, or has only empty directories.
pub(crate) fn check_vacant(path: &Path) -> Result<()> {
    if is_present(path)? && !tree::has_only_folders(path)? {
        return Err(AdoptError::Refused(format!(
            "{} is in the way of the rollback to Docker: move it elsewhere",
            path.display()
        )));
    }
    Ok(())
}

/// Syncs all steps at once: a sync for each would take longer than the steps.
pub(crate) fn sync(steps: &[Step]) -> Result<()> {
    let mut synced = BTreeSet::new();
    for step in steps {
        let there = step
            .target()
            .ancestors()
            .skip(1)
            .find(|folder| folder.exists());
        let Some(there) = there else { continue };
        let device = fs::metadata(there).map_err(FileError::on("stat", there))?;
        if synced.insert(device.dev()) {
            let folder = File::open(there).map_err(FileError::on("open", there))?;
            rustix::fs::syncfs(&folder).map_err(FileError::on("sync", there))?;
        }
    }
    Ok(())
}

fn make_parent(path: &Path) -> Result<()> {
    if let Some(parent) = path.parent() {
        fs::create_dir_all(parent).map_err(FileError::on("create", parent))?;
    }
    Ok(())
}

fn write(path: &Path, text: &str, mode: u32) -> Result<()> {
    let written = skep_files::replace(path, text.as_bytes(), mode, Durability::Cached);
    Ok(written.map_err(FileError::on("write", path))?)
}

fn make(path: &Path, mode: u32) -> Result<()> {
    use std::os::unix::fs::PermissionsExt;
    match fs::create_dir(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
        made => made.map_err(FileError::on("create", path))?,
    }
    let mode = fs::Permissions::from_mode(mode);
    Ok(fs::set_permissions(path, mode).map_err(FileError::on("change mode of", path))?)
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    let why = match (is_present(from)?, is_present(to)?) {
        (true, false) => {
            fs::rename(from, to).map_err(FileError::on("move", from))?;
            return Ok(());
        }
        // Done before a crash.
        (false, true) => return Ok(()),
        (true, true) => "both exist",
        (false, false) => "neither exists",
    };
    Err(AdoptError::Rename {
        from: from.to_owned(),
        to: to.to_owned(),
        why,
    })
}

/// Whether the path exists. A failed `stat` is an error, not "missing".
pub(crate) fn is_present(path: &Path) -> Result<bool> {
    match path.symlink_metadata() {
        Ok(_) => Ok(true),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(FileError::on("stat", path)(error).into()),
    }
}
