//! Tasks whose containers somebody handles, or whose host goes down: there is one for each replica, and
//! it is started once.

use std::collections::BTreeSet;

use serde_json::Value;
use skep_testkit::{Cluster, Host, eventually, images};

use crate::walk::words;

/// A swarm of one host with a service of three replicas.
fn swarm() -> Cluster {
    // Not the standard cluster: these tests kill processes and remove files on the only host.
    let cluster = Cluster::managers(1)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let host = &cluster.hosts[0];
    let import = ["import", "-", "busybox"];
    host.docker_with_input(&import, &images::busybox().unwrap())
        .ok();
    let create = "service create --name web --replicas 3 --network inner busybox sleep 100000";
    host.docker(&words("network create -d overlay inner")).ok();
    host.docker(&words(create)).ok();
    cluster
}

/// All tasks of the service, by their containers' ids.
fn tasks(host: &Host) -> Vec<Value> {
    let answer = host.api("GET", "/tasks", None).unwrap().json();
    answer.as_array().cloned().unwrap()
}

fn containers(host: &Host) -> BTreeSet<String> {
    let running = host
        .docker(&words("ps -q --no-trunc --filter name=web"))
        .ok();
    running.lines().map(str::to_owned).collect()
}

fn pid_of(host: &Host, container: &str) -> Value {
    let path = format!("/containers/{container}/json");
    host.api("GET", &path, None).unwrap().json()["State"]["Pid"].clone()
}

#[test]
fn a_container_that_is_restarted_stays_its_tasks_own() {
    let cluster = swarm();
    let host = &cluster.hosts[0];
    let before = containers(host);
    let one = before.first().unwrap();
    let (tasks_before, pid) = (tasks(host).len(), pid_of(host, one));
    // It does not heed the signal: for a second it is neither up nor over.
    host.docker(&["restart", "-t", "1", one]).ok();
    assert_ne!(pid_of(host, one), pid);
    // Its task tells of the new process, and no other was made.
    eventually("the manager knows the new process", || {
        let pid = pid_of(host, one);
        let tasks = tasks(host);
        let status = |task: &Value| task["Status"]["ContainerStatus"].clone();
        let of_one = tasks
            .iter()
            .map(status)
            .find(|s| s["ContainerID"] == one.as_str());
        match of_one {
            Some(status) if status["PID"] == pid => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    assert_eq!(containers(host), before);
    assert_eq!(tasks(host).len(), tasks_before);
}

#[test]
fn a_container_whose_task_is_over_is_not_started_beside_the_new_one() {
    let cluster = swarm();
    let host = &cluster.hosts[0];
    let one = containers(host).pop_first().unwrap();
    host.docker(&["kill", &one]).ok();
    eventually("another takes its place", || match containers(host) {
        now if now.len() == 3 => Ok(()),
        now => Err(format!("{now:?}")),
    });
    for verb in ["start", "restart"] {
        let refused = host.docker(&[verb, &one]).refused();
        assert!(refused.contains("its task has ended"), "{refused}");
    }
    assert_eq!(containers(host).len(), 3);
}

#[test]
fn after_a_power_failure_each_task_is_started_once() {
    let mut cluster = swarm();
    let before: BTreeSet<String> = tasks(&cluster.hosts[0])
        .iter()
        .map(|task| task["ID"].to_string())
        .collect();
    let running = Vec::from_iter(containers(&cluster.hosts[0]));
    cluster.hosts[0].lose_power();
    // The state of a container is not synced: its file may be whole, empty or missing.
    let folder = cluster.hosts[0].data_root().join("containers");
    std::fs::write(folder.join(&running[0]).join("state.json"), "").unwrap();
    std::fs::remove_file(folder.join(&running[1]).join("state.json")).unwrap();
    cluster.hosts[0].start().unwrap();
    let host = &cluster.hosts[0];
    eventually("three tasks run again", || match containers(host) {
        now if now.len() == 3 => Ok(()),
        now => Err(format!("{now:?}")),
    });
    let new: Vec<Value> = tasks(host)
        .into_iter()
        .filter(|task| !before.contains(&task["ID"].to_string()))
        .collect();
    assert_eq!(new.len(), 3, "{new:#?}");
    let format = "{{.State.Status}} {{.State.ExitCode}}";
    let ended = host.docker(&["inspect", "-f", format, &running[0]]).ok();
    assert_eq!(ended, "exited 255");
}
