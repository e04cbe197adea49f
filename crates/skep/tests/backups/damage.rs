//! Races, lost files and bad answers: none of them destroys a backup, and no failure stays unseen.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;

use skep_testkit::{ChildGuard, eventually, get_in};

use crate::backups::{Site, back_up, backups, content, create_with_keep, restored, skep, status};

#[test]
fn a_repository_is_created_once_and_never_over_its_backups() {
    let site = Site::new(1);
    let (host, bucket) = (site.host(0), &site.bucket);
    skep(host, "volume create slow").ok();
    skep(host, "volume create fast").ok();
    let (slow, fast) = (
        || back_up(host, "slow", "slow"),
        || drop(back_up(host, "fast", "fast")),
    );
    bucket.holding_upload("keys/", slow, fast);
    assert_eq!(restored(host, "--from slow"), "slow");
    assert_eq!(restored(host, "--from fast"), "fast");
    assert_eq!(bucket.names("keys/").len(), 1);

    bucket.delete("config");
    let before = bucket.names("");
    let refused = skep(host, "volume backup fast").refused();
    assert!(refused.contains("has backups but no config"), "{refused}");
    assert_eq!(bucket.names(""), before);
}

#[test]
fn a_bad_listing_fails_the_prune_and_removes_no_data() {
    let site = Site::new(1);
    let (host, bucket) = (site.host(0), &site.bucket);
    skep(host, "volume create other").ok();
    back_up(host, "other", "other");
    create_with_keep(host, "data", "1");
    let page = |truncated| {
        format!("<ListBucketResult><IsTruncated>{truncated}</IsTruncated></ListBucketResult>")
    };
    let html = "<html>Maintenance</html>".to_owned();
    // The first backup to a repository is followed by no prune.
    bucket.break_listing("snapshots/", &html);
    back_up(host, "data", "data");
    bucket.break_listing("none/", "");
    assert_eq!(restored(host, "--from other"), "other");
    for (folder, answer, why) in [
        ("snapshots/", html, "it is not a ListBucketResult"),
        ("snapshots/", page(true), "without a continuation token"),
        ("snapshots/", page(false), "is incomplete: it lacks"),
        ("index/", page(false), "some of its data is missing"),
    ] {
        bucket.break_listing(folder, &answer);
        let before = bucket.names("data/");
        let refused = skep(host, "volume backup data").refused();
        assert!(refused.contains(why), "{refused}");
        let error = status(host, "data")["Error"].to_string();
        assert!(error.contains(why), "{error}");
        let after = bucket.names("data/");
        assert!(before.iter().all(|pack| after.contains(pack)), "{why}");
    }
    bucket.break_listing("none/", "");
    assert_eq!(restored(host, "--from other"), "other");
}

#[test]
fn a_backup_that_loses_its_lock_fails() {
    let site = Site::new(1);
    let (host, bucket) = (site.host(0), &site.bucket);
    skep(host, "volume create data").ok();
    fs::write(content(host, "data").join("file"), "text").unwrap();
    for folder in ["data/", "snapshots/"] {
        let backup = || skep(host, "volume backup data");
        let ended = bucket.holding_upload(folder, backup, || bucket.delete("locks/"));
        let refused = ended.refused();
        assert!(refused.contains("has expired or was removed"), "{refused}");
        assert_eq!(backups(host, "data", ""), [""; 0]);
        assert_eq!(bucket.names("index/").is_empty(), folder == "data/");
    }
}

#[test]
fn the_backup_after_a_loss_of_packs_can_be_restored() {
    let site = Site::new(1);
    let (host, bucket) = (site.host(0), &site.bucket);
    skep(host, "volume create data").ok();
    back_up(host, "data", "text");
    bucket.delete("data/");
    let printed = skep(host, "volume backup data");
    let printed = format!("{}{}", printed.stderr.clone(), printed.ok());
    assert_eq!(restored(host, "--from data"), "text");
    assert!(printed.contains("lacks 2 pack files"), "{printed}");
    let checked = skep(host, "volume backup check");
    assert!(
        checked.stderr.contains("names 2 missing pack files"),
        "{checked:?}"
    );
}

