//! Measures a directory tree: how much space it takes, and whether it has changed.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

/// Two of one tree differ if a file was written, created or removed between them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Usage {
    pub bytes: u64,
    entries: u64,
    /// The newest `ctime`, in seconds and nanoseconds.
    changed: (i64, i64),
}

impl Usage {
    /// Follows no link. The tree may be in use, so an entry that cannot be read is left out. Blocks.
    pub fn of(root: &Path) -> Self {
        let mut usage = Self::default();
        let mut unread = vec![root.to_owned()];
        while let Some(directory) = unread.pop() {
            for entry in directory.read_dir().into_iter().flatten().flatten() {
                let Ok(file) = entry.metadata() else {
                    continue;
                };
                usage.bytes += file.blocks() * 512;
                usage.entries += 1;
                usage.changed = usage.changed.max((file.ctime(), file.ctime_nsec()));
                if file.is_dir() {
                    unread.push(entry.path());
                }
            }
        }
        usage
    }
}
