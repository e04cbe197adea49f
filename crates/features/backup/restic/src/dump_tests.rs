//! Backups of databases: dumps, which the real restic reads too, and reserved space.

use std::fs;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;

use crate::input::DumpReader;
use crate::tests::{Fixture, noise};
use crate::{DUMP_FILE, Dump, NewBackup, Outcome, Progress, Task};

fn back_up(
    fixture: &Fixture,
    mut dump: impl std::io::Read,
    has_files: bool,
) -> Result<Outcome, String> {
    let load = "load, with a comma".to_owned();
    let job = fixture.job(Task::Backup(NewBackup {
        volume: "data".to_owned(),
        folder: fixture.path("data"),
        dump: Some(Dump { load, has_files }),
        ..NewBackup::default()
    }));
    let made = job.run(&mut dump, &Progress::default());
    made.map_err(|error| error.to_string())
}

#[test]
fn a_dump_of_any_length_comes_back_with_or_without_the_files() {
    let fixture = Fixture::new();
    for name in [".a", ".z", DUMP_FILE] {
        fs::write(fixture.path("data").join(name), name).unwrap();
    }
    for (length, has_files) in [(1, false), (600 << 10, true), (17 << 20, false)] {
        let dump = noise(length, length as u64);
        back_up(&fixture, &dump[..], has_files).unwrap();
        let into = fixture.path(&length.to_string());
        fixture.restore("", "", &length.to_string()).unwrap();
        assert!(fs::read(into.join(DUMP_FILE)).unwrap() == dump, "{length}");
        assert_eq!(
            fs::read_dir(into).unwrap().count(),
            if has_files { 3 } else { 1 }
        );
    }
    back_up(&fixture, &b"rows"[..], true).unwrap();
    assert_eq!(
        fixture.restic(&["dump", "latest", "/data/.skep-dump"]),
        "rows"
    );
    fixture.restic(&["check", "--read-data"]);
}

#[test]
fn a_dump_without_its_end_makes_no_backup() {
    let fixture = Fixture::new();
    let (_, never_ends) = DumpReader::new();
    let refused = back_up(&fixture, b"rows".chain(never_ends), false).unwrap_err();
    assert!(refused.contains("ended early"), "{refused}");
    assert!(matches!(fixture.run(Task::List), Ok(Outcome::List(all)) if all.is_empty()));
}

#[test]
fn reserved_space_stays_reserved_and_holes_stay_holes() {
    let fixture = Fixture::new();
    fs::write(fixture.path("data/reserved"), vec![0; 2 << 20]).unwrap();
    let sparse = fs::File::create(fixture.path("data/sparse")).unwrap();
    sparse.set_len(2 << 20).unwrap();
    fixture.back_up();
    fixture.restore("", "", "back").unwrap();
    let used = |name: &str| {
        fs::metadata(fixture.path("back").join(name))
            .unwrap()
            .blocks()
            * 512
    };
    assert!(used("reserved") >= 2 << 20);
    assert_eq!(used("sparse"), 0);
    fixture.restic(&["check"]);
}
