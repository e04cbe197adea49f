//! Rollbacks of a writable directory on the node that has the project.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use skep_objects::project_files::Entry;
use tempfile::TempDir;

use super::Scope;
use super::project_mount::{Outcome, ProjectMount};
use super::snapshot::{Snapshot, read_source};
use super::writable_directory::old_versions;

struct Node {
    dir: TempDir,
    /// `None` if Docker's CLI has deployed.
    release: Option<Entry>,
}

impl Node {
    fn new(has_release: bool) -> Self {
        let mut node = Self {
            dir: TempDir::new().unwrap(),
            release: None,
        };
        fs::create_dir_all(node.path("sub")).unwrap();
        node.edit("mkdir ../target; printf good >sub/app; printf 1 >rows");
        node.release = has_release.then(|| node.project());
        node.start("first", node.release.as_ref());
        node
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("conf").join(name)
    }

    fn mount(&self, task: &str) -> ProjectMount {
        let root = self.dir.path();
        ProjectMount {
            source: root.join("conf"),
            target: root.join("target"),
            private: root.join(task).join("copy"),
            record: root.join("record"),
            markers: root.join("markers"),
            is_writable: true,
            is_shared: task != "client",
            is_rollback: task == "rollback",
            deployed_at: (0, 0),
        }
    }

    fn project(&self) -> Entry {
        read_source(&self.mount("client")).unwrap().unwrap()
    }

    fn edit(&self, script: &str) {
        let mut shell = Command::new("sh");
        assert!(
            shell
                .current_dir(self.path(""))
                .args(["-ec", script])
                .status()
                .unwrap()
                .success()
        );
        super::directory_writers::read_pending();
    }

    fn in_container(&self, script: &str) {
        self.edit(&format!(
            "unshare -m sh -ec 'mount --bind . ../target; cd ../target; {script}'"
        ));
    }

    fn start(&self, task: &str, release: Option<&Entry>) -> Outcome {
        let (mount, dir) = (self.mount(task), self.dir.path().join("snapshots"));
        let snapshot = Snapshot {
            dir,
            id: 1,
            of_task: mount.private.with_file_name("snapshot"),
        };
        let [_, outcome] = [Scope::Missing, Scope::All].map(|scope| match release {
            Some(entry) => mount.copy(entry, scope).unwrap(),
            None => mount
                .use_source(Some(&snapshot), scope, &|it| panic!("{it}"))
                .unwrap(),
        });
        outcome
    }

    /// Deploys the project, rolls back, and checks that this leaves the project as it is.
    fn assert_rollback(&self, restored: &[(&str, &str)], kept: &[&str], unknown: &[&str]) {
        let project = self.project();
        self.start("second", Some(&project));
        let paths = |all: &[&str]| Vec::from_iter(all.iter().map(|it| self.path(it)));
        let expected = Outcome::Directory {
            restored: restored.iter().map(|it| self.path(it.0)).collect(),
            kept: paths(kept),
            unknown: paths(unknown),
        };
        assert_eq!(self.start("rollback", self.release.as_ref()), expected);
        let mounts = old_versions(&self.mount("rollback").private, "".as_ref());
        let mounted = mounts
            .into_iter()
            .map(|it| (it.1, fs::read_to_string(it.0).unwrap()));
        assert_eq!(
            Vec::from_iter(mounted),
            Vec::from_iter(restored.iter().map(|it| (it.0.into(), it.1.to_owned())))
        );
        assert_eq!(self.project(), project);
    }
}

/// Ways to change the file `$f`.
const WRITES: [&str; 5] = [
    "printf + >>$f",
    ": >$f",
    "sed -i s/^/+/ $f; sed -i s/^/+/ $f",
    "rm $f; printf new >$f",
    "printf new >tmp; sleep 0.3; mv tmp $f",
];

fn both_clients() -> [Node; 2] {
    [true, false].map(Node::new)
}

#[test]
fn edits_are_rolled_back_and_data_is_not() {
    for write in WRITES {
        for node in both_clients() {
            node.in_container(&format!("f=rows; {write}; printf 1 >log"));
            node.edit(&format!("f=sub/app; {write}"));
            node.assert_rollback(&[("sub/app", "good")], &[], &[]);
        }
    }
}

#[test]
fn a_file_that_both_have_changed_fails_the_rollback() {
    for write in WRITES {
        for node in both_clients() {
            node.in_container(&format!("f=rows; {write}"));
            node.edit("printf edit >>rows");
            node.assert_rollback(&[], &["rows"], &[]);
        }
    }
}

#[test]
fn added_configuration_is_empty_and_other_added_or_deleted_files_are_reported() {
    for node in both_clients() {
        node.edit("printf bad >sub/new.conf; printf 1 >orders.csv");
        node.in_container("rm rows");
        node.assert_rollback(&[("sub/new.conf", "")], &[], &["orders.csv", "rows"]);
    }
}

#[test]
fn a_file_from_an_unwatched_directory_is_not_taken_for_an_edit() {
    for node in both_clients() {
        node.in_container("mkdir tmp; printf 2 >tmp/rows; mv tmp/rows rows");
        node.assert_rollback(&[], &["rows"], &[]);
    }
}

#[test]
fn links_are_not_followed() {
    let node = Node::new(true);
    node.edit("printf key >../key; ln -s ../key file; ln -s .. dir");
    let files = super::directory_scan::text_files(&node.path(""));
    assert_eq!(
        Vec::from_iter(files.into_keys()),
        ["rows", "sub/app"].map(PathBuf::from)
    );
}

#[test]
fn binary_data_does_not_fail_a_rollback() {
    let node = Node::new(true);
    node.in_container("truncate -s 100 rows");
    node.edit("printf bad >../new; sleep 0.3; mv ../new sub/app");
    node.assert_rollback(&[("sub/app", "good")], &[], &["rows"]);
}
