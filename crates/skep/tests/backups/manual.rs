//! Manual backups of volumes that have labels.

use std::fs;

use serde_json::json;
use skep_testkit::eventually;

use crate::backups::{Site, busybox, content, skep, status};

const RARELY: &str = "skep.backup=@every 8760h";

#[test]
fn the_first_backup_of_a_new_volume_goes_to_the_destination_of_its_labels() {
    let site = Site::new(1);
    let host = site.host(0);
    let folder = site.lab.dir().join("own");
    let labels = json!({"skep.backup": "@every 8760h", "skep.backup.to": folder});
    let volume = json!({"Name": "data", "Labels": labels});
    host.api("POST", "/volumes/create", Some(&volume)).unwrap();
    let answer = host.api("POST", "/volumes/data/backup", None).unwrap();
    assert!(folder.join("config").exists(), "{}", answer.text());

    let folder = site.lab.dir().join("unscheduled");
    skep(
        host,
        &format!(
            "volume create --label skep.backup.to={} other",
            folder.display()
        ),
    )
    .ok();
    skep(host, "volume backup other").ok();
    assert!(folder.join("config").exists());
}

#[test]
fn the_failed_after_hook_of_a_cancelled_backup_is_reported_until_one_succeeds() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    let before = "skep.backup.before=touch /data/locked; until [ -e /data/go ]; do sleep 0.1; done";
    let after = "skep.backup.after=test -e /data/repaired";
    let labels = ["--label", RARELY, "--label", before, "--label", after];
    host.skep(&[&["volume", "create"], &labels[..], &["data"]].concat())
        .ok();
    skep(host, "run -d -v data:/data busybox sleep 1000").ok();
    let data = content(host, "data");

    let mut client = host.inside(env!("CARGO_BIN_EXE_skep"));
    client.env("DOCKER_HOST", host.docker_host());
    let mut client = client.args(["volume", "backup", "data"]).spawn().unwrap();
    eventually("the before hook runs", || {
        let is_locked = data.join("locked").exists();
        is_locked.then_some(()).ok_or("no file".to_owned())
    });
    client.kill().unwrap();
    client.wait().unwrap();
    fs::write(data.join("go"), "").unwrap();
    let failure = "the command after the backup failed";
    eventually("`docker info` warns", || {
        let info = host.api("GET", "/info", None).unwrap().text();
        info.contains(failure).then_some(()).ok_or(info)
    });
    assert!(status(host, "data")["Error"].to_string().contains(failure));

    fs::write(data.join("repaired"), "").unwrap();
    skep(host, "volume backup data").ok();
    assert!(status(host, "data")["Error"].is_null());
}

#[test]
fn volumes_that_were_backed_up_together_stay_together_without_their_container() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    skep(host, "volume create -d skep -o size=32m data").ok();
    skep(host, "volume create -d skep -o size=32m wal").ok();
    skep(
        host,
        "run -d --name db -v data:/data -v wal:/wal busybox sleep 1000",
    )
    .ok();
    skep(host, "volume backup data").ok();
    skep(host, "rm -f db").ok();
    skep(host, "volume backup wal").ok();
    let counts = || ["data", "wal"].map(|volume| crate::backups::backups(host, volume, "").len());
    assert_eq!(counts(), [2, 2]);
    skep(host, "volume rm data").ok();
    skep(host, "volume backup wal").ok();
    assert_eq!(counts(), [2, 3]);
}

#[test]
fn a_volume_without_labels_is_restored_from_the_destination_of_its_companion() {
    let site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    let (create, place) = (
        "volume create -d skep -o size=32m",
        site.lab.dir().join("own"),
    );
    let labels = format!(
        "--label skep.backup=@yearly --label skep.backup.to={}",
        place.display()
    );
    skep(host, &format!("{create} {labels} data")).ok();
    skep(host, &format!("{create} wal")).ok();
    let id = skep(host, "run -d -v data:/data -v wal:/wal busybox sleep 1000").ok();
    skep(host, "volume backup data").ok();
    skep(host, &format!("exec {id} touch /wal/later")).ok();
    skep(host, &format!("rm -f {id}")).ok();
    let printed = skep(host, "volume restore data").stderr;
    let mut lines = printed.lines();
    let at = lines.find_map(|it| it.strip_prefix("Restore wal from the same backup too: "));
    skep(host, &format!("volume restore {} wal", at.expect(&printed))).ok();
    assert_eq!(skep(host, "run --rm -v wal:/wal busybox ls /wal").ok(), "");
}

#[test]
fn folders_get_their_attributes_back_also_above_a_restored_path() {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};

    let site = Site::new(1);
    let (host, flags) = (site.host(0), rustix::fs::XattrFlags::empty());
    skep(host, "volume create data").ok();
    let (root, inner) = (content(host, "data"), content(host, "data").join("a/b"));
    fs::create_dir_all(&inner).unwrap();
    fs::write(inner.join("file"), "text").unwrap();
    std::os::unix::fs::chown(&inner, Some(999), Some(998)).unwrap();
    fs::set_permissions(&inner, fs::Permissions::from_mode(0o2750)).unwrap();
    rustix::fs::setxattr(&root, "user.note", b"root", flags).unwrap();
    let time = root.metadata().unwrap().modified().unwrap();
    skep(host, "volume backup data").ok();

    skep(host, "volume restore --from data --path a/b/file part").ok();
    let made = content(host, "part").join("a/b").metadata().unwrap();
    assert_eq!(
        (made.uid(), made.gid(), made.mode() & 0o7777),
        (999, 998, 0o2750)
    );
    skep(host, "volume restore --from data whole").ok();
    let (root, mut note) = (content(host, "whole"), [0; 4]);
    rustix::fs::getxattr(&root, "user.note", &mut note).unwrap();
    assert_eq!(
        (&note, root.metadata().unwrap().modified().unwrap()),
        (b"root", time)
    );
}

#[test]
fn a_removed_volume_is_restored_with_its_driver_and_size() {
    let site = Site::new(1);
    let host = site.host(0);
    for line in ["create -d skep -o size=32m", "backup", "rm", "restore"] {
        skep(host, &format!("volume {line} data")).ok();
    }
    let shown = skep(host, "volume inspect -f {{.Driver}}:{{.Options.size}} data");
    assert_eq!(shown.ok(), "skep:32m");
}
