//! Rollbacks of a writable file on the node that has the project. A hard link stands for a container's mount.

use std::fs;
use std::path::PathBuf;

use skep_objects::project_files::Entry;
use tempfile::TempDir;

use super::Scope;
use super::project_mount::{Outcome, ProjectMount};
use super::restored_file::RestoredFile;

/// The directories of the project and of the data root.
struct Node(TempDir, TempDir);

impl Node {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    fn restored(&self) -> PathBuf {
        RestoredFile::load(&self.1.path().join("record"))
            .unwrap()
            .unwrap()
            .path
    }

    fn sh(&self, script: &str) {
        let mut shell = std::process::Command::new("sh");
        let status = shell.current_dir(&self.0).args(["-ec", script]).status();
        assert!(status.unwrap().success());
    }

    /// Returns when the node has read the events.
    fn write(&self, script: &str) {
        self.sh(script);
        super::writers::read_pending();
    }

    /// `on_stop` is what the previous task does between the creation and the start of this one.
    fn start(&self, task: &str, version: &str, on_stop: &str) -> Outcome {
        let order = [
            "good",
            "restart",
            "bad",
            "late",
            "rollback",
            "again",
            "fixed",
            "rollback2",
        ];
        let mount = ProjectMount {
            deployed_at: (
                order
                    .iter()
                    .position(|it| *it == task)
                    .unwrap()
                    .try_into()
                    .unwrap(),
                0,
            ),
            source: self.path("file"),
            target: "/file".into(),
            private: self.path(&format!("tasks/{task}/copy")),
            record: self.1.path().join("record"),
            markers: self.path("markers"),
            is_writable: true,
            is_shared: true,
            is_rollback: task.starts_with("rollback"),
        };
        let entry = Entry {
            mode: 0o100_644,
            data: version.into(),
            ..Entry::default()
        };
        mount.copy(&entry, Scope::Missing).unwrap();
        self.sh(on_stop);
        let outcome = mount.copy(&entry, Scope::All).unwrap();
        let mounted = mount.private.canonicalize().unwrap_or(mount.source);
        fs::hard_link(mounted, self.path(task)).unwrap();
        outcome
    }

    fn deploy(&self, version: &str, on_stop: &str) -> Outcome {
        self.sh(&format!("printf {version} >file"));
        self.start(version, version, on_stop)
    }
}

fn running() -> Node {
    let node = Node(TempDir::new().unwrap(), TempDir::new().unwrap());
    node.sh("echo good >file");
    node.start("good", "good\n", "");
    node
}

fn after_bad_deployment(on_stop: &str) -> Node {
    let node = Node(TempDir::new().unwrap(), TempDir::new().unwrap());
    node.deploy("good", "");
    node.deploy("bad", on_stop);
    node
}

#[test]
fn tasks_share_one_file_before_during_and_after_a_rollback() {
    let node = after_bad_deployment("exec 3<>good");
    let outcome = node.start("rollback", "good", "printf bad 1<>bad");
    assert_eq!(outcome, Outcome::Restored(node.restored()));
    assert_eq!(
        ["bad", "rollback", "file"].map(|it| node.read(it)),
        ["good", "good", "bad"]
    );
    assert_eq!(node.deploy("fixed", ""), Outcome::Copied(Vec::new()));
    node.sh("printf + >>rollback; test \"$(echo file*)\" = file");
    assert_eq!(
        ["good", "fixed", "file"].map(|it| node.read(it)),
        ["fixed+"; 3]
    );
}

#[test]
fn a_write_at_shutdown_makes_the_rollback_of_an_edit_incomplete() {
    for (first, second) in [("printf + >>good", ""), ("", "printf + >>bad")] {
        let node = after_bad_deployment(first);
        assert_eq!(
            node.start("rollback", "good", second),
            Outcome::Copied(vec![node.path("file")])
        );
        assert_eq!(node.read("rollback"), "bad+");
    }
}

