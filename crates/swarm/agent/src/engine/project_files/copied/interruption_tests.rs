//! A sync that follows interrupted ones ends with exactly its own version.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use skep_objects::project_files::Entry;

use super::source::Source;
use super::sync;

const MOUNT: &str = "files";
const FILE: u32 = 0o100_000;
const DIRECTORY: u32 = 0o040_000;
const LINK: u32 = 0o120_000;

struct Volume(tempfile::TempDir);

impl Volume {
    fn new() -> Self {
        // The test makes thousands of syncs, and needs no disk.
        Self(tempfile::tempdir_in("/dev/shm").unwrap())
    }

    fn mount(&self) -> PathBuf {
        self.0.path().join(MOUNT)
    }

    /// Returns the conflicts, or `None` if the sync needs more than so many steps.
    fn sync_steps(&self, version: &Entry, steps: usize) -> Option<Vec<PathBuf>> {
        let left = Cell::new(steps);
        let checkpoint = || {
            let rest = left.get().checked_sub(1);
            left.set(rest.ok_or(io::ErrorKind::Interrupted)?);
            Ok(())
        };
        let source = Some(Source::Packed(version.pack().unwrap()));
        match sync::run_with_checkpoints(self.0.path(), MOUNT.as_ref(), source, &checkpoint) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => None,
            result => Some(result.unwrap()),
        }
    }

    fn sync(&self, version: &Entry) -> Vec<PathBuf> {
        self.sync_steps(version, usize::MAX).unwrap()
    }
}

fn read(path: &Path) -> Entry {
    let meta = path.symlink_metadata().unwrap();
    let mut entry = Entry {
        mode: meta.mode(),
        uid: meta.uid(),
        gid: meta.gid(),
        ..Entry::default()
    };
    if meta.is_symlink() {
        entry.data = fs::read_link(path).unwrap().into_os_string().into_vec();
    } else if meta.is_file() {
        entry.data = fs::read(path).unwrap();
    } else {
        for child in fs::read_dir(path).unwrap().map(Result::unwrap) {
            let name = child.file_name().into_string().unwrap();
            entry.children.insert(name, read(&child.path()));
        }
    }
    entry
}

/// Names, contents and attributes are few, so that two versions differ in every way and agree in some.
fn random_entry(random: &mut StdRng, depth: usize, owners: &[(u32, u32)]) -> Entry {
    let kinds: &[u32] = match depth {
        0 => &[DIRECTORY, DIRECTORY, FILE],
        1 => &[DIRECTORY, DIRECTORY, FILE, FILE, LINK],
        _ => &[FILE, LINK],
    };
    let kind = *kinds.choose(random).unwrap();
    let (uid, gid) = *owners.choose(random).unwrap();
    let mut entry = Entry {
        mode: kind | [0o755, 0o700].choose(random).unwrap(),
        uid,
        gid,
        ..Entry::default()
    };
    if kind == DIRECTORY {
        for name in ["a", "b"] {
            if random.random_bool(0.7) {
                let child = random_entry(random, depth + 1, owners);
                entry.children.insert(name.to_owned(), child);
            }
        }
    } else {
        entry.data = (*["1", "second"].choose(random).unwrap()).into();
    }
    if kind == LINK {
        // A link has no permissions, and keeps its first owner.
        entry.mode = LINK | 0o777;
        (entry.uid, entry.gid) = owners[0];
    }
    entry
}

/// Only root can give a file away.
fn possible_owners() -> Vec<(u32, u32)> {
    let own = Volume::new().0.path().metadata().unwrap();
    let mut owners = vec![(own.uid(), own.gid())];
    owners.extend((own.uid() == 0).then_some((1000, 1000)));
    owners
}

#[test]
fn any_version_is_reached_exactly_after_an_interruption_at_any_step() {
    let owners = possible_owners();
    for seed in 0..100 {
        let mut random = StdRng::seed_from_u64(seed);
        let versions = [(); 3].map(|()| random_entry(&mut random, 0, &owners));
        let mut steps = 0;
        let mut is_interrupted = true;
        while is_interrupted {
            for (number, target) in versions.iter().enumerate() {
                let case = format!("seed {seed}, {steps} steps, version {number}");
                let volume = Volume::new();
                // The first sync of a volume can be interrupted too.
                if seed % 5 > 0 {
                    volume.sync(&versions[0]);
                }
                is_interrupted = volume.sync_steps(&versions[1], steps).is_none();
                // So can the recovery.
                for _ in 0..random.random_range(0..3) {
                    let version = versions.choose(&mut random).unwrap();
                    volume.sync_steps(version, random.random_range(0..12));
                }
                assert_eq!(volume.sync(target), Vec::<PathBuf>::new(), "{case}");
                assert_eq!(read(&volume.mount()), *target, "{case}");
            }
            steps += 1;
        }
    }
}

fn file(content: &str) -> Entry {
    Entry {
        mode: FILE | 0o644,
        data: content.into(),
        ..Entry::default()
    }
}

#[test]
fn a_half_overwritten_file_is_replaced_unless_a_container_has_written_it() {
    for (left, expected) in [
        ("newold", "oldold"),
        ("newnewn", "oldold"),
        ("newrow", "newrow"),
        ("new", "new"),
    ] {
        let volume = Volume::new();
        volume.sync(&file("oldold"));
        assert_eq!(volume.sync_steps(&file("newnewnew"), 2), None);
        fs::write(volume.mount(), left).unwrap();
        volume.sync(&file("oldold"));
        assert_eq!(fs::read_to_string(volume.mount()).unwrap(), expected);
    }
}

#[test]
fn what_a_container_has_done_stays_after_an_interruption() {
    let directory = |files: &[(&str, &str)]| Entry {
        mode: DIRECTORY | 0o755,
        children: BTreeMap::from_iter(
            files
                .iter()
                .map(|(name, content)| ((*name).to_owned(), file(content))),
        ),
        ..Entry::default()
    };
    let first = directory(&[("deleted", "1"), ("old", "1"), ("page", "1")]);
    let second = directory(&[("deleted", "1"), ("new", "2"), ("page", "2")]);
    for steps in 0..10 {
        let volume = Volume::new();
        volume.sync(&first);
        fs::remove_file(volume.mount().join("deleted")).unwrap();
        volume.sync_steps(&second, steps);
        fs::write(volume.mount().join("upload"), "x").unwrap();
        volume.sync(&first);
        let found = read(&volume.mount()).children;
        assert_eq!(Vec::from_iter(found.keys()), ["old", "page", "upload"]);
        assert_eq!(found["page"].data, b"1");
    }
}
