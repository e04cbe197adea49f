//! Reads a file's metadata into the form in which it is stored.

use std::ffi::OsStr;
use std::os::fd::{AsFd, AsRawFd as _};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::PathBuf;

use rustix::fs::{FileType, Stat};
use rustix::io::Errno;

use crate::format::name;
use crate::format::timestamp::Timestamp;
use crate::format::tree::{Attribute, Bytes, Node, NodeKind};
use crate::ids::IdMap;

/// Smaller files are restored with holes for their zeros, which keeps the lists of most folders short.
const MIN_RESERVED_BYTES: i64 = 1 << 20;

/// The path of an entry of an open folder, for calls that take no folder.
fn path_in(folder: impl AsFd, name: &OsStr) -> PathBuf {
    let mut path = format!("/proc/self/fd/{}/", folder.as_fd().as_raw_fd()).into_bytes();
    path.extend_from_slice(name.as_bytes());
    PathBuf::from(std::ffi::OsString::from_vec(path))
}

/// An entry of `folder`, without its content.
pub(super) fn of(
    folder: impl AsFd,
    entry: &OsStr,
    stat: &Stat,
    ids: &IdMap,
) -> Result<Node, Errno> {
    let kind = match FileType::from_raw_mode(stat.st_mode) {
        FileType::RegularFile => NodeKind::File,
        FileType::Directory => NodeKind::Dir,
        FileType::Symlink => NodeKind::Symlink,
        FileType::BlockDevice => NodeKind::BlockDevice,
        FileType::CharacterDevice => NodeKind::CharDevice,
        FileType::Fifo => NodeKind::Fifo,
        FileType::Socket => NodeKind::Socket,
        FileType::Unknown => NodeKind::Other,
    };
    let target = match kind {
        NodeKind::Symlink => rustix::fs::readlinkat(&folder, entry, Vec::new())?.into_bytes(),
        _ => Vec::new(),
    };
    let is_text = std::str::from_utf8(&target).is_ok();
    let (uid, gid) = ids.inward((stat.st_uid, stat.st_gid));
    let is_file = kind == NodeKind::File;
    let is_device = matches!(kind, NodeKind::BlockDevice | NodeKind::CharDevice);
    #[allow(clippy::unnecessary_cast)]
    let mtime = Timestamp::of(stat.st_mtime, stat.st_mtime_nsec as i64);
    #[allow(clippy::unnecessary_cast)] // their width differs between processors
    Ok(Node {
        name: name::quote(entry),
        kind,
        mode: skep_files::go_mode::to_go(stat.st_mode),
        mtime,
        // Reading a file changes it: each backup would store all folders again.
        atime: mtime,
        ctime: Timestamp::of(stat.st_ctime, stat.st_ctime_nsec as i64),
        uid,
        gid,
        inode: stat.st_ino,
        device_id: stat.st_dev,
        size: if is_file {
            stat.st_size.unsigned_abs()
        } else {
            0
        },
        links: if kind == NodeKind::Dir {
            0
        } else {
            stat.st_nlink as u64
        },
        linktarget: String::from_utf8_lossy(&target).into_owned(),
        linktarget_raw: (!is_text).then_some(Bytes(target)),
        extended_attributes: attributes(&path_in(&folder, entry))?,
        device: if is_device { stat.st_rdev } else { 0 },
        skep_allocated: is_file
            && stat.st_size >= MIN_RESERVED_BYTES
            && stat.st_blocks as i64 * 512 >= stat.st_size,
        content: is_file.then(Vec::new),
        subtree: None,
    })
}

/// Extended attributes: access lists, capabilities of programs, and what users set.
fn attributes(path: &std::path::Path) -> Result<Vec<Attribute>, Errno> {
    // Most files have none.
    let mut names = vec![0; 256];
    let length = loop {
        match rustix::fs::llistxattr(path, &mut names) {
            Err(Errno::RANGE) => names.resize(names.len() * 4, 0),
            // File systems without them.
            Err(Errno::NOTSUP) => return Ok(Vec::new()),
            length => break length?,
        }
    };
    let mut found = Vec::new();
    for name in names[..length].split(|byte| *byte == 0) {
        if name.is_empty() {
            continue;
        }
        let mut value = vec![0; 64 << 10];
        match rustix::fs::lgetxattr(path, name, &mut value) {
            Ok(length) => {
                value.truncate(length);
                value.shrink_to_fit();
                let name = String::from_utf8_lossy(name).into_owned();
                let value = Some(Bytes(value));
                found.push(Attribute { name, value });
            }
            // Removed meanwhile.
            Err(Errno::NODATA) => {}
            Err(error) => return Err(error),
        }
    }
    found.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(found)
}
