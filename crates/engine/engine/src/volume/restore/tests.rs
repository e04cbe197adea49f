//! A restore that is interrupted at each of its steps leaves the old content or the new one.

use std::cell::Cell;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

use skep_objects::api::volume::VolumeCreate;
use skep_runtime::image_disk;

use super::*;
use crate::volume::tests::{named, open};

/// `kind` changes from a file to a directory.
const BEFORE: [&str; 4] = ["both", "dir/old", "gone", "kind"];
const AFTER: [&str; 4] = ["added", "both", "dir/new", "kind/file"];

/// Each file's text is the mode of `root`.
fn write(root: &Path, files: &[&str], mode: u32) {
    for path in files.iter().map(|it| root.join(it)) {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, mode.to_string()).unwrap();
    }
    fs::set_permissions(root, Permissions::from_mode(mode)).unwrap();
}

fn describe(path: &Path) -> String {
    if !path.is_dir() {
        return fs::read_to_string(path).unwrap();
    }
    let mut names = directory::names(&File::open(path).unwrap()).unwrap();
    names.retain(|it| it != RESTORE_DIRECTORIES[0]);
    let entry = |it: &std::ffi::OsString| format!("{it:?}={}", describe(&path.join(it)));
    let entries: Vec<String> = names.iter().map(entry).collect();
    format!(
        "{:o}({})",
        path.metadata().unwrap().mode(),
        entries.join(" ")
    )
}

/// Those of a volume of the driver `skep`.
fn paths_in(dir: &Path) -> Paths {
    let data = dir.join("data");
    Paths {
        staging: RESTORE_DIRECTORIES.map(|it| data.join(it)),
        data,
        marker: None,
    }
}

/// Returns the descriptions of the old content and the new one.
fn stage(paths: &Paths) -> (String, String) {
    let new = paths.staging[0].join(NEW);
    write(&paths.data, &BEFORE, 0o750);
    write(&new, &AFTER, 0o711);
    (describe(&paths.data), describe(&new))
}