#[test]
fn a_scheduled_backup_without_usable_credentials_shows_why_and_waits() {
    let mut site = Site::new(1);
    let credentials = site.lab.dir().join("backup.env");
    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o644)).unwrap();
    let host = &mut site.lab.hosts[0];
    host.stop();
    host.start_with(&[
        "--metrics-addr=0.0.0.0:9323",
        &format!("--backup-to={}", site.bucket.place),
        &format!("--backup-credentials={}", credentials.display()),
    ])
    .unwrap();
    host.skep(&["volume", "create", "--label=skep.backup=@weekly", "rare"])
        .ok();
    let error = status(host, "rare")["Error"].to_string();
    assert!(error.contains("chmod 600"), "before it is due: {error}");
    let schedule = "--label=skep.backup=@every 2s";
    host.skep(&["volume", "create", schedule, "data"]).ok();
    let mut attempts = std::collections::BTreeSet::new();
    eventually("two attempts have failed", || {
        let status = status(host, "data");
        if status["Error"].to_string().contains("chmod 600") && status["LastTry"].is_string() {
            attempts.insert(status["LastTry"].to_string());
        }
        (attempts.len() > 1).then_some(()).ok_or(status.to_string())
    });
    let address = SocketAddr::from((host.address, 9323));
    let metrics = get_in(&host.namespace, address, "/metrics").unwrap().text();
    assert!(metrics.contains("skep_volume_backup_failed{volume=\"data\"} 1"));
    let log = host.log_tail();
    let failures = log.matches("volume backup failed").count();
    assert!((1..20).contains(&failures), "{log}");
    // A backup that brings its own credentials does not need the file.
    let (password, folder) = (host.dir.join("own-password"), host.dir.join("own-backups"));
    fs::write(&password, "own").unwrap();
    let password = format!("--password-file={}", password.display());
    host.skep(&["volume", "create", "other"]).ok();
    host.skep(&[
        "volume",
        "backup",
        &password,
        "other",
        &folder.to_string_lossy(),
    ])
    .ok();

    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    eventually("the next attempt succeeds", || {
        let status = status(host, "data");
        let is_made = status["Error"].is_null() && status["Last"].is_object();
        is_made.then_some(()).ok_or(status.to_string())
    });
}

#[test]
fn a_manual_backup_that_is_cancelled_is_no_failure() {
    let site = Site::new(1);
    let host = site.host(0);
    create_with_keep(host, "data", "2");
    fs::write(content(host, "data").join("file"), "text").unwrap();
    let (sender, client) = std::sync::mpsc::channel();
    let start = move || {
        let mut command = host.inside(env!("CARGO_BIN_EXE_skep"));
        command.args(["-H", &host.docker_host(), "volume", "backup", "data"]);
        sender.send(ChildGuard(command.spawn().unwrap())).unwrap();
    };
    site.bucket.holding_upload("data/", start, || {
        drop(client.recv().unwrap());
        eventually("the backup has ended", || {
            let status = status(host, "data");
            let has_ended = status["RunningSince"].is_null();
            has_ended.then_some(()).ok_or(status.to_string())
        });
    });
    let status = status(host, "data");
    assert!(
        status["Error"].is_null() && status["Last"].is_null(),
        "{status}"
    );
}

#[test]
fn a_prune_that_finds_the_repository_locked_is_logged() {
    let site = Site::new(1);
    let host = site.host(0);
    create_with_keep(host, "data", "1");
    back_up(host, "data", "first");
    skep(host, "volume create other").ok();
    let other = || back_up(host, "other", "text");
    site.bucket
        .holding_upload("data/", other, || drop(back_up(host, "data", "second")));
    let log = host.log_tail();
    assert!(log.contains("pruning skipped"), "{log}");
}

#[test]
fn the_schedule_finds_a_lost_pack_file_and_a_check_names_the_backup() {
    let site = Site::new(1);
    let (host, bucket) = (site.host(0), &site.bucket);
    skep(host, "volume create old").ok();
    let id = back_up(host, "old", "old");
    bucket.delete("data/");
    let refused = skep(host, "volume backup check");
    let lost = format!("backup {id:.8} of old cannot be restored");
    assert!(
        refused.code == 1 && refused.stderr.contains(&lost),
        "{}",
        refused.stderr
    );
    let error = status(host, "old")["Error"].to_string();
    assert!(error.contains("the repository is damaged"), "{error}");
    host.skep(&["volume", "create", "--label=skep.backup=@every 2s", "data"])
        .ok();
    eventually("`docker info` warns", || {
        let info = host.api("GET", "/info", None).unwrap().text();
        info.contains("the repository is damaged")
            .then_some(())
            .ok_or(info)
    });
    assert!(status(host, "data")["LastCheck"].is_string());
}

#[test]
fn a_volume_in_use_without_room_for_a_snapshot_is_paused_instead() {
    let site = Site::new(1);
    let host = site.host(0);
    crate::backups::busybox(host);
    let snapshots = host.data_root().join("backup-snapshots");
    fs::create_dir(&snapshots).unwrap();
    let mut mount = std::process::Command::new("mount");
    let mounted = mount
        .args(["-t", "tmpfs", "-o", "size=16k", "tmpfs"])
        .arg(&snapshots)
        .status();
    assert!(mounted.unwrap().success());
    skep(host, "volume create -d skep -o size=32m data").ok();
    skep(host, "volume backup data").ok();
    skep(host, "run -d --name one -v data:/data busybox sleep 1000").ok();
    skep(host, "volume backup data").ok();
    skep(host, "rm -f one").ok();
    skep(host, "volume create -d skep -o size=32m log").ok();
    skep(host, "run -d -v data:/data -v log:/log busybox sleep 1000").ok();
    let refused = skep(host, "volume backup data").refused();
    let why = "have no snapshot: no space left on device";
    assert!(refused.contains(why), "{refused}");
    assert_eq!(backups(host, "data", "").len(), 3);
}
