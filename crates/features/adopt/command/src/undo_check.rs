//! Checks that the steps of a migration can be undone, without changing anything. Once the first one is undone, neither
//! engine can run until the last one is.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};
use skep_files::FileError;

use crate::error::{AdoptError, Result};
use crate::journal::Step;
use crate::step::{self, is_present};
use crate::{binds, copies, mounts};

/// Simulates undoing the steps.
pub(crate) struct UndoCheck<'a> {
    steps: &'a [Step],
    /// Paths that are removed by the time of the step in hand.
    freed: HashSet<&'a Path>,
    /// Directories whose mounts skep unmounts when it stops.
    released: &'a [PathBuf],
}

impl<'a> UndoCheck<'a> {
    /// `staging` is removed before the first step is undone.
    pub fn new(steps: &'a [Step], staging: &'a Path, released: &'a [PathBuf]) -> Self {
        Self {
            steps,
            freed: HashSet::from([staging]),
            released,
        }
    }

    /// All that would make a step fail.
    pub fn problems(mut self) -> Vec<String> {
        let steps = self.steps.iter().rev();
        let errors = steps.filter_map(|step| self.step(step).err());
        let mut problems: Vec<String> = errors.map(|error| error.to_string()).collect();
        problems.dedup();
        problems
    }

    fn step(&mut self, step: &'a Step) -> Result<()> {
        let target = step.target();
        match step {
            Step::Write {
                before: Some(_), ..
            } => return writable(target.parent().unwrap_or(target)),
            Step::Redirect { path, aside, to } => {
                self.freed.insert(path);
                if is_present(aside)? && !step::leads_to(path, to) {
                    vacant(path)?;
                }
                return writable(existing_parent(path));
            }
            _ if !is_present(target)? => return Ok(()),
            Step::Make { .. } | Step::Write { .. } | Step::Link { .. } => {}
            Step::Rename { from, to } => self.rename(to, from)?,
            Step::Place { copy, to } => {
                let source = step::current_path(self.steps, &copies::source_folder(copy)?);
                distinct(&source, to)?;
                writable(source.parent().unwrap_or(&source))?;
                self.rename(to, &copies::data(copy))?;
            }
        }
        self.freed.insert(target);
        if !self.released.iter().any(|it| target.starts_with(it)) {
            unmounted(target)?;
        }
        writable(existing_parent(target))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<()> {
        let to = step::current_path(self.steps, to);
        // The link to a container's log is replaced.
        if !(step::leads_to(&to, from) && from.is_file()) {
            distinct(&to, from)?;
            if !to.ancestors().any(|it| self.freed.contains(it)) {
                vacant(&to)?;
            }
        }
        let folder = existing_parent(&to);
        writable(folder)?;
        if !from.is_symlink() {
            writable(from)?;
        }
        match mounts::are_together(existing_parent(from), folder)? {
            true => Ok(()),
            false => Err(AdoptError::Refused(format!(
                "{} cannot be renamed into {}, which is on another mount now",
                from.display(),
                folder.display()
            ))),
        }
    }
}

/// Fails unless something can be renamed to this path.
pub(crate) fn vacant(path: &Path) -> Result<()> {
    step::check_vacant(path)?;
    unmounted(path)
}

/// Fails if the user has linked Docker's path to skep's: what seems to be in the way is then the only copy.
fn distinct(dockers: &Path, skeps: &Path) -> Result<()> {
    match binds::resolve(dockers)? == binds::resolve(skeps)? {
        false => Ok(()),
        true => Err(AdoptError::Refused(format!(
            "{} is a symbolic link to skep's data: remove the link",
            dockers.display()
        ))),
    }
}

fn unmounted(path: &Path) -> Result<()> {
    let is_folder = path.symlink_metadata().is_ok_and(|meta| meta.is_dir());
    match is_folder
        .then(|| mounts::within(path))
        .transpose()?
        .flatten()
    {
        Some(mount) => Err(AdoptError::Refused(format!(
            "{} is a mount point: unmount it",
            mount.display()
        ))),
        None => Ok(()),
    }
}

/// Also for root this fails on a read-only file system, and for an immutable file.
fn writable(path: &Path) -> Result<()> {
    Ok(access(path, Access::WRITE_OK).map_err(FileError::on("write to", path))?)
}

fn existing_parent(path: &Path) -> &Path {
    let mut above = path.ancestors().skip(1);
    above.find(|it| it.exists()).unwrap_or(path)
}
