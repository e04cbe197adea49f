//! PostgreSQL with two local volumes that become replicated, grow, get earlier content back, and become local again.

use std::collections::BTreeSet;
use std::time::SystemTime;

use skep_testkit::database::{self, SERVICE, VOLUME, Writers, copy_in, status};
use skep_testkit::{Cluster, Host, eventually};

use crate::replication::{SKEP, await_text, docker, set_aside};

const WORKERS: &str = "node.role == worker";

/// Deploys the stack with other volume settings, and waits for the next task. Returns the index of its host.
fn deploy(cluster: &Cluster, writers: &Writers, volume: &str, constraint: &str) -> usize {
    let manager = &cluster.hosts[0];
    let tasks = format!(
        "service ps -f desired-state=running --format {{{{.ID}}}}:{{{{.CurrentState}}}} {SERVICE}"
    );
    let before = docker(manager, &tasks).stdout;
    let before = before.split(':').next().unwrap();
    database::deploy_with(manager, &["pgdata:/data", "wal:/wal"], volume, constraint);
    eventually("another task runs", || {
        let now = docker(manager, &tasks).stdout;
        let is_new = now.contains(":Running") && now.split(':').next() != Some(before);
        is_new.then_some(()).ok_or_else(|| {
            let tasks = docker(manager, &format!("service ps --no-trunc {SERVICE}")).stdout;
            format!("{tasks}\n{}", status(manager, VOLUME))
        })
    });
    let host = database::row_after(writers, SystemTime::now(), None).host;
    database::check_nothing_lost(&cluster.hosts[host], writers, &BTreeSet::new()).unwrap();
    host
}

fn size_of(host: &Host) -> u64 {
    let disk = rustix::fs::statvfs(host.data_root().join(format!("volumes/{VOLUME}/_data")));
    disk.map(|it| (it.f_blocks * it.f_frsize) >> 20).unwrap()
}

#[test]
fn a_running_database_is_converted_both_ways_and_loses_no_row() {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let (manager, writers) = (&cluster.hosts[0], Writers::start(&cluster.hosts));
    let first = deploy(&cluster, &writers, "{}", WORKERS);
    let (host, other) = (&cluster.hosts[first], &cluster.hosts[7 - first]);
    docker(other, &format!("volume create {VOLUME}")).ok();
    let replicated = |options: &str| {
        let from = &host.name;
        format!("{{driver: skep, driver_opts: {{from: {from}, {options}}}}}")
    };

    let volume = replicated("copies: '2', size: 256m, every: 4s");
    assert_eq!(deploy(&cluster, &writers, &volume, WORKERS), first);
    let converted = database::checked_rows(host).unwrap();
    database::await_standby(&cluster, &writers);
    let old = set_aside(host);
    assert_eq!(old.lines().count(), 2, "{old}");
    assert_eq!(set_aside(other).lines().count(), 1);
    assert!(size_of(host) < 256);

    let volume = replicated("copies: '3', size: 400m, every: 6s");
    let there = format!("node.hostname == {}", other.name);
    deploy(&cluster, &writers, &volume, &there);
    assert!(size_of(other) > 300);
    eventually("there is a third copy", || {
        copy_in(&cluster, &status(manager, VOLUME), "up to date")
    });
    let shrink = format!("volume create -d skep -o copies=3 -o size=300m {VOLUME}");
    assert!(docker(manager, &shrink).refused().contains("can only grow"));

    deploy(&cluster, &writers, "{driver: local}", &there);
    let shown = format!("volume inspect -f {{{{.Driver}}}} {VOLUME}");
    assert_eq!(docker(other, &shown).ok(), "local");
    assert!(
        !host
            .data_root()
            .join(format!("volumes/{VOLUME}/image"))
            .exists()
    );

    let volume = "{driver: skep, driver_opts: {copies: '2', size: 256m}}";
    deploy(&cluster, &writers, volume, &there);
    let newest = database::checked_rows(other).unwrap();
    drop(writers);
    let alone = manager.skep(&["volume", "promote", old.lines().next().unwrap()]);
    assert!(alone.refused().contains("also has shop_wal"));
    let mut promote = vec!["volume", "promote"];
    promote.extend(old.lines());
    assert_eq!(manager.skep(&promote).ok(), format!("{VOLUME}\nshop_wal"));
    await_text(manager, "service ls", "1/1");
    let rows = eventually("the database starts", || {
        database::checked_rows(other).map_err(|it| it.to_string())
    });
    assert!(!rows.is_empty() && rows.is_subset(&converted) && rows.len() < newest.len());
}
