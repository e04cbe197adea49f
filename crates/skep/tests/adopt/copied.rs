//! Migration and rollback of hosts whose data cannot be renamed: it is on another file system, in another format, or
//! has remapped owners.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::Path;
use std::process::Command;

use crate::adopt::docker_host::{DockerHost, output};
use crate::adopt::facts::{assert_same, everything};
use crate::adopt::killed::kill_at_each_step;

const RUN: &str = "run -d --stop-signal KILL --name db -v data:/data -v /anon box sh -c \
    echo>/data/one;echo>/anon/two;chown${IFS}33:33${IFS}/data/one;rm${IFS}/etc/group;echo>/three;exec${IFS}sleep${IFS}9999";
const INSPECT: &str = "exec db sh -c ls${IFS}/data${IFS}/anon${IFS}/three${IFS}/since;\
    stat${IFS}-c${IFS}%u:%g${IFS}/data/one${IFS}/three;test${IFS}!${IFS}-e${IFS}/etc/group";
const CHANGE: &str = "exec db sh -c echo>/data/since;echo>/since;echo>/proc/1/fd/1";
const LATER: &str = "run -d --stop-signal KILL --name later -v more:/more box sh -c \
    echo>/more/file;echo>/file;exec${IFS}sleep${IFS}9999";

/// Migrates and rolls back; the containers find their files each time.
fn migrates_and_rolls_back(host: &DockerHost, why: &str) {
    host.docker(RUN);
    host.docker("network create own");
    host.docker("create --name never --network own box true");
    let names = ["db"];
    let before = everything(host, false, &names);
    let said = host.adopt(&["--dry-run"]);
    assert!(said.contains(why), "{said}");
    let seen = |of_skep: bool| match of_skep {
        true => host.skep(INSPECT).stdout,
        false => host.docker(INSPECT),
    };
    let said = host.adopt(&[]);
    assert!(said.contains("Copying container data"), "{said}");
    assert_same(&before, &everything(host, true, &names));
    let files = seen(true);
    assert!(files.contains("33:33\n0:0\n"), "{files}");
    host.skep(CHANGE).ok();
    host.skep(LATER).ok();
    let (before, files) = (everything(host, true, &names), seen(true));
    assert!(files.contains("/since\n"), "{files}");
    // The old path leads to the copy that is in use.
    let old_root = host.at(if why.contains("userns") {
        "docker/300000.300000"
    } else {
        "docker"
    });
    assert!(old_root.join("volumes/data/_data/since").exists());

    host.adopt(&["--undo"]);
    assert_same(&before, &everything(host, false, &names));
    assert_eq!(seen(false), files);
    host.docker("exec later ls /more/file /file");
    assert!(!host.at("docker/skep-adopt").exists());
}

fn mount(args: &[&str], place: &Path) {
    let mut mount = Command::new("mount");
    mount.args(args).arg(place);
    output(mount);
}

/// A host whose Docker has a file system of its own, which goes with the lab, and another storage driver.
fn on_another_file_system() -> DockerHost {
    let dockerd = skep_testkit::dockerd().unwrap();
    DockerHost::prepared(&dockerd, &["--storage-driver", "vfs"], |host| {
        std::fs::create_dir(host.at("docker")).unwrap();
        mount(&["-t", "tmpfs", "docker"], &host.at("docker"));
        None
    })
}

#[test]
fn skep_keeps_running_when_dockers_disk_is_too_small_for_a_rollback() {
    let host = on_another_file_system();
    host.docker(RUN);
    host.adopt(&[]);
    // It writes when it is stopped, after all else was copied.
    let script = "trap 'head -c 100000000 /dev/zero >/data/last; exit' TERM; sleep 9999 & wait";
    let run = ["run", "-d", "-v", "data:/data", "box", "sh", "-c", script];
    host.host().docker(&run).ok();
    let leave_free = |megabytes: u64| {
        let disk = rustix::fs::statvfs(host.at("docker")).unwrap();
        let size = (disk.f_blocks - disk.f_bfree) * disk.f_frsize + (megabytes << 20);
        mount(&["-o", &format!("remount,size={size}")], &host.at("docker"));
    };
    for (megabytes, why) in [
        (8, "and the rollback needs 32"),
        (64, "space left on device"),
    ] {
        leave_free(megabytes);
        let refused = host.adoption(&["--undo"]).output().unwrap();
        let said = String::from_utf8_lossy(&refused.stderr);
        assert!(!refused.status.success() && said.contains(why), "{said}");
        assert_eq!(host.skep("ps -q").ok().lines().count(), 2);
    }
    leave_free(1000);
    host.adopt(&["--undo"]);
    assert_eq!(
        host.docker("exec db stat -c %s /data/last").trim(),
        "100000000"
    );
}

#[test]
fn a_host_is_migrated_from_another_file_system_and_storage_driver() {
    let host = on_another_file_system();
    migrates_and_rolls_back(&host, "and Docker's data are on different mounts");
    kill_at_each_step(&host);
}

#[test]
fn a_host_with_userns_remap_is_migrated() {
    let dockerd = skep_testkit::dockerd().unwrap();
    let host = DockerHost::prepared(&dockerd, &["--userns-remap", "daemon"], |host| {
        // The containers' root is unprivileged on this host, and has to reach its files.
        for folder in [host.lab.dir(), &host.host().dir] {
            let open = std::fs::Permissions::from_mode(0o711);
            std::fs::set_permissions(folder, open).unwrap();
        }
        let ids = host.at("ids");
        std::fs::write(&ids, "daemon:300000:65536\n").unwrap();
        let mount = |file: &str| format!("mount --bind {} {file}", ids.display());
        Some([mount("/etc/subuid"), mount("/etc/subgid")].join(" && "))
    });
    migrates_and_rolls_back(&host, "Docker uses userns-remap");
    let data = host.at("docker/300000.300000/volumes/data/_data");
    for (file, owner) in [("one", 300_033), ("since", 300_000)] {
        assert_eq!(std::fs::metadata(data.join(file)).unwrap().uid(), owner);
    }
}
