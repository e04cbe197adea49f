//! PostgreSQL on volumes with the option `sync`.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use skep_runtime::image_disk::LoopDevice;
use skep_testkit::database::{self, VOLUME, Writers, await_standby, row_after};
use skep_testkit::{Cluster, eventually};

use super::risks::await_doctor;
use crate::replication::{SKEP, await_text, docker, set_aside};

fn deploy(cluster: &Cluster, options: &str) {
    let volume = format!("{{driver: skep, driver_opts: {{copies: '2', {options}}}}}");
    database::deploy(&cluster.hosts[0], &volume, "node.role == worker");
}

fn start(options: &str) -> (Cluster, Writers) {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    deploy(&cluster, options);
    let writers = Writers::start(&cluster.hosts);
    (cluster, writers)
}

/// Returns the indices of the primary and the standby.
pub(super) fn await_pair(cluster: &Cluster, writers: &Writers) -> (usize, usize) {
    let primary = await_standby(cluster, writers);
    let standby = || {
        database::copy_in(
            cluster,
            &database::status(&cluster.hosts[0], VOLUME),
            "can take over",
        )
    };
    (primary, eventually("there is a standby", standby).0)
}

/// How many KiB the primary's loop device can queue.
fn queue_size(cluster: &Cluster, writers: &Writers) -> u64 {
    let root = cluster.hosts[writers.await_host()].data_root();
    let device = LoopDevice::under(&root.join(format!("volumes/{VOLUME}/_data")));
    let number = device.unwrap().unwrap().minor().unwrap();
    let read =
        |name| std::fs::read_to_string(format!("/sys/block/loop{number}/queue/{name}")).unwrap();
    ["nr_requests", "max_sectors_kb"]
        .into_iter()
        .map(|it| read(it).trim().parse::<u64>().unwrap())
        .product()
}

/// Cuts off the primary, whose clients keep writing. Returns how many of their rows the failover has lost.
fn fail_over(cluster: &Cluster, writers: &Writers) -> usize {
    let failure = (await_standby(cluster, writers), SystemTime::now());
    cluster.disconnect(failure.0).unwrap();
    let loss = database::await_failover(cluster, writers, failure, &BTreeSet::new()).unwrap();
    cluster.reconnect(failure.0).unwrap();
    loss.lost.len()
}

#[test]
fn a_failover_loses_rows_only_after_sync_is_switched_off() {
    let (cluster, writers) = start("size: 256m, sync: 'false'");
    writers.await_restart(|| deploy(&cluster, "size: 256m, sync: 'true'"));
    assert_eq!(fail_over(&cluster, &writers), 0);
    writers.await_restart(|| deploy(&cluster, "size: 512m"));
    assert_eq!(fail_over(&cluster, &writers), 0);
    assert_eq!(queue_size(&cluster, &writers), 1024);
    let change = format!("volume create -d skep -o copies=2 -o size=512m -o sync=false {VOLUME}");
    writers.await_restart(|| _ = docker(&cluster.hosts[0], &change).ok());
    assert!(queue_size(&cluster, &writers) > 16 * 1024);
    assert_ne!(fail_over(&cluster, &writers), 0);
    await_doctor(&cluster.hosts[0], "a failover has lost", true);
}

#[test]
fn failovers_without_a_loss_leave_no_warning_and_one_copy_on_each_node() {
    let (cluster, writers) = start("size: 256m, sync: 'true'");
    // The two workers take turns, so the first fails twice.
    for _ in 0..3 {
        assert_eq!(fail_over(&cluster, &writers), 0);
    }
    await_pair(&cluster, &writers);
    for worker in &cluster.hosts[3..] {
        assert_eq!(set_aside(worker).lines().count(), 1);
    }
    let printed = cluster.hosts[0].skep(&["swarm", "doctor"]).stdout;
    assert!(!printed.contains("a failover has lost"), "{printed}");
}

