//! The rules of a sync.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use skep_objects::project_files::Entry;

use super::source::Source;
use super::sync;

/// The content of each file, by its path.
type Files = BTreeMap<String, String>;

struct Volume(tempfile::TempDir);

/// Reads `PATH=CONTENT PATH=CONTENT`.
fn files(text: &str) -> Files {
    let pairs = text.split(' ').filter_map(|word| word.split_once('='));
    pairs
        .map(|(path, content)| (path.to_owned(), content.to_owned()))
        .collect()
}

impl Volume {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self, below: &str) -> PathBuf {
        self.0.path().join("files").join(below)
    }

    /// Git ignores what ends with `.db`. Returns the conflicts.
    fn sync(&self, project: &Files) -> String {
        let mut root = Entry {
            mode: 0o040_755,
            ..Entry::default()
        };
        for (path, content) in project {
            let mut entry = &mut root;
            for name in path.split('/') {
                entry.mode = 0o040_755;
                entry = entry.children.entry(name.to_owned()).or_default();
            }
            entry.mode = 0o100_644;
            entry.data = content.clone().into();
            entry.is_ignored = path.ends_with(".db");
        }
        self.sync_entry(&root)
    }

    fn sync_entry(&self, root: &Entry) -> String {
        let source = Source::Packed(root.pack().unwrap());
        let conflicts = sync::run(self.0.path(), Path::new("files"), Some(source)).unwrap();
        Vec::from_iter(conflicts.iter().map(|path| format!("./{}", path.display()))).join(" ")
    }

    fn write(&self, path: &str, content: &str) {
        fs::create_dir_all(self.path(path).parent().unwrap()).unwrap();
        fs::write(self.path(path), content).unwrap();
    }

    fn read(&self) -> Files {
        let (mut all, mut open) = (Files::new(), vec![self.path("")]);
        while let Some(path) = open.pop() {
            if path.is_dir() {
                open.extend(
                    fs::read_dir(path)
                        .unwrap()
                        .map(|entry| entry.unwrap().path()),
                );
            } else {
                let name = path.strip_prefix(self.path("")).unwrap().display();
                all.insert(name.to_string(), fs::read_to_string(&path).unwrap());
            }
        }
        all
    }
}

#[test]
fn what_the_project_has_changed_is_synced_and_all_else_stays() {
    let volume = Volume::new();
    volume.sync(&files("edited=1 gone=1 d/gone=1 written=1 kind=1"));
    volume.write("d/data", "x");
    volume.write("written", "x");
    assert_eq!(
        volume.sync(&files("edited=2 new/a=2 written=1 kind/a=2")),
        ""
    );
    assert_eq!(
        volume.read(),
        files("edited=2 new/a=2 written=x d/data=x kind/a=2")
    );
}

#[test]
fn a_mount_syncs_whole_or_not_at_all() {
    let volume = Volume::new();
    volume.sync(&files("a=1 b=1"));
    volume.write("b", "x");
    assert_eq!(volume.sync(&files("a=2 b=2 c=2")), "./b");
    assert_eq!(volume.sync(&files("a=2")), "./b");
    assert_eq!(volume.read(), files("a=1 b=x"));
    fs::remove_file(volume.path("b")).unwrap();
    assert_eq!(volume.sync(&files("a=2 b=2 c=2")), "");
    assert_eq!(volume.read(), files("a=2 b=2 c=2"));
}

#[test]
fn ignored_files_are_left_alone_once_others_have_written() {
    let volume = Volume::new();
    volume.sync(&files("a=1 one.db=1 two.db=1"));
    volume.sync(&files("a=1 one.db=2 two.db=1"));
    volume.write("journal", "x");
    assert_eq!(volume.sync(&files("a=3 one.db=3 three.db=3")), "");
    assert_eq!(volume.read(), files("a=3 one.db=2 two.db=1 journal=x"));
}

#[test]
fn a_missing_source_removes_nothing() {
    let volume = Volume::new();
    let sync_nothing = || sync::run(volume.0.path(), Path::new("files"), None).unwrap();
    sync_nothing();
    assert!(volume.path("").is_dir());
    volume.sync(&files("a.db=1"));
    sync_nothing();
    assert_eq!(volume.read(), files("a.db=1"));
}

