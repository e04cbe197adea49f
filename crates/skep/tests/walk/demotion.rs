//! A script demotes a manager and takes it out of the swarm, without a pause.

use std::time::{Duration, Instant};

use skep_testkit::Cluster;

#[test]
fn a_demoted_node_can_leave_as_soon_as_it_is_no_manager() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    for host in &cluster.hosts[1..3] {
        cluster.hosts[0].skep(&["node", "demote", &host.name]).ok();
        // The moment lasts for milliseconds, so this loop does not sleep.
        let deadline = Instant::now() + Duration::from_secs(60);
        while host.api("GET", "/info", None).unwrap().json()["Swarm"]["ControlAvailable"] == true {
            assert!(Instant::now() < deadline, "{} stays a manager", host.name);
        }
        let left = host.api("POST", "/swarm/leave", None).unwrap();
        assert_eq!(left.status, 200, "{}", left.text());
    }
}
