//! Copies what was selected into a layer.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::PathBuf;

use rustix::fs::Timestamps;
use skep_image::parallel;

use super::{LayerWriter, occupied};
use crate::BuildError;
use crate::files::attributes::{set_attributes, times_of};
use crate::files::select::{Found, MIN_FILES_PER_THREAD, SelectedFile, Selection};

/// What is known of a source while it is copied.
struct SourceCopy<'a> {
    selection: &'a Selection,
    /// Where its directory goes, or its only file.
    target: PathBuf,
    is_cancelled: &'a dyn Fn() -> bool,
    /// Times of its directories.
    times: Vec<(PathBuf, Timestamps)>,
}

impl SourceCopy<'_> {
    fn path(&self, source: &SelectedFile<'_>) -> PathBuf {
        match source.place.as_os_str().is_empty() {
            true => self.target.clone(),
            false => self.target.join(&source.place),
        }
    }
}

impl LayerWriter {
    /// Copies one of the things that a selection found. With a slash at its end, the target is a directory.
    pub fn copy(
        &mut self,
        selection: &Selection,
        found: &Found,
        target: &str,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(), BuildError> {
        // A later one may take the place of a file that an earlier one has put there.
        self.links.clear();
        let target = match found.entry.is_dir() {
            true => PathBuf::from(target),
            false => self.place_of(target, &found.name),
        };
        let mut copy_state = SourceCopy {
            selection,
            target,
            is_cancelled,
            times: Vec::new(),
        };
        selection.walk(found, &mut |sources| self.put(sources, &mut copy_state))?;
        self.times.extend(copy_state.times);
        Ok(())
    }

    /// Copies what was in an archive: over everything that is there, each file with its own mode. `unpacking_since` is the
    /// time at which it began to be unpacked: newer directories were not in it, only above its files.
    pub fn unpack(
        &mut self,
        selection: &Selection,
        target: &str,
        unpacking_since: (i64, i64),
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<(), BuildError> {
        let mode = self.mode.take();
        (self.may_link, self.unpacked_since) = (true, Some(unpacking_since));
        let mut found = selection.found().iter();
        let copied = found.try_for_each(|found| self.copy(selection, found, target, is_cancelled));
        (self.may_link, self.unpacked_since) = (false, None);
        self.mode = mode;
        copied
    }

    fn put(
        &mut self,
        sources: &[SelectedFile<'_>],
        copy_state: &mut SourceCopy<'_>,
    ) -> Result<(), BuildError> {
        if (copy_state.is_cancelled)() {
            return Err(BuildError::invalid("the build was canceled"));
        }
        match sources {
            [source] if source.meta.is_dir() => self.put_directory(source, copy_state),
            files => self.put_files(files, copy_state),
        }
    }

    fn put_directory(
        &mut self,
        source: &SelectedFile<'_>,
        copy_state: &mut SourceCopy<'_>,
    ) -> Result<(), BuildError> {
        let path = copy_state.path(source);
        let meta = &source.meta;
        let is_root = source.place.as_os_str().is_empty();
        let is_implied = self.unpacked_since.is_some_and(|unpacking_since| {
            is_root || (meta.mtime(), meta.mtime_nsec()) >= unpacking_since
        });
        if self.unpacked_since.is_some() && !is_root {
            self.clear(&path, true)?;
        }
        let was_there = self.is_dir(&path);
        let (place, _) = self.enter(&path)?;
        let is_new_whole = copy_state.selection.is_whole && !was_there;
        if source.is_only_parent && was_there {
            // What is in it is meant; its mode comes along nevertheless.
            let mode = fs::Permissions::from_mode(meta.mode() & 0o7777);
            fs::set_permissions(&place, mode).map_err(BuildError::io("chmod", &place))?;
        } else if !is_implied && (!is_root || is_new_whole) {
            let owner = self.owner.unwrap_or((meta.uid(), meta.gid()));
            let set = set_attributes(&place, source.entry.top(), meta, owner, self.mode(meta));
            set.map_err(BuildError::io("copy", &place))?;
        }
        if !source.is_only_parent && !is_implied {
            copy_state.times.push((place, times_of(meta)));
        }
        Ok(())
    }

    /// Puts files into place by several threads; further names of one file at the end.
    fn put_files(
        &mut self,
        sources: &[SelectedFile<'_>],
        copy_state: &SourceCopy<'_>,
    ) -> Result<(), BuildError> {
        let (mut files, mut names) = (Vec::new(), Vec::new());
        for source in sources {
            let path = copy_state.path(source);
            let (Some(parent), Some(name)) = (path.parent(), path.file_name()) else {
                return Err(occupied(&path));
            };
            if self.unpacked_since.is_some() {
                self.clear(&path, false)?;
            }
            let (dir, is_there) = self.enter(parent)?;
            self.times.remove(&dir);
            let place = dir.join(name);
            let inode = (source.meta.dev(), source.meta.ino());
            if source.meta.nlink() > 1 {
                if self.links.contains_key(&inode) {
                    names.push((inode, path, place, is_there));
                    continue;
                }
                self.links.insert(inode, place.clone());
            }
            files.push((source, path, place, is_there));
        }
        let put =
            |(source, path, place, is_there): &(&SelectedFile<'_>, PathBuf, PathBuf, bool)| {
                self.make_room(path, place, *is_there)?;
                self.file(place, source.entry.top(), &source.meta)
            };
        for put in parallel::map(&files, MIN_FILES_PER_THREAD, put) {
            put?;
        }
        for (inode, path, place, is_there) in names {
            self.make_room(&path, &place, is_there)?;
            let linked = fs::hard_link(&self.links[&inode], &place);
            linked.map_err(BuildError::io("copy", &place))?;
        }
        Ok(())
    }
}
