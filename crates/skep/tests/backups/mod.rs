//! Backups of volumes, from end to end: hosts of a lab, a bucket that they share, and the real restic.

mod damage;
mod disasters;
mod dumps;
mod files;
mod manual;
mod policy;
mod proof;
mod rebuild;
mod releases;
mod replicated;
mod retention;
mod shop;
mod swarm;

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use serde_json::Value;
use skep_testkit::{Bucket, Host, Lab, LabSpec, eventually, images};

use crate::command_line::skep;

struct Site {
    lab: Lab,
    bucket: Bucket,
}

impl Site {
    /// Hosts whose daemons know the place and the password.
    fn new(hosts: usize) -> Self {
        let lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), hosts)).unwrap();
        let first = &lab.hosts[0];
        let bucket = Bucket::start(&first.namespace, &first.address.to_string()).unwrap();
        let credentials = lab.dir().join("backup.env");
        let lines =
            "RESTIC_PASSWORD=correct horse\nAWS_ACCESS_KEY_ID=key\nAWS_SECRET_ACCESS_KEY=secret\n";
        fs::write(&credentials, lines).unwrap();
        fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
        let mut site = Self { lab, bucket };
        (0..hosts).for_each(|number| site.start(number));
        site
    }

    /// Manual backups count like scheduled ones, so that tests of the retention need no schedule.
    fn start(&mut self, number: usize) {
        self.start_with(number, &["--backup-keep-manual=0"]);
    }

    fn start_with(&mut self, number: usize, more: &[&str]) {
        let credentials = self.lab.dir().join("backup.env").display().to_string();
        let flags = [
            "--backup-to",
            &self.bucket.place,
            "--backup-credentials",
            &credentials,
        ];
        self.lab.hosts[number]
            .start_with(&[&flags[..], more].concat())
            .unwrap();
    }

    fn host(&self, number: usize) -> &Host {
        &self.lab.hosts[number]
    }
}

fn content(host: &Host, volume: &str) -> PathBuf {
    host.data_root().join("volumes").join(volume).join("_data")
}

fn read(host: &Host, file: &str) -> String {
    fs::read_to_string(content(host, "data").join(file)).unwrap()
}

fn status(host: &Host, volume: &str) -> Value {
    let shown = host.docker(&["volume", "inspect", volume]).ok();
    let shown: Value = serde_json::from_str(&shown).unwrap();
    shown[0]["Status"]["Backup"].clone()
}

/// Creates a volume with a retention, whose schedule is not due during a test.
fn create_with_keep(host: &Host, volume: &str, keep: &str) {
    let keep = format!("--label=skep.backup.keep={keep}");
    let schedule = "--label=skep.backup=@every 8760h";
    host.skep(&["volume", "create", schedule, &keep, volume])
        .ok();
    let status = status(host, volume);
    assert!(status["Next"].is_string(), "{status}");
    await_schedule(host, volume);
}

fn await_schedule(host: &Host, volume: &str) {
    eventually("the daemon has read the labels", || {
        let status = status(host, volume);
        let is_read = status["Next"].is_string();
        is_read.then_some(()).ok_or(status.to_string())
    });
}

/// Writes the volume's file `file`, and returns the id of a backup with it.
fn back_up(host: &Host, volume: &str, text: &str) -> String {
    fs::write(content(host, volume).join("file"), text).unwrap();
    skep(host, &format!("volume backup -q {volume}")).ok()
}

/// The ids of a volume's backups, the oldest first. `more` are further arguments.
fn backups(host: &Host, volume: &str, more: &str) -> Vec<String> {
    let line = format!("volume backups -q --no-trunc --volume {volume} {more}");
    let ids = skep(host, &line).ok();
    ids.lines().rev().map(str::to_owned).collect()
}

/// The text of `file` in the backup that these arguments of `volume restore` choose.
fn restored(host: &Host, arguments: &str) -> String {
    skep(host, &format!("volume restore {arguments} restored")).ok();
    fs::read_to_string(content(host, "restored").join("file")).unwrap()
}

fn busybox(host: &Host) {
    let image = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "busybox"], &image)
        .ok();
}

