//! PostgreSQL under writing clients, while its nodes fail and are drained.

use std::collections::BTreeSet;
use std::time::SystemTime;

use skep_testkit::database::{self, IMAGE, SERVICE, VOLUME, Writers};
use skep_testkit::{Cluster, ClusterBuilder, eventually};

use crate::replication::{SKEP, await_text, docker, set_aside};

const METRICS: &str = "127.0.0.1:9323";

fn start(cluster: ClusterBuilder, constraint: &str) -> (Cluster, Writers) {
    let cluster = cluster.daemon_flag("--metrics-addr").daemon_flag(METRICS);
    let cluster = cluster.start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let volume = "{driver: skep, driver_opts: {copies: '2', sync: 'false'}}";
    database::deploy(&cluster.hosts[0], volume, constraint);
    let writers = Writers::start(&cluster.hosts);
    (cluster, writers)
}

#[test]
fn a_database_outlives_its_node_and_what_the_replica_lacked_is_kept() {
    let (mut cluster, writers) = start(Cluster::standard(), "node.role == worker");
    let first = database::await_standby(&cluster, &writers);
    let time = SystemTime::now();
    cluster.disconnect(first).unwrap();
    cluster.hosts[first].lose_power();
    let mut lost = BTreeSet::new();
    let loss = database::await_failover(&cluster, &writers, (first, time), &lost).unwrap();
    let name = cluster.hosts[first].name.clone();
    let told = format!("volume {VOLUME} is as of {}: {name} was lost", loss.moment);
    await_text(
        &cluster.hosts[0],
        &format!("service ps --no-trunc {SERVICE}"),
        &told,
    );
    let page = cluster.hosts[cluster.leader().unwrap()]
        .inside("curl")
        .args(["-s", &format!("{METRICS}/metrics")])
        .output();
    let page = String::from_utf8(page.unwrap().stdout).unwrap();
    for line in ["skep_volume_copies", "skep_volume_copies_problem"] {
        assert!(
            page.contains(&format!("{line}{{volume=\"{VOLUME}\"}} 1\n")),
            "{page}"
        );
    }
    lost.extend(loss.lost);
    cluster.reconnect(first).unwrap();
    cluster.hosts[first].start().unwrap();

    // The next one is cut off and its daemon is killed, while a client still reaches its database.
    let second = database::await_standby(&cluster, &writers);
    assert!(set_aside(&cluster.hosts[first]).starts_with(&format!("{VOLUME}-of-{name}-20")));
    let time = SystemTime::now();
    cluster.disconnect(second).unwrap();
    cluster.hosts[second].kill();
    let loss = database::await_failover(&cluster, &writers, (second, time), &lost).unwrap();
    assert!(database::query(&cluster.hosts[second], "select 1").is_err());
    drop(writers);
    cluster.reconnect(second).unwrap();
    cluster.hosts[second].start().unwrap();
    let host = &cluster.hosts[second];
    let kept = await_text(host, "volume ls -q --filter label=skep.set-aside", "-of-");
    let kept = kept.lines().next().unwrap();
    await_text(&cluster.hosts[0], &format!("volume inspect {VOLUME}"), kept);
    let binds = database::binds().join(" -v ");
    docker(
        host,
        &format!("run -d -p 5432:5432 -v {kept}:/data -v {binds} {IMAGE}"),
    )
    .ok();
    let rows = eventually("the old database starts", || {
        database::checked_rows(host).map_err(|error| error.to_string())
    });
    assert!(rows.is_superset(&loss.lost) && !rows.is_empty());
}

