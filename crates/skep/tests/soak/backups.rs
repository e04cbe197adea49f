//! Every backup that has reported success can be restored.

use std::fs;
use std::path::PathBuf;

use skep_testkit::database::VOLUME;
use skep_testkit::{Host, inside};

use crate::peers::{CREDENTIALS, run};
use crate::site::{Site, words};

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
    let host = site.host(index);
    host.skep(&words("volume create notes")).ok();
    let text = format!("backup {} of {}", site.backups.len(), host.name);
    fs::write(content(host, "notes").join("file"), &text).unwrap();
    let id = host.skep(&words("volume backup -q notes")).ok();
    site.backups.push(Made { id, text });
}

fn restored(host: &Host, volume: &str, id: &str, file: &str) -> String {
    // `--to` is the name of `--at` that the old release knows too.
    host.skep(&words(&format!(
        "volume restore --from {volume} --to {id} restored"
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

/// Also restores the last scheduled backup, and has restic read the whole repository.
pub fn check_all(site: &Site) {
    let host = site.host(0);
    check_manual(site, host);
    let ids = host
        .skep(&words(&format!(
            "volume backups -q --no-trunc --volume {VOLUME}"
        )))
        .ok();
    let last = ids.lines().next().expect("the schedule has made a backup");
    assert!(!restored(host, VOLUME, last, "pg/PG_VERSION").is_empty());
    let mut restic = inside(&site.peers.namespace, "restic");
    restic.args(words("check --read-data --no-lock --no-cache -r"));
    run(restic
        .arg(site.peers.repository())
        .envs(CREDENTIALS)
        .env("NO_PROXY", "*"));
}