#[test]
fn a_write_at_shutdown_to_a_restored_file_is_kept_beside_the_edit() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    let Outcome::EditSaved(saved) = node.deploy("fixed", "printf + >>rollback") else {
        panic!("the edit was not saved");
    };
    assert_eq!(fs::read_to_string(saved).unwrap(), "fixed");
    assert_eq!(["fixed", "file"].map(|it| node.read(it)), ["good+"; 2]);
}

#[test]
fn undoing_the_edit_returns_the_written_file_to_the_project() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    node.start("again", "good", "printf + >>rollback; printf good >file");
    assert_eq!(["again", "file"].map(|it| node.read(it)), ["good+"; 2]);
    node.sh("test \"$(echo file*)\" = file");
}

#[test]
fn a_late_task_of_the_failed_deployment_does_not_undo_the_rollback() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    node.start("late", "bad", "");
    assert_eq!(
        ["rollback", "file"].map(|it| node.read(it)),
        ["good", "bad"]
    );
}

#[test]
fn a_write_to_a_replaced_file_is_saved_and_survives_the_rollback() {
    let node = Node(TempDir::new().unwrap(), TempDir::new().unwrap());
    node.sh("echo good >file; chmod 640 file; echo other >file.replaced-1");
    node.start("good", "good\n", "");
    let on_stop = "exec 3>>good; rm good; sed -i s/good/bad/ file; echo 1 >&3; echo 2 >&3";
    node.start("bad", "bad\n", on_stop);
    assert_eq!(
        node.start("rollback", "good\n", ""),
        Outcome::Restored(node.restored())
    );
    assert_eq!(
        ["rollback", "file.replaced-2", "file.replaced-1", "file"].map(|it| node.read(it)),
        ["good\n1\n2\n", "good\n1\n2\n", "other\n", "bad\n"]
    );
    node.sh("test $(stat -c %a file.replaced-2) = 640");
}

#[test]
fn a_replaced_file_that_is_written_back_unchanged_is_not_saved() {
    let node = after_bad_deployment("");
    let on_stop = "exec 3<>bad; rm good bad; sed -i s/bad/worse/ file; printf bad >&3";
    node.start("late", "worse", on_stop);
    node.sh("test \"$(echo file*)\" = file");
}

#[test]
fn a_rollback_undoes_the_edits_between_the_writes_of_containers() {
    let node = running();
    for write in [
        "echo bad >>file",
        "echo 1 >>good",
        "printf evil 1<>file",
        "echo 2 >>good",
    ] {
        node.write(write);
    }
    node.start("rollback", "good\n", "echo 3 >>good");
    assert_eq!(
        ["rollback", "file"].map(|it| node.read(it)),
        ["good\n1\n2\n3\n", "evil\nbad\n1\n2\n3\n"]
    );
}

#[test]
fn a_concurrent_write_of_a_container_is_never_undone_with_an_edit() {
    for _ in 0..20 {
        let node = running();
        let writes = "echo row >>good & echo bad >>file; wait";
        let outcome = node.start("rollback", "good\n", writes);
        let mounted = node.read("rollback");
        assert_eq!(mounted.matches("row").count(), 1, "{mounted}");
        assert_eq!(
            mounted.contains("bad"),
            outcome == Outcome::Copied(vec![node.path("file")]),
            "{mounted}"
        );
    }
}

#[test]
fn with_the_data_root_on_another_file_system_the_restored_file_is_in_the_project() {
    let mut node = after_bad_deployment("");
    node.1 = TempDir::new_in("/dev/shm").unwrap();
    node.start("rollback", "good", "");
    node.sh("grep -qx good file.restored-*");
    node.deploy("fixed", "");
    assert_eq!(node.read("rollback"), "fixed");
    node.sh("test \"$(echo file*)\" = file");
}

#[test]
fn the_deployment_after_a_rollback_can_be_rolled_back() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    node.deploy("fixed", "");
    node.start("rollback2", "good", "");
    assert_eq!(
        ["rollback2", "file"].map(|it| node.read(it)),
        ["good", "fixed"]
    );
}

