//! `swarm upgrade` under a database on a synchronous volume, whose mirror keeps running the previous program.

use std::collections::BTreeSet;
use std::time::SystemTime;

use skep_testkit::database::{self, Writers, await_standby};
use skep_testkit::{Cluster, Host};

use crate::operations::{PROGRAM, await_text, sh};

fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    host.use_own_program()?;
    host.start_with(&[flags, &["--remote-upgrade=true"]].concat())
}

#[test]
fn a_database_keeps_running_and_later_fails_over_without_loss() {
    let builder = Cluster::standard().started_by(start);
    let mut cluster = builder.start(PROGRAM).unwrap();
    database::import(&cluster).unwrap();
    let client = &cluster.hosts[0];
    let volume = "{driver: skep, driver_opts: {copies: '2', size: 256m, sync: 'true'}}";
    database::deploy(client, volume, "node.role == worker");
    let writers = Writers::start(&cluster.hosts);
    let primary = await_standby(&cluster, &writers);
    let started = || database::query(&cluster.hosts[primary], "select pg_postmaster_start_time()");
    let before = started().unwrap();

    let upgrade = "(skep swarm upgrade --monitor 0s next || true) >upgrade.log 2>&1 &";
    sh(client, &format!("strip -o next {PROGRAM}; {upgrade}")).ok();
    for number in 1..=5 {
        await_text(client, "cat upgrade.log", &format!("node {number} of 5"));
    }
    await_text(client, "cat upgrade.log", "Nodes upgraded: 5");
    assert_eq!(started().unwrap(), before);
    for host in &mut cluster.hosts {
        host.adopt_upgraded_daemon().unwrap();
    }

    let failure = (await_standby(&cluster, &writers), SystemTime::now());
    cluster.disconnect(failure.0).unwrap();
    let loss = database::await_failover(&cluster, &writers, failure, &BTreeSet::new()).unwrap();
    assert_eq!(loss.lost.len(), 0);
}
