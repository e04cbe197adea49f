//! Files in every root, regardless of the image: mount points for the files that the engine binds,
//! and marker files by which programs know that they are in a container.
//!
//! One layer below those of all images has them, so that nothing need be made in a new container.

use std::fs::{DirBuilder, OpenOptions};
use std::io::ErrorKind;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, symlink};
use std::path::{Path, PathBuf};

use crate::error::{EngineError, Result};

const DIRS: [&str; 7] = ["", "dev", "dev/pts", "dev/shm", "etc", "proc", "sys"];
const FILES: [&str; 5] = [
    ".dockerenv",
    "dev/console",
    "etc/hostname",
    "etc/hosts",
    "etc/resolv.conf",
];

/// Makes what is missing of the layer.
pub(in crate::container) fn make(layer: &Path) -> Result<()> {
    let there = |path: PathBuf, made: std::io::Result<()>| match made {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => {
            Err(EngineError::io("create", path)(error))
        }
        _ => Ok(()),
    };
    for name in DIRS {
        let path = layer.join(name);
        let made = DirBuilder::new().mode(0o755).create(&path);
        there(path, made)?;
    }
    for name in FILES {
        let path = layer.join(name);
        let mut new = OpenOptions::new();
        let made = new.write(true).create_new(true).mode(0o755).open(&path);
        there(path, made.map(drop))?;
    }
    let path = layer.join("etc/mtab");
    let made = symlink("/proc/mounts", &path);
    there(path, made)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_missing_is_made_again() {
        let dir = tempfile::tempdir().unwrap();
        let layer = dir.path().join("marks");
        make(&layer).unwrap();
        std::fs::remove_file(layer.join("etc/hosts")).unwrap();
        make(&layer).unwrap();
        assert!(layer.join("etc/hosts").is_file());
        let mtab = std::fs::read_link(layer.join("etc/mtab")).unwrap();
        assert_eq!(mtab, Path::new("/proc/mounts"));
    }
}
