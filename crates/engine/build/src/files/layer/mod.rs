//! Writes files into a layer above others, as overlayfs would: a directory that is there below keeps its
//! attributes, and links among the directories lead where they lead below.

mod copying;

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use rustix::fs::Timestamps;
use skep_image::layered_root::LayeredRoot;

use super::attributes::{copy_file, set_attributes, set_times, times, times_of};
use super::mode::ModeChange;
use crate::BuildError;

/// A layer that is being written.
pub(crate) struct LayerWriter {
    /// The layer itself.
    diff: PathBuf,
    merged: LayeredRoot,
    below: LayeredRoot,
    owner: Option<(u32, u32)>,
    mode: Option<ModeChange>,
    /// Whether files may be links to their sources.
    may_link: bool,
    /// When an archive began to be unpacked, while it is copied. Then whatever is in the way goes.
    unpacked_since: Option<(i64, i64)>,
    /// Directories by the path that leads to them: their place, and whether something is there below.
    known: HashMap<PathBuf, (PathBuf, bool)>,
    /// First places of files with several names.
    links: HashMap<(u64, u64), PathBuf>,
    /// What the times of directories must be in the end, unless something new comes into them.
    times: BTreeMap<PathBuf, Timestamps>,
}

impl LayerWriter {
    /// `diff` is an empty directory; `below` are the layers under it, topmost first.
    pub fn new(diff: &Path, below: Vec<PathBuf>) -> Self {
        let all = std::iter::once(diff.to_owned()).chain(below.iter().cloned());
        Self {
            merged: LayeredRoot::new(all),
            below: LayeredRoot::new(below),
            diff: diff.to_owned(),
            owner: None,
            mode: None,
            may_link: false,
            unpacked_since: None,
            known: HashMap::new(),
            links: HashMap::new(),
            times: BTreeMap::new(),
        }
    }

    /// Gives files another owner or mode.
    #[must_use]
    pub fn with(mut self, owner: Option<(u32, u32)>, mode: Option<ModeChange>) -> Self {
        (self.owner, self.mode) = (owner, mode);
        self
    }

    /// Links files that need no change, for a directory that is only read and soon removed.
    #[must_use]
    pub fn with_links(self) -> Self {
        let may_link = true;
        Self { may_link, ..self }
    }

    /// Whether a path is a directory now.
    pub fn is_dir(&self, path: &Path) -> bool {
        let place = self.merged.lookup(&path.to_string_lossy());
        place.is_some_and(|place| place.is_dir())
    }

    /// Makes a directory with all above it; gives its place in the layer.
    pub fn directory(&mut self, path: &Path) -> Result<PathBuf, BuildError> {
        self.enter(path).map(|(place, _)| place)
    }

    /// The place of a directory, and whether it is there below.
    fn enter(&mut self, path: &Path) -> Result<(PathBuf, bool), BuildError> {
        if let Some(known) = self.known.get(path) {
            return Ok(known.clone());
        }
        let circle = || BuildError::invalid(format!("{}: too many links", path.display()));
        let followed = self.merged.follow(path, true).ok_or_else(circle)?;
        if !followed.found.is_dir() {
            let shown = followed.found.path.display();
            return Err(BuildError::invalid(format!(
                "cannot copy to non-directory: {shown}"
            )));
        }
        let mut inside = PathBuf::from("/");
        let mut place = self.diff.clone();
        for part in followed.found.path.components().skip(1) {
            inside.push(part);
            place.push(part);
            if place.symlink_metadata().is_err() {
                self.copy_up(&inside, &place)?;
            }
        }
        let is_there = followed.missing.as_os_str().is_empty()
            && self
                .below
                .lookup_no_follow(&inside.to_string_lossy())
                .is_some();
        for part in followed.missing.components() {
            self.times.remove(&place);
            place.push(part);
            self.make_dir(&place)?;
        }
        self.known
            .insert(path.to_owned(), (place.clone(), is_there));
        Ok((place, is_there))
    }

    /// Makes a directory that no source has.
    fn make_dir(&self, place: &Path) -> Result<(), BuildError> {
        let mode = match self.mode {
            // As dockerd's umask leaves it.
            Some(ModeChange::To(mode)) => mode & 0o755,
            _ => 0o755,
        };
        fs::create_dir(place).map_err(BuildError::io("create", place))?;
        fs::set_permissions(place, fs::Permissions::from_mode(mode))
            .map_err(BuildError::io("chmod", place))?;
        match self.owner {
            Some((uid, gid)) => {
                chown(place, Some(uid), Some(gid)).map_err(BuildError::io("chown", place))
            }
            None => Ok(()),
        }
    }

    /// Makes a directory in this layer that is there below, with its attributes.
    fn copy_up(&mut self, inside: &Path, place: &Path) -> Result<(), BuildError> {
        fs::create_dir(place).map_err(BuildError::io("create", place))?;
        let below = self.below.lookup_no_follow(&inside.to_string_lossy());
        let Some(below) = below else { return Ok(()) };
        let meta = fs::symlink_metadata(&below).map_err(BuildError::io("look at", &below))?;
        let set = set_attributes(place, &below, &meta, (meta.uid(), meta.gid()), meta.mode());
        set.map_err(BuildError::io("copy", place))?;
        self.times.insert(place.to_owned(), times_of(&meta));
        Ok(())
    }

