//! Reads stacked layers as the one tree that they make, without mounting them.
//!
//! Symbolic links are followed within the tree; whiteouts and opaque directories hide what is below.

use std::collections::{BTreeMap, VecDeque};
use std::ffi::OsString;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Component, Path, PathBuf};

/// Links followed before giving up.
const MAX_LINKS: usize = 40;

/// Layers of a root file system, topmost first.
#[derive(Debug, Clone)]
pub struct LayeredRoot(Vec<PathBuf>);

/// What is at one path of the tree.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LayeredEntry {
    /// Its path within the tree: absolute, without links on the way.
    pub path: PathBuf,
    /// Its locations, topmost first. Only a directory can have several.
    pub places: Vec<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FollowedPath {
    /// The last that exists.
    pub found: LayeredEntry,
    /// What is missing below it; empty where the whole path exists.
    pub missing: PathBuf,
}

impl LayeredRoot {
    /// Layers, topmost first.
    pub fn new(layers: impl IntoIterator<Item = PathBuf>) -> Self {
        Self(layers.into_iter().collect())
    }

    /// The content of a file; none when there is no such file.
    pub fn read_to_string(&self, path: &str) -> Option<String> {
        let real = self.lookup(path)?;
        let meta = std::fs::symlink_metadata(&real).ok()?;
        // The limit for these files, which keeps a start short.
        if !meta.is_file() || meta.len() > 8 << 20 {
            return None;
        }
        std::fs::read(real)
            .ok()
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// As [`LayeredRoot::lookup`], without following any link.
    pub fn lookup_no_follow(&self, path: &str) -> Option<PathBuf> {
        let (parent, name) = path.rsplit_once('/')?;
        let mut dirs = self.0.clone();
        for part in parts(Path::new(parent)) {
            dirs = entries(&dirs, Path::new(&part));
        }
        entries(&dirs, Path::new(name)).first().cloned()
    }

    /// Finds the topmost entry of this path.
    pub fn lookup(&self, path: &str) -> Option<PathBuf> {
        let followed = self.follow(Path::new(path), true)?;
        let is_whole = followed.missing.as_os_str().is_empty();
        let place = followed.found.places.into_iter().next();
        place.filter(|_| is_whole)
    }

    /// The tree's root.
    pub fn root(&self) -> LayeredEntry {
        LayeredEntry {
            path: PathBuf::from("/"),
            // The dot: a layer may be a link to its directory.
            places: self.0.iter().map(|layer| layer.join(".")).collect(),
        }
    }

    /// Follows a path as far as it exists. A link at its end is followed if `last` says so. None where
    /// links lead in a circle.
    pub fn follow(&self, path: &Path, last: bool) -> Option<FollowedPath> {
        let mut stack = vec![self.root()];
        let mut todo = parts(path);
        let mut links = 0;
        while let Some(part) = todo.pop_front() {
            if part == ".." {
                if stack.len() > 1 {
                    stack.pop();
                }
                continue;
            }
            let above = stack.last()?;
            let places = entries(&above.places, Path::new(&part));
            let Some(top) = places.first() else {
                todo.push_front(part);
                break;
            };
            if std::fs::symlink_metadata(top).ok()?.is_symlink() && (last || !todo.is_empty()) {
                links += 1;
                if links > MAX_LINKS {
                    return None;
                }
                let target = std::fs::read_link(top).ok()?;
                if target.is_absolute() {
                    stack.truncate(1);
                }
                for part in parts(&target).into_iter().rev() {
                    todo.push_front(part);
                }
                continue;
            }
            let path = above.path.join(part);
            stack.push(LayeredEntry { path, places });
        }
        let mut missing = PathBuf::new();
        for part in todo {
            match part == ".." {
                true => drop(missing.pop()),
                false => missing.push(part),
            }
        }
        Some(FollowedPath {
            found: stack.pop()?,
            missing,
        })
    }
}

impl LayeredEntry {
    /// The topmost place, which has the entry's attributes.
    pub fn top(&self) -> &Path {
        self.places.first().map_or(Path::new(""), PathBuf::as_path)
    }

    /// Whether it is a directory itself, not a link to one.
    pub fn is_dir(&self) -> bool {
        std::fs::symlink_metadata(self.top()).is_ok_and(|meta| meta.is_dir())
    }

    /// Whether it is a file itself, not a link to one.
    pub fn is_file(&self) -> bool {
        std::fs::symlink_metadata(self.top()).is_ok_and(|meta| meta.is_file())
    }

