//! A primary whose disk fails or hangs, while its daemon keeps running.

use std::collections::BTreeSet;
use std::time::SystemTime;

use rustix::process::{Pid, Signal, kill_process};
use skep_testkit::database::{self, SERVICE, VOLUME, Writers};
use skep_testkit::own_disk::{self, FrozenDisk};
use skep_testkit::{Cluster, Host};

use crate::replication::{SKEP, await_text, docker};

pub(super) fn boot(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    own_disk::mount(host)?;
    host.start_with(flags)
}

#[test]
fn the_standby_takes_over_from_a_disk_that_hangs_and_from_one_that_fails() {
    let cluster = Cluster::standard().started_by(boot).start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let (client, volume) = (
        &cluster.hosts[0],
        "{driver: skep, driver_opts: {copies: '2'}}",
    );
    database::deploy(client, volume, "node.role == worker");
    let writers = Writers::start(&cluster.hosts);
    let tasks = format!("service ps --no-trunc {SERVICE}");

    let first = database::await_standby(&cluster, &writers);
    let frozen = FrozenDisk::of(&cluster.hosts[first]).unwrap();
    let failure = (first, SystemTime::now());
    // A new assignment, so that the write of the state file hangs before the next probe of the disk.
    let change = format!("volume create -d skep -o copies=2 -o sync=true -o every=9s {VOLUME}");
    docker(client, &change).ok();
    let loss = database::await_failover(&cluster, &writers, failure, &BTreeSet::new()).unwrap();
    await_text(client, &tasks, "its disk does not respond");
    assert!(database::query(&cluster.hosts[first], "select 1").is_err());
    drop(frozen);

    let second = database::await_standby(&cluster, &writers);
    let disk = own_disk::disk_of(&cluster.hosts[second]);
    let container = docker(&cluster.hosts[second], "ps -q").ok();
    let pid = docker(
        &cluster.hosts[second],
        &format!("inspect -f {{{{.State.Pid}}}} {container}"),
    )
    .ok();
    skep_runtime::image_disk::end_writing(&disk).unwrap();
    // The task ends before the next probe, so that the remount fails first. It may have crashed already.
    let _ = kill_process(Pid::from_raw(pid.parse().unwrap()).unwrap(), Signal::KILL);
    database::await_failover(&cluster, &writers, (second, SystemTime::now()), &loss.lost).unwrap();
    await_text(client, &tasks, "its disk has failed");
}