#[test]
fn the_task_outlasts_both_daemons_and_a_stale_replica_is_not_promoted() {
    let (mut cluster, writers) = start("sync: 'true'");
    let (primary, standby) = await_pair(&cluster, &writers);
    let started = |cluster: &Cluster| {
        database::query(&cluster.hosts[primary], "select pg_postmaster_start_time()").unwrap()
    };
    let before = started(&cluster);
    for index in [primary, standby] {
        cluster.hosts[index].stop();
        writers.await_host();
        cluster.hosts[index].start().unwrap();
        await_standby(&cluster, &writers);
    }
    cluster.disconnect(standby).unwrap();
    writers.await_host();
    await_text(
        &cluster.hosts[0],
        &format!("volume inspect {VOLUME}"),
        "is behind",
    );
    assert_eq!(started(&cluster), before);

    cluster.hosts[primary].lose_power();
    cluster.reconnect(standby).unwrap();
    await_text(
        &cluster.hosts[0],
        "service ps --no-trunc shop_db",
        "no replica is known to be",
    );
    cluster.hosts[primary].start().unwrap();
    database::check_nothing_lost(
        &cluster.hosts[writers.await_host()],
        &writers,
        &BTreeSet::new(),
    )
    .unwrap();
}

#[test]
fn the_task_outlasts_a_standby_that_is_the_leader() {
    let mut cluster = Cluster::standard().workers(0).start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    // The primary must not be the leader, and the third manager must not get the replica.
    let (leader, client) = (cluster.leader().unwrap(), &cluster.hosts[0]);
    let [primary, third] = [1, 2].map(|it| (leader + it) % 3);
    docker(
        client,
        &format!(
            "node update --availability drain {}",
            cluster.hosts[third].name
        ),
    )
    .ok();
    let volume = "{driver: skep, driver_opts: {copies: '2', sync: 'true'}}";
    database::deploy(
        client,
        volume,
        &format!("node.hostname == {}", cluster.hosts[primary].name),
    );
    let writers = Writers::start(&cluster.hosts);
    assert_eq!(await_pair(&cluster, &writers), (primary, leader));
    let started = |cluster: &Cluster| {
        database::query(&cluster.hosts[primary], "select pg_postmaster_start_time()").unwrap()
    };
    let before = started(&cluster);
    cluster.disconnect(leader).unwrap();
    cluster.hosts[leader].lose_power();
    row_after(&writers, SystemTime::now() + Duration::from_secs(6), None);
    assert_eq!(started(&cluster), before);
}

/// Runs `skep volume` with a repository. Returns its error.
fn with_repository(cluster: &Cluster, words: &str) -> Result<(), String> {
    let mut command = cluster.hosts[0].inside(SKEP);
    command
        .env("DOCKER_HOST", cluster.hosts[0].docker_host())
        .env("RESTIC_PASSWORD", "password");
    let output = command
        .arg("volume")
        .args(words.split(' '))
        .arg(VOLUME)
        .arg(cluster.dir().join("backups"))
        .output()
        .unwrap();
    output
        .status
        .success()
        .then_some(())
        .ok_or(String::from_utf8(output.stderr).unwrap())
}

#[test]
fn backups_and_restores_of_a_strict_volume_fail_only_without_a_replica() {
    let (cluster, writers) = start("sync: strict");
    let (_, standby) = await_pair(&cluster, &writers);
    with_repository(&cluster, "backup").unwrap();
    cluster.disconnect(standby).unwrap();
    for words in ["backup", "restore --force"] {
        let refused = with_repository(&cluster, words).unwrap_err();
        assert!(refused.contains("writes wait for a replica"), "{refused}");
    }
    cluster.reconnect(standby).unwrap();
    let (primary, _) = await_pair(&cluster, &writers);
    docker(&cluster.hosts[0], "service scale -d shop_db=0").ok();
    eventually("the task has stopped", || {
        let running = docker(&cluster.hosts[primary], "ps -q").ok();
        running.is_empty().then_some(()).ok_or(running)
    });
    with_repository(&cluster, "backup").unwrap();
    with_repository(&cluster, "restore").unwrap();
    docker(&cluster.hosts[0], "service scale -d shop_db=1").ok();
    database::check_nothing_lost(
        &cluster.hosts[writers.await_host()],
        &writers,
        &BTreeSet::new(),
    )
    .unwrap();
}

