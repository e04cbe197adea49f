//! Repositories that are damaged, read-only, or written by restic in other ways than skep writes them.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use crate::tests::Fixture;
use crate::{Outcome, Retention, Subset, Task, Timestamp, VolumeSnapshot};

fn with_file(text: &str) -> Fixture {
    let fixture = Fixture::new();
    fs::write(fixture.path("data/file"), text).unwrap();
    fixture
}

fn problems(fixture: &Fixture, data: Option<Subset>) -> Vec<String> {
    match fixture.run(Task::Check(data)) {
        Ok(Outcome::Checked(checked)) => checked.problems,
        other => panic!("{other:?}"),
    }
}

fn files(fixture: &Fixture, folder: &str) -> Vec<PathBuf> {
    let mut find = Command::new("find");
    let found = find.arg(fixture.path(folder)).args(["-type", "f"]).output();
    let found = String::from_utf8(found.unwrap().stdout).unwrap();
    found.lines().map(PathBuf::from).collect()
}

#[test]
fn a_check_finds_any_file_that_is_changed_or_missing() {
    let fixture = with_file("text");
    let lost = format!(
        "backup {:.8} of data cannot be restored",
        fixture.back_up().id
    );
    assert_eq!(problems(&fixture, Some(Subset::ALL)), [""; 0]);
    for path in [files(&fixture, "repo/data"), files(&fixture, "repo/index")].concat() {
        let intact = fs::read(&path).unwrap();
        let mut changed = intact.clone();
        changed[20] ^= 1;
        fs::write(&path, changed).unwrap();
        let halves = [0, 1].map(|part| problems(&fixture, Some(Subset { part, of: 2 })));
        let name = path.file_name().unwrap().to_str().unwrap();
        let is_found = |it: &Vec<String>| it.len() == 2 && it[0].contains(name) && it[1] == lost;
        assert!(halves.iter().any(is_found), "{halves:?}");
        fs::remove_file(&path).unwrap();
        assert!(problems(&fixture, None).contains(&lost));
        fs::write(&path, intact).unwrap();
    }
    for pack in files(&fixture, "repo/data") {
        fs::remove_file(pack).unwrap();
    }
    fixture.back_up();
    assert_eq!(problems(&fixture, Some(Subset::ALL)), [""; 0]);
}

#[test]
fn a_damaged_snapshot_blocks_nothing_but_the_prune() {
    let fixture = with_file("first");
    let first = fixture.back_up().id;
    fs::write(fixture.path("repo/snapshots").join(&first), "").unwrap();
    fs::write(fixture.path("data/file"), "second").unwrap();
    let made = fixture.back_up();
    let Ok(Outcome::List(all)) = fixture.run(Task::List) else {
        panic!("no list")
    };
    assert_eq!((&all[0].id, all[0].damaged, &all[1]), (&first, true, &made));
    let restored = fixture.restore("", "", "back");
    assert!(matches!(restored, Ok(Outcome::Restored { damaged: 1, .. })));
    assert_eq!(fs::read(fixture.path("back/file")).unwrap(), b"second");
    assert!(problems(&fixture, None).concat().contains(&first));
    let packs = files(&fixture, "repo/data");
    let refused = fixture.run(Task::Forget {
        made: made.id,
        earlier: Vec::new(),
        keep: "1".to_owned(),
        retention: Retention::default(),
        prune: true,
    });
    assert!(refused.unwrap_err().contains(&first));
    assert_eq!(files(&fixture, "repo/data"), packs);
}

#[test]
fn a_read_only_repository_is_restored_and_checked() {
    let fixture = with_file("text");
    fixture.back_up();
    let chattr = |flag| {
        let status = Command::new("chattr")
            .arg(flag)
            .arg(fixture.path("repo/locks"))
            .status();
        assert!(status.unwrap().success());
    };
    chattr("+i");
    let (restored, checked) = (
        fixture.restore("", "", "back"),
        fixture.run(Task::Check(None)),
    );
    chattr("-i");
    restored.and(checked).unwrap();
    assert_eq!(fs::read(fixture.path("back/file")).unwrap(), b"text");
}

#[test]
fn a_backup_without_its_companion_is_restored_only_by_its_id() {
    let fixture = with_file("text");
    let snapshot = || {
        let (time, volumes) = (Timestamp::now(), vec!["data".into(), "wal".into()]);
        Some(VolumeSnapshot { time, volumes })
    };
    let first = snapshot();
    let whole = fixture.back_up_as("data", first.clone()).id;
    fixture.back_up_as("wal", first);
    fixture.restore("", "", "whole").unwrap();
    let half = fixture.back_up_as("data", snapshot()).id;
    let refused = fixture.restore("", "", "none").unwrap_err();
    let why = format!(
        "has no backup of wal from the same moment, and the last complete one is {whole:.8}"
    );
    assert!(refused.contains(&why), "{refused}");
    fixture.restore(&half, "", "half").unwrap();
}

#[test]
fn restic_s_backups_of_relative_and_several_paths_are_restored() {
    let fixture = with_file("text");
    fs::create_dir_all(fixture.path("data/data/below")).unwrap();
    fs::write(fixture.path("data/data/below/inner"), "text").unwrap();
    fixture.back_up();
    let cases: [(&[&str], &str); 3] = [
        (&["."], "data/below/inner"),
        (&["data/below"], "inner"),
        (&["file", "data"], "file"),
    ];
    for (number, (paths, file)) in cases.into_iter().enumerate() {
        let printed = fixture.restic(&[&["backup", "--json", "--quiet"], paths].concat());
        let summary: serde_json::Value =
            serde_json::from_str(printed.lines().last().unwrap()).unwrap();
        let into = number.to_string();
        fixture
            .restore(summary["snapshot_id"].as_str().unwrap(), "", &into)
            .unwrap();
        assert_eq!(fs::read(fixture.path(&into).join(file)).unwrap(), b"text");
    }
}
