//! What the doctor reports about a volume whose replicas are up to date.

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, await_text, docker, set_aside};

/// Returns the indices of the primary and the standby.
fn start(flags: &str) -> (Cluster, usize, usize) {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    docker(
        client,
        "volume create -d skep -o copies=2 -o size=32m notes",
    )
    .ok();
    let create = "service create -q --name one --stop-signal KILL --mount source=notes,target=/n";
    docker(client, &format!("{create} {flags} box sleep 1000")).ok();
    let node_in =
        |state| eventually(state, || copy_in(&cluster, &status(client, "notes"), state)).0;
    let (standby, primary) = (node_in("can take over"), node_in("writes"));
    (cluster, primary, standby)
}

fn await_doctor(manager: &Host, text: &str, is_listed: bool) {
    eventually(&format!("the doctor lists {text:?}: {is_listed}"), || {
        let printed = manager.skep(&["swarm", "doctor"]).stdout;
        (printed.contains(text) == is_listed)
            .then_some(())
            .ok_or(printed)
    });
}

#[test]
fn the_doctor_names_a_local_volume_a_full_volume_and_lost_writes() {
    let (cluster, primary, _) =
        start("--constraint node.role==worker --mount source=plain,target=/p");
    let (client, host) = (&cluster.hosts[0], &cluster.hosts[primary]);
    await_doctor(client, "without the data in plain", true);

    let filler = host.data_root().join("volumes/notes/_data/filler");
    std::fs::write(&filler, vec![1; 32 << 20]).unwrap_err();
    await_doctor(client, "notes is nearly full", true);
    std::fs::remove_file(filler).unwrap();
    await_doctor(client, "notes is nearly full", false);

    await_text(client, "volume inspect notes", "can take over");
    cluster.disconnect(primary).unwrap();
    await_text(client, "volume inspect notes", "Takeover");
    // The node may have a volume of any name.
    let create = "volume create -d skep -o copies=2 -o size=32m";
    assert!(
        docker(client, &format!("{create} new"))
            .refused()
            .contains("from=none")
    );
    docker(client, &format!("{create} -o from=none new")).ok();

    cluster.reconnect(primary).unwrap();
    await_doctor(client, "a failover has lost", true);
    docker(host, &format!("volume rm {}", set_aside(host))).ok();
    await_doctor(client, "a failover has lost", false);
}
