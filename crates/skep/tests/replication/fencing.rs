//! A primary whose watchdog hangs or is killed.

use rustix::process::{Pid, Signal, kill_process};
use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, docker};

fn watchdog(host: &Host) -> Option<Pid> {
    helper(host, "volume-guard")
}

pub(super) fn helper(host: &Host, role: &str) -> Option<Pid> {
    let arguments = format!("{role}\0{}/", host.dir.display());
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.find(|process| {
        let command = std::fs::read_to_string(process.path().join("cmdline"));
        command.is_ok_and(|command| command.contains(&arguments))
    });
    Pid::from_raw(found?.file_name().to_str()?.parse().ok()?)
}

fn node_in(cluster: &Cluster, state: &str) -> usize {
    eventually(state, || {
        copy_in(cluster, &status(&cluster.hosts[0], "notes"), state)
    })
    .0
}

/// Returns the indices of the standby and the primary.
fn start_task(cluster: &Cluster) -> (usize, usize) {
    let client = &cluster.hosts[0];
    let archive = images::busybox().unwrap();
    client
        .docker_with_input(&["import", "-", "box"], &archive)
        .ok();
    let create = "service create -d --name one --stop-grace-period 1s --restart-delay 100ms --constraint node.role==worker \
        --mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m box sleep 1000";
    docker(client, create).ok();
    (
        node_in(cluster, "can take over"),
        node_in(cluster, "writes"),
    )
}

#[test]
fn a_primary_without_a_working_watchdog_is_fenced_and_its_task_says_so() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    let (standby, primary) = start_task(&cluster);
    let containers = |node: usize| docker(&cluster.hosts[node], "ps -q").ok().lines().count();
    let await_task = |node| {
        eventually("the task runs", || {
            (containers(node) == 1)
                .then_some(())
                .ok_or("no container".to_owned())
        });
    };
    await_task(primary);

    let file = client.dir.join("swarm.bak").display().to_string();
    let printed = client.skep(&["swarm", "backup", &file]).ok();
    assert!(
        printed.ends_with("(see `volume backup`): notes"),
        "{printed}"
    );

    let errors = |count: usize| {
        eventually("the tasks have ended", || {
            let errors = docker(client, "service ps --no-trunc --format {{.Error}} one").ok();
            let killed = errors.lines().filter(|it| it.contains("(137)"));
            let killed: Vec<bool> = killed.map(|it| it.contains("was fenced")).collect();
            (killed.len() == count).then_some(killed).ok_or(errors)
        })
    };
    kill_process(watchdog(&cluster.hosts[primary]).unwrap(), Signal::KILL).unwrap();
    assert_eq!(errors(1), [true]);
    await_task(primary);
    let doctor = client.skep(&["swarm", "doctor"]).stdout;
    assert!(!doctor.contains("137"), "{doctor}");

    let container = docker(&cluster.hosts[primary], "ps -q").ok();
    docker(&cluster.hosts[primary], &format!("kill {container}")).ok();
    assert_eq!(errors(2), [false, true]);
    await_task(primary);
    assert_eq!(node_in(&cluster, "can take over"), standby);

    let pid = watchdog(&cluster.hosts[primary]).unwrap();
    kill_process(pid, Signal::STOP).unwrap();
    cluster.disconnect(primary).unwrap();
    await_task(standby);
    assert_eq!(containers(primary), 0, "two tasks write to the volume");

    cluster.reconnect(primary).unwrap();
    eventually("the watchdog that hangs is killed", || {
        let now = watchdog(&cluster.hosts[primary]);
        (now != Some(pid)).then_some(()).ok_or("it runs".to_owned())
    });
}

#[test]
fn a_watchdog_that_is_terminated_fences_also_without_its_daemon() {
    let mut cluster = Cluster::standard().start(SKEP).unwrap();
    let (_, primary) = start_task(&cluster);
    let host = &mut cluster.hosts[primary];
    let data = host.data_root().join("volumes/notes/_data");
    let is_writable = || skep_runtime::image_disk::is_in_service(&data);
    let pid = watchdog(host).unwrap().as_raw_nonzero();
    let read = |file| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap();
    assert!(!read("comm").contains("skep"));
    let cgroups = read("cgroup");
    assert!(cgroups.lines().all(|it| it.ends_with(":/")), "{cgroups}");
    host.kill();
    assert!(is_writable());
    kill_process(watchdog(host).unwrap(), Signal::TERM).unwrap();
    eventually("the watchdog exits", || {
        watchdog(host)
            .is_none()
            .then_some(())
            .ok_or("it runs".to_owned())
    });
    assert!(!is_writable());
}
