//! Copies a single file, link or device node with its holes, owner, mode, times and extended attributes.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, Read as _, Seek as _};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt as _};
use std::path::Path;

use rustix::fs::{
    AtFlags, CWD, Gid, Mode, OFlags, SeekFrom, Timespec, Timestamps, Uid, XattrFlags,
};
use rustix::io::Errno;
use skep_files::FileError;
use skep_files::reserve::CopyBudget;

/// The kernel's limit for an extended attribute, and for the list of their names.
pub const XATTR_BYTES: usize = 64 << 10;

/// Selects what a copy preserves.
#[derive(Debug, Clone, Copy)]
pub enum Policy<'a> {
    /// Preserves overlayfs's extended attributes too, and fails if one cannot be set.
    Exact,
    /// Like `Exact`, with other user and group ids.
    Mapped(&'a dyn IdMapping),
    /// For volumes, which may be on any file system. Omits overlayfs's extended attributes and, like `cp -a`, those that
    /// the target refuses. Overwrites a regular file, which an interrupted copy or another node may have created.
    Lenient,
}

/// Translates user and group ids during a copy.
pub trait IdMapping: std::fmt::Debug {
    fn owner(&self, ids: (u32, u32)) -> (u32, u32);
    /// Translates the value of an extended attribute: capabilities and ACLs contain ids.
    fn xattr<'v>(&self, name: &[u8], value: &'v [u8]) -> Cow<'v, [u8]>;
}

/// Creates `to` as a copy of `from`, which is not a directory.
pub fn copy(
    from: &Path,
    to: &Path,
    meta: &Metadata,
    policy: Policy<'_>,
    budget: &mut CopyBudget,
) -> Result<(), FileError> {
    let kind = meta.file_type();
    if kind.is_symlink() {
        let target = fs::read_link(from).map_err(FileError::on("read", from))?;
        std::os::unix::fs::symlink(target, to).map_err(FileError::on("create", to))?;
    } else if kind.is_file() {
        // A running container may have put a link or a FIFO there meanwhile.
        let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
        let source = rustix::fs::open(from, flags, Mode::empty());
        let source = File::from(source.map_err(FileError::on("open", from))?);
        let overwrites = matches!(policy, Policy::Lenient);
        // Private until it has its owner.
        let target = File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .create_new(!overwrites)
            .custom_flags(OFlags::NOFOLLOW.bits().cast_signed())
            .mode(0o600)
            .open(to);
        let target = target.map_err(FileError::on("create", to))?;
        copy_content(&source, &target, budget).map_err(FileError::on("copy", from))?;
    } else {
        let node = rustix::fs::FileType::from_raw_mode(meta.mode());
        let mode = Mode::from_raw_mode(meta.mode() & 0o7777);
        rustix::fs::mknodat(CWD, to, node, mode, meta.rdev())
            .map_err(FileError::on("create", to))?;
    }
    take_attributes(from, to, meta, policy)
}

/// Uses a reflink where the file system supports it, and otherwise copies and preserves holes.
fn copy_content(mut source: &File, mut target: &File, budget: &mut CopyBudget) -> io::Result<()> {
    if rustix::fs::ioctl_ficlone(target, source).is_ok() {
        return Ok(());
    }
    let length = source.metadata()?.len();
    let mut at = 0;
    while at < length {
        let start = match rustix::fs::seek(source, SeekFrom::Data(at)) {
            // Nothing but a hole is left.
            Err(Errno::NXIO) => break,
            start => start?,
        };
        at = match rustix::fs::seek(source, SeekFrom::Hole(start)) {
            // A running container has truncated it meanwhile.
            Err(Errno::NXIO) => break,
            end => end?,
        };
        budget.check(target, at - start)?;
        source.seek(io::SeekFrom::Start(start))?;
        target.seek(io::SeekFrom::Start(start))?;
        io::copy(&mut source.take(at - start), &mut target)?;
    }
    target.set_len(length)
}