#[test]
fn moves_and_restarts_of_daemons_lose_no_row() {
    // Not the standard cluster: the database has to outlast a swarm without any manager.
    let two_nodes = Cluster::managers(1).workers(1);
    let (mut cluster, writers) = start(two_nodes, "node.platform.os == linux");
    let first = database::await_standby(&cluster, &writers);
    let name = cluster.hosts[first].name.clone();
    let time = SystemTime::now();
    docker(
        &cluster.hosts[0],
        &format!("node update --availability drain {name}"),
    )
    .ok();
    let second = database::row_after(&writers, time, Some(first)).host;
    let nothing = BTreeSet::new();
    database::check_nothing_lost(&cluster.hosts[second], &writers, &nothing).unwrap();
    docker(
        &cluster.hosts[0],
        &format!("node update --availability active {name}"),
    )
    .ok();

    // Neither the end of the daemon that writes nor that of the only manager ends the database, however long it lasts.
    database::await_standby(&cluster, &writers);
    let run = "select pg_postmaster_start_time()";
    let begun = database::query(&cluster.hosts[second], run).unwrap();
    cluster.hosts[1].stop();
    cluster.hosts[0].stop();
    database::row_after(&writers, SystemTime::now() + skep_lease::LEASE_GRACE, None);
    assert_eq!(database::query(&cluster.hosts[second], run).unwrap(), begun);
    cluster.hosts[0].start().unwrap();
    cluster.hosts[1].start().unwrap();

    // Nobody has noted what was written meanwhile: the images are compared.
    let time = SystemTime::now();
    let line = format!("service update -d --constraint-add node.hostname=={name} {SERVICE}");
    eventually("the manager is back", || {
        let output = docker(&cluster.hosts[0], &line);
        (output.code == 0).then_some(()).ok_or(output.stderr)
    });
    database::row_after(&writers, time, Some(second));
    database::check_nothing_lost(&cluster.hosts[first], &writers, &nothing).unwrap();
    let manager = &cluster.hosts[0];
    assert!(database::status(manager, VOLUME)["Takeover"].is_null());

    let refused = docker(manager, &format!("volume rm {VOLUME}")).refused();
    assert!(
        refused.contains("volume is in use by the service shop_db"),
        "{refused}"
    );
    drop(writers);
    docker(manager, "stack rm shop").ok();
    docker(manager, &format!("volume rm {VOLUME}")).ok();
    for host in &cluster.hosts {
        eventually("nothing is left", || {
            let folders = ["volumes", "volume-copies"].map(|it| host.data_root().join(it));
            let left = folders.iter().flat_map(|it| std::fs::read_dir(it).unwrap());
            let mut left: Vec<String> = left.map(|it| format!("{it:?}")).collect();
            left.extend(cluster.leaks().into_iter().filter(|it| it.contains(VOLUME)));
            left.is_empty().then_some(()).ok_or(left.join(", "))
        });
    }
}

#[test]
fn a_database_that_can_run_nowhere_else_waits_for_its_node_and_loses_no_row() {
    let (cluster, writers) = start(Cluster::standard(), "node.hostname == host4");
    let client = &cluster.hosts[0];
    // Its failover shows that the database's standby has asked for one too.
    let other = format!(
        "service create -q --name other --constraint node.hostname==host4 --stop-signal KILL --no-resolve-image \
         --mount source=other,target=/n,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m {IMAGE} sleep 1000"
    );
    docker(client, &other).ok();
    let primary = database::await_standby(&cluster, &writers);
    await_text(client, "volume inspect other", "can take over");
    await_text(
        client,
        &format!("volume inspect {VOLUME}"),
        "allow no other node than host4",
    );

    cluster.disconnect(primary).unwrap();
    await_text(client, "node ls", "Down");
    docker(
        client,
        "service update -q --constraint-rm node.hostname==host4 other",
    )
    .ok();
    await_text(client, "volume inspect other", "Takeover");
    cluster.reconnect(primary).unwrap();
    database::row_after(&writers, SystemTime::now(), None);
    database::check_nothing_lost(&cluster.hosts[primary], &writers, &BTreeSet::new()).unwrap();
    assert_eq!(database::status(client, VOLUME).get("Takeover"), None);
}