#[test]
fn a_strict_volume_acknowledges_nothing_without_a_replica() {
    let (cluster, writers) = start("sync: strict");
    let client = &cluster.hosts[0];
    let stall = || {
        let (_, standby) = await_pair(&cluster, &writers);
        cluster.disconnect(standby).unwrap();
        let since = SystemTime::now();
        await_text(client, &format!("volume inspect {VOLUME}"), "\"behind\"");
        std::thread::sleep(Duration::from_secs(2));
        assert!(writers.rows().iter().all(|it| it.sent < since));
        standby
    };
    let standby = stall();
    for line in [
        &format!("volume inspect {VOLUME}"),
        "service ps --no-trunc shop_db",
    ] {
        await_text(client, line, "commits wait for a replica");
    }
    eventually("the doctor reports it", || {
        let doctor = client.skep(&["swarm", "doctor"]).stdout;
        doctor
            .contains("accepts no commits")
            .then_some(())
            .ok_or(doctor)
    });
    cluster.reconnect(standby).unwrap();
    let primary = await_standby(&cluster, &writers);
    cluster.disconnect(primary).unwrap();
    await_text(client, &format!("volume inspect {VOLUME}"), "Takeover");
    // The new primary needs it as its replica.
    cluster.reconnect(primary).unwrap();
    database::check_nothing_lost(
        &cluster.hosts[writers.await_host()],
        &writers,
        &BTreeSet::new(),
    )
    .unwrap();
    stall();
    docker(
        client,
        &format!("volume create -d skep -o copies=2 -o sync=true {VOLUME}"),
    )
    .ok();
    row_after(&writers, SystemTime::now(), None);
}

#[test]
fn a_strict_volume_with_three_replicas_replaces_its_standby_and_fails_over_to_the_new_one() {
    let cluster = Cluster::standard().workers(3).start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let volume = "{driver: skep, driver_opts: {copies: '3', sync: strict}}";
    database::deploy(&cluster.hosts[0], volume, "node.role == worker");
    let writers = Writers::start(&cluster.hosts);
    let inspect = format!("volume inspect {VOLUME}");
    await_text(&cluster.hosts[0], &inspect, "up to date");
    let (primary, first) = await_pair(&cluster, &writers);

    cluster.disconnect(first).unwrap();
    assert_eq!(row_after(&writers, SystemTime::now(), None).host, primary);
    let (_, second) = await_pair(&cluster, &writers);
    assert_ne!(second, first);

    // The stale replica returns only when it can no longer get the missing rows from the primary.
    let failure = (primary, SystemTime::now());
    cluster.disconnect(primary).unwrap();
    cluster.reconnect(first).unwrap();
    let loss = database::await_failover(&cluster, &writers, failure, &BTreeSet::new()).unwrap();
    assert_eq!(loss.lost.len(), 0);
}

#[test]
fn a_strict_volume_is_remounted_after_a_failure_and_released_when_its_node_leaves() {
    let (cluster, writers) = start("sync: strict");
    let (primary, _) = await_pair(&cluster, &writers);
    let host = &cluster.hosts[primary];
    let data = host.data_root().join(format!("volumes/{VOLUME}/_data"));
    writers.await_restart(|| skep_runtime::image_disk::end_writing(&data).unwrap());
    database::check_nothing_lost(host, &writers, &BTreeSet::new()).unwrap();

    cluster
        .disconnect(await_pair(&cluster, &writers).1)
        .unwrap();
    await_text(
        &cluster.hosts[0],
        &format!("volume inspect {VOLUME}"),
        "is behind",
    );
    docker(host, "swarm leave --force").ok();
    await_text(host, "volume ls -q --filter label=skep.set-aside", VOLUME);
    assert_eq!(super::fencing::helper(host, "volume-mirror"), None);
}
