//! A migration that be4ad317 made is read, undone and finished by today's program.

use std::fs;
use std::io::Write as _;
use std::process::Command;

use serde_json::{Value, json};
use skep_adopt::journal::Journal;

use crate::adopt::docker_host::{DockerHost, output};

const ARCHIVE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../tests/released/be4ad317/adopt-journal.tar.gz"
);
/// The directory below `/tmp` and the cgroup of the recording.
const RECORDED: &str = "skep-released-adopt";

/// A host with both data roots as the release left them: the container `db` has the file `table` in the volume `vol`.
fn adopted_by_the_release() -> DockerHost {
    let mut host = DockerHost::without_daemons();
    let dir = host.host().dir.clone();
    let mut tar = Command::new("tar");
    tar.args(["--xattrs", "--xattrs-include=*", "--numeric-owner", "-xzf"]);
    tar.arg(ARCHIVE).arg("-C").arg(&dir);
    output(tar);
    let mut grep = Command::new("grep");
    grep.args(["-rlI", RECORDED]).arg(&dir);
    for file in output(grep).lines() {
        let text = fs::read_to_string(file).unwrap();
        let text = text.replace(&format!("/tmp/{RECORDED}"), dir.to_str().unwrap());
        let text = text.replace(&format!("/{RECORDED}"), host.host().cgroup());
        fs::write(file, text).unwrap();
    }
    let path = host.at("data/adopt/move.json");
    let mut site: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    site["dockerd"]["command"][0] = json!(skep_testkit::dockerd().unwrap());
    site["dockerd"]["pid"] = json!(0);
    fs::write(path, site.to_string()).unwrap();
    host.restart_skep();
    host
}

#[test]
fn the_journal_of_be4ad317_is_read_whole_and_undone() {
    let host = adopted_by_the_release();
    let text = fs::read_to_string(host.at("data/adopt/moved/journal")).unwrap();
    let first: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
    let journal = Journal::open(&host.at("data/adopt/moved")).unwrap();
    assert_eq!(json!(journal.steps()), first["begin"]);
    assert!(!journal.is_empty() && !journal.is_open() && !journal.returns());

    // That release left no link, so a bind mount of the old path creates a directory.
    host.skep("start db").ok();
    let started = host.skep("inspect -f {{.State.StartedAt}} db").ok();
    let stray = host.at("docker/volumes/vol/_data/stray");
    fs::create_dir(stray.parent().unwrap()).unwrap();
    fs::write(&stray, "").unwrap();
    let said = host.refusal(&["--undo"]);
    assert!(said.contains("volumes/vol/_data is in the way"), "{said}");
    let now = host.skep("inspect -f {{.State.Running}}{{.State.StartedAt}} db");
    assert_eq!(now.ok(), format!("true{started}"));

    fs::remove_file(stray).unwrap();
    host.adopt(&["--undo"]);
    assert_eq!(host.docker("ps --format {{.Names}}"), "db\n");
    let table = fs::read_to_string(host.at("docker/volumes/vol/_data/table"));
    assert_eq!(table.unwrap(), "rows\n");
}

#[test]
fn the_migration_of_be4ad317_is_finished_with_a_warning_where_a_purge_deletes_it() {
    let host = adopted_by_the_release();
    // For this command alone, skep's data root is in `/var/lib/docker`.
    fs::create_dir(host.at("lib")).unwrap();
    std::os::unix::fs::symlink(&host.host().dir, host.at("lib/docker")).unwrap();
    let prelude = format!("mount --bind {} /var/lib", host.at("lib").display());
    let host = host.with_prelude(prelude);

    // The prompt lists what would be removed, and the answer is respected.
    let terminal = nix::pty::openpty(None, None).unwrap();
    let mut keyboard = fs::File::from(terminal.master);
    keyboard.write_all(b"n\n").unwrap();
    let mut asking = host.adoption(&["--finish"]);
    asking.stdin(terminal.slave);
    let (said, layers) = (output(asking), host.at("docker/overlay2"));
    let line = format!("Will remove {}\n", layers.display());
    assert!(said.contains(&line) && layers.exists(), "{said}");

    let said = host.adopt(&["--finish", "--force"]);
    let data = format!("{} (skep's data)", host.at("data").display());
    assert!(
        said.contains("Do not purge") && said.contains(&data),
        "{said}"
    );
    assert_eq!(host.entries("docker"), ["containers", "volumes"], "{said}");
    let table = fs::read_to_string(host.at("docker/volumes/vol/_data/table"));
    assert_eq!(table.unwrap(), "rows\n");
    host.skep("restart db").ok();
}
