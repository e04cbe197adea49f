//! A tree with its copy, and a comparison that shares no code with them.

mod random;
mod streams;
mod trees;

use std::collections::HashMap;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{lgetxattr, llistxattr};
use tempfile::TempDir;

use crate::wire::{Output, write_frames};
use crate::{Receiver, Round, Sender};

/// Two ticks of the slowest kernel clock.
const SETTLE_TIME: Duration = Duration::from_millis(20);

struct Pair {
    source: PathBuf,
    copy: PathBuf,
    sender: Sender,
    receiver: Receiver,
    scratch: [TempDir; 2],
}

impl Pair {
    fn new() -> Pair {
        let scratch = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let [source, copy] = [0, 1].map(|side| scratch[side].path().join("root"));
        fs::create_dir(&source).unwrap();
        fs::create_dir(&copy).unwrap();
        let mut sender = Sender::new(&source);
        sender.settle_time = SETTLE_TIME;
        Pair {
            sender,
            receiver: Receiver::new(&copy).unwrap(),
            source,
            copy,
            scratch,
        }
    }

    /// A round without a writer, after which the copy must be exact.
    fn round(&mut self) -> Round {
        let round = self.unchecked_round();
        assert_eq!(describe(&self.copy), describe(&self.source));
        round
    }

    fn unchecked_round(&mut self) -> Round {
        let mut stream = Vec::new();
        let sent = self.sender.round(&mut stream).unwrap();
        self.receive(stream, sent);
        sent
    }

    /// Calls `writer` before each entry and after each block.
    fn round_with(&mut self, mut writer: impl FnMut()) {
        let mut stream = Vec::new();
        let mut sink = |batch: Vec<u8>| {
            writer();
            write_frames(&mut stream, &batch)
        };
        let (sent, last) = self.sender.scan(Output::new(0, &mut sink)).unwrap();
        write_frames(&mut stream, &last).unwrap();
        self.receive(stream, sent);
    }

    fn receive(&mut self, mut stream: Vec<u8>, sent: Round) {
        stream.extend(b"next");
        let mut rest = stream.as_slice();
        assert_eq!(self.receiver.round(&mut rest).unwrap(), sent);
        assert_eq!(rest, b"next");
    }
}

impl Drop for Pair {
    /// `TempDir` cannot remove read-only directories.
    fn drop(&mut self) {
        for side in &self.scratch {
            let _ = crate::receive::entries::remove(&fs::File::open(side.path()).unwrap(), c"root");
        }
    }
}

/// Lets all files become old enough for a stamp.
fn settle() {
    std::thread::sleep(SETTLE_TIME);
}

fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn chmod(path: &Path, mode: u32) -> std::io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
}

/// An ACL in the kernel's encoding that lets `user` read.
fn acl(user: u32) -> Vec<u8> {
    let entries = [
        (1, 7, !0),
        (2, 4, user),
        (4, 5, !0),
        (0x10, 5, !0),
        (0x20, 0, !0),
    ];
    let words = entries
        .into_iter()
        .flat_map(|(tag, bits, id)| [tag | (bits << 16), id]);
    [2].into_iter()
        .chain(words)
        .flat_map(u32::to_le_bytes)
        .collect()
}

fn paths(root: &Path) -> Vec<PathBuf> {
    let mut all = vec![root.to_owned()];
    if fs::symlink_metadata(root).unwrap().is_dir() {
        all.extend(
            fs::read_dir(root)
                .unwrap()
                .flat_map(|entry| paths(&entry.unwrap().path())),
        );
    }
    all.sort();
    all
}

fn xattrs(path: &Path) -> Vec<(String, Vec<u8>)> {
    let (mut names, mut value) = ([0; 4096], [0; 4096]);
    let length = llistxattr(path, &mut names).unwrap();
    let mut all = Vec::new();
    for name in str::from_utf8(&names[..length])
        .unwrap()
        .split_terminator('\0')
    {
        let length = lgetxattr(path, name, &mut value).unwrap();
        all.push((name.to_owned(), value[..length].to_vec()));
    }
    all.sort();
    all
}

fn describe(root: &Path) -> Vec<String> {
    let mut first_names = HashMap::new();
    let line = |path: PathBuf| {
        let stat = fs::symlink_metadata(&path).unwrap();
        let name = path.strip_prefix(root).unwrap();
        let first = first_names.entry(stat.ino()).or_insert(name.to_owned());
        let contents = stat
            .is_file()
            .then(|| twox_hash::XxHash3_128::oneshot(&fs::read(&path).unwrap()));
        let time = stat.modified().unwrap();
        let numbers = (
            stat.mode(),
            stat.uid(),
            stat.gid(),
            stat.rdev(),
            stat.nlink(),
        );
        format!(
            "{:?}",
            (
                name,
                first,
                numbers,
                time,
                contents,
                fs::read_link(&path).ok(),
                xattrs(&path)
            )
        )
    };
    paths(root).into_iter().map(line).collect()
}
