//! Copies of Docker's folders, for content that cannot be renamed: it is on another file system, has remapped owners,
//! or is stored in another format. Most is copied while containers run, and the later changes after they stop.
//!
//! ```text
//! <skep>/adopt/copies/<name>/data         the copy, until it gets its place
//! <skep>/adopt/copies/<name>/about.json   what it is a copy of, and what both had in common last
//! ```
//!
//! Docker's folder stays. During a rollback it gets what has changed in the copy's place.

mod mirror;
mod view;

use std::collections::HashMap;
use std::fs::{self, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use skep_files::reserve::CopyBudget;
use skep_files::{Durability, FileError};
use skep_image::archive::OwnerMap;

use self::mirror::{Known, Mirror};
pub(crate) use self::view::Form;
use self::view::View;
use crate::error::{AdoptError, Result};
use crate::json::read_optional;
use crate::owners::Owners;

const ABOUT: &str = "about.json";

/// Content as dockerd has it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Source {
    pub folder: PathBuf,
    pub form: Form,
    /// The id mapping, with `userns-remap`.
    pub owners: Option<OwnerMap>,
}

impl Source {
    /// About how much disk a copy takes.
    pub fn bytes(&self) -> Result<u64> {
        View::inward(&self.folder, &self.form)?.bytes()
    }

    /// Copies everything from skep's folder to Docker's, without a previous pass to build on.
    pub fn fill(&self, here: &Path) -> Result<()> {
        self.give(here, &Known::default(), false).map(drop)
    }

    fn give(&self, here: &Path, known: &Known, runs: bool) -> Result<Known> {
        let now = begin(here, runs)?;
        let owners = self.owners.as_ref();
        let mut mirror = Mirror {
            owners: owners.map_or(Owners::Same, Owners::Outward),
            known,
            now,
            is_inward: false,
            runs,
            copied: &mut |_| {},
            hard_links: HashMap::new(),
            budget: CopyBudget::default(),
        };
        let view = View::outward(here, &self.form)?;
        mirror.folder(&view, &self.folder)?;
        Ok(mirror.now)
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct About {
    source: Source,
    known: Known,
}

impl About {
    fn read(copy: &Path) -> Result<Option<Self>> {
        read_optional(&copy.join(ABOUT))
    }

    fn write(&self, copy: &Path) -> Result<()> {
        let path = copy.join(ABOUT);
        let text = serde_json::to_vec(self).map_err(|error| AdoptError::content(&path, error))?;
        let written = skep_files::replace(&path, &text, 0o600, Durability::Content);
        Ok(written.map_err(FileError::on("write", path))?)
    }
}

/// The path of the copied data until it is put in place.
pub(crate) fn data(copy: &Path) -> PathBuf {
    copy.join("data")
}

/// Makes a copy of `source` in the folder `copy`, or brings one up to date that was complete before. `runs` says whether the
/// source may change meanwhile.
pub(crate) fn refresh(
    copy: &Path,
    source: &Source,
    runs: bool,
    copied: &mut dyn FnMut(u64),
) -> Result<()> {
    let before = About::read(copy)?.filter(|about| about.source == *source);
    let known = before.map(|about| about.known).unwrap_or_default();
    fs::DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(copy)
        .map_err(FileError::on("create", copy))?;
    let owners = source.owners.as_ref();
    let mut mirror = Mirror {
        owners: owners.map_or(Owners::Same, Owners::Inward),
        known: &known,
        now: begin(&source.folder, runs)?,
        is_inward: true,
        runs,
        copied,
        hard_links: HashMap::new(),
        budget: CopyBudget::default(),
    };
    mirror.folder(&View::inward(&source.folder, &source.form)?, &data(copy))?;
    let about = About {
        source: source.clone(),
        known: mirror.now,
    };
    about.write(copy)
}

/// What this is a copy of.
pub(crate) fn source_folder(copy: &Path) -> Result<PathBuf> {
    let about = About::read(copy)?;
    let about =
        about.ok_or_else(|| AdoptError::content(copy, "the copy has no record of its source"))?;
    Ok(about.source.folder)
}

/// Writes the changes in `here`, where the copy was put, back to Docker's folder.
pub(crate) fn give_back(copy: &Path, here: &Path, runs: bool) -> Result<()> {
    give_back_to(&source_folder(copy)?, copy, here, runs)
}

/// The same while Docker's folder has another path.
pub(crate) fn give_back_to(folder: &Path, copy: &Path, here: &Path, runs: bool) -> Result<()> {
    let about = About::read(copy)?;
    let about =
        about.ok_or_else(|| AdoptError::content(copy, "the copy has no record of its source"))?;
    let current = Source {
        folder: folder.to_owned(),
        ..about.source.clone()
    };
    let known = current.give(here, &about.known, runs)?;
    if !runs {
        // After that the copy is no longer needed.
        sync(folder)?;
    }
    let source = about.source;
    About { source, known }.write(copy)
}

/// The disk usage of all copies that are not yet in place.
pub(crate) fn bytes(copies: &Path) -> Result<u64> {
    match copies.exists() {
        true => View::inward(copies, &Form::Plain)?.bytes(),
        false => Ok(0),
    }
}

/// Syncs the file system of a folder.
pub(crate) fn sync(folder: &Path) -> Result<()> {
    let file = File::open(folder).map_err(FileError::on("open", folder))?;
    Ok(rustix::fs::syncfs(&file).map_err(FileError::on("sync", folder))?)
}

/// Starts a pass. Writes through a memory mapping do not update the ctime until the pages have been synced.
fn begin(source: &Path, runs: bool) -> Result<Known> {
    let now = Known::from_now_on();
    if runs {
        sync(source)?;
    }
    Ok(now)
}

#[cfg(test)]
mod tests;