/// Returns whether `work` ended before the crash point with this number.
fn crash_at(
    number: usize,
    paths: &Paths,
    work: impl FnOnce(&Transaction<'_>) -> io::Result<()>,
) -> bool {
    let passed = Cell::new(0);
    let point = || match passed.replace(passed.get() + 1) == number {
        true => Err(io::Error::other("crash")),
        false => Ok(()),
    };
    let transaction = Transaction::open(&paths.staging[0], &paths.data, &point);
    let done = work(&transaction.unwrap().unwrap());
    done.inspect_err(|it| assert_eq!(it.to_string(), "crash"))
        .is_ok()
}

fn swap_until(number: usize, paths: &Paths) -> bool {
    crash_at(number, paths, |it| it.commit(Path::new("")))
}

/// `added` and `both` are restored, the others are not.
fn swap_half(paths: &Paths) {
    assert!(!swap_until(6, paths));
    assert!(paths.data.join("added").exists() && paths.data.join("gone").exists());
}

#[test]
fn a_crash_at_any_point_of_the_swap_and_of_its_rollback_leaves_one_version() {
    for first in 0.. {
        for second in 0.. {
            let dir = tempfile::tempdir().unwrap();
            let paths = paths_in(dir.path());
            let (old, new) = stage(&paths);
            let is_committed = swap_until(first, &paths);
            let is_rolled_back = crash_at(second, &paths, |it| it.roll_back());
            paths.recover("data", false).unwrap();
            let found = describe(&paths.data);
            assert!(
                found == new || found == old && !is_committed,
                "{first} {second}: {found}"
            );
            assert!(!paths.staging[0].exists());
            if is_committed {
                return;
            }
            if is_rolled_back {
                break;
            }
        }
    }
}

/// A copy of the image lacks what is only in memory, as after a power cut. After a sync it is what a replica has.
#[test]
fn a_power_cut_or_failover_at_any_point_leaves_one_version() {
    for (point, is_synced) in (0..).flat_map(|it| [(it, false), (it, true)]) {
        let dir = tempfile::tempdir().unwrap();
        let [image, copy, root] = ["image", "copy", "root"].map(|it| dir.path().join(it));
        fs::create_dir(&root).unwrap();
        image_disk::make(&image, 32 << 20).unwrap();
        image_disk::mount(&image, &root, |_| {}).unwrap();
        let sync = || rustix::fs::syncfs(File::open(&root).unwrap()).unwrap();
        let paths = paths_in(&root);
        let (old, new) = stage(&paths);
        sync();
        let is_committed = swap_until(point, &paths);
        if is_synced {
            sync();
        }
        fs::copy(&image, &copy).unwrap();
        image_disk::unmount(&image, &root).unwrap();
        image_disk::mount(&copy, &root, |_| {}).unwrap();
        let found = paths.recover("data", false).map(|()| describe(&paths.data));
        image_disk::unmount(&copy, &root).unwrap();
        let found = found.unwrap();
        assert!(
            found == new || found == old && !is_committed,
            "{point} {is_synced}: {found}"
        );
        if is_committed {
            return;
        }
    }
}

#[test]
fn a_part_appears_together_with_its_missing_parents() {
    for part in ["dir", "both", "dir/a/b/c"] {
        for point in 0.. {
            let dir = tempfile::tempdir().unwrap();
            let paths = paths_in(dir.path());
            let (old, new) = stage(&paths);
            for number in 0..3 {
                fs::create_dir_all(paths.staging[0].join(format!("new.parents/{number}"))).unwrap();
            }
            let is_committed = crash_at(point, &paths, |it| it.commit(Path::new(part)));
            paths.recover("data", false).unwrap();
            if is_committed || describe(&paths.data) != old {
                assert_eq!(describe(&paths.data.join(part)), new, "{part} {point}");
                assert!(paths.data.join("gone").exists());
                break;
            }
        }
    }
}

#[test]
fn a_restore_on_shared_storage_is_rolled_back_only_by_its_host() {
    let dir = tempfile::tempdir().unwrap();
    let mut paths = paths_in(dir.path());
    paths.marker = Some(dir.path().join(MARKER));
    let (old, _) = stage(&paths);
    paths.recover("data", false).unwrap();
    swap_half(&paths);
    let refused = paths.recover("data", false).unwrap_err().to_string();
    assert!(refused.contains("another host"), "{refused}");
    fs::write(dir.path().join(MARKER), "").unwrap();
    paths.recover("data", false).unwrap();
    assert_eq!(describe(&paths.data), old);
}

#[tokio::test]
async fn a_half_swapped_volume_is_never_mounted() {
    for driver in ["", skep_lease::DRIVER] {
        let dir = tempfile::tempdir().unwrap();
        let volumes = open(dir.path());
        let size = [("size".to_owned(), "32m".to_owned())];
        let request = VolumeCreate {
            driver: driver.to_owned(),
            driver_opts: (!driver.is_empty()).then(|| size.into()),
            ..named("data")
        };
        volumes.create(request).await.unwrap();
        let content = volumes.open_content("data", "test").unwrap();
        let (_, paths) = volumes.restore_state("data", content.path()).unwrap();
        let (old, _) = stage(&paths);
        swap_half(&paths);
        let journal = paths.staging[0].join("journal");
        let intact = fs::read(&journal).unwrap();
        for damaged in ["../volume.json\0", "..\0", "\0", "cut"] {
            fs::write(&journal, damaged).unwrap();
            let refused = volumes.mount("data", "container").unwrap_err().to_string();
            assert!(refused.contains("journal is damaged"), "{refused}");
        }
        fs::write(&journal, intact).unwrap();
        drop(content);
        let content = volumes.open_content("data", "test").unwrap();
        assert_eq!(describe(content.path()), old);
        assert!(!paths.staging[0].exists());
    }
}

#[tokio::test]
async fn a_container_that_starts_during_the_download_stops_the_swap() {
    let dir = tempfile::tempdir().unwrap();
    let volumes = open(dir.path());
    volumes.create(named("data")).await.unwrap();
    let restore = volumes.begin_restore("data").unwrap();
    let (old, new) = stage(&restore.paths);
    let data = volumes.mount("data", "container").unwrap();
    restore.commit(Path::new(""), false).unwrap_err();
    assert_eq!(describe(&data), old);
    restore.commit(Path::new(""), true).unwrap();
    drop(restore);
    assert_eq!(describe(&data), new);
}
