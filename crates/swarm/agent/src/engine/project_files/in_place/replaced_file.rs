//! Saves what a container writes to a mounted file after an editor or Git has replaced it. The old inode has no name any more, and
//! is freed when the container stops.

use std::fs::{File, Permissions};
use std::io::{ErrorKind, Read as _, Result};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

use super::restored_file::{saved_versions, sync_parent};

const LABEL: &str = "replaced";
/// Every write copies the whole file, which may be a log that was rotated.
const MAX_BYTES: u64 = 1 << 20;

/// `SOURCE.replaced-N`, with the lowest number that is free.
pub(super) fn new_path(source: &Path) -> Option<PathBuf> {
    (1..u16::MAX)
        .map(|number| source.with_added_extension(format!("{LABEL}-{number}")))
        .find(|it| it.symlink_metadata().is_err())
}

/// Atomically, with the file's owner and permissions.
pub(super) fn save(file: &Path, to: &Path) -> Result<()> {
    let file = File::open(file)?;
    let meta = file.metadata()?;
    if meta.len() > MAX_BYTES {
        return Err(ErrorKind::FileTooLarge.into());
    }
    let mut copy = NamedTempFile::new_in(to.parent().ok_or(ErrorKind::InvalidInput)?)?;
    // A program that rewrites the file truncates it first.
    if std::io::copy(&mut file.take(MAX_BYTES), &mut copy)? == 0 {
        return Ok(());
    }
    // Without its owner, only the daemon's user may read it.
    if fchown(&copy, Some(meta.uid()), Some(meta.gid())).is_ok() {
        copy.as_file()
            .set_permissions(Permissions::from_mode(meta.mode() & 0o666))?;
    }
    copy.as_file().sync_all()?;
    copy.persist(to)?;
    sync_parent(to)
}

/// The copies that the user has not yet merged and deleted.
pub(super) fn saved(source: &Path) -> Vec<PathBuf> {
    saved_versions(source, LABEL).unwrap_or_default()
}