/// Gives `to` the owner, mode, times and extended attributes of `from`.
pub fn take_attributes(
    from: &Path,
    to: &Path,
    meta: &Metadata,
    policy: Policy<'_>,
) -> Result<(), FileError> {
    let (uid, gid) = match policy {
        Policy::Mapped(ids) => ids.owner((meta.uid(), meta.gid())),
        _ => (meta.uid(), meta.gid()),
    };
    let (uid, gid) = (Uid::from_raw(uid), Gid::from_raw(gid));
    rustix::fs::chownat(CWD, to, Some(uid), Some(gid), AtFlags::SYMLINK_NOFOLLOW)
        .map_err(FileError::on("chown", to))?;
    copy_xattrs(from, to, policy).map_err(FileError::on("set attributes of", to))?;
    if !meta.file_type().is_symlink() {
        // After the owner: changing that drops the set-id bits.
        rustix::fs::chmod(to, Mode::from_raw_mode(meta.mode() & 0o7777))
            .map_err(FileError::on("chmod", to))?;
    }
    let time = |tv_sec: i64, tv_nsec: i64| Timespec { tv_sec, tv_nsec };
    let times = Timestamps {
        last_access: time(meta.atime(), meta.atime_nsec()),
        last_modification: time(meta.mtime(), meta.mtime_nsec()),
    };
    rustix::fs::utimensat(CWD, to, &times, AtFlags::SYMLINK_NOFOLLOW)
        .map_err(FileError::on("set times of", to))
}

fn copy_xattrs(from: &Path, to: &Path, policy: Policy<'_>) -> rustix::io::Result<()> {
    let mut buffer = vec![0_u8; XATTR_BYTES];
    for name in xattrs(from, &mut buffer).unwrap_or_default() {
        let Ok(length) = rustix::fs::lgetxattr(from, &name[..], &mut buffer[..]) else {
            continue;
        };
        let value = &buffer[..length];
        let set = |value: &[u8]| rustix::fs::lsetxattr(to, &name[..], value, XattrFlags::empty());
        match policy {
            Policy::Exact => set(value)?,
            Policy::Mapped(ids) => set(&ids.xattr(&name, value))?,
            Policy::Lenient => {
                if !name.starts_with(b"trusted.overlay.") && !name.starts_with(b"user.overlay.") {
                    let _ = set(value);
                }
            }
        }
    }
    Ok(())
}

/// Removes from `to` the extended attributes that `from` does not have.
pub fn drop_attributes(from: &Path, to: &Path) -> Result<(), FileError> {
    let mut buffer = vec![0_u8; XATTR_BYTES];
    let [wanted, found] = [from, to].map(|it| xattrs(it, &mut buffer).unwrap_or_default());
    for name in found.difference(&wanted) {
        rustix::fs::lremovexattr(to, &name[..])
            .map_err(FileError::on("remove attributes of", to))?;
    }
    Ok(())
}

/// The names of a file's extended attributes.
pub fn xattrs(path: &Path, buffer: &mut [u8]) -> io::Result<BTreeSet<Vec<u8>>> {
    let length = match rustix::fs::llistxattr(path, &mut *buffer) {
        Err(Errno::NOTSUP | Errno::NOENT) => 0,
        listed => listed?,
    };
    let names = buffer[..length].split(|byte| *byte == 0);
    Ok(names.filter(|it| !it.is_empty()).map(Vec::from).collect())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    #[test]
    fn a_copy_has_the_holes_and_all_that_is_between_them() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        let file = File::create(&from).unwrap();
        file.write_all_at(b"begin", 0).unwrap();
        file.write_all_at(b"middle", 5 << 20).unwrap();
        file.set_len(20 << 20).unwrap();
        let meta = file.metadata().unwrap();
        copy(&from, &to, &meta, Policy::Exact, &mut CopyBudget::default()).unwrap();
        let copied = fs::metadata(&to).unwrap();
        assert_eq!(copied.len(), 20 << 20);
        assert!(copied.blocks() <= meta.blocks(), "{}", copied.blocks());
        assert_eq!(copied.modified().unwrap(), meta.modified().unwrap());
        assert!(fs::read(&from).unwrap() == fs::read(&to).unwrap());
    }
}
