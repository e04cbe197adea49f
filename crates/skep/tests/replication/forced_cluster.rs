//! `--force-new-cluster` on a manager that has missed a change of the standby.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use skep_testkit::database::{self, VOLUME, Writers, row_after};
use skep_testkit::{Cluster, eventually};

use super::synchronous::await_pair;
use crate::replication::{SKEP, docker};

#[test]
fn a_standby_that_was_cut_off_is_not_promoted_by_its_own_old_state() {
    // Not the standard cluster: the replicas have to be on host1, host3 and the only worker.
    let mut cluster = Cluster::standard().workers(1).start(SKEP).unwrap();
    database::import(&cluster).unwrap();
    let update_node = |flags: &str| docker(&cluster.hosts[0], &format!("node update {flags}")).ok();
    update_node("--availability drain host2");
    update_node("--availability drain host4");
    update_node("--label-add db=yes host1");
    let volume = "{driver: skep, driver_opts: {copies: '3', sync: strict, size: 256m}}";
    database::deploy(&cluster.hosts[0], volume, "node.labels.db == yes");
    let writers = Writers::start(&cluster.hosts);
    writers.await_host();
    update_node("--label-add db=yes host3");
    assert_eq!(await_pair(&cluster, &writers), (0, 2));
    update_node("--availability active --label-add db=yes host4");
    eventually("host4 has a replica", || {
        let status = database::status(&cluster.hosts[2], VOLUME);
        let mut copies = status["Copies"].as_array().into_iter().flatten();
        let has_one = copies.any(|copy| copy["Node"] == "host4" && copy["Moment"].is_string());
        has_one.then_some(()).ok_or(status.to_string())
    });

    cluster.disconnect(2).unwrap();
    eventually("host4 is the standby", || {
        let status = database::status(&cluster.hosts[0], VOLUME);
        let (standby, _) = database::copy_in(&cluster, &status, "can take over")?;
        (standby == 3).then_some(()).ok_or(status.to_string())
    });
    row_after(&writers, SystemTime::now() + Duration::from_secs(1), None);
    for index in [0, 1] {
        cluster.disconnect(index).unwrap();
        cluster.hosts[index].lose_power();
    }
    // The worker is slower to find the new leader than that is to act.
    cluster.disconnect(3).unwrap();
    cluster.reconnect(2).unwrap();
    let survivor = &cluster.hosts[2];
    docker(
        survivor,
        &format!(
            "swarm init --force-new-cluster --advertise-addr {}",
            survivor.address
        ),
    )
    .ok();
    super::await_text(
        survivor,
        &format!("volume inspect {VOLUME}"),
        "host4 has not connected",
    );
    cluster.reconnect(3).unwrap();

    let row = row_after(&writers, SystemTime::now(), Some(0));
    database::check_nothing_lost(&cluster.hosts[row.host], &writers, &BTreeSet::new()).unwrap();
}
