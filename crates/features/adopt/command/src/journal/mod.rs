//! The write-ahead journal of a migration, so that it can be resumed or rolled back after a crash.
//!
//! ```text
//! journal      a JSON value a line
//!   {"begin":[step, ...]}        written and synced before the first of these steps is done
//!   {"end":null}                 all of them are done, and on disk
//!   {"return":null}              from here on everything is undone, the last step first
//! ```
//!
//! Doing and undoing a step are idempotent, so recovery need not know how far the migration got. There is no file
//! before the first line, and it is created atomically.

use std::fs::{self, OpenOptions};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::{Durability, FileError};

use crate::error::{AdoptError, Result};
use crate::step;

pub use crate::step::Step;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Line {
    Begin(Vec<Step>),
    End(()),
    Return(()),
}

/// The journal of one migration.
#[derive(Debug)]
pub struct Journal {
    path: PathBuf,
    steps: Vec<Step>,
    /// Steps from this index on may be incomplete.
    done: usize,
    returns: bool,
    /// Steps that may still be done before the next one fails, so that tests can interrupt a migration anywhere.
    #[cfg(test)]
    pub(crate) fuel: Option<usize>,
}

impl Journal {
    /// Where the journal of a folder is.
    pub(crate) fn path(folder: &Path) -> PathBuf {
        folder.join("journal")
    }

    /// Opens the journal in `folder`; without a file it is empty.
    pub fn open(folder: &Path) -> Result<Self> {
        let path = Self::path(folder);
        let (mut steps, mut done, mut returns) = (Vec::new(), 0, false);
        let text = match fs::read_to_string(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
            text => text.map_err(FileError::on("read", &path))?,
        };
        // A line that a crash truncated was never started.
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        for line in text[..whole].lines() {
            let line = serde_json::from_str(line);
            match line.map_err(|error| AdoptError::content(&path, error))? {
                Line::Begin(more) => steps.extend(more),
                Line::End(()) => done = steps.len(),
                Line::Return(()) => returns = true,
            }
        }
        if whole < text.len() {
            let file = OpenOptions::new().write(true).open(&path);
            file.and_then(|file| file.set_len(whole as u64))
                .map_err(FileError::on("shorten", &path))?;
        }
        Ok(Self {
            path,
            steps,
            done,
            returns,
            #[cfg(test)]
            fuel: None,
        })
    }

    /// Whether nothing was begun.
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && !self.returns
    }

    /// All steps that were begun, in their order.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Whether some steps were started and are not known to be on disk.
    pub fn is_open(&self) -> bool {
        self.done < self.steps.len()
    }

    /// Whether the rollback has begun.
    pub fn returns(&self) -> bool {
        self.returns
    }

    /// Does these steps in their order; `progress` receives each that is done.
    pub fn perform(&mut self, steps: Vec<Step>, progress: &mut dyn FnMut(&Step)) -> Result<()> {
        if !steps.is_empty() {
            self.write(&Line::Begin(steps.clone()))?;
            self.steps.extend(steps);
        }
        self.resume(progress)
    }

    /// Performs all steps that are not known to be complete.
    pub fn resume(&mut self, progress: &mut dyn FnMut(&Step)) -> Result<()> {
        for at in self.done..self.steps.len() {
            self.burn()?;
            step::perform(&self.steps[at])?;
            progress(&self.steps[at]);
        }
        Ok(())
    }

    /// Syncs the completed steps. This can take seconds under heavy I/O, so containers are started first.
    pub fn seal(&mut self) -> Result<()> {
        if !self.is_open() {
            return Ok(());
        }
        step::sync(&self.steps[self.done..])?;
        self.done = self.steps.len();
        self.write(&Line::End(()))
    }

    /// Undoes everything, the last step first.
    pub fn undo(&mut self, progress: &mut dyn FnMut(&Step)) -> Result<()> {
        if self.is_empty() {
            return Ok(());
        }
        if !self.returns {
            self.write(&Line::Return(()))?;
            self.returns = true;
        }
        for at in (0..self.steps.len()).rev() {
            self.burn()?;
            step::undo(&self.steps[at])?;
            progress(&self.steps[at]);
        }
        Ok(())
    }

    /// Syncs the effects of the steps and deletes the journal, which makes them final.
    pub fn close(self) -> Result<()> {
        step::sync(&self.steps)?;
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            removed => removed.map_err(FileError::on("remove", &self.path))?,
        }
        let folder = self.path.parent().unwrap_or(Path::new("/"));
        Ok(skep_files::sync_folder(folder).map_err(FileError::on("sync", folder))?)
    }

    fn write(&mut self, line: &Line) -> Result<()> {
        let mut text =
            serde_json::to_vec(line).map_err(|error| AdoptError::content(&self.path, error))?;
        text.push(b'\n');
        let written = match self.is_empty() {
            true => {
                let folder = self.path.parent().unwrap_or(Path::new("/"));
                fs::create_dir_all(folder)
                    .and_then(|()| skep_files::replace(&self.path, &text, 0o600, Durability::Full))
            }
            false => {
                let file = OpenOptions::new().append(true).open(&self.path);
                file.and_then(|mut file| {
                    file.write_all(&text)?;
                    file.sync_data()
                })
            }
        };
        Ok(written.map_err(FileError::on("write", &self.path))?)
    }

    #[cfg(not(test))]
    #[allow(clippy::unused_self, clippy::unnecessary_wraps)]
    fn burn(&self) -> Result<()> {
        Ok(())
    }

    #[cfg(test)]
    fn burn(&mut self) -> Result<()> {
        match &mut self.fuel {
            Some(0) => Err(AdoptError::Refused("killed".to_owned())),
            Some(fuel) => {
                *fuel -= 1;
                Ok(())
            }
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
