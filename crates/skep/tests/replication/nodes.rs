//! Nodes that come and go, and what is refused.

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, await_text, docker, set_aside};

const CREATE: &str = "service create -d --no-resolve-image --stop-grace-period 1s";

fn start(workers: usize) -> Cluster {
    // Not the standard cluster: these tests need a swarm with too few nodes for another replica.
    let cluster = Cluster::managers(1).workers(workers).start(SKEP).unwrap();
    let archive = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "box"], &archive)
            .ok();
    }
    cluster
}

#[track_caller]
fn assert_refused(host: &Host, line: &str, why: &str) {
    let refused = docker(host, line).refused();
    assert!(refused.contains(why), "{line}: {refused}");
}

fn await_replica(cluster: &Cluster, state: &str) -> usize {
    eventually(state, || {
        copy_in(cluster, &status(&cluster.hosts[0], "notes"), state)
    })
    .0
}

#[test]
fn whatever_could_give_two_writers_or_too_few_replicas_is_refused_with_the_reason() {
    let cluster = start(1);
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[1]);
    let create = "volume create -d skep -o copies=2";
    let few = "copies=3 needs 3 nodes that can store the volume, and the swarm has 2";
    assert_refused(manager, "volume create -d skep -o copies=3 notes", few);
    assert_refused(
        manager,
        &format!("{create} -o sync=always notes"),
        "expected true, strict or false",
    );
    assert_refused(worker, &format!("{create} notes"), "create it on a manager");
    let mount = "--mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2";
    for (flags, why) in [
        ("--replicas 2", "the service has more than one replica"),
        ("--mode global", "the service is global"),
        (
            "--update-order start-first",
            "the order start-first runs two tasks at once",
        ),
        (
            "--rollback-order start-first",
            "the order start-first runs two tasks at once",
        ),
    ] {
        assert_refused(manager, &format!("{CREATE} {flags} {mount} box"), why);
    }
    assert_eq!(docker(manager, "volume ls -q").ok().trim(), "");

    docker(manager, &format!("{create} -o size=32m notes")).ok();
    docker(manager, &format!("{create} -o size=32m notes")).ok();
    assert_refused(manager, &format!("{CREATE} {mount} box"), "other options");
    let mount = "--mount source=notes,target=/n";
    docker(
        manager,
        &format!("{CREATE} --name one {mount} box sleep 1000"),
    )
    .ok();
    assert_refused(
        manager,
        &format!("{CREATE} {mount} box"),
        "the service one uses it",
    );
    assert_refused(manager, "service scale -d one=2", "more than one replica");
    let primary = &cluster.hosts[await_replica(&cluster, "writes")];
    await_replica(&cluster, "can take over");
    assert_eq!(docker(manager, "volume ls -q").ok().trim(), "notes");
    for host in [manager, worker] {
        assert_refused(
            host,
            "run --rm -v notes:/n box true",
            "only the task of its service",
        );
    }
    assert_refused(worker, "volume rm -f notes", "remove it on a manager");
    let has_warning = status(manager, "notes")["NoFailover"].is_string();
    assert_eq!(has_warning, primary.name == manager.name);
    if primary.name == worker.name {
        assert_refused(manager, "node rm -f host2", "drain the node first");
    }
}

#[test]
fn an_old_replica_goes_on_only_when_the_primary_is_removed_and_gets_a_new_one() {
    let mut cluster = start(2);
    let mount = "--mount source=notes,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m,volume-opt=sync=false";
    docker(&cluster.hosts[0], "node update --availability pause host1").ok();
    let script = "sh -c [~-e~/n/first~]~||~hostname~>/n/first;~sleep~1000";
    let line =
        format!("{CREATE} --name one --hostname {{{{.Node.Hostname}}}} {mount} box {script}");
    docker(&cluster.hosts[0], &line).ok();
    let other = await_replica(&cluster, "can take over");
    let primary = await_replica(&cluster, "writes");
    let name = cluster.hosts[primary].name.clone();
    let read = |host: &Host| {
        let id = docker(host, "ps -q").stdout;
        docker(host, &format!("exec {id} cat /n/first")).stdout
    };
    let await_file = |host: &Host| {
        eventually("the task has the file", || {
            let text = read(host);
            (text.trim() == name).then_some(()).ok_or(text)
        });
    };
    await_file(&cluster.hosts[primary]);
    let mut moments = std::collections::BTreeSet::new();
    eventually("a replica was begun after that", || {
        let (_, copy) = copy_in(
            &cluster,
            &status(&cluster.hosts[0], "notes"),
            "can take over",
        )?;
        moments.insert(copy["Moment"].to_string());
        (moments.len() > 2).then_some(()).ok_or(copy.to_string())
    });

    // The replica misses what follows, so there is no automatic failover.
    cluster.hosts[other].stop();
    cluster.disconnect(primary).unwrap();
    cluster.hosts[primary].lose_power();
    cluster.hosts[other].start().unwrap();
    let manager = &cluster.hosts[0];
    let advice = format!("continue with the newest replica: docker node rm {name}");
    await_text(manager, "service ps --no-trunc one", &advice);
    assert_eq!(read(&cluster.hosts[other]), "");
    docker(manager, &format!("node rm {name}")).ok();
    await_file(&cluster.hosts[other]);
    await_text(
        manager,
        "service ps --no-trunc one",
        "a replica is missing: no other node can store one",
    );
    docker(manager, "node update --availability active host1").ok();
    assert_eq!(await_replica(&cluster, "can take over"), 0);

    // A node that leaves keeps what it has, and another one goes on with all of it.
    let leaving = &cluster.hosts[other];
    let id = docker(leaving, "ps -q").ok();
    docker(leaving, &format!("exec {id} sh -c echo~last~>/n/first")).ok();
    docker(leaving, "swarm leave").ok();
    let line = format!(
        "run --rm -v {}:/n box cat /n/first",
        set_aside(leaving).trim()
    );
    assert_eq!(docker(leaving, &line).ok().trim(), "last");
    eventually("the last node has the last change", || {
        let text = read(manager);
        (text.trim() == "last").then_some(()).ok_or(text)
    });
}
