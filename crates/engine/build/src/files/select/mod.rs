//! Finds the files that a path or a pattern matches, and walks them.

use std::cell::Cell;
use std::ffi::{OsStr, OsString};
use std::fs::Metadata;
use std::path::{Path, PathBuf};

use skep_dockerfile::{FolderMatches, PatternError, Patterns};
use skep_image::layered_root::{LayeredEntry, LayeredRoot};
use skep_image::parallel;
use skep_objects::go_pattern::{GoPattern, has_wildcards};

use crate::BuildError;
use crate::plan::{SourceFiles, clean};

/// A file or directory of a selection.
pub(crate) struct SelectedFile<'a> {
    /// Its path below the target; empty for what was found itself.
    pub place: PathBuf,
    pub entry: &'a LayeredEntry,
    pub meta: Metadata,
    /// Whether it is a directory that only comes along for what is in it.
    pub is_only_parent: bool,
}

/// Gets the files of a selection. Those of one call are one directory, or files that are in the same directory.
pub(crate) type FileReceiver<'a> = dyn FnMut(&[SelectedFile<'_>]) -> Result<(), BuildError> + 'a;

/// Fewer files are not worth a thread.
pub(super) const MIN_FILES_PER_THREAD: usize = 32;

/// The files that a source means.
pub(crate) struct Selection {
    found: Vec<Found>,
    /// Patterns of what comes along of directories; all if there are none.
    included: Patterns,
    excluded: Patterns,
    /// See [`SourceFiles::is_whole`].
    pub is_whole: bool,
}

/// A file, or a directory whose content is meant.
pub(crate) struct Found {
    /// The file that links lead to.
    pub entry: LayeredEntry,
    /// As it was asked for.
    pub name: OsString,
}

impl Selection {
    /// # Errors
    /// A path that does not exist. A pattern may fit nothing.
    pub fn find(tree: &LayeredRoot, files: &SourceFiles) -> Result<Self, BuildError> {
        let (path, included) = match (files.has_parents, files.path.split_once("/./")) {
            (false, _) => (files.path.as_str(), None),
            // The part before the dot is not copied.
            (true, Some((path, inside))) => (path, Some(inside)),
            (true, None) => ("/", Some(files.path.as_str())),
        };
        let included = included.map(clean).filter(|inside| inside != "/");
        let path = clean(path);
        let found = find(tree, &path)?;
        if let Some(inside) = &included
            && !has_wildcards(&path)
            && !has_wildcards(inside)
        {
            let whole = Path::new(&path).join(&inside[1..]);
            follow(tree, &whole).ok_or_else(|| missing(&files.path))?;
        }
        let included: Vec<&str> = included.iter().map(|inside| &inside[1..]).collect();
        let wrong = |error: PatternError| BuildError::Invalid(error.to_string());
        Ok(Self {
            found,
            included: Patterns::parse(&included).map_err(wrong)?,
            excluded: Patterns::parse(&files.excludes).map_err(wrong)?,
            is_whole: files.is_whole,
        })
    }

    pub fn found(&self) -> &[Found] {
        &self.found
    }

    /// Goes through one of [`Selection::found`], directories before what is in them.
    pub fn walk(&self, found: &Found, receive: &mut FileReceiver<'_>) -> Result<(), BuildError> {
        let file = SelectedFile {
            place: PathBuf::new(),
            entry: &found.entry,
            meta: look_at(&found.entry)?,
            is_only_parent: false,
        };
        if !file.meta.is_dir() {
            // Patterns are for what is in directories.
            return receive(&[file]);
        }
        let root = Directory {
            above: None,
            file,
            is_sent: Cell::new(false),
            included: FolderMatches::default(),
            excluded: FolderMatches::default(),
        };
        root.send(receive)?;
        self.directory(&root, receive)
    }

