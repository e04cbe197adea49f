//! Every backup that has reported success can be restored.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use skep_testkit::database::VOLUME;
use skep_testkit::{Host, eventually, inside};

use crate::soak::peers::{CREDENTIALS, run};
use crate::soak::site::{Site, words};

/// A manual backup, and the text of its one file.
pub struct Made {
    id: String,
    text: String,
}

fn content(host: &Host, volume: &str) -> PathBuf {
    host.data_root().join("volumes").join(volume).join("_data")
}

/// Backs up a local volume, into the repository that the database's schedule writes to and prunes.
pub fn make(site: &mut Site, index: usize) {
    let made = make_on(site.host(index), &site.backups.len().to_string());
    site.backups.push(made);
}

fn make_on(host: &Host, mark: &str) -> Made {
    host.skep(&words("volume create notes")).ok();
    let text = format!("backup {mark} of {}", host.name);
    fs::write(content(host, "notes").join("file"), &text).unwrap();
    let id = host.skep(&words("volume backup -q notes")).ok();
    Made { id, text }
}

fn restored(host: &Host, volume: &str, id: &str, file: &str) -> String {
    host.skep(&words(&format!(
        "volume restore --from {volume} --at {id} restored"
    )))
    .ok();
    let text = fs::read_to_string(content(host, "restored").join(file)).unwrap();
    host.skep(&words("volume rm restored")).ok();
    text
}

pub fn check_manual(site: &Site, host: &Host) {
    for made in &site.backups {
        assert_eq!(restored(host, "notes", &made.id, "file"), made.text);
    }
}

fn restic(site: &Site, line: &str) -> Command {
    let mut restic = inside(&site.peers.namespace, "restic");
    restic.args(words(line)).args(["--no-cache", "-r"]);
    restic.arg(site.peers.repository());
    restic.envs(CREDENTIALS).env("NO_PROXY", "*");
    restic
}

/// restic and two nodes write to the repository at once, beside the schedule and its prune.
fn make_together(site: &mut Site) {
    let folder = site.peers.dir.join("for-restic");
    fs::create_dir_all(&folder).unwrap();
    let text = "backup of restic".to_owned();
    fs::write(folder.join("file"), &text).unwrap();
    let mut restic = restic(site, "backup -q --json .");
    restic.current_dir(folder);
    let hosts = [site.host(0), site.host(1)];
    let (printed, made) = std::thread::scope(|scope| {
        let made = hosts.map(|host| scope.spawn(|| make_on(host, "at once")));
        // This restic cannot wait for a lock, as that of a prune.
        let printed = eventually("restic gets its lock", || {
            let ran = restic.output().unwrap();
            let said = String::from_utf8_lossy(&ran.stderr).into_owned();
            assert!(
                ran.status.success() || said.contains("already locked"),
                "{said}"
            );
            ran.status.success().then_some(ran.stdout).ok_or(said)
        });
        (printed, made.map(|it| it.join().unwrap()))
    });
    let summary = printed
        .trim_ascii()
        .rsplit(|it| *it == b'\n')
        .next()
        .unwrap();
    let summary: serde_json::Value = serde_json::from_slice(summary).unwrap();
    let id = summary["snapshot_id"].as_str().unwrap().to_owned();
    site.backups
        .extend(made.into_iter().chain([Made { id, text }]));
}

/// Also restores the last scheduled backup, and has restic read the whole repository.
pub fn check_all(site: &mut Site) {
    make_together(site);
    let host = site.host(0);
    check_manual(site, host);
    let ids = host
        .skep(&words(&format!(
            "volume backups -q --no-trunc --volume {VOLUME}"
        )))
        .ok();
    let last = ids.lines().next().expect("the schedule has made a backup");
    assert!(!restored(host, VOLUME, last, "pg/PG_VERSION").is_empty());
    run(&mut restic(site, "check --read-data --no-lock"));
}
