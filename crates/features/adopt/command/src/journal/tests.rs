//! Tests that kill a migration at each step, then resume it or roll it back.

use std::collections::BTreeMap;

use super::*;
use crate::undo_check::UndoCheck;

/// What Docker had: a container's layer, a volume, a log, a layer of an image.
const DOCKER: [(&str, &str); 5] = [
    ("docker/overlay2/a/diff/etc/written", "by a container"),
    ("docker/volumes/db/_data/table", "rows"),
    ("docker/containers/a/a-json.log", "lines"),
    ("docker/overlay2/base/diff/bin/sh", "program"),
    ("skep/names.json", "{\"own\":1}"),
];

struct Root(tempfile::TempDir);

impl Root {
    fn new() -> Self {
        let root = Self(tempfile::tempdir().unwrap());
        for (path, text) in DOCKER {
            let path = root.at(path);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        root
    }

    fn at(&self, path: &str) -> PathBuf {
        self.0.path().join(path)
    }

    fn journal(&self, fuel: Option<usize>) -> Journal {
        let mut journal = Journal::open(&self.at("adopt")).unwrap();
        journal.fuel = fuel;
        journal
    }

    fn steps(&self) -> Vec<Step> {
        let rename = |from: &str, to: &str| Step::Rename {
            from: self.at(from),
            to: self.at(to),
        };
        let make = |path: &str| Step::Make {
            path: self.at(path),
            mode: 0o755,
        };
        vec![
            Step::Link {
                from: self.at("docker/overlay2/base/diff"),
                to: self.at("skep/layers/base"),
            },
            Step::write(self.at("skep/names.json"), "{\"own\":1,\"new\":2}", 0o600).unwrap(),
            make("skep/containers/a"),
            Step::write(self.at("skep/containers/a/container.json"), "{}", 0o644).unwrap(),
            rename("docker/overlay2/a/diff", "skep/containers/a/upper"),
            rename("docker/containers/a/a-json.log", "skep/containers/a/a.log"),
            make("skep/volumes/db"),
            rename("docker/volumes/db/_data", "skep/volumes/db/_data"),
            Step::redirect(self.at("docker/volumes/db"), self.at("skep/volumes/db")).unwrap(),
        ]
    }

    fn files(&self) -> BTreeMap<String, String> {
        let mut files = BTreeMap::new();
        let mut folders = vec![self.0.path().to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                let name = path.strip_prefix(self.0.path()).unwrap();
                let name = name.display().to_string();
                if path.is_dir() {
                    folders.push(path);
                } else if !name.starts_with("adopt/") {
                    files.insert(name, fs::read_to_string(path).unwrap());
                }
            }
        }
        files
    }
}

/// Kills the work after each number of steps, until it gets to its end.
fn kill_again_and_again(root: &Root, fuels: &[usize], work: fn(&mut Journal) -> Result<()>) {
    for fuel in fuels {
        if work(&mut root.journal(Some(*fuel))).is_ok() {
            return;
        }
    }
    work(&mut root.journal(None)).unwrap();
}

#[test]
fn a_migration_killed_at_any_step_resumes_and_loses_nothing() {
    let whole = Root::new();
    let steps = whole.steps();
    whole.journal(None).perform(steps, &mut |_| {}).unwrap();
    let moved = whole.files();
    assert_eq!(
        moved["skep/containers/a/upper/etc/written"],
        "by a container"
    );
    assert_eq!(moved["skep/volumes/db/_data/table"], "rows");
    assert_eq!(moved["docker/volumes/db/_data/table"], "rows");
    for first in 0..10 {
        for second in 0..10 {
            let root = Root::new();
            let steps = root.steps();
            let begun = root.journal(Some(first)).perform(steps, &mut |_| {});
            assert_eq!(begun.is_ok(), first >= 9);
            assert!(root.journal(None).is_open());
            kill_again_and_again(&root, &[second, first], |it| it.resume(&mut |_| {}));
            assert_eq!(root.files(), moved, "{first} {second}");
            root.journal(None).seal().unwrap();
            assert!(!root.journal(None).is_open());
        }
    }
}

