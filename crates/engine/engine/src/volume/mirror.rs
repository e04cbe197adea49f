//! Makes a directory equal to another one that may be in use. Each pass writes only what has changed since the last.
//!
//! Containers can replace any entry of the source by a symbolic link, so it is read through descriptors, and no link is
//! followed. The result is exact after a pass during which nothing wrote to the source.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::fs::{CWD, FallocateFlags, FileType, Mode, OFlags, SeekFrom, XattrFlags};
use rustix::io::Errno;
use skep_image::tree::file::{Policy, XATTR_BYTES, take_attributes, xattrs};
use tokio_util::sync::CancellationToken;

const CHUNK_BYTES: usize = 256 << 10;
/// Each level takes a descriptor and a stack frame.
const MAX_DEPTH: usize = 500;
/// A file that changed this shortly before a pass may change again without a new change time.
const CLOCK_MARGIN_SECONDS: u64 = 2;

/// A source file at the time of its copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stamp {
    inode: u64,
    /// None if it was too recent to be relied on.
    changed: Option<(i64, i64)>,
}

/// What the last pass has copied, by the path in the target.
#[derive(Debug, Default)]
pub(super) struct Mirror(HashMap<PathBuf, Stamp>);

struct Pass<'a> {
    before: HashMap<PathBuf, Stamp>,
    copied: HashMap<PathBuf, Stamp>,
    /// The first copy of each file with several hard links.
    links: HashMap<(u64, u64), PathBuf>,
    /// Change times below this many seconds are reliable.
    settled: i64,
    buffers: [Vec<u8>; 2],
    stop: &'a CancellationToken,
}

impl Mirror {
    /// `is_live` says that the source may be written to after this pass.
    pub fn pass(
        &mut self,
        (source, target): (&Path, &Path),
        is_live: bool,
        stop: &CancellationToken,
    ) -> io::Result<()> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let settled = now.map_or(0, |it| it.as_secs().saturating_sub(CLOCK_MARGIN_SECONDS));
        let root = File::open(source)?;
        if is_live {
            // A write to a mapped page changes the file's time only if the page was clean.
            rustix::fs::syncfs(&root)?;
        }
        let mut pass = Pass {
            before: std::mem::take(&mut self.0),
            copied: HashMap::new(),
            links: HashMap::new(),
            settled: settled.cast_signed(),
            buffers: [vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]],
            stop,
        };
        pass.directory(&root, target, 0)?;
        self.0 = pass.copied;
        Ok(rustix::fs::syncfs(File::open(target)?)?)
    }
}

