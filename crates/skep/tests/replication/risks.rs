//! What the doctor reports about a volume whose replicas are up to date.

use std::os::unix::fs::FileExt as _;

use skep_testkit::database::{copy_in, status};
use skep_testkit::{Cluster, Host, eventually, images};

use crate::replication::{SKEP, await_text, docker, set_aside};

/// A place in the image that the file system does not use.
const OFFSET: u64 = 31 << 20;

/// Returns the indices of the primary and the standby.
fn start(flags: &str) -> (Cluster, usize, usize) {
    let cluster = Cluster::standard().start(SKEP).unwrap();
    let client = &cluster.hosts[0];
    client
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    docker(
        client,
        "volume create -d skep -o copies=2 -o size=32m -o sync=false notes",
    )
    .ok();
    let create = "service create -q --name one --stop-signal KILL --mount source=notes,target=/n";
    docker(client, &format!("{create} {flags} box sleep 1000")).ok();
    let node_in =
        |state| eventually(state, || copy_in(&cluster, &status(client, "notes"), state)).0;
    let (standby, primary) = (node_in("can take over"), node_in("writes"));
    (cluster, primary, standby)
}

pub(super) fn await_doctor(manager: &Host, text: &str, is_listed: bool) {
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

#[test]
fn a_scrub_repairs_and_reports_a_damaged_replica() {
    let (mut cluster, primary, standby) = start("--constraint node.hostname==host5");
    // The daemon compares a mounted volume when it starts, which would repair the replica too.
    docker(&cluster.hosts[0], "service scale -d one=0").ok();
    eventually("the task has stopped", || {
        let running = docker(&cluster.hosts[primary], "ps -q").ok();
        running.is_empty().then_some(()).ok_or(running)
    });
    cluster.hosts[primary].stop();
    let image = damage(&cluster.hosts[standby]);
    set_last_scrub(&cluster, (primary, standby), 0);
    cluster.hosts[primary].start().unwrap();
    await_repair(&cluster, &image);
    let kept = cluster.hosts[standby]
        .data_root()
        .join("volumes/notes/overwritten");
    let scrub = kept.read_dir().unwrap().next().unwrap().unwrap().path();
    let chunk = std::fs::read(scrub.join((OFFSET - OFFSET % 65536).to_string())).unwrap();
    assert!(chunk.windows(4).any(|bytes| bytes == b"oops"));
}

#[test]
fn a_synchronous_replica_is_scrubbed_while_it_is_in_use() {
    let (mut cluster, primary, standby) = start("--constraint node.hostname==host5");
    docker(
        &cluster.hosts[0],
        "volume create -d skep -o copies=2 -o size=32m -o sync=true notes",
    )
    .ok();
    eventually("the volume is synchronous", || {
        super::fencing::helper(&cluster.hosts[primary], "volume-mirror").ok_or(String::new())
    });
    cluster.hosts[primary].stop();
    // It is due in 30 seconds, when the daemon has compared the images.
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    set_last_scrub(
        &cluster,
        (primary, standby),
        (now + 30 - 7 * 24 * 3600) * 1000,
    );
    cluster.hosts[primary].start().unwrap();
    for text in ["Moment", "can take over"] {
        await_text(&cluster.hosts[primary], "volume inspect notes", text);
    }
    await_repair(&cluster, &damage(&cluster.hosts[standby]));
}

fn damage(host: &Host) -> std::fs::File {
    let image = host.data_root().join("volumes/notes/image");
    let image = std::fs::File::options()
        .read(true)
        .write(true)
        .open(image)
        .unwrap();
    image.write_all_at(b"oops", OFFSET).unwrap();
    image.sync_all().unwrap();
    image
}

fn set_last_scrub(cluster: &Cluster, (primary, standby): (usize, usize), millis: u64) {
    let files =
        std::fs::read_dir(cluster.hosts[primary].data_root().join("volume-copies")).unwrap();
    let file = files
        .map(|it| it.unwrap().path())
        .find(|it| it.extension() == Some("json".as_ref()))
        .unwrap();
    let mut record: serde_json::Value =
        serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let node = docker(&cluster.hosts[standby], "info -f {{.Swarm.NodeID}}").ok();
    record["scrubs"][node.trim()]["since"] = millis.into();
    std::fs::write(file, record.to_string()).unwrap();
}

fn await_repair(cluster: &Cluster, image: &std::fs::File) {
    await_text(&cluster.hosts[0], "volume inspect notes", "ScrubbedAt");
    await_doctor(&cluster.hosts[0], "up to 65536 bytes differed", true);
    eventually("the replica is repaired", || {
        let mut bytes = [0; 4];
        image.read_exact_at(&mut bytes, OFFSET).unwrap();
        (bytes != *b"oops")
            .then_some(())
            .ok_or_else(|| "it is damaged".to_owned())
    });
}
