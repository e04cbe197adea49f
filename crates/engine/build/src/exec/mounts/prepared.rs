//! The mounts of a step while they are prepared, and the places in its root where they are seen.

use std::any::Any;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use skep_engine::{InMemoryFile, StepMount, StepSource};
use skep_image::layered_root::LayeredRoot;

use crate::BuildError;
use crate::exec::Tree;

/// What must be in the root of a step for a mount.
#[derive(Clone, Copy)]
pub(super) enum MountPoint {
    Directory,
    Memory,
    File,
}

#[derive(Default)]
pub(in crate::exec) struct StepMounts {
    pub mounts: Vec<StepMount>,
    pub files: Vec<InMemoryFile>,
    pub env: Vec<String>,
    /// Variables that no disk may see.
    pub secret_env: Vec<String>,
    /// What must stay while the step runs.
    pub leases: Vec<Box<dyn Any + Send>>,
    /// Mount points that the root lacks, as a layer below all others.
    pub mount_points: PathBuf,
    pub(super) scratch: PathBuf,
    pub(super) count: usize,
}

impl StepMounts {
    pub fn new(scratch: &Path) -> Result<Self, BuildError> {
        let mount_points = scratch.join("places");
        // As BuildKit has them where an image has none.
        for name in ["", "dev", "etc", "proc", "sys"] {
            let place = mount_points.join(name);
            fs::create_dir(&place).map_err(BuildError::io("create", place))?;
        }
        for name in ["hosts", "resolv.conf"] {
            let place = mount_points.join("etc").join(name);
            fs::write(&place, "").map_err(BuildError::io("create", place))?;
        }
        Ok(Self {
            mount_points,
            scratch: scratch.to_owned(),
            ..Self::default()
        })
    }

    /// The path of a new file or directory of this step.
    pub(super) fn new_path(&mut self, what: &str) -> PathBuf {
        self.count += 1;
        self.scratch.join(format!("{what}-{}", self.count))
    }

    fn new_dir(&mut self, what: &str) -> Result<PathBuf, BuildError> {
        let dir = self.new_path(what);
        fs::create_dir(&dir).map_err(BuildError::io("create", &dir))?;
        Ok(dir)
    }

    pub(super) fn add(&mut self, target: &str, source: StepSource) {
        let target = target.to_owned();
        self.mounts.push(StepMount { target, source });
    }

    /// Creates a missing mount point, outside of the layer that the step writes. A tmpfs takes the mode of its mount
    /// point; a new one is world-writable.
    pub(super) fn create_mount_point(
        &self,
        root: &LayeredRoot,
        target: &str,
        kind: MountPoint,
    ) -> Result<(), BuildError> {
        let Some(followed) = root.follow(Path::new(target), true) else {
            return Ok(());
        };
        if followed.missing.as_os_str().is_empty() {
            return Ok(());
        }
        let inside = followed.found.path.join(followed.missing);
        let place = self
            .mount_points
            .join(inside.strip_prefix("/").unwrap_or(&inside));
        let dir = match kind {
            MountPoint::File => place.parent(),
            _ => Some(place.as_path()),
        };
        if let Some(dir) = dir {
            fs::create_dir_all(dir).map_err(BuildError::io("create", dir))?;
        }
        let made = match kind {
            MountPoint::Directory => Ok(()),
            MountPoint::Memory => fs::set_permissions(&place, fs::Permissions::from_mode(0o1777)),
            MountPoint::File => fs::write(&place, ""),
        };
        made.map_err(BuildError::io("create", place))
    }

    /// Adds files of a tree.
    pub(super) fn bind(
        &mut self,
        target: &str,
        tree: &Tree,
        path: &str,
        is_writable: bool,
    ) -> Result<MountPoint, BuildError> {
        let found = tree.root().follow(Path::new(path), true);
        let found = found.filter(|found| found.missing.as_os_str().is_empty());
        let found = found.ok_or_else(|| BuildError::NotFound(format!("{path:?}: not found")))?;
        let entry = found.found;
        let is_dir = entry.is_dir();
        let source = match (is_dir, is_writable) {
            (true, false) if entry.places.len() == 1 => StepSource::Path {
                path: entry.top().to_owned(),
                is_writable: false,
            },
            (true, _) => StepSource::Layers {
                lower: entry.places,
                writes: match is_writable {
                    true => Some([self.new_dir("upper")?, self.new_dir("work")?]),
                    false => None,
                },
            },
            (false, false) => StepSource::Path {
                path: entry.top().to_owned(),
                is_writable: false,
            },
            (false, true) => {
                let copy = self.new_path("file");
                fs::copy(entry.top(), &copy).map_err(BuildError::io("copy", &copy))?;
                StepSource::Path {
                    path: copy,
                    is_writable: true,
                }
            }
        };
        self.add(target, source);
        Ok(if is_dir {
            MountPoint::Directory
        } else {
            MountPoint::File
        })
    }
}