impl Pass<'_> {
    fn directory(&mut self, source: &File, target: &Path, depth: usize) -> io::Result<()> {
        if depth > MAX_DEPTH {
            return Err(io::Error::other("directories are nested too deeply"));
        }
        let path = path_of(source).join(".");
        let wanted = match names(&path) {
            Err(error) if is_gone(&error) => return Ok(()),
            wanted => wanted?,
        };
        for surplus in names(target)?.difference(&wanted) {
            remove(&target.join(surplus))?;
        }
        for name in wanted {
            self.check_stop()?;
            let target = target.join(&name);
            match self.entry(&path.join(&name), &target, depth) {
                // It was removed meanwhile. The next pass removes its copy.
                Err(error) if is_gone(&error) && path.join(&name).symlink_metadata().is_err() => {}
                copied => copied?,
            }
        }
        self.attributes(&path, target, &source.metadata()?)
    }

    fn entry(&mut self, path: &Path, target: &Path, depth: usize) -> io::Result<()> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let source = match rustix::fs::open(path, flags, Mode::empty()) {
            Err(Errno::NOENT) => return Ok(()),
            opened => File::from(opened?),
        };
        let meta = source.metadata()?;
        if meta.is_dir() {
            if !target.symlink_metadata().is_ok_and(|it| it.is_dir()) {
                remove(target)?;
                fs::create_dir(target)?;
            }
            return self.directory(&source, target, depth + 1);
        }
        let key = (meta.dev(), meta.ino());
        if let Some(first) = self.links.get(&key).filter(|_| meta.nlink() > 1) {
            let inode = |path: &Path| path.symlink_metadata().map(|it| it.ino()).ok();
            if inode(first) != inode(target) {
                remove(target)?;
                fs::hard_link(first, target)?;
            }
            self.copied.insert(target.to_owned(), self.copied[first]);
            return Ok(());
        }
        let stamp = Stamp {
            inode: meta.ino(),
            changed: Some((meta.ctime(), meta.ctime_nsec())).filter(|it| it.0 < self.settled),
        };
        let before = self.before.remove(target);
        if stamp.changed.is_none() || before != Some(stamp) {
            let is_same_file = before.is_some_and(|it| it.inode == stamp.inode);
            self.content(&source, &meta, target, is_same_file)?;
            self.attributes(path, target, &meta)?;
        }
        self.copied.insert(target.to_owned(), stamp);
        if meta.nlink() > 1 {
            self.links.insert(key, target.to_owned());
        }
        Ok(())
    }

    fn content(
        &mut self,
        source: &File,
        meta: &Metadata,
        target: &Path,
        is_same_file: bool,
    ) -> io::Result<()> {
        let is_file = target.symlink_metadata().is_ok_and(|it| it.is_file());
        if !(is_same_file && is_file && meta.is_file()) {
            remove(target)?;
        }
        if meta.is_file() {
            let mut options = File::options();
            let copy = options.read(true).write(true).create(true).mode(0o600);
            return self.data(&File::open(path_of(source))?, &copy.open(target)?);
        }
        Ok(match meta.is_symlink() {
            true => rustix::fs::symlink(rustix::fs::readlinkat(source, "", Vec::new())?, target),
            false => {
                let kind = FileType::from_raw_mode(meta.mode());
                rustix::fs::mknodat(CWD, target, kind, Mode::empty(), meta.rdev())
            }
        }?)
    }

    /// Writes the chunks that differ, and keeps holes.
    fn data(&mut self, source: &File, target: &File) -> io::Result<()> {
        let length = source.metadata()?.len();
        target.set_len(length)?;
        let seek = |to| match rustix::fs::seek(source, to) {
            Err(Errno::NXIO) => Ok(length),
            found => found.map(|at| at.min(length)),
        };
        let mut at = 0;
        while at < length {
            let data = seek(SeekFrom::Data(at))?;
            if data > at {
                let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                rustix::fs::fallocate(target, flags, at, data - at)?;
            }
            let hole = seek(SeekFrom::Hole(data))?;
            at = data;
            while at < hole {
                self.check_stop()?;
                let most = usize::try_from(hole - at).map_or(CHUNK_BYTES, |it| it.min(CHUNK_BYTES));
                let [new, old] = &mut self.buffers;
                let count = source.read_at(&mut new[..most], at)?;
                if count == 0 {
                    // It was truncated meanwhile.
                    return Ok(());
                }
                target.read_exact_at(&mut old[..count], at)?;
                if new[..count] != old[..count] {
                    skep_files::reserve::check(target, count as u64)?;
                    target.write_all_at(&new[..count], at)?;
                }
                at += count as u64;
            }
        }
        Ok(())
    }

    /// Unlike a copy out of an image, this keeps every extended attribute, or fails.
    fn attributes(&mut self, source: &Path, target: &Path, meta: &Metadata) -> io::Result<()> {
        take_attributes(source, target, meta, Policy::Lenient).map_err(io::Error::other)?;
        let buffer = &mut self.buffers[0][..XATTR_BYTES];
        let (wanted, found) = (xattrs(source, buffer)?, xattrs(target, buffer)?);
        // The host's security module gives new files a label, which cannot be removed.
        let is_surplus = |name: &&Vec<u8>| *name != b"security.selinux";
        for name in found.difference(&wanted).filter(is_surplus) {
            rustix::fs::lremovexattr(target, &name[..])?;
        }
        for name in wanted {
            match rustix::fs::lgetxattr(source, &name[..], &mut *buffer) {
                Err(Errno::NODATA | Errno::NOENT) => {}
                read => {
                    let value = &buffer[..read?];
                    rustix::fs::lsetxattr(target, &name[..], value, XattrFlags::empty())?;
                }
            }
        }
        Ok(())
    }

    fn check_stop(&self) -> io::Result<()> {
        match self.stop.is_cancelled() {
            true => Err(io::Error::other("the copy was cancelled")),
            false => Ok(()),
        }
    }
}

