//! A replicated volume has one backup history, whichever node made the backups.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually};

use crate::backups::{await_schedule, back_up, backups, busybox, content, restored, skep};

#[test]
fn restore_and_retention_follow_a_replicated_volume_between_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let (credentials, place) = (dir.path().join("backup.env"), dir.path().join("backups"));
    fs::write(&credentials, "RESTIC_PASSWORD=secret\n").unwrap();
    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    let cluster = Cluster::standard()
        .daemon_flag(&format!("--backup-to={}", place.display()))
        .daemon_flag(&format!("--backup-credentials={}", credentials.display()))
        .daemon_flag("--backup-keep-manual=0")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    cluster.hosts.iter().for_each(busybox);
    let client = &cluster.hosts[0];
    let create = "volume create -d skep -o copies=2 -o size=32m --label=skep.backup.keep=2 data";
    let mut create: Vec<&str> = create.split(' ').collect();
    create.push("--label=skep.backup=@every 8760h");
    client.skep(&create).ok();
    let service = "service create -d --no-resolve-image --stop-grace-period 1ms --name db";
    let flags = "--update-monitor 1s --mount source=data,target=/data";
    skep(client, &format!("{service} {flags} busybox sleep 1000")).ok();
    let in_state = |state| {
        let found = eventually(state, || copy_in(&cluster, &status(client, "data"), state));
        &cluster.hosts[found.0]
    };
    let (second, first) = (in_state("can take over"), in_state("writes"));
    let await_task = |host: &Host| {
        eventually("the task runs on the node", || {
            let running = skep(host, "ps -q").ok();
            (!running.is_empty()).then_some(()).ok_or(running)
        });
        await_schedule(host, "data");
    };
    await_task(first);
    back_up(first, "data", "one");
    let two = back_up(first, "data", "two");
    fail_one_backup(first, &place);
    await_doctor(client, true);

    let constraint = format!("--constraint-add node.hostname=={}", second.name);
    skep(client, &format!("service update -d {constraint} db")).ok();
    await_task(second);
    eventually("the new primary knows the last backup", || {
        let shown = super::status(second, "data");
        (shown["Last"]["ID"] == two)
            .then_some(())
            .ok_or(shown.to_string())
    });
    let three = back_up(second, "data", "three");
    assert_eq!(super::status(client, "data")["Last"]["ID"], three);
    assert_ne!(super::status(first, "data")["Last"]["ID"], two);
    await_doctor(client, false);
    assert_eq!(restored(first, "--from data"), "three");
    assert_eq!(backups(client, "data", ""), [two, three]);

    let before = skep_restic::Timestamp::now();
    back_up(second, "data", "four");
    assert_eq!(
        restored(first, &format!("--from data --to {before}")),
        "three"
    );
    // A node without a replica finds the one history too.
    let is_other = |host: &&Host| host.name != first.name && host.name != second.name;
    let other = cluster.hosts.iter().find(is_other).unwrap();
    assert_eq!(restored(other, "--from data"), "four");

    // The end of an update changes the service's version, which would fail another update at that moment.
    eventually("the update is complete", || {
        let state = skep(client, "service inspect -f {{.UpdateStatus.State}} db").ok();
        (state == "completed").then_some(()).ok_or(state)
    });
    let back = format!("--constraint-rm node.hostname=={}", second.name);
    let back = format!("{back} --constraint-add node.hostname=={}", first.name);
    skep(client, &format!("service update -d {back} db")).ok();
    await_task(first);
    let file = content(first, "data").join("file");
    fs::write(&file, "damaged").unwrap();
    let restore = skep(first, "volume restore --force data");
    let printed = format!("{}{}", restore.stderr.clone(), restore.ok());
    assert!(
        printed.contains("Waiting for the replicas") && !printed.contains("would undo"),
        "{printed}"
    );
    assert_eq!(fs::read_to_string(file).unwrap(), "four");

    // Snapshots of earlier releases lack the volume's id: those of all nodes with a replica count.
    back_up(first, "data", "five");
    replace_tags(&place);
    assert_eq!(restored(second, "--from data"), "five");
}

fn fail_one_backup(host: &Host, repository: &Path) {
    let aside = repository.with_extension("aside");
    fs::rename(repository, &aside).unwrap();
    fs::write(repository, "").unwrap();
    skep(host, "volume backup data").refused();
    fs::remove_file(repository).unwrap();
    fs::rename(aside, repository).unwrap();
}

fn await_doctor(manager: &Host, names_backup: bool) {
    eventually("the doctor reports the primary's last backup", || {
        let report = skep(manager, "swarm doctor").stdout;
        let is_right = report.contains("checks passed")
            && report.contains("volume backups degraded") == names_backup;
        is_right.then_some(()).ok_or(report)
    });
}

fn replace_tags(repository: &Path) {
    let restic = |args: &[&str]| {
        let mut restic = Command::new("restic");
        restic.arg("-r").arg(repository).arg("--no-cache");
        let output = restic.args(args).env("RESTIC_PASSWORD", "secret").output();
        let output = output.unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    restic(&["tag", "--set", "other"]);
    let listed = restic(&["snapshots", "--json", "--no-lock"]);
    assert!(!listed.contains("skep.replicated"), "{listed}");
}
