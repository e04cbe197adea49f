//! Whole backups, in and out, and read by the real restic.

use std::fs;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use super::*;

pub(crate) struct Fixture {
    dir: tempfile::TempDir,
}

impl Fixture {
    pub fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("data")).unwrap();
        Self { dir }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    pub fn job(&self, task: Task) -> Job {
        let password = ("RESTIC_PASSWORD".to_owned(), "secret".to_owned());
        Job {
            destination: self.path("repo").display().to_string(),
            credentials: Credentials::of([password]),
            task,
            environment: Vec::new(),
        }
    }

    pub fn run(&self, task: Task) -> Result<Outcome, String> {
        let done = self
            .job(task)
            .run(&mut std::io::empty(), &Progress::default());
        done.map_err(|error| error.to_string())
    }

    pub fn back_up(&self) -> Backup {
        self.back_up_as("data", None)
    }

    pub fn back_up_as(&self, volume: &str, snapshot: Option<VolumeSnapshot>) -> Backup {
        let task = Task::Backup(NewBackup {
            snapshot,
            volume: volume.to_owned(),
            local_id: "1".to_owned(),
            folder: self.path("data"),
            ..NewBackup::default()
        });
        let Ok(Outcome::Made {
            backup, missing, ..
        }) = self.run(task)
        else {
            panic!("no backup")
        };
        assert_eq!(missing, None);
        backup
    }

    pub fn restore(&self, moment: &str, part: &str, into: &str) -> Result<Outcome, String> {
        self.run(Task::Restore {
            choice: Choice {
                volume: "data".to_owned(),
                moment: moment.to_owned(),
                ..Choice::default()
            },
            part: part.into(),
            into: self.path(into),
            ids: IdMap::default(),
        })
    }

    pub fn restic(&self, args: &[&str]) -> String {
        let mut command = Command::new("restic");
        let command = command.arg("-r").arg(self.path("repo")).arg("--no-cache");
        command.current_dir(self.path("data"));
        let output = command
            .env("RESTIC_PASSWORD", "secret")
            .args(args)
            .output()
            .unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "restic {args:?}: {error}");
        String::from_utf8(output.stdout).unwrap()
    }
}

/// All that `find` and `getfattr` would say of a folder.
fn describe(root: &Path) -> Vec<String> {
    let show = "%P|%y|%m|%U:%G|%T@|%l|%n|%s\\0";
    let output = Command::new("find")
        .arg(root)
        .args(["-printf", show])
        .output()
        .unwrap();
    // Sizes of folders are the file system's own.
    let mut lines: Vec<String> = String::from_utf8_lossy(&output.stdout)
        .split('\0')
        .map(|line| match line.split('|').nth(1) {
            Some("d") => line.rsplitn(3, '|').last().unwrap().to_owned(),
            _ => line.to_owned(),
        })
        .collect();
    lines.sort();
    lines
}

pub(crate) fn noise(length: usize, mut state: u64) -> Vec<u8> {
    let next = || {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        (state >> 56) as u8
    };
    std::iter::repeat_with(next).take(length).collect()
}

fn make_files(data: &Path) {
    use std::os::unix::ffi::OsStrExt as _;
    fs::create_dir_all(data.join("a/b/c")).unwrap();
    fs::create_dir(data.join("empty")).unwrap();
    fs::write(data.join("a/text"), "some text\n".repeat(1000)).unwrap();
    fs::write(data.join("a/nothing"), "").unwrap();
    fs::write(data.join("a/b/c/large"), noise(5 << 20, 1)).unwrap();
    fs::hard_link(data.join("a/text"), data.join("a/b/other")).unwrap();
    std::os::unix::fs::symlink("/nowhere", data.join("link")).unwrap();
    std::os::unix::fs::symlink("a\nb", data.join("odd link")).unwrap();
    let odd = std::ffi::OsStr::from_bytes(b"\xff \"quoted\" \\ \n<&>");
    fs::write(data.join(odd), "odd").unwrap();
    let sparse = fs::File::create(data.join("sparse")).unwrap();
    sparse.set_len(40 << 20).unwrap();
    sparse.write_all_at(b"middle", 20 << 20).unwrap();
    drop(std::os::unix::net::UnixListener::bind(data.join("socket")).unwrap());
    let run = |program: &str, args: &[&str]| {
        let status = Command::new(program).args(args).current_dir(data).status();
        assert!(status.unwrap().success(), "{program} {args:?}");
    };
    run("mknod", &["null", "c", "1", "3"]);
    run("mknod", &["block", "b", "7", "300"]);
    run("mkfifo", &["fifo"]);
    run("chown", &["1234:5678", "a/b", "a/text"]);
    run("chown", &["-h", "99:98", "link"]);
    run("chmod", &["6751", "a/text"]);
    run("chmod", &["1777", "empty"]);
    run(
        "touch",
        &["-d", "1969-07-20 20:17:40.123456789", "a/b", "fifo"],
    );
    run("touch", &["-h", "-d", "2001-02-03", "link"]);
    rustix::fs::setxattr(
        data.join("a/nothing"),
        "user.note",
        b"\0\xffx",
        rustix::fs::XattrFlags::empty(),
    )
    .unwrap();
}

