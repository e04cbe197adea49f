//! A worker whose disk hangs while its tasks stop.

use skep_testkit::own_disk::{self, FrozenDisk};
use skep_testkit::{Cluster, Host, eventually, get_in};

use super::{PROGRAM, await_output, await_replicas, create, docker, import};

fn start(host: &mut Host, flags: &[&str]) -> anyhow::Result<()> {
    if host.name == "host4" {
        own_disk::mount(host)?;
    }
    host.start_with(flags)
}

#[test]
fn a_worker_with_a_hung_disk_is_reported_and_keeps_routing() {
    let cluster = Cluster::standard()
        .started_by(start)
        .start(PROGRAM)
        .unwrap();
    import(&cluster.hosts);
    let (follower, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    create(
        follower,
        "idle",
        "--replicas 4 --constraint node.hostname==host4",
        "sleep 1000",
    );
    await_replicas(follower, "idle", "4/4");

    let frozen = FrozenDisk::of(worker).unwrap();
    docker(follower, "service scale -d idle=0");
    eventually("the doctor names the disk", || {
        let said = follower.skep(&["swarm", "doctor"]).stdout;
        let is_named =
            |line: &str| line.contains("host4") && line.contains("disk of the data root");
        if said.lines().any(is_named) {
            Ok(())
        } else {
            Err(said)
        }
    });
    create(
        follower,
        "web",
        "-p 8080:80 --constraint node.role==manager",
        "httpd -f -h /etc",
    );
    let (client, _) = cluster.make_client().unwrap();
    eventually("the worker routes to the new service", || {
        get_in(&client, (worker.address, 8080).into(), "/hosts").map_err(|it| it.to_string())
    });
    assert_eq!(
        docker(follower, "node inspect -f {{.Status.State}} host4"),
        "ready"
    );
    drop(frozen);
    await_output(worker, "ps -q", "");
}
