//! The disk usage of a log.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// Bytes of the log at `path` and of its rotated files. What cannot be read counts nothing.
pub(crate) fn total_bytes(path: &Path) -> u64 {
    let Some((dir, name)) = path.parent().zip(path.file_name()) else {
        return 0;
    };
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries
        .filter(|entry| entry.file_name().as_bytes().starts_with(name.as_bytes()))
        .map(|entry| entry.metadata().map_or(0, |meta| meta.len()))
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_files_count_and_other_files_do_not() {
        let dir = tempfile::tempdir().unwrap();
        for name in ["a.log", "a.log.1", "a.log.2.gz", "hosts"] {
            std::fs::write(dir.path().join(name), "12345").unwrap();
        }
        assert_eq!(total_bytes(&dir.path().join("a.log")), 15);
    }
}
