//! The disk space that a tree uses.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use rustix::fs::{self, FileType, OFlags, Stat};

use crate::error::{SyncError, component, on};
use crate::inode::{Inode, check_depth, list, open_root};

/// Allocated bytes, as `du` counts them: without holes, and once for all hard links of a file.
///
/// # Errors
/// A part of the tree cannot be read. Entries that vanish meanwhile are no error.
pub fn size_of_tree(root: &Path) -> Result<u64, SyncError> {
    let mut path = root.to_owned();
    sum(&mut path).map_err(|error| error.at(&path))
}

fn sum(path: &mut PathBuf) -> Result<u64, SyncError> {
    let allocated = |stat: &Stat| stat.st_blocks.unsigned_abs().saturating_mul(512);
    let root = open_root(path)?;
    let mut total = allocated(&fs::fstat(&root).map_err(on("stat"))?);
    let mut linked = HashSet::new();
    let mut levels = vec![(list(&root)?, root)];
    while let Some((names, directory)) = levels.last_mut() {
        let Some(name) = names.pop() else {
            levels.pop();
            path.pop();
            continue;
        };
        path.push(component(&name));
        if let Some(inode) = Inode::find(directory, &name)? {
            let stat = &inode.stat;
            if stat.st_nlink < 2 || linked.insert((stat.st_dev, stat.st_ino)) {
                total = total.saturating_add(allocated(stat));
            }
            if inode.kind() == FileType::Directory {
                check_depth(levels.len())?;
                let directory = inode.open(OFlags::DIRECTORY).map_err(on("open"))?;
                levels.push((list(&directory)?, directory));
                continue;
            }
        }
        path.pop();
    }
    Ok(total)
}
