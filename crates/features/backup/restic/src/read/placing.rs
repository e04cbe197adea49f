//! Swaps restored content into place. Each file or folder exists at all times, in its old or its restored state.
//!
//! Running containers may create symbolic links anywhere in the volume, so path resolution follows none.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, RenameFlags, ResolveFlags, XattrFlags};
use rustix::io::Errno;
use skep_files::FileError;

use crate::error::{BackupError, Result};

/// Where the restore of a part leaves the folders above it, empty and numbered, in case the volume lacks them.
#[must_use]
pub fn parents_beside(restored: &Path) -> PathBuf {
    restored.with_extension("parents")
}

/// Replaces a volume, or `part` of it, with the content at `restored`. The old content is at `restored` afterwards.
///
/// # Errors
/// The target path cannot be used. What was not exchanged by then is unchanged.
pub fn put_in_place(restored: &Path, volume: &Path, part: &Path) -> Result<()> {
    let failed = |name: &OsStr| FileError::on::<Errno>("replace", volume.join(part).join(name));
    let names: Vec<OsString> = part
        .components()
        .filter_map(|component| match component {
            Component::Normal(name) => Some(name.to_owned()),
            _ => None,
        })
        .collect();
    let root =
        open(CWD, volume.as_os_str(), ResolveFlags::empty()).map_err(failed(OsStr::new("")))?;
    let Some((last, above)) = names.split_last() else {
        return replace_all(restored, root, volume);
    };
    let mut folder = root;
    for (number, name) in above.iter().enumerate() {
        let parent = parents_beside(restored).join(number.to_string());
        let made = rustix::fs::renameat_with(CWD, parent, &folder, name, RenameFlags::NOREPLACE);
        // File servers do not have that flag.
        let made = made.or_else(|_| rustix::fs::mkdirat(&folder, name, Mode::from_raw_mode(0o755)));
        if let Err(error) = made.or_else(|error| match error {
            Errno::EXIST => Ok(()),
            error => Err(error),
        }) {
            return Err(BackupError::File(failed(last)(error)));
        }
        folder = open(&folder, name, BENEATH).map_err(failed(last))?;
    }
    exchange(CWD, restored.as_os_str(), &folder, last).map_err(failed(last))?;
    Ok(())
}

const BENEATH: ResolveFlags = ResolveFlags::BENEATH.union(ResolveFlags::NO_SYMLINKS);

fn open(
    at: impl std::os::fd::AsFd,
    path: &OsStr,
    resolve: ResolveFlags,
) -> std::result::Result<OwnedFd, Errno> {
    let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
    rustix::fs::openat2(at, path, flags, Mode::empty(), resolve)
}

/// Puts `from` at `to`, and what was there at `from`.
fn exchange(
    at: impl std::os::fd::AsFd,
    from: &OsStr,
    folder: &OwnedFd,
    to: &OsStr,
) -> std::result::Result<(), Errno> {
    match rustix::fs::renameat_with(&at, from, folder, to, RenameFlags::EXCHANGE) {
        Err(Errno::NOENT) => {
            rustix::fs::renameat_with(&at, from, folder, to, RenameFlags::NOREPLACE)
        }
        // A file server that can only replace files.
        Err(Errno::INVAL | Errno::NOTSUP) => rustix::fs::renameat(&at, from, folder, to),
        exchanged => exchanged,
    }
}

/// Exchanges everything in a volume, and gives its folder the attributes of the restored one.
fn replace_all(restored: &Path, volume: OwnedFd, path: &Path) -> Result<()> {
    let failed = |name: &OsStr| FileError::on::<Errno>("replace", path.join(name));
    let names = |folder: &Path| -> Result<Vec<OsString>> {
        let entries = fs::read_dir(folder).map_err(FileError::on("read", folder))?;
        Ok(entries.flatten().map(|entry| entry.file_name()).collect())
    };
    // Before the exchanges change its time.
    let meta = fs::metadata(restored).map_err(FileError::on("read", restored))?;
    let new = names(restored)?;
    let from = open(CWD, restored.as_os_str(), ResolveFlags::empty());
    let from = from.map_err(failed(OsStr::new("")))?;
    for name in &new {
        exchange(&from, name, &volume, name).map_err(failed(name))?;
    }
    for name in names(path)? {
        // The restored folder itself may lie in the volume.
        if !new.contains(&name) && path.join(&name) != restored {
            exchange(&volume, &name, &from, &name).map_err(failed(&name))?;
        }
    }
    std::os::unix::fs::chown(path, Some(meta.uid()), Some(meta.gid()))
        .and_then(|()| copy_xattrs(restored, path))
        .and_then(|()| fs::set_permissions(path, meta.permissions()))
        .and_then(|()| fs::File::open(path)?.set_modified(meta.modified()?))
        .map_err(FileError::on("set the attributes of", path))?;
    Ok(())
}

/// Includes ACLs. Labels of the host's security module stay as they are.
fn copy_xattrs(from: &Path, to: &Path) -> std::io::Result<()> {
    let mut buffer = vec![0_u8; 64 << 10];
    let mut names = |path: &Path| -> Vec<Vec<u8>> {
        let length = rustix::fs::listxattr(path, &mut buffer[..]).unwrap_or(0);
        let names = buffer[..length].split(|byte| *byte == 0);
        let names = names.filter(|it| !it.is_empty() && !it.starts_with(b"security."));
        names.map(Vec::from).collect()
    };
    let (wanted, found) = (names(from), names(to));
    for name in found.iter().filter(|it| !wanted.contains(it)) {
        rustix::fs::removexattr(to, &name[..])?;
    }
    for name in wanted {
        let length = rustix::fs::getxattr(from, &name[..], &mut buffer[..])?;
        rustix::fs::setxattr(to, &name[..], &buffer[..length], XattrFlags::empty())?;
    }
    Ok(())
}