#[test]
fn files_come_back_as_they_were_and_restic_agrees() {
    let fixture = Fixture::new();
    let data = fixture.path("data");
    make_files(&data);
    let made = fixture.back_up();
    assert_eq!(made.files, 6);
    fixture.restore("", "", "back").unwrap();
    assert_eq!(describe(&fixture.path("back")), describe(&data));
    for name in ["a/text", "a/b/c/large", "sparse"] {
        let same = fs::read(data.join(name)).unwrap()
            == fs::read(fixture.path("back").join(name)).unwrap();
        assert!(same, "{name}");
    }
    let sparse = fs::metadata(fixture.path("back/sparse")).unwrap();
    assert!(sparse.blocks() * 512 < 1 << 20);
    let mut note = [0; 8];
    let length =
        rustix::fs::getxattr(fixture.path("back/a/nothing"), "user.note", &mut note).unwrap();
    assert_eq!(&note[..length], b"\0\xffx");

    fixture.restic(&["check", "--read-data"]);
    let target = fixture.path("by-restic");
    fixture.restic(&[
        "restore",
        "latest",
        "--target",
        &target.display().to_string(),
    ]);
    // restic leaves sockets out.
    let mut expect = describe(&data);
    expect.retain(|line| !line.starts_with("socket|"));
    assert_eq!(describe(&target.join("data")), expect);
    // Both cut files at the same places: restic has nothing to add but the folders above.
    let size = || {
        Command::new("du")
            .arg("-sb")
            .arg(fixture.path("repo/data"))
            .output()
            .unwrap()
            .stdout
    };
    let size = || {
        String::from_utf8(size())
            .unwrap()
            .split('\t')
            .next()
            .unwrap()
            .parse::<u64>()
            .unwrap()
    };
    let before = size();
    fixture.restic(&["backup", &data.display().to_string()]);
    assert!(size() < before + (100 << 10), "{} {before}", size());
}

#[test]
fn any_moment_and_part_can_be_restored() {
    let fixture = Fixture::new();
    let data = fixture.path("data");
    fs::create_dir(data.join("conf")).unwrap();
    fs::write(data.join("conf/app"), "one").unwrap();
    fs::write(data.join("large"), noise(9 << 20, 2)).unwrap();
    let first = fixture.back_up();
    fs::write(data.join("conf/app"), "two, longer").unwrap();
    let second = fixture.back_up();
    assert!(second.added < 10_000, "{}", second.added);
    assert_eq!(second.size, (9 << 20) + 11);

    fixture.restore("", "conf/app", "two").unwrap();
    fixture.restore(&first.time, "/conf/app", "one").unwrap();
    fixture.restore(&first.id[..8], "conf", "conf").unwrap();
    assert_eq!(
        fs::read_to_string(fixture.path("two")).unwrap(),
        "two, longer"
    );
    assert_eq!(fs::read_to_string(fixture.path("one")).unwrap(), "one");
    assert_eq!(fs::read_to_string(fixture.path("conf/app")).unwrap(), "one");
    let missing = fixture.restore("", "conf/none", "none").unwrap_err();
    assert_eq!(
        missing,
        format!("conf/none is not in the backup of {}", second.time)
    );
    let Ok(Outcome::List(all)) = fixture.run(Task::List) else {
        panic!("no list")
    };
    assert_eq!(all, [first, second]);
    let mode = fs::metadata(fixture.path("repo/config"))
        .unwrap()
        .permissions()
        .mode();
    assert_eq!(mode & 0o777, 0o600);
}