fn path_of(file: &File) -> PathBuf {
    format!("/proc/self/fd/{}", file.as_raw_fd()).into()
}

fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
}

fn names(dir: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(dir)?.map(|it| Ok(it?.file_name())).collect()
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Err(error) if is_gone(&error) => Ok(()),
        Ok(meta) if meta.is_dir() => skep_image::tree::remove_all(path),
        _ => fs::remove_file(path),
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    /// Everything that a program can see of a tree. Hard links are numbered in the order in which they are found.
    fn listing(path: &Path, inodes: &mut Vec<u64>) -> String {
        let meta = path.symlink_metadata().unwrap();
        inodes.push(meta.ino());
        let link = inodes.iter().position(|it| *it == meta.ino());
        let content = match meta.is_dir() {
            true => {
                let entry = |it: OsString| format!("{it:?} {}", listing(&path.join(&it), inodes));
                names(path).unwrap().into_iter().map(entry).collect()
            }
            false if meta.is_symlink() => format!("{:?}", fs::read_link(path).unwrap()),
            false => hex::encode(<sha2::Sha256 as sha2::Digest>::digest(
                fs::read(path).unwrap(),
            )),
        };
        let xattrs = xattrs(path, &mut [0; 256]).unwrap();
        let (mode, time) = (meta.mode(), (meta.mtime(), meta.mtime_nsec()));
        format!("{mode:o} {time:?} {link:?} {xattrs:?} ({content})\n")
    }

    fn change(root: &Path, random: &mut StdRng) -> io::Result<()> {
        let mut path = || {
            let names = (0..random.random_range(1..3)).map(|_| random.random_range(0..3_u8));
            root.join(names.map(|it| it.to_string()).collect::<PathBuf>())
        };
        let (one, other) = (path(), path());
        let offset = random.random_range(0..20_000);
        let open = || File::options().write(true).open(&one);
        match random.random_range(0..10) {
            0 => remove(&one),
            1 => fs::create_dir(&one),
            2 => fs::rename(&one, &other),
            3 => fs::hard_link(&one, &other),
            4 => std::os::unix::fs::symlink("none/none", &one),
            5 => open()?.set_len(offset),
            6 => open()?.write_all_at(&random.random::<[u8; 9]>(), offset),
            7 => Ok(rustix::fs::lsetxattr(
                &one,
                "user.a",
                b"",
                XattrFlags::empty(),
            )?),
            8 => Ok(rustix::fs::lremovexattr(&one, "user.a")?),
            _ => fs::write(&one, offset.to_string()),
        }
    }

    #[test]
    fn each_pass_leaves_an_equal_tree_whatever_has_changed() {
        for seed in 0..8 {
            let mut random = StdRng::seed_from_u64(seed);
            let [source, target] = [(); 2].map(|()| tempfile::tempdir().unwrap());
            let (source, target) = (source.path(), target.path());
            let mut copied = HashMap::new();
            for _ in 0..40 {
                // Many changes are impossible, such as a write to a directory.
                (0..5).for_each(|_| drop(change(source, &mut random)));
                let mut pass = Pass {
                    before: copied,
                    copied: HashMap::new(),
                    links: HashMap::new(),
                    // Half of the seeds rely on change times, after the clock has ticked.
                    settled: if seed % 2 == 0 { i64::MAX } else { 0 },
                    buffers: [vec![0; CHUNK_BYTES], vec![0; CHUNK_BYTES]],
                    stop: &CancellationToken::new(),
                };
                pass.directory(&File::open(source).unwrap(), target, 0)
                    .unwrap();
                copied = pass.copied;
                let [source, target] = [source, target].map(|it| listing(it, &mut Vec::new()));
                assert_eq!(source, target, "seed {seed}");
                std::thread::sleep(std::time::Duration::from_millis(11));
            }
        }
    }
}
