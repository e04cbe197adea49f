//! Evidence of whether a container has written to a host path. All of it blocks.
//!
//! Only regular files count, because the runtime itself creates directories there as mount points.

use std::fs;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use nix::sys::fanotify::{EventFFlags, Fanotify, InitFlags, MarkFlags, MaskFlags};
use rustix::fs::{Mode, OFlags, ResolveFlags};
use skep_files::mountinfo;

/// A larger tree is not searched for changes to its end, and so counts as written.
const MAX_ENTRIES: usize = 500_000;
/// The beginnings of the names of file systems that several hosts can have. Any FUSE file system may be one.
const SHARED_FILE_SYSTEMS: [&str; 17] = [
    "9p",
    "afs",
    "beegfs",
    "ceph",
    "cifs",
    "fuse",
    "gfs",
    "glusterfs",
    "gpfs",
    "lustre",
    "nfs",
    "ocfs",
    "panfs",
    "pvfs",
    "smb",
    "vboxsf",
    "virtiofs",
];

/// Whether other hosts can have the same files.
pub fn is_on_shared_file_system(path: &Path) -> io::Result<bool> {
    let path = path.canonicalize()?;
    let mounts = mountinfo::read().map_err(io::Error::other)?.into_iter();
    let holding = mounts.filter(|mount| path.starts_with(&mount.point));
    // Of several mounts on one point, the last is visible.
    let mount = holding.max_by_key(|mount| mount.point.components().count());
    Ok(mount.is_some_and(|mount| is_shared_type(&mount.fs_type)))
}

fn is_shared_type(name: &str) -> bool {
    SHARED_FILE_SYSTEMS
        .iter()
        .any(|shared| name.starts_with(shared))
}

/// A descriptor that becomes readable when a file is written through the container's mount at `target`, or one below it.
/// The kernel does not report the writes of the host or of other containers to the same files, because those use other mounts.
pub fn listen(pid: i32, source: &Path, target: &Path) -> io::Result<Fanotify> {
    let flags = InitFlags::FAN_CLASS_NOTIF | InitFlags::FAN_CLOEXEC | InitFlags::FAN_NONBLOCK;
    let listener = Fanotify::init(flags, EventFFlags::O_RDONLY)?;
    let root = fs::File::open(format!("/proc/{pid}/root"))?;
    let source = source.canonicalize()?;
    let mounts = mountinfo::read().map_err(io::Error::other)?.into_iter();
    let nested =
        mounts.filter_map(|mount| Some(target.join(mount.point.strip_prefix(&source).ok()?)));
    for path in nested.chain([target.to_owned()]) {
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let opened =
            rustix::fs::openat2(&root, &path, flags, Mode::empty(), ResolveFlags::IN_ROOT)?;
        listener.mark(
            MarkFlags::FAN_MARK_ADD | MarkFlags::FAN_MARK_MOUNT,
            MaskFlags::FAN_MODIFY | MaskFlags::FAN_CLOSE_WRITE,
            &root,
            Some(format!("/proc/self/fd/{}", opened.as_raw_fd()).as_str()),
        )?;
    }
    Ok(listener)
}

/// Whether a process of the container can write to a file below `target` through memory, which the kernel does not report.
pub fn has_writable_mapping(pid: i32, target: &Path) -> bool {
    // A process may end at any time.
    let read = |path: PathBuf| fs::read_to_string(path).unwrap_or_default();
    let mut unread = vec![pid.to_string()];
    while let Some(pid) = unread.pop() {
        let process = Path::new("/proc").join(pid);
        if read(process.join("maps"))
            .lines()
            .any(|line| maps_for_writing(line, target))
        {
            return true;
        }
        for thread in fs::read_dir(process.join("task"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let children = read(thread.path().join("children"));
            unread.extend(children.split_whitespace().map(str::to_owned));
        }
    }
    false
}

/// For a line such as `7f00-7f10 rw-s 00000000 fe:00 12    /data/db`.
fn maps_for_writing(line: &str, target: &Path) -> bool {
    let path = line.find('/').map(|start| Path::new(&line[start..]));
    line.split(' ').nth(1) == Some("rw-s") && path.is_some_and(|path| path.starts_with(target))
}

/// Whether anybody has changed a file at or below `path` since then.
pub fn has_changed_since(path: &Path, since: SystemTime) -> io::Result<bool> {
    let mut unread = vec![(path.to_owned(), path.metadata()?)];
    let mut seen = 0;
    while let Some((path, found)) = unread.pop() {
        if found.is_file() && changed_at(&found) >= since {
            return Ok(true);
        }
        if !found.is_dir() {
            continue;
        }
        for entry in path.read_dir()? {
            let entry = entry?;
            unread.push((entry.path(), entry.metadata()?));
            seen += 1;
        }
        if seen > MAX_ENTRIES {
            return Err(io::Error::other("it has too many files to search"));
        }
    }
    Ok(false)
}

fn changed_at(file: &fs::Metadata) -> SystemTime {
    let seconds = u64::try_from(file.ctime()).unwrap_or_default();
    let nanos = u32::try_from(file.ctime_nsec()).unwrap_or_default();
    SystemTime::UNIX_EPOCH + Duration::new(seconds, nanos)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_changed_file_counts() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("base")).unwrap();
        assert!(!has_changed_since(dir.path(), SystemTime::UNIX_EPOCH).unwrap());
        let table = dir.path().join("base/table");
        fs::write(&table, "row").unwrap();
        let written = changed_at(&table.metadata().unwrap());
        assert!(has_changed_since(dir.path(), written).unwrap());
        assert!(has_changed_since(&table, written).unwrap());
        assert!(!has_changed_since(dir.path(), written + Duration::from_nanos(1)).unwrap());
    }

    #[test]
    fn only_a_shared_writable_mapping_below_the_target_counts() {
        let check = |line: &str| maps_for_writing(line, Path::new("/data"));
        assert!(check("7f00-7f10 rw-s 00000000 fe:00 12    /data/my db"));
        assert!(!check("7f00-7f10 rw-p 00000000 fe:00 12    /data/lib.so"));
        assert!(!check("7f00-7f10 r--s 00000000 fe:00 12    /data/db"));
        assert!(!check(
            "7f00-7f10 rw-s 00000000 00:01 12    /dev/zero (deleted)"
        ));
    }

    #[test]
    fn network_cluster_and_fuse_file_systems_are_shared() {
        for name in ["nfs4", "fuse.glusterfs", "smb3", "gfs2", "virtiofs", "9p"] {
            assert!(is_shared_type(name), "{name}");
        }
        for name in ["ext4", "xfs", "btrfs", "zfs", "tmpfs", "overlay"] {
            assert!(!is_shared_type(name), "{name}");
        }
    }
}