#[test]
fn a_missing_password_or_repository_is_reported() {
    let fixture = Fixture::new();
    let repo = fixture.path("repo").display().to_string();
    assert_eq!(
        fixture.run(Task::List).unwrap_err(),
        format!("there are no backups in {repo}")
    );
    fixture.back_up();
    let mut job = fixture.job(Task::List);
    job.credentials = Credentials::of([("RESTIC_PASSWORD".to_owned(), "guess".to_owned())]);
    let error = job
        .run(&mut std::io::empty(), &Progress::default())
        .unwrap_err();
    assert_eq!(
        error.to_string(),
        format!("wrong password for the backups in {repo}")
    );
    fs::remove_dir_all(&repo).unwrap();
    let again = fixture.run(Task::Backup(NewBackup {
        volume: "data".to_owned(),
        local_id: "1".to_owned(),
        folder: fixture.path("data"),
        repository: Some("some".to_owned()),
        ..NewBackup::default()
    }));
    assert!(
        again
            .unwrap_err()
            .starts_with(&format!("the backups in {repo} are gone"))
    );
    assert!(!fixture.path("repo").exists());
}

#[test]
fn a_lock_that_a_killed_process_left_is_in_nobodys_way() {
    let fixture = Fixture::new();
    fixture.back_up();
    // One of a process that is no more, which has the repository alone.
    let mut child = Command::new("true").spawn().unwrap();
    child.wait().unwrap();
    let repository = repository::Repository::open(
        &Destination::parse(&fixture.path("repo").display().to_string()).unwrap(),
        &fixture.job(Task::List).credentials,
    )
    .unwrap();
    let lock = serde_json::json!({
        "time": Timestamp::now(), "exclusive": true, "hostname": host_name(), "username": "", "pid": child.id(),
    });
    repository.write_json(store::FileKind::Lock, &lock).unwrap();
    fixture.back_up();
    assert_eq!(fs::read_dir(fixture.path("repo/locks")).unwrap().count(), 0);
}

#[test]
fn what_is_not_kept_frees_its_room() {
    let fixture = Fixture::new();
    let data = fixture.path("data");
    let mut made = Vec::new();
    for number in 0..20 {
        fs::write(data.join("changes"), noise(1 << 20, 100 + number)).unwrap();
        fs::write(data.join(format!("stays{number}")), noise(10_000, number)).unwrap();
        made.push(fixture.back_up());
    }
    let packs = || walk_files(&fixture.path("repo/data"));
    let before = packs();
    let forget = |prune| {
        fixture.run(Task::Forget {
            made: made[19].id.clone(),
            earlier: made.iter().map(|it| it.id.clone()).collect(),
            keep: "2".to_owned(),
            retention: Retention {
                is_known_repository: true,
                ..Retention::default()
            },
            prune,
        })
    };
    let Ok(Outcome::Forgot { backups, .. }) = forget(false) else {
        panic!("nothing forgotten")
    };
    assert_eq!((backups, packs()), (18, before));
    let Ok(Outcome::Forgot { backups, is_pruned }) = forget(true) else {
        panic!("nothing forgotten")
    };
    assert_eq!((backups, is_pruned), (0, true));
    let (count, bytes) = packs();
    assert!(count <= 6 && bytes < 3 << 20, "{count} {bytes}");
    fixture.restic(&["check", "--read-data"]);
    fixture.restore(&made[18].id, "", "back").unwrap();
    assert_eq!(
        fs::read(fixture.path("back/stays3")).unwrap(),
        noise(10_000, 3)
    );
    assert!(fixture.restore(&made[17].id, "", "none").is_err());
}

/// Number and bytes of the files below a folder.
fn walk_files(folder: &Path) -> (usize, u64) {
    let entries = fs::read_dir(folder).unwrap().map(Result::unwrap);
    entries.fold((0, 0), |(count, bytes), entry| {
        let meta = entry.metadata().unwrap();
        let (more, size) = match meta.is_dir() {
            true => walk_files(&entry.path()),
            false => (1, meta.len()),
        };
        (count + more, bytes + size)
    })
}

#[test]
fn what_an_interrupted_restore_left_is_neither_backed_up_nor_restored() {
    let fixture = Fixture::new();
    for folder in ["data/.skep-restoring", "data/own/.skep-restoring"] {
        fs::create_dir_all(fixture.path(folder)).unwrap();
        fs::write(fixture.path(folder).join("file"), "text").unwrap();
    }
    assert_eq!(fixture.back_up().files, 1);
    // Like an earlier release, restic stores it.
    fixture.restic(&["backup", &fixture.path("data").display().to_string()]);
    let Ok(Outcome::List(all)) = fixture.run(Task::List) else {
        panic!("no list")
    };
    fixture.restore(&all[1].id, "", "back").unwrap();
    assert!(!fixture.path("back/.skep-restoring").exists());
    assert!(fixture.path("back/own/.skep-restoring/file").exists());
}
