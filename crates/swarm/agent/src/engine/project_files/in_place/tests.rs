use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::Path;

use super::Entry;
use super::copier::Copier;

/// Copies a directory with these files to `project/conf`, and returns how many were left out.
fn copy(root: &Path, files: &[(&str, &str)]) -> usize {
    copy_with(root, files, None)
}

/// `ignored` is what Git ignores, if the client has said that.
fn copy_with(root: &Path, files: &[(&str, &str)], ignored: Option<&str>) -> usize {
    let meta = root.metadata().unwrap();
    let entry = |mode, data: &str| Entry {
        mode,
        uid: meta.uid(),
        gid: meta.gid(),
        data: data.into(),
        ..Entry::default()
    };
    let mut dir = entry(0o040_755, "");
    for &(name, data) in files {
        dir.children.insert(name.to_owned(), entry(0o100_600, data));
    }
    if let Some(ignored) = ignored {
        dir.mark_tracked(&[ignored.into()]);
    }
    Copier::run(
        &root.join("markers"),
        &root.join("project/conf"),
        &dir,
        true,
    )
    .unwrap()
    .len()
}

fn listing(root: &Path) -> String {
    let entries = fs::read_dir(root.join("project/conf")).unwrap().flatten();
    let mut all = Vec::from_iter(entries.map(|it| {
        let data = fs::read_to_string(it.path()).unwrap();
        format!("{}={data}", it.file_name().to_string_lossy())
    }));
    all.sort();
    all.join(" ")
}

#[test]
fn unchanged_files_follow_the_project() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        copy(dir.path(), &[("a", "1"), ("b", "")]);
        assert_eq!(listing(dir.path()), "a=1 b=");
        copy(dir.path(), &[("a", "2"), ("c", "2")]);
        assert_eq!(listing(dir.path()), "a=2 c=2");
    }
}

#[test]
fn beside_data_only_unchanged_text_is_updated() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    copy(root, &[("a", "1"), ("b", "1"), ("c", "1"), ("db", "\0")]);
    fs::write(root.join("project/conf/b"), "own").unwrap();
    assert_eq!(
        copy(root, &[("a", "2"), ("b", "2"), ("db", "2"), ("new", "2")]),
        3
    );
    assert_eq!(listing(root), "a=2 b=own c=1 db=\0");
}

#[test]
fn links_of_the_node_are_not_followed() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    for name in ["project", "other"] {
        fs::create_dir(root.join(name)).unwrap();
    }
    symlink("../other", root.join("project/conf")).unwrap();
    assert_eq!(copy(root, &[("a", "1")]), 1);
    assert_eq!(listing(root), "");
}

#[test]
fn a_written_file_is_reported_only_if_the_project_has_changed_it() {
    let dir = tempfile::tempdir().unwrap();
    copy(dir.path(), &[("a", "1")]);
    fs::write(dir.path().join("project/conf/a"), "own").unwrap();
    let reported = ["1", "2", "2", "1", ""].map(|it| copy(dir.path(), &[("a", it)]));
    assert_eq!(reported, [0, 1, 1, 0, 0]);
}

#[test]
fn a_deleted_file_stays_deleted_and_a_binary_one_stays() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    copy(root, &[("db", "\0"), ("install", "1")]);
    fs::remove_file(root.join("project/conf/install")).unwrap();
    copy(root, &[("install", "1")]);
    assert_eq!(listing(root), "db=\0");
    fs::remove_dir_all(root.join("project")).unwrap();
    copy(root, &[("install", "1")]);
    assert_eq!(listing(root), "install=1");
}

#[test]
fn beside_data_tracked_files_sync_whole_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let sync = |files: &[(&str, &str)], ignored| copy_with(root, files, Some(ignored));
    sync(&[("a", "1"), ("gone", "1"), ("seed", "1")], "seed");
    fs::write(root.join("project/conf/data"), "own").unwrap();
    sync(&[("a", "2"), ("new", "2"), ("dev", "2")], "dev");
    assert_eq!(listing(root), "a=2 data=own new=2 seed=1");
    fs::write(root.join("project/conf/new"), "own").unwrap();
    assert_eq!(sync(&[("a", "3"), ("new", "3")], "dev"), 1);
    assert_eq!(sync(&[("a", "3")], "dev"), 1);
    assert_eq!(listing(root), "a=2 data=own new=own seed=1");
}