    /// Where a file goes: into a directory, or to where the path leads.
    fn place_of(&self, target: &str, name: &OsStr) -> PathBuf {
        let path = Path::new(target);
        if target.ends_with('/') || self.is_dir(path) {
            return path.join(name);
        }
        match self.merged.follow(path, true) {
            Some(followed) if followed.missing.as_os_str().is_empty() => followed.found.path,
            Some(followed) => followed.found.path.join(followed.missing),
            None => path.to_owned(),
        }
    }

    /// Removes the file that is at `place`. A directory stays, and nothing takes its place.
    fn make_room(&self, path: &Path, place: &Path, is_there: bool) -> Result<(), BuildError> {
        let is_dir_below = || is_there && self.unpacked_since.is_none() && self.is_own_dir(path);
        match place.symlink_metadata() {
            Ok(old) if !old.is_dir() => {
                fs::remove_file(place).map_err(BuildError::io("remove", place))
            }
            Err(_) if !is_dir_below() => Ok(()),
            _ => Err(occupied(path)),
        }
    }

    /// Whether there is a directory, not a link to one.
    fn is_own_dir(&self, path: &Path) -> bool {
        let followed = self.merged.follow(path, false);
        followed.is_some_and(|followed| {
            followed.missing.as_os_str().is_empty() && followed.found.is_dir()
        })
    }

    /// Makes way for something of another kind.
    fn clear(&mut self, path: &Path, for_dir: bool) -> Result<(), BuildError> {
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Ok(());
        };
        let is_there = self.merged.lookup_no_follow(&path.to_string_lossy());
        if is_there.is_none_or(|there| (there.is_dir() && !there.is_symlink()) == for_dir) {
            return Ok(());
        }
        let place = self.enter(parent)?.0.join(name);
        let removed = match place.symlink_metadata() {
            Ok(old) if old.is_dir() => skep_image::tree::remove_all(&place),
            Ok(_) => fs::remove_file(&place),
            Err(_) => Ok(()),
        };
        removed.map_err(BuildError::io("remove", &place))?;
        if for_dir {
            // It hides what is below, whereas a path to it would have led on.
            self.make_dir(&place)?;
        }
        self.known.clear();
        Ok(())
    }

    /// Puts a file where nothing is.
    fn file(&self, place: &Path, source: &Path, meta: &Metadata) -> Result<(), BuildError> {
        let own = (meta.uid(), meta.gid());
        let (owner, mode) = (self.owner.unwrap_or(own), self.mode(meta));
        let is_same = owner == own && mode == meta.mode() & 0o7777 && !meta.is_symlink();
        if self.may_link && is_same && fs::hard_link(source, place).is_ok() {
            return Ok(());
        }
        let copied = copy_file(source, place, meta)
            .and_then(|()| set_attributes(place, source, meta, owner, mode));
        copied.map_err(BuildError::io("copy", place))?;
        set_times(place, &times_of(meta))
    }

    fn mode(&self, meta: &Metadata) -> u32 {
        let mode = meta.mode() & 0o7777;
        let changed = self
            .mode
            .as_ref()
            .map(|change| change.apply(mode, meta.is_dir()));
        changed.unwrap_or(mode)
    }

    /// Writes a file whose content is known, as [`LayerWriter::copy`] would.
    pub fn text(
        &mut self,
        (target, name): (&str, &str),
        text: &str,
        epoch: Option<i64>,
    ) -> Result<(), BuildError> {
        let path = self.place_of(target, OsStr::new(name));
        let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
            return Err(BuildError::invalid("a file needs a name"));
        };
        let (dir, is_there) = self.enter(parent)?;
        self.times.remove(&dir);
        let place = dir.join(name);
        self.make_room(&path, &place, is_there)?;
        fs::write(&place, text).map_err(BuildError::io("write", &place))?;
        let mode = self
            .mode
            .as_ref()
            .map_or(0o644, |change| change.apply(0o644, false));
        let (uid, gid) = self.owner.unwrap_or_default();
        chown(&place, Some(uid), Some(gid)).map_err(BuildError::io("chown", &place))?;
        fs::set_permissions(&place, fs::Permissions::from_mode(mode))
            .map_err(BuildError::io("chmod", &place))?;
        match epoch {
            Some(seconds) => set_times(&place, &times(seconds, 0)),
            None => Ok(()),
        }
    }

    /// Gives a new directory the time that the build is to have.
    pub fn date(&mut self, place: PathBuf, seconds: i64) {
        self.times.insert(place, times(seconds, 0));
    }

    /// Sets what comes last: writing into a directory changes its time.
    pub fn finish(self) -> Result<(), BuildError> {
        let mut times = self.times.iter();
        times.try_for_each(|(place, times)| set_times(place, times))
    }
}

fn occupied(path: &Path) -> BuildError {
    let why = format!("cannot replace to directory {} with file", path.display());
    BuildError::Invalid(why)
}

#[cfg(test)]
mod tests;
