//! A task starts on the node that has its volume, or the operator is notified.

use std::time::Duration;

use skep_testkit::Cluster;
use skep_testkit::database::{self, IMAGE, SERVICE, VOLUME, Writers};

use super::{
    HOST4, add_load, assert_rows_on, await_output, await_problem, await_stop, containers,
    create_on_host4, docker, in_sequence, in_volume, skep, start,
};

#[test]
fn every_task_of_a_service_runs_where_its_volume_is() {
    let (cluster, writers) = start(Cluster::standard());
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[HOST4]);
    let stays = |what: &str, action: &dyn Fn()| {
        assert_eq!(writers.await_restart(action), HOST4, "after {what}");
        assert_rows_on(&cluster, &writers, HOST4);
    };
    let binds = database::binds().join(" -v ");
    docker(
        host,
        &format!("run -d --name old -p 5432:5432 -v {VOLUME}:/data -v {binds} {IMAGE}"),
    );
    add_load(&cluster, HOST4);

    stays("the first deployment, with an existing volume", &|| {
        docker(host, "stop old");
        docker(host, "rm old");
        database::deploy(manager, "{}", "");
    });
    for line in [
        "service update -d --env-add A=1 shop_db",
        "service rollback -d shop_db",
    ] {
        stays(line, &|| drop(docker(manager, line)));
    }
    skep(manager, "service rebalance shop_db");
    stays("scaling to 0", &|| {
        docker(manager, "service scale -d shop_db=0");
        await_stop(&cluster, SERVICE);
        docker(manager, "service scale -d shop_db=1");
    });
    stays("removing the stack", &|| {
        docker(manager, "stack rm shop");
        await_stop(&cluster, SERVICE);
        await_output(manager, "network ls", |it| !it.stdout.contains("shop_"));
        database::deploy(manager, "{}", "");
    });
    stays("an update with a hook", &|| {
        let hook = "--label-add=skep.pre-deploy=busybox touch /data/hook";
        in_sequence(|| {
            manager.docker(&["service", "update", "-d", "--env-add=A=2", hook, SERVICE])
        });
    });
    skep(manager, "service run shop_db busybox touch /data/run");

    assert_eq!(in_volume(host, VOLUME, "echo *"), "hook pg run");
    for other in cluster.hosts.iter().filter(|it| it.name != host.name) {
        assert_eq!(docker(other, "volume ls -q"), "", "{}", other.name);
    }
}

#[test]
fn the_task_of_a_lost_node_waits_or_its_empty_start_is_reported() {
    const EMPTY_START: &str = "started without";
    let (mut cluster, writers) = start(Cluster::standard());
    let waiting = Writers::start_at(&cluster.hosts, 5433, Duration::from_millis(100));
    create_on_host4(&cluster, &writers, "replaced", "-l skep.lost-after=1s");
    create_on_host4(&cluster, &waiting, "waiting", "-l skep.lost-after=never");
    add_load(&cluster, HOST4);

    writers.await_restart(|| cluster.hosts[HOST4].lose_power());
    let mut rows = writers.rows();
    rows.retain(|row| row.host == HOST4);
    let manager = &cluster.hosts[0];
    await_problem(manager, &[EMPTY_START, "replaced-data", "on host4"]);
    await_output(manager, "service ps --no-trunc replaced", |it| {
        it.stdout.contains(EMPTY_START) && it.stdout.contains("on host4")
    });

    // Not even a new task starts elsewhere.
    docker(manager, "service update -d --force waiting");
    await_problem(manager, &["waiting", "host4"]);
    cluster.hosts[HOST4].start().unwrap();
    let (manager, host) = (&cluster.hosts[0], &cluster.hosts[HOST4]);
    let state = "service inspect -f {{.UpdateStatus.State}} waiting";
    await_output(manager, state, |it| it.stdout.trim() == "completed");
    assert_rows_on(&cluster, &waiting, HOST4);
    assert!(waiting.rows().iter().all(|row| row.host == HOST4));

    // The node's return does not decide whose data counts.
    await_problem(manager, &[EMPTY_START]);
    assert!(containers(host, "replaced").is_empty());
    let choose = || drop(skep(manager, "service move --no-copy replaced host4"));
    assert_eq!(writers.await_restart(choose), HOST4);
    let there = database::checked_rows(host).unwrap();
    assert!(rows.iter().all(|row| there.contains(&row.id)));
    await_output(manager, "swarm doctor", |it| {
        it.stdout.contains("checks passed") && !it.stdout.contains(EMPTY_START)
    });
}