    fn directory(
        &self,
        dir: &Directory<'_>,
        receive: &mut FileReceiver<'_>,
    ) -> Result<(), BuildError> {
        let entry = dir.file.entry;
        let children = entry.children();
        let children = children.map_err(BuildError::io("list", entry.top()))?;
        let children: Vec<(OsString, LayeredEntry)> = children.into_iter().collect();
        let metas = parallel::map(&children, MIN_FILES_PER_THREAD, |(_, child)| look_at(child));
        let mut files = Vec::new();
        for ((name, entry), meta) in children.iter().zip(metas) {
            let (place, meta) = (dir.file.place.join(name), meta?);
            let path = place.to_string_lossy().into_owned();
            let (mut is_included, included) = self.included.matches(&path, &dir.included);
            is_included |= self.included.is_empty();
            let (is_excluded, excluded) = self.excluded.matches(&path, &dir.excluded);
            let is_taken = is_included && !is_excluded;
            let file = SelectedFile {
                place,
                entry,
                meta,
                is_only_parent: !is_taken,
            };
            if file.meta.is_dir() {
                let may_have_some = (is_included || self.included.may_match_in(&path, false))
                    && (!is_excluded || self.excluded.may_match_in(&path, true));
                if !may_have_some {
                    continue;
                }
                receive(&std::mem::take(&mut files))?;
                let child = Directory {
                    above: Some(dir),
                    file,
                    is_sent: Cell::new(false),
                    included,
                    excluded,
                };
                if is_taken {
                    child.send(receive)?;
                }
                self.directory(&child, receive)?;
            } else if is_taken {
                dir.send(receive)?;
                files.push(file);
            }
        }
        receive(&files)
    }
}

/// A directory that is walked through. Whether anything of it comes along may be known only further down.
struct Directory<'a> {
    above: Option<&'a Directory<'a>>,
    file: SelectedFile<'a>,
    is_sent: Cell<bool>,
    included: FolderMatches,
    excluded: FolderMatches,
}

impl Directory<'_> {
    /// Hands out the directory and all above it, once.
    fn send(&self, receive: &mut FileReceiver<'_>) -> Result<(), BuildError> {
        if self.is_sent.replace(true) {
            return Ok(());
        }
        if let Some(above) = self.above {
            above.send(receive)?;
        }
        receive(std::slice::from_ref(&self.file))
    }
}

fn look_at(entry: &LayeredEntry) -> Result<Metadata, BuildError> {
    std::fs::symlink_metadata(entry.top()).map_err(BuildError::io("look at", entry.top()))
}

fn missing(path: &str) -> BuildError {
    let path = path.trim_start_matches("./").trim_start_matches('/');
    BuildError::NotFound(format!("\"/{path}\": not found"))
}

/// Where a path leads, if it exists.
fn follow(tree: &LayeredRoot, path: &Path) -> Option<LayeredEntry> {
    let followed = tree.follow(path, true)?;
    let is_whole = followed.missing.as_os_str().is_empty();
    is_whole.then_some(followed.found)
}

/// Resolves a clean path to one entry, or to all that match its pattern. Links are followed before the first
/// wildcard and at the end, not in between.
fn find(tree: &LayeredRoot, path: &str) -> Result<Vec<Found>, BuildError> {
    let found = |name: &OsStr, path: &Path| {
        let entry = follow(tree, path).ok_or_else(|| missing(&path.to_string_lossy()))?;
        let name = name.to_owned();
        Ok(Found { entry, name })
    };
    let parts: Vec<&str> = path[1..].split('/').collect();
    let first = parts.iter().position(|part| has_wildcards(part));
    let Some(first) = first else {
        let name = Path::new(path).file_name().unwrap_or_default();
        return Ok(vec![found(name, Path::new(path))?]);
    };
    let begin = follow(tree, Path::new(&parts[..first].join("/")));
    let mut entries = vec![begin.ok_or_else(|| missing(path))?];
    for part in &parts[first..] {
        let wrong = || BuildError::Invalid(format!("syntax error in pattern {part:?}"));
        let pattern = GoPattern::parse(part).ok_or_else(wrong)?;
        let mut fitting = Vec::new();
        for entry in entries.iter().filter(|entry| entry.is_dir()) {
            let children = entry.children();
            let children = children.map_err(BuildError::io("list", entry.top()))?;
            let fits = |name: &OsString| pattern.matches(&name.to_string_lossy());
            fitting.extend(children.into_iter().filter(|(name, _)| fits(name)));
        }
        entries = fitting.into_iter().map(|(_, child)| child).collect();
    }
    let found = |entry: LayeredEntry| {
        let name = entry.path.file_name().unwrap_or_default();
        found(name, &entry.path)
    };
    entries.into_iter().map(found).collect()
}

#[cfg(test)]
mod tests;