    /// The entries of a directory, sorted by name.
    ///
    /// # Errors
    /// One of its places cannot be read.
    pub fn children(&self) -> io::Result<BTreeMap<OsString, Self>> {
        // Beside each entry: whether lower layers still add to it.
        let mut found: BTreeMap<OsString, (Self, bool)> = BTreeMap::new();
        for (depth, place) in self.places.iter().enumerate() {
            let has_more = depth + 1 < self.places.len();
            for entry in std::fs::read_dir(place)? {
                let entry = entry?;
                let (name, kind) = (entry.file_name(), entry.file_type()?);
                let is_gone = kind.is_char_device() && entry.metadata()?.rdev() == 0;
                let known = found.entry(name).or_insert_with_key(|name| {
                    let path = self.path.join(name);
                    let places = Vec::new();
                    (Self { path, places }, true)
                });
                let (child, is_open) = known;
                let adds = !is_gone && (child.places.is_empty() || kind.is_dir());
                if *is_open && adds {
                    child.places.push(entry.path());
                }
                *is_open &= has_more && adds && kind.is_dir() && !is_opaque(&entry.path());
            }
        }
        let children = found.into_iter().map(|(name, (child, _))| (name, child));
        Ok(children
            .filter(|(_, child)| !child.places.is_empty())
            .collect())
    }
}

fn parts(path: &Path) -> VecDeque<OsString> {
    path.components()
        .filter_map(|component| match component {
            Component::Normal(part) => Some(part.to_owned()),
            Component::ParentDir => Some("..".into()),
            Component::RootDir | Component::CurDir | Component::Prefix(_) => None,
        })
        .collect()
}

/// Finds `name` in the directories that form one merged directory.
fn entries(dirs: &[PathBuf], name: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for (depth, dir) in dirs.iter().enumerate() {
        let path = dir.join(name);
        let Ok(meta) = std::fs::symlink_metadata(&path) else {
            continue;
        };
        if is_whiteout(&meta) {
            break;
        }
        if !meta.is_dir() {
            if found.is_empty() {
                found.push(path);
            }
            break;
        }
        let is_last = depth + 1 == dirs.len() || is_opaque(&path);
        found.push(path);
        if is_last {
            break;
        }
    }
    found
}

/// Overlayfs's mark of what is gone.
pub fn is_whiteout(meta: &Metadata) -> bool {
    meta.file_type().is_char_device() && meta.rdev() == 0
}

/// Whether a directory hides what lower layers have of it.
pub fn is_opaque(path: &Path) -> bool {
    let mut value = [0; 1];
    rustix::fs::lgetxattr(path, skep_files::opaque_attribute(), &mut value)
        .is_ok_and(|n| n == 1 && value[0] == b'y')
}

/// The entries of a directory, sorted by name.
///
/// # Errors
/// The directory cannot be read.
pub fn sorted(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.path()));
    let mut paths: Vec<PathBuf> = entries.collect::<io::Result<_>>()?;
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layers() -> (tempfile::TempDir, LayeredRoot) {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        std::fs::create_dir_all(upper.join("etc")).unwrap();
        std::fs::create_dir_all(lower.join("etc")).unwrap();
        std::fs::create_dir_all(lower.join("usr/lib")).unwrap();
        let layered = LayeredRoot::new([upper, lower]);
        (dir, layered)
    }

    #[test]
    fn the_upper_layer_wins_and_the_lower_shows_through() {
        let (dir, layered) = layers();
        std::fs::write(dir.path().join("lower/etc/passwd"), "lower").unwrap();
        std::fs::write(dir.path().join("lower/etc/group"), "lower").unwrap();
        std::fs::write(dir.path().join("upper/etc/passwd"), "upper").unwrap();
        assert_eq!(
            layered.read_to_string("/etc/passwd").as_deref(),
            Some("upper")
        );
        assert_eq!(
            layered.read_to_string("/etc/group").as_deref(),
            Some("lower")
        );
        assert_eq!(layered.read_to_string("/etc/shadow"), None);
    }

    #[test]
    fn links_stay_within_the_root() {
        let (dir, layered) = layers();
        std::fs::write(dir.path().join("lower/usr/lib/passwd"), "linked").unwrap();
        std::os::unix::fs::symlink("/usr/lib/passwd", dir.path().join("lower/etc/a")).unwrap();
        std::os::unix::fs::symlink("../../../../usr/lib/passwd", dir.path().join("upper/etc/b"))
            .unwrap();
        std::os::unix::fs::symlink("loop", dir.path().join("upper/etc/loop")).unwrap();
        assert_eq!(layered.read_to_string("/etc/a").as_deref(), Some("linked"));
        assert_eq!(layered.read_to_string("/etc/b").as_deref(), Some("linked"));
        assert_eq!(layered.read_to_string("/etc/loop"), None);
    }

    #[test]
    fn directories_merge_and_missing_parts_are_reported() {
        let (dir, layered) = layers();
        std::fs::write(dir.path().join("lower/etc/a"), "").unwrap();
        std::fs::write(dir.path().join("upper/etc/b"), "").unwrap();
        std::os::unix::fs::symlink("/usr/lib", dir.path().join("upper/lib")).unwrap();
        let etc = layered.follow(Path::new("/etc"), true).unwrap();
        assert_eq!(etc.found.places.len(), 2);
        let names: Vec<_> = etc.found.children().unwrap().into_keys().collect();
        assert_eq!(names, ["a", "b"]);
        let lib = layered.follow(Path::new("/lib/x/../y/z"), true).unwrap();
        assert_eq!(lib.found.path, Path::new("/usr/lib"));
        assert_eq!(lib.missing, Path::new("y/z"));
        let link = layered.follow(Path::new("/lib"), false).unwrap();
        assert_eq!(link.found.path, Path::new("/lib"));
    }
}
