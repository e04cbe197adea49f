//! Copies one file or directory with all that belongs to it.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, XattrFlags};

use crate::BuildError;

/// Copies a non-directory, without its attributes.
pub(super) fn copy_file(source: &Path, place: &Path, meta: &Metadata) -> io::Result<()> {
    let kind = meta.file_type();
    if kind.is_symlink() {
        symlink(fs::read_link(source)?, place)
    } else if kind.is_file() {
        // File systems that can share the blocks of both do so.
        fs::copy(source, place).map(drop)
    } else {
        let node = FileType::from_raw_mode(meta.mode());
        let mode = Mode::from_raw_mode(meta.mode() & 0o7777);
        Ok(rustix::fs::mknodat(CWD, place, node, mode, meta.rdev())?)
    }
}

pub(super) fn set_attributes(
    place: &Path,
    source: &Path,
    meta: &Metadata,
    (uid, gid): (u32, u32),
    mode: u32,
) -> io::Result<()> {
    lchown(place, Some(uid), Some(gid))?;
    copy_xattrs(source, place);
    if !meta.is_symlink() {
        // After the owner: changing that drops the set-id bits.
        fs::set_permissions(place, fs::Permissions::from_mode(mode & 0o7777))?;
    }
    Ok(())
}

/// Attributes that the file system refuses are left out, as `cp -a` does; so are marks of overlayfs.
fn copy_xattrs(source: &Path, place: &Path) {
    let mut names = vec![0; 4096];
    let Ok(length) = rustix::fs::llistxattr(source, &mut names[..]) else {
        return;
    };
    let is_copied = |name: &&[u8]| !name.is_empty() && !name.starts_with(b"trusted.");
    for name in names[..length].split(|byte| *byte == 0).filter(is_copied) {
        let mut value = vec![0; 64 << 10];
        if let Ok(length) = rustix::fs::lgetxattr(source, name, &mut value[..]) {
            let _ = rustix::fs::lsetxattr(place, name, &value[..length], XattrFlags::empty());
        }
    }
}

pub(super) fn times(tv_sec: i64, tv_nsec: i64) -> Timestamps {
    let time = Timespec { tv_sec, tv_nsec };
    Timestamps {
        last_access: time,
        last_modification: time,
    }
}

pub(super) fn times_of(meta: &Metadata) -> Timestamps {
    times(meta.mtime(), meta.mtime_nsec())
}

/// Gives everything in a directory one time, and the directory itself.
pub(crate) fn date_all(dir: &Path, seconds: i64) -> Result<(), BuildError> {
    for entry in fs::read_dir(dir).map_err(BuildError::io("read", dir))? {
        let entry = entry.map_err(BuildError::io("read", dir))?;
        let place = entry.path();
        match entry
            .file_type()
            .map_err(BuildError::io("look at", &place))?
        {
            kind if kind.is_dir() => date_all(&place, seconds)?,
            _ => set_times(&place, &times(seconds, 0))?,
        }
    }
    set_times(dir, &times(seconds, 0))
}

pub(super) fn set_times(place: &Path, times: &Timestamps) -> Result<(), BuildError> {
    let set = rustix::fs::utimensat(CWD, place, times, AtFlags::SYMLINK_NOFOLLOW);
    set.map_err(|error| BuildError::io("set times of", place)(error.into()))
}
