//! The mirror of a daemon that has a mount namespace of its own, as in a container.

use std::fs;
use std::os::unix::fs::MetadataExt as _;

use rustix::process::{Pid, Signal, kill_process};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, await_text, docker, fencing, kernel};

fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    if host.name == "host5" {
        kernel::run_after(host, "true")?;
    }
    host.start_with(flags)
}

/// The processes whose mount namespace has this loop device mounted.
fn holders(minor: u32) -> Vec<Pid> {
    let device = format!(" 7:{minor} /");
    let processes = fs::read_dir("/proc").unwrap().flatten();
    let holders = processes.filter(|process| {
        let mounts = fs::read_to_string(process.path().join("mountinfo"));
        mounts.is_ok_and(|mounts| mounts.contains(&device))
    });
    holders
        .filter_map(|process| Pid::from_raw(process.file_name().to_str()?.parse().ok()?))
        .collect()
}

#[test]
fn the_loop_device_is_released_when_the_mirror_is_killed_last() {
    let cluster = Cluster::standard().started_by(start).start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    let host = &cluster.hosts[4];
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    let create = "service create -d --name one --constraint node.hostname==host5 --mount \
        source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m,volume-opt=sync=true \
        box sleep 1000";
    docker(client, create).ok();
    await_text(host, "ps", "one.1");
    let mirror = fencing::helper(host, "volume-mirror").unwrap();
    let data = format!(
        "/proc/{}/root{}/volumes/notes/_data",
        host.pid().unwrap(),
        host.data_root().display()
    );
    let device = fs::metadata(data).unwrap().dev();
    assert_eq!(rustix::fs::major(device), 7, "it is a loop device");
    let minor = rustix::fs::minor(device);
    // The kernel raises it when the device releases its file.
    let sequence = || fs::read_to_string(format!("/sys/block/loop{minor}/diskseq")).ok();
    let in_use = sequence();

    let holders = holders(minor);
    // Checked first, because such a mirror would block this machine's `sync`.
    assert!(!holders.contains(&mirror));
    for process in holders.into_iter().chain([mirror]) {
        // It may have ended with its parent.
        let _ = kill_process(process, Signal::KILL);
    }
    eventually("the loop device is released", || {
        (sequence() != in_use).then_some(()).ok_or(String::new())
    });
}