#[test]
fn a_volume_comes_back_on_another_host_as_it_was_at_any_moment() {
    let site = Site::new(2);
    let (one, two) = (site.host(0), site.host(1));
    one.docker(&["volume", "create", "data"]).ok();
    let data = content(one, "data");
    fs::create_dir(data.join("conf")).unwrap();
    fs::write(data.join("conf/app"), "first").unwrap();
    fs::write(data.join("large"), "some rows\n".repeat(500_000)).unwrap();
    let first = one.skep(&["volume", "backup", "-q", "data"]).ok();
    fs::write(data.join("conf/app"), "second").unwrap();
    fs::write(data.join("new"), "").unwrap();
    let second = one.skep(&["volume", "backup", "-q", "data"]).ok();
    let ids = two.skep(&["volume", "backups", "-q", "--no-trunc"]).ok();
    assert_eq!(ids, format!("{second}\n{first}"));

    two.skep(&["volume", "restore", "data"]).ok();
    assert_eq!(read(two, "conf/app"), "second");
    two.skep(&["volume", "restore", "--at", &first[..8], "data"])
        .ok();
    assert_eq!(read(two, "conf/app"), "first");
    assert!(!content(two, "data").join("new").exists());
    two.skep(&["volume", "restore", "--path", "conf", "data"])
        .ok();
    assert_eq!(read(two, "conf/app"), "second");
    assert!(!content(two, "data").join("new").exists());

    busybox(two);
    let run = [
        "run",
        "-d",
        "--name",
        "web",
        "-v",
        "data:/data",
        "busybox",
        "sleep",
        "1000",
    ];
    two.docker(&run).ok();
    let refused = two.skep(&["volume", "restore", "data"]).refused();
    let expect = "volume data is in use by web: stop these containers, or use --force";
    assert!(refused.contains(expect), "{refused}");
    let forced = skep(two, &format!("volume restore --force --to {first} data"));
    assert!((forced.stderr.clone() + &forced.ok()).contains("restart it now"));
    let seen = two.docker(&["exec", "web", "cat", "/data/conf/app"]).ok();
    assert_eq!(seen, "first");

    let mut restic = one.inside("restic");
    restic.args([
        "-r",
        &site.bucket.place,
        "--no-cache",
        "--no-lock",
        "check",
        "--read-data",
    ]);
    restic.env("RESTIC_PASSWORD", "correct horse");
    restic
        .env("AWS_ACCESS_KEY_ID", "key")
        .env("AWS_SECRET_ACCESS_KEY", "secret");
    let checked = restic.output().unwrap();
    assert!(
        checked.status.success(),
        "{}",
        String::from_utf8_lossy(&checked.stderr)
    );

    site.bucket.remove();
    let refused = one.skep(&["volume", "backup", "data"]).refused();
    assert!(refused.contains("NoSuchBucket"), "{refused}");
    assert!(
        status(one, "data")["Error"]
            .as_str()
            .unwrap()
            .contains("NoSuchBucket")
    );
}

#[test]
fn labels_have_volumes_backed_up_with_commands_around_it() {
    let mut site = Site::new(1);
    let host = site.host(0);
    busybox(host);
    let mount = "type=volume,source=data,target=/data,volume-label=skep.backup=@every 2s";
    let more = [
        "volume-label=skep.backup.keep=2",
        "volume-label=skep.backup.before=test ! -e /data/broken && echo dump > /data/dump",
        "volume-label=skep.backup.after=rm -f /data/dump; echo . >> /after",
    ];
    let mount = format!("{mount},{}", more.join(","));
    host.docker(&["volume", "create", "data"]).ok();
    let run = [
        "run", "-d", "--name", "db", "--mount", &mount, "busybox", "sleep", "1000",
    ];
    host.docker(&run).ok();
    let backups = || host.skep(&["volume", "backups", "-q"]).ok();
    eventually("there are three backups, and two are kept", || {
        let after = host.docker(&["exec", "db", "cat", "/after"]).stdout;
        match after.lines().count() >= 3 && backups().lines().count() <= 2 {
            true => Ok(()),
            false => Err(format!("{after} {}", status(host, "data"))),
        }
    });
    // Another backup may be under way.
    eventually(
        "the command after a backup takes the dump away",
        || match content(host, "data").join("dump").exists() {
            true => Err("it is there".to_owned()),
            false => Ok(()),
        },
    );
    let path = [
        "volume", "restore", "--from", "data", "--path", "dump", "dump",
    ];
    host.skep(&path).ok();
    let dump = fs::read_to_string(content(host, "dump").join("dump")).unwrap();
    assert_eq!(dump, "dump\n");

    fs::write(content(host, "data").join("broken"), "").unwrap();
    eventually("the status says why there is no backup", || {
        let status = status(host, "data");
        let error = status["Error"].as_str().unwrap_or_default();
        match error.contains("the command before the backup failed in db: it ended with code 1") {
            true => Ok(()),
            false => Err(status.to_string()),
        }
    });
    let log = host.log_tail();
    assert!(log.contains("volume backup failed"), "{log}");
    assert!(!log.contains("correct horse"), "{log}");
    site.lab.hosts[0].stop();
}