#[test]
fn a_mounted_file_keeps_its_inode_and_what_a_container_wrote() {
    let volume = Volume::new();
    let path = volume.0.path().join("files");
    let sync = |content: &str| {
        volume.sync_entry(&Entry {
            mode: 0o100_600,
            data: content.into(),
            ..Entry::default()
        })
    };
    sync("longer");
    let inode = path.metadata().unwrap().ino();
    sync("[]");
    assert_eq!(path.metadata().unwrap().ino(), inode);
    assert_eq!(fs::read_to_string(&path).unwrap(), "[]");
    fs::write(&path, "[1]").unwrap();
    assert_eq!(sync("[]"), "");
    assert_eq!(sync("{}"), "./");
    assert_eq!(fs::read_to_string(&path).unwrap(), "[1]");
}

#[test]
fn another_checkout_does_not_change_the_permissions_of_a_directory_with_data() {
    let volume = Volume::new();
    let sync_as = |mode: u32| {
        let file = Entry {
            mode: 0o100_000 | mode,
            ..Entry::default()
        };
        let children = [("keep".to_owned(), file)].into();
        assert_eq!(
            volume.sync_entry(&Entry {
                mode: 0o040_000 | mode,
                children,
                ..Entry::default()
            }),
            ""
        );
        ["", "keep"].map(|path| volume.path(path).metadata().unwrap().mode() & 0o777)
    };
    sync_as(0o750);
    assert_eq!(sync_as(0o700), [0o700; 2]);
    volume.write("table", "row");
    assert_eq!(sync_as(0o755), [0o700, 0o755]);
    volume.write("keep", "written");
    assert_eq!(sync_as(0o711), [0o700, 0o755]);
}

#[test]
fn a_link_of_a_container_is_not_followed() {
    let (volume, outside) = (Volume::new(), tempfile::tempdir().unwrap());
    volume.sync(&files("d/a=1"));
    fs::rename(volume.path("d/a"), outside.path().join("a")).unwrap();
    fs::remove_dir(volume.path("d")).unwrap();
    symlink(outside.path(), volume.path("d")).unwrap();
    assert_eq!(volume.sync(&files("d/a=2")), "./d");
    assert_eq!(fs::read_to_string(outside.path().join("a")).unwrap(), "1");
}

#[test]
fn random_edits_and_writes_follow_the_rules() {
    const PATHS: [&str; 5] = ["a", "b", "d/a", "d/e/a", "f/a"];
    for seed in 0..40 {
        let mut random = StdRng::seed_from_u64(seed);
        let volume = Volume::new();
        let [mut project, mut synced, mut expected] = [(); 3].map(|()| Files::new());
        volume.sync(&project);
        for step in 0..25 {
            let path = PATHS[random.random_range(0..PATHS.len())].to_owned();
            match random.random_range(0..8) {
                0 => {
                    volume.write(&path, "written");
                    expected.insert(path, "written".to_owned());
                }
                1 | 2 => {
                    let _ = fs::remove_file(volume.path(&path));
                    expected.remove(&path);
                }
                3 | 4 => _ = project.remove(&path),
                _ => _ = project.insert(path, step.to_string()),
            }
            let changed = PATHS
                .into_iter()
                .filter(|path| project.get(*path) != synced.get(*path));
            let changed = Vec::from_iter(changed);
            let is_foreign =
                |path: &&str| expected.get(*path).is_some_and(|text| text == "written");
            let has_conflict = changed.iter().any(is_foreign);
            assert_eq!(!volume.sync(&project).is_empty(), has_conflict, "{seed}");
            if !has_conflict {
                for path in changed {
                    expected.remove(path);
                    expected.extend(
                        project
                            .get(path)
                            .map(|text| (path.to_owned(), text.clone())),
                    );
                }
                synced.clone_from(&project);
            }
            assert_eq!(volume.read(), expected, "seed {seed}, step {step}");
        }
    }
}
