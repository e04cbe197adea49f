//! Random changes to random trees. Owners, devices and capabilities take part only as root.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, lchown, symlink};

use rustix::fs::{
    CWD, FallocateFlags, FileType, Mode, RenameFlags, XattrFlags, fallocate, lremovexattr,
    lsetxattr, mknodat, renameat_with,
};

use super::*;

const NAMES: [&[u8]; 6] = [b"a", b"b", b"c", b"d.d", b"\xff\n", &[b'x'; 255]];
const CAPABILITY: [u8; 20] = [1, 0, 0, 2, 0, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

struct Writer {
    root: PathBuf,
    state: u128,
}

impl Writer {
    /// Reads the variables of `skep_testkit::seed`, whose crate takes minutes to build.
    fn new(pair: &Pair, case: u64) -> Writer {
        let variable = |name| std::env::var(name).ok()?.parse::<u64>().ok();
        let seed = variable("SKEP_SEED")
            .or_else(|| variable("SKEP_RUN_SEED"))
            .unwrap_or(1);
        eprintln!("case {case}: SKEP_SEED={seed} replays this");
        Writer {
            root: pair.source.clone(),
            state: (u128::from(seed) << 64) | u128::from(case),
        }
    }

    fn below(&mut self, limit: usize) -> usize {
        self.state = twox_hash::XxHash3_128::oneshot(&self.state.to_le_bytes());
        usize::try_from(self.state % limit as u128).unwrap()
    }

    fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())].clone()
    }

    fn offset(&mut self) -> u64 {
        let unit = self.pick(&[1, 4096, 65536]);
        (self.below(300_000) / unit * unit) as u64
    }

    /// Many changes do not apply to the entry that they pick, and fail.
    fn change(&mut self) {
        let all = paths(&self.root);
        let of_kind = |is: fn(&fs::Metadata) -> bool| -> Vec<_> {
            all.iter()
                .filter(|path| is(&path.symlink_metadata().unwrap()))
                .collect()
        };
        let (mut directories, files) = (
            of_kind(fs::Metadata::is_dir),
            of_kind(fs::Metadata::is_file),
        );
        directories.retain(|path| path.as_os_str().len() < 600);
        let old = self.pick(&all);
        let new = self
            .pick(&directories)
            .join(OsStr::from_bytes(self.pick(&NAMES)));
        let _ = match self.below(4) {
            0 => self.change_attributes(&old),
            1 if !files.is_empty() => {
                let file = self.pick(&files);
                self.change_contents(file)
            }
            _ => self.change_names(&old, &new),
        };
    }

    fn change_names(&mut self, old: &Path, new: &Path) -> io::Result<()> {
        match self.below(12) {
            0 | 1 => fs::create_dir(new),
            2 | 3 => fs::hard_link(old, new),
            4 => fs::rename(old, new),
            5 => Ok(renameat_with(CWD, old, CWD, new, RenameFlags::EXCHANGE)?),
            6 | 7 => fs::remove_file(new).or_else(|_| fs::remove_dir_all(new)),
            8 => symlink(self.pick(&["a", "..", "missing"]), new),
            9 => {
                let kind =
                    self.pick(&[FileType::Fifo, FileType::Socket, FileType::CharacterDevice]);
                // Major number 60 is reserved for local use, and has no driver.
                Ok(mknodat(
                    CWD,
                    new,
                    kind,
                    Mode::RWXU,
                    rustix::fs::makedev(60, 1),
                )?)
            }
            _ => fs::File::create_new(new).and_then(|_| self.change_contents(new)),
        }
    }

    fn change_contents(&mut self, path: &Path) -> io::Result<()> {
        let file = fs::File::options().write(true).open(path)?;
        let modified = file.metadata()?.modified()?;
        let punch = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match self.below(7) {
            0 => file.set_len(self.offset())?,
            1 => fallocate(&file, punch, self.offset(), self.offset())?,
            2 => fallocate(&file, FallocateFlags::empty(), self.offset(), self.offset())?,
            _ => {
                let data = vec![self.pick(&[0, 1, 2, 3]); self.pick(&[1, 5000, 150_000])];
                file.write_all_at(&data, self.offset())?;
            }
        }
        if self.below(2) == 0 {
            file.set_modified(modified)?;
        }
        Ok(())
    }

    fn change_attributes(&mut self, path: &Path) -> io::Result<()> {
        let id: u32 = self.pick(&[0, 70, 999]);
        let (name, value) = self.pick(&[
            ("user.empty", Vec::new()),
            ("user.id", id.to_string().into_bytes()),
            ("trusted.id", id.to_string().into_bytes()),
            ("security.capability", CAPABILITY.to_vec()),
            ("system.posix_acl_access", acl(id)),
            ("system.posix_acl_default", acl(id)),
        ]);
        match self.below(6) {
            0 if !path.is_symlink() => chmod(path, self.pick(&[0o555, 0o700, 0o6755, 0o1777])),
            1 if is_root() => lchown(path, Some(id), Some(id + 1)),
            2 => Ok(lremovexattr(path, name)?),
            _ => Ok(lsetxattr(path, name, &value, XattrFlags::empty())?),
        }
    }
}

#[test]
fn a_round_without_a_writer_makes_the_copy_exact() {
    for case in 0..12 {
        let mut pair = Pair::new();
        let mut writer = Writer::new(&pair, case);
        for _ in 0..12 {
            for _ in 0..writer.pick(&[1, 5, 60]) {
                writer.change();
            }
            if writer.below(2) == 0 {
                settle();
            }
            if writer.below(2) == 0 {
                pair.round();
                continue;
            }
            pair.round_with(|| {
                if writer.below(3) == 0 {
                    writer.change();
                }
            });
        }
        pair.round();
    }
}

#[test]
fn a_concurrent_writer_fails_no_round() {
    let mut pair = Pair::new();
    // The writer's thread can be preempted within a system call.
    pair.sender = Sender::new(&pair.source);
    let mut writer = Writer::new(&pair, 0);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| (0..2000).for_each(|_| writer.change()));
        while !writer.is_finished() {
            pair.unchecked_round();
            crate::size_of_tree(&pair.source).unwrap();
        }
    });
    pair.round();
}
