//! A primary whose watchdog hangs.

use rustix::process::{Pid, Signal, kill_process};
use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::{SKEP, docker};

fn watchdog(host: &Host) -> Option<Pid> {
    let arguments = format!("volume-guard\0{}/", host.dir.display());
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.find(|process| {
        let command = std::fs::read_to_string(process.path().join("cmdline"));
        command.is_ok_and(|command| command.contains(&arguments))
    });
    Pid::from_raw(found?.file_name().to_str()?.parse().ok()?)
}

#[test]
fn a_disconnected_primary_stops_writing_even_if_its_watchdog_hangs() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    let archive = images::busybox().unwrap();
    client
        .docker_with_input(&["import", "-", "box"], &archive)
        .ok();
    let create = "service create -d --name one --stop-grace-period 1s --constraint node.role==worker \
        --mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m box sleep 1000";
    docker(client, create).ok();
    let node_in =
        |state| eventually(state, || copy_in(&cluster, &status(client, "notes"), state)).0;
    let (standby, primary) = (node_in("can take over"), node_in("writes"));
    let containers = |node: usize| docker(&cluster.hosts[node], "ps -q").ok().lines().count();
    let await_task = |node| {
        eventually("the task runs", || {
            (containers(node) == 1)
                .then_some(())
                .ok_or("no container".to_owned())
        });
    };
    await_task(primary);

    let pid = watchdog(&cluster.hosts[primary]).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    cluster.disconnect(primary).unwrap();
    await_task(standby);
    assert_eq!(containers(primary), 0, "two tasks write to the volume");
}
