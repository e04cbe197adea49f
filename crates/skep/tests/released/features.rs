//! The records of a release's features, in the data of a manager and a worker: a certificate and its ACME account,
//! a replicated volume, a CSI volume, a plugin, a registry tag, a dashboard user and backups.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use serde_json::Value;
use skep_testkit::database::{copy_in, status};
use skep_testkit::{Host, Lab, LabSpec, eventually, get_in};

pub use crate::command_line::checked::{docker, skep};
use crate::released::{record, record_on_request, same, unpack_into};

pub const PASSWORD: &str = "for the test";
pub const DOMAIN: &str = "shop.example.com";
/// What is asked for, and the file of its answer.
pub const ANSWERS: [(&str, &str); 6] = [
    ("/services", "services"),
    ("/volumes", "volumes"),
    ("/volumes/block", "block"),
    ("/plugins", "plugins"),
    ("/services/web/names", "names"),
    ("/nodes", "nodes"),
];

/// The flags of both daemons.
pub fn flags(dir: &Path) -> Vec<String> {
    let dir = dir.display();
    vec![
        "--registry=:5000".to_owned(),
        "--metrics-addr=127.0.0.1:9323".to_owned(),
        format!("--backup-to={dir}/backups"),
        format!("--backup-credentials={dir}/backup.env"),
    ]
}

pub fn start(host: &mut Host, flags: &[String]) {
    let flags: Vec<&str> = flags.iter().map(String::as_str).collect();
    host.start_with(&flags).unwrap();
}

/// The names and types of a host's metrics.
pub fn metrics(host: &Host) -> Vec<String> {
    let page = get_in(&host.namespace, ([127, 0, 0, 1], 9323).into(), "/metrics");
    let page = page.unwrap().text();
    let types = page.lines().filter(|line| line.starts_with("# TYPE "));
    types.map(str::to_owned).collect()
}

/// The certificate that a host shows for the domain, as PEM.
pub fn certificate(host: &Host) -> String {
    let mut curl = host.inside("curl");
    curl.args(["-sk", "-m5", "-o/dev/null", "-w%{certs}", "--resolve"]);
    curl.args([
        format!("{DOMAIN}:443:127.0.0.1"),
        format!("https://{DOMAIN}/"),
    ]);
    String::from_utf8(curl.output().unwrap().stdout).unwrap()
}

/// Replaces a path in all JSON files and links below a folder.
pub fn replace_path(folder: &Path, from: &str, to: &str) {
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            replace_path(&path, from, to);
        } else if let Ok(target) = fs::read_link(&path)
            && let Ok(below) = target.strip_prefix(from)
        {
            fs::remove_file(&path).unwrap();
            symlink(Path::new(to).join(below), &path).unwrap();
        } else if path.extension().is_some_and(|it| it == "json") {
            let text = fs::read_to_string(&path).unwrap();
            fs::write(&path, text.replace(from, to)).unwrap();
        }
    }
}

#[test]
fn the_features_of_be4ad317_open_whole() {
    open_whole("be4ad317");
}

#[test]
fn the_features_of_0f2f22c3_open_whole() {
    open_whole("0f2f22c3");
}

#[test]
fn the_features_of_e76a3f7f_open_whole() {
    open_whole("e76a3f7f");
}

#[test]
fn the_features_of_e649abcf_open_whole() {
    record_on_request("features", record::record);
    open_whole("e649abcf");
}

fn open_whole(release: &str) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 2)).unwrap();
    let dir = lab.dir().to_owned();
    unpack_into(&lab, release, "features");
    lab.hosts
        .iter_mut()
        .for_each(|host| start(host, &flags(&dir)));
    let recorded = |name: &str| fs::read_to_string(dir.join("answers").join(name)).unwrap();
    let manager = &lab.hosts[0];
    for (path, name) in ANSWERS {
        let old: Value = serde_json::from_str(&recorded(&format!("{name}.json"))).unwrap();
        await_answer(manager, path, &old);
    }
    for host in &lab.hosts {
        eventually("the certificate is served", || {
            let shown = certificate(host);
            (shown == recorded("certificate"))
                .then_some(())
                .ok_or(shown)
        });
    }
    the_replicated_volume_has_its_data_and_backup(&lab, &recorded("backup"));
    for host in &lab.hosts {
        let (old, today) = (recorded(&format!("metrics-{}", host.name)), metrics(host));
        let gone: Vec<&str> = old
            .lines()
            .filter(|it| !today.iter().any(|own| own == it))
            .collect();
        assert!(gone.is_empty(), "{gone:?}");
    }
    let registry = format!("{}:5000", manager.address);
    let login = ["login", "-u", "ann", "--password-stdin", &registry];
    lab.hosts[1]
        .docker_with_input(&login, PASSWORD.as_bytes())
        .ok();
    let pulled = docker(&lab.hosts[1], &format!("pull {registry}/say:pushed"));
    assert!(pulled.contains(&recorded("pushed")), "{pulled}");
    all_records_are_readable(manager);
}

/// Waits until an answer contains all of the recorded one.
pub fn await_answer(manager: &Host, path: &str, old: &Value) {
    eventually(&format!("{path} is as it was"), || {
        let today = manager.api("GET", path, None).unwrap().json();
        let differences = same::differences(old, &today, |_| true);
        differences
            .is_empty()
            .then_some(())
            .ok_or(differences.join("\n"))
    });
}

pub fn all_records_are_readable(manager: &Host) {
    let findings = manager.api("GET", "/swarm/doctor", None).unwrap().text();
    assert!(
        findings.contains("\"quorum\"") && !findings.contains("\"store\""),
        "{findings}"
    );
}

/// Waits until the replica can take over. Returns the host that writes.
pub fn await_primary(lab: &Lab) -> &Host {
    let primary = eventually("the replica can take over", || {
        let status = status(&lab.hosts[0], "notes");
        copy_in(lab, &status, "can take over")?;
        copy_in(lab, &status, "writes")
    });
    &lab.hosts[primary.0]
}

fn the_replicated_volume_has_its_data_and_backup(lab: &Lab, backup: &str) {
    let primary = await_primary(lab);
    eventually("a new task prints the file", || {
        let id = docker(primary, "ps -q --filter name=db");
        let printed = primary.docker(&["logs", &id]).stdout;
        (printed == "written before\n").then_some(()).ok_or(printed)
    });
    let shown = status(primary, "notes").to_string();
    // The repository has the recorded backup, and a newer one if the schedule has become due.
    let snapshots = fs::read_dir(lab.dir().join("backups/snapshots")).unwrap();
    let mut ids = snapshots.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let shows_a_backup = ids.any(|id| id.get(..backup.len()).is_some_and(|id| shown.contains(id)));
    assert!(shows_a_backup, "{backup}: {shown}");
    let restore = [
        "volume", "restore", "--from", "notes", "--at", backup, "restored",
    ];
    primary.skep(&restore).ok();
    let printed = docker(primary, "run --rm -v restored:/r say /r/file =0");
    assert_eq!(printed, "written before");
}