#[test]
fn a_migration_killed_at_any_step_rolls_back_with_later_writes() {
    for first in 0..10 {
        for second in 0..10 {
            let root = Root::new();
            let before = root.files();
            let steps = root.steps();
            let _ = root.journal(Some(first)).perform(steps, &mut |_| {});
            let is_moved = first >= 8;
            if is_moved {
                fs::write(root.at("skep/volumes/db/_data/more"), "since").unwrap();
                fs::write(root.at("skep/containers/a/hosts"), "skep's own").unwrap();
            }
            kill_again_and_again(&root, &[second, first], |it| it.undo(&mut |_| {}));
            assert!(root.journal(None).returns());
            let mut expect = before;
            if is_moved {
                expect.insert("docker/volumes/db/_data/more".into(), "since".into());
            }
            assert_eq!(root.files(), expect, "{first} {second}");
            root.journal(None).close().unwrap();
            assert!(root.journal(None).is_empty());
        }
    }
}

#[test]
fn a_line_that_was_cut_off_was_not_begun() {
    let root = Root::new();
    let before = root.files();
    let steps = root.steps();
    let (first, rest) = steps.split_at(4);
    root.journal(None)
        .perform(first.to_vec(), &mut |_| {})
        .unwrap();
    let path = root.at("adopt/journal");
    let mut text = fs::read_to_string(&path).unwrap();
    let line = serde_json::to_string(&Line::Begin(rest.to_vec())).unwrap();
    text += &line[..line.len() - 9];
    fs::write(&path, text).unwrap();
    let mut journal = root.journal(None);
    journal.resume(&mut |_| {}).unwrap();
    assert!(root.at("docker/volumes/db/_data").exists());
    journal.undo(&mut |_| {}).unwrap();
    assert_eq!(root.files(), before);
}

#[test]
fn what_the_user_removed_meanwhile_does_not_block_a_rollback() {
    let root = Root::new();
    let steps = root.steps();
    root.journal(None).perform(steps, &mut |_| {}).unwrap();
    fs::remove_dir_all(root.at("skep/volumes/db")).unwrap();
    root.journal(None).undo(&mut |_| {}).unwrap();
    assert!(!root.at("docker/volumes/db/_data").exists());
    assert!(root.at("docker/overlay2/a/diff/etc/written").exists());
}

#[test]
fn the_check_finds_exactly_what_keeps_steps_from_being_undone() {
    // What is created at an old path, and whether that is in the way. A name that ends with a slash is a directory.
    for (created, is_blocked) in [
        ("docker/other", false),
        ("docker/volumes/db/_data/", false),
        ("docker/volumes/db/_data/a/b/", false),
        ("docker/volumes/db/_data/a/file", true),
        ("docker/volumes/db/_data", true),
        ("docker/containers/a/a-json.log/", false),
        ("docker/containers/a/a-json.log", true),
        ("docker/overlay2/a/diff/file", true),
    ] {
        for is_linked in [false, true] {
            let root = Root::new();
            let before = root.files();
            let mut steps = root.steps();
            steps.retain(|step| is_linked || !matches!(step, Step::Redirect { .. }));
            let mut journal = root.journal(None);
            journal.perform(steps.clone(), &mut |_| {}).unwrap();
            if is_linked && created.contains("volumes") {
                fs::remove_file(root.at("docker/volumes/db")).unwrap();
            }
            let (folder, file) = created.rsplit_once('/').unwrap();
            fs::create_dir_all(root.at(folder)).unwrap();
            if !file.is_empty() {
                fs::write(root.at(created), "later").unwrap();
            }
            let problems = UndoCheck::new(&steps, &root.at("staging"), &[]).problems();
            assert_eq!(!problems.is_empty(), is_blocked, "{created}: {problems:?}");
            assert_eq!(journal.undo(&mut |_| {}).is_err(), is_blocked, "{created}");
            let mut after = root.files();
            assert_eq!(after.remove(created).is_some(), !file.is_empty());
            assert!(is_blocked || after == before, "{created}: {after:?}");
        }
    }
}

#[test]
fn a_link_of_the_users_to_the_moved_data_is_named_as_a_link() {
    let root = Root::new();
    let mut steps = root.steps();
    root.journal(None)
        .perform(steps.clone(), &mut |_| {})
        .unwrap();
    // The journal does not know of the link.
    steps.pop();
    let problems = UndoCheck::new(&steps, &root.at("staging"), &[]).problems();
    assert!(problems[0].ends_with("remove the link"), "{problems:?}");
}