#[test]
fn a_write_after_the_edit_was_read_is_not_rolled_back() {
    let node = after_bad_deployment("");
    let (file, record) = (node.path("file"), node.path("record"));
    let edit = super::copier::read(&file).unwrap().unwrap();
    node.sh("printf + >>bad");
    let restored = RestoredFile::create(&record, &file, &edit, Vec::new(), &edit, (0, 0));
    assert!(restored.unwrap().is_none());
    node.sh("printf + >>bad");
    assert_eq!(node.read("file"), "bad++");
}

#[test]
fn after_a_crash_at_any_step_of_moving_back_the_edit_is_deployed_or_its_path_is_reported() {
    let save = "printf + >>$R; ln file file.edited-$(stat -c %i file)";
    for (before_crash, mounted) in [
        ("printf fi 1<>$R", "fiod"),
        ("printf fixed >$R", "fixed"),
        ("printf fixed >$R; mv $R file", "fixed"),
        (save, "good+"),
        (&format!("{save}; mv $R file"), "good+"),
    ] {
        let node = after_bad_deployment("");
        node.start("rollback", "good", "");
        let steps = format!("R='{}'; {before_crash}", node.restored().display());
        let edit = match node.deploy("fixed", &steps) {
            Outcome::EditSaved(path) => path,
            _ => node.path("file"),
        };
        assert_eq!(fs::read_to_string(edit).unwrap(), "fixed", "{steps}");
        assert_eq!(
            ["rollback", "fixed", "file"].map(|it| node.read(it)),
            [mounted; 3],
            "{steps}"
        );
    }
}

#[test]
fn every_task_reports_a_conflict_and_its_rollback_is_complete() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    let first = node.start("again", "bad", "printf + >>rollback");
    assert!(matches!(first, Outcome::EditSaved(_)));
    assert_eq!(node.start("fixed", "bad", ""), first);
    assert_eq!(
        node.start("rollback2", "good", ""),
        Outcome::Copied(Vec::new())
    );
    assert_eq!(node.read("rollback2"), "good+");
}

#[test]
fn rollbacks_keep_what_a_container_has_written_before_the_edit() {
    let node = Node(TempDir::new().unwrap(), TempDir::new().unwrap());
    node.deploy("good", "");
    node.start("restart", "good", "printf + >>good");
    for (edit, rollback) in [("bad", "rollback"), ("again", "rollback2")] {
        assert_eq!(node.deploy(edit, ""), Outcome::Copied(Vec::new()));
        node.start(rollback, "good", "");
        assert_eq!([rollback, "file"].map(|it| node.read(it)), ["good+", edit]);
    }
}

#[test]
fn a_bad_merge_after_a_conflict_is_rolled_back() {
    let node = after_bad_deployment("");
    node.start("rollback", "good", "");
    node.deploy("again", "printf + >>rollback");
    node.deploy("fixed", "");
    node.start("rollback2", "good", "");
    assert_eq!(
        ["rollback2", "file"].map(|it| node.read(it)),
        ["good+", "fixed"]
    );
}

#[test]
fn a_release_whose_file_was_written_before_its_task_started_is_restored() {
    let node = running();
    node.write("echo better >file");
    assert_eq!(
        node.start("restart", "better\n", "echo 1 >>good"),
        Outcome::Copied(Vec::new())
    );
    node.write("printf broken 1<>file");
    node.start("bad", "broken\n1\n", "echo 2 >>restart");
    node.start("rollback", "better\n", "");
    assert_eq!(node.read("rollback"), "better\n1\n2\n");
}

#[test]
fn many_edits_that_a_container_writes_back_are_undone() {
    let node = running();
    for round in 0..30 {
        // Modification times have the resolution of the kernel's tick.
        node.write(&format!("echo bad{round} >file; sleep 0.02"));
        node.write(&format!("echo bad{round} >good"));
    }
    node.start("rollback", "good\n", "");
    assert_eq!(node.read("rollback"), "good\n");
}
