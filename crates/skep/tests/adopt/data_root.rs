//! A daemon without `--data-root` keeps its data, whatever happens to Docker's daemon.json and its own.

use std::fs;
use std::process::Stdio;

use serde_json::json;

use crate::adopt::docker_host::DockerHost;

/// Starts a daemon that has `etc` and `lib` of the host's directory as `/etc` and `/var/lib`, creates a volume, and stops it.
/// Returns its data root and the volumes that it had.
fn run_daemon(host: &mut DockerHost) -> (String, String) {
    let lab_host = &mut host.lab.hosts[0];
    lab_host.prepare_exec_root().unwrap();
    let script = "mount --bind etc /etc; mount --bind lib /var/lib; exec \"$@\"";
    let mut command = lab_host.inside("unshare");
    command
        .current_dir(&lab_host.dir)
        .args(["--mount", "--", "sh", "-ec", script, "sh"])
        .args([env!("CARGO_BIN_EXE_skep"), "daemon", "--exec-root"])
        .arg(lab_host.exec_root())
        .args(["--host", &lab_host.docker_host()])
        .args(["--cgroup-parent", lab_host.cgroup()])
        .stdin(Stdio::null());
    lab_host.await_daemon(command.spawn().unwrap()).unwrap();
    let root = host.skep("info -f {{.DockerRootDir}}").ok();
    let volumes = host.skep("volume ls -q").ok();
    host.skep("volume create vol").ok();
    host.lab.hosts[0].stop();
    (root, volumes)
}

#[test]
fn the_data_root_outlasts_dockers_file_and_is_not_purged_with_docker() {
    let mut host = DockerHost::without_daemons();
    let disk = host.at("disk").display().to_string();
    let below = format!("{disk}/skep");
    for (dockers, expect) in [(&*disk, &*below), ("/var/lib/docker", "/var/lib/skep")] {
        for folder in ["etc/docker", "etc/skep", "lib/docker"] {
            fs::create_dir_all(host.at(folder)).unwrap();
        }
        let files = ["etc/docker/daemon.json", "etc/skep/daemon.json"];
        let [dockers_file, own_file] = files.map(|file| host.at(file));
        fs::write(&dockers_file, json!({"data-root": dockers}).to_string()).unwrap();
        assert_eq!(run_daemon(&mut host), (expect.to_owned(), String::new()));
        let same = (expect.to_owned(), "vol".to_owned());

        // As be4ad317 left the host: nothing is recorded.
        if expect == below {
            fs::remove_dir_all(host.at("lib")).unwrap();
            fs::create_dir(host.at("lib")).unwrap();
        }
        fs::write(&own_file, "{}").unwrap();
        assert_eq!(run_daemon(&mut host), same);
        fs::copy(&dockers_file, &own_file).unwrap();
        assert_eq!(run_daemon(&mut host), same);
        fs::remove_file(dockers_file).unwrap();
        fs::remove_file(own_file).unwrap();
        assert_eq!(run_daemon(&mut host), same);
        fs::remove_dir_all(host.at("lib")).unwrap();
    }
}
