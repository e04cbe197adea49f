//! Operating a swarm from one terminal. `tests/skep-vm/cases/quick-start.sh` has what needs SSH and systemd.

mod access;
mod contexts;
mod election;
mod full_disk;
mod history;
mod hooks;
mod rejections;
mod releases;
mod running_stack;
mod schedules;
mod secret_variables;
mod stalled_readers;
mod tutorial;
mod upgrade;

use std::fs;

use serde_json::Value;
use skep_testkit::{Cluster, Host, Output, eventually, images};

const PROGRAM: &str = env!("CARGO_BIN_EXE_skep");

/// Runs a line of bash, in the folder that services mount as `/out`, with both command lines talking to this host.
pub(crate) fn sh(host: &Host, line: &str) -> Output {
    let out = host.dir.with_file_name("out");
    fs::create_dir_all(&out).unwrap();
    let script = format!(
        "set -eo pipefail; cd {}; skep() {{ {PROGRAM} \"$@\"; }}
        common='service create --stop-signal KILL --mount type=bind,src='$PWD',dst=/out'
        create=$common' --update-monitor 1s' job=$common' --mode replicated-job'\n{line}",
        out.display()
    );
    host.run_client("bash", &["-c", &script])
}

#[track_caller]
pub(crate) fn assert_has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

pub(crate) fn await_text(host: &Host, line: &str, part: &str) {
    eventually(&format!("`{line}` prints {part:?}"), || {
        std::thread::sleep(std::time::Duration::from_millis(200));
        let output = sh(host, line);
        output
            .stdout
            .contains(part)
            .then_some(())
            .ok_or(output.stdout + &output.stderr)
    });
}

/// The history of a service, the oldest run first.
fn runs(host: &Host, service: &str) -> Vec<Value> {
    let answer = host
        .api("GET", &format!("/services/{service}/runs"), None)
        .unwrap()
        .json();
    answer["Runs"]
        .as_array()
        .into_iter()
        .flatten()
        .rev()
        .cloned()
        .collect()
}

fn import(cluster: &Cluster) {
    let image = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "box:1"], &image)
            .ok();
    }
}

fn start() -> Cluster {
    let cluster = Cluster::standard().start(PROGRAM).unwrap();
    import(&cluster);
    cluster
}

/// Kills the leader's daemon, and starts it again when the others have elected one.
pub(crate) fn change_leader(cluster: &mut Cluster) {
    let leader = cluster.leader().unwrap();
    cluster.hosts[leader].kill();
    await_text(
        &cluster.hosts[(leader + 1) % 3],
        "skep node ls",
        "Unreachable",
    );
    cluster.hosts[leader].start().unwrap();
    await_text(&cluster.hosts[0], "skep node ls | grep -c Ready", "5");
}
