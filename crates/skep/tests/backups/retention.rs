//! `skep.backup.keep` never removes a good backup for a bad one, nor one that is not the volume's.

use std::fs;
use std::io::Read as _;
use std::path::Path;
use std::process::{Command, Stdio};

use skep_testkit::{ChildGuard, eventually};

use crate::backups::{Site, back_up, backups, busybox, content, create_with_keep, skep, status};

/// While the process lives, its write lease makes a non-blocking `open` of the file fail, also for root.
fn make_unreadable(file: &Path) -> ChildGuard {
    let script = "import fcntl, signal, sys
signal.signal(signal.SIGIO, signal.SIG_IGN)
file = open(sys.argv[1], 'w')
fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
print(flush=True)
signal.pause()";
    let mut python = Command::new("python3");
    let python = python.args(["-c", script]).arg(file).stdout(Stdio::piped());
    let mut child = ChildGuard(python.spawn().unwrap());
    let mut output = child.0.stdout.take().unwrap();
    output.read_exact(&mut [0]).unwrap();
    child
}

#[test]
fn an_incomplete_backup_is_an_error_and_replaces_no_complete_one() {
    let site = Site::new(1);
    let host = site.host(0);
    create_with_keep(host, "data", "2");
    back_up(host, "data", "first");
    let second = back_up(host, "data", "second");
    let lease = make_unreadable(&content(host, "data").join("locked"));
    let refused = skep(host, "volume backup -q data").refused();
    assert!(
        refused.contains("not in the backup: read /locked"),
        "{refused}"
    );
    assert!(status(host, "data")["Error"].is_string());
    drop(lease);
    let all = backups(host, "data", "");
    assert_eq!(all.len(), 3);
    let listed = skep(host, "volume backups --format {{.Status}}").ok();
    assert_eq!(listed, "incomplete\ncomplete\ncomplete");
    let refused = skep(host, "volume restore data").refused();
    let complete = format!("the last complete one is {second:.8}");
    assert!(refused.contains(&complete), "{refused}");
    let printed = skep(host, &format!("volume restore --to {} copy", all[2]));
    let printed = format!("{}{}", printed.stderr.clone(), printed.ok());
    assert!(printed.contains("this backup lacks files"), "{printed}");

    let third = back_up(host, "data", "third");
    assert_eq!(backups(host, "data", ""), [second, all[2].clone(), third]);
}

#[test]
fn the_last_backup_of_an_earlier_volume_of_the_name_stays() {
    let site = Site::new(1);
    let host = site.host(0);
    skep(host, "volume create data").ok();
    let older = back_up(host, "data", "older");
    let real = back_up(host, "data", "real");
    skep(host, "volume rm data").ok();
    create_with_keep(host, "data", "1");
    let empty = back_up(host, "data", "");
    assert_eq!(backups(host, "data", ""), [older, real.clone(), empty]);
    let empty = back_up(host, "data", "");
    assert_eq!(backups(host, "data", ""), [real.clone(), empty.clone()]);
    let refused = skep(host, "volume restore data").refused();
    let earlier = format!("that of the earlier volume is {real:.8}");
    assert!(refused.contains(&earlier), "{refused}");
    skep(host, "volume rm data").ok();
    create_with_keep(host, "data", "1");
    back_up(host, "data", "");
    let last = back_up(host, "data", "");
    assert_eq!(backups(host, "data", ""), [real, empty, last]);
}

#[test]
fn retention_leaves_other_destinations_alone() {
    let site = Site::new(1);
    let host = site.host(0);
    create_with_keep(host, "data", "1");
    back_up(host, "data", "first");
    let before = status(host, "data");
    let archive = site.lab.dir().join("archive").display().to_string();
    let archived = [(); 3].map(|()| skep(host, &format!("volume backup -q data {archive}")).ok());
    assert_eq!(backups(host, "data", &archive), archived);
    assert_eq!(status(host, "data"), before);
    let same = format!("volume backup -q data {}/", site.bucket.place);
    let second = skep(host, &same).ok();
    assert_eq!(backups(host, "data", ""), [second]);
}

#[test]
fn retention_leaves_the_snapshots_of_restic_alone() {
    let site = Site::new(1);
    let host = site.host(0);
    let place = site.lab.dir().join("repository").display().to_string();
    let labels = [
        "--label=skep.backup=@every 8760h",
        "--label=skep.backup.keep=1",
        &format!("--label=skep.backup.to={place}"),
    ];
    host.skep(&[&["volume", "create", "data"], &labels[..]].concat())
        .ok();
    crate::backups::await_schedule(host, "data");
    back_up(host, "data", "first");
    let restic = |args: &[&str]| {
        let mut restic = Command::new("restic");
        restic.args(["-r", &place, "--no-cache"]).args(args);
        restic.stdin(fs::File::open(content(host, "data").join("file")).unwrap());
        let output = restic.env("RESTIC_PASSWORD", "correct horse").output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    // Its path is /data, like that of the volume's backups.
    let name = ["--host", &host.name, "--stdin-filename", "data"];
    restic(&[&["backup"], &name[..], &["--stdin"]].concat());
    let by_restic = backups(host, "data", &place).remove(1);
    let second = back_up(host, "data", "second");
    assert_eq!(backups(host, "data", &place), [by_restic, second]);
    restic(&["check", "--read-data"]);
    skep(host, &format!("volume restore --from data copy {place}")).ok();
    let text = fs::read_to_string(content(host, "copy").join("file"));
    assert_eq!(text.unwrap(), "second");
}

#[test]
fn the_retention_of_a_mount_outlives_its_container_but_not_its_volume() {
    let mut site = Site::new(1);
    let await_keep = |site: &Site, keep: &str| {
        eventually("the retention applies", || {
            let status = status(site.host(0), "data");
            (status["Next"].is_string() && status["Keep"].as_str().unwrap_or_default() == keep)
                .then_some(())
                .ok_or(status.to_string())
        });
    };
    let restart = |site: &mut Site| {
        site.lab.hosts[0].stop();
        site.start(0);
    };
    busybox(site.host(0));
    create_with_keep(site.host(0), "data", "1");
    skep(
        site.host(0),
        "create --name db --mount src=data,dst=/data,volume-label=skep.backup.keep=9 busybox true",
    )
    .ok();
    await_keep(&site, "9");
    skep(site.host(0), "rm db").ok();
    let made = ["first", "second"].map(|it| back_up(site.host(0), "data", it));
    assert_eq!(backups(site.host(0), "data", ""), made);
    restart(&mut site);
    await_keep(&site, "9");

    skep(site.host(0), "volume rm data").ok();
    create_with_keep(site.host(0), "data", "1");
    await_keep(&site, "1");
    fs::write(site.host(0).data_root().join("backup-labels.json"), "{").unwrap();
    restart(&mut site);
    await_keep(&site, "");
}

#[test]
fn by_default_a_manual_backup_removes_no_recent_one() {
    let mut site = Site::new(1);
    site.lab.hosts[0].stop();
    site.start_with(0, &[]);
    let host = site.host(0);
    create_with_keep(host, "data", "1");
    let made = ["first", "good", "accident"].map(|it| back_up(host, "data", it));
    assert_eq!(backups(host, "data", ""), made);
}
