//! A new replicated volume never hides a volume that has data.

use std::path::Path;

use skep_testkit::{Cluster, Host, Output, eventually, images};

use crate::replication::{SKEP, await_text, docker};

const REPLICATED: &str = "{driver: skep, driver_opts: {copies: '2', size: 32m}}";

fn deploy(manager: &Host, volume: &str) -> Output {
    let file = format!(
        "version: '3.8'
services:
  db:
    image: box
    command: [sh, -c, 'echo row >> /data/rows; trap \"sh /data/on-stop; exit\" TERM; sleep 1000 & wait']
    volumes: ['data:/data']
    deploy: {{placement: {{constraints: [node.hostname == host5]}}}}
volumes:
  data: {volume}
"
    );
    let line = ["stack", "deploy", "--resolve-image=never", "-c", "-", "s"];
    manager.docker_with_input(&line, file.as_bytes())
}

#[test]
fn a_conversion_that_cannot_work_is_refused_before_a_task_stops() {
    let mut cluster = Cluster::standard().start(SKEP).unwrap();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[4]);
    let image = images::busybox().unwrap();
    worker
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    deploy(manager, "{}").ok();
    await_text(manager, "service ls", "1/1");
    let tasks = docker(manager, "service ps -q s_db").ok();
    docker(&cluster.hosts[3], "volume create s_data").ok();
    let several = "host4, host5 have a volume of this name: choose the one to convert with the driver option from=NODE";
    for (volume, why) in [
        (REPLICATED, several),
        (
            "{driver: skep, driver_opts: {copies: '2', from: host1}}",
            "host1 has no volume of this name to convert",
        ),
        (
            "{driver: skep, driver_opts: {size: 32m}}",
            "already exists with the driver",
        ),
    ] {
        let refused = deploy(manager, volume).refused();
        assert!(refused.contains(why), "{refused}");
    }
    a_copy_that_fails_leaves_the_task_running(manager, worker);
    assert_eq!(docker(manager, "service ps -q s_db").ok(), tasks);

    // The data is still there when no service has it.
    docker(manager, "service rm s_db").ok();
    let create = "volume create -d skep -o copies=2 -o size=32m";
    let by_name = docker(manager, &format!("{create} s_data"));
    for refused in [deploy(manager, REPLICATED).refused(), by_name.refused()] {
        assert!(refused.contains(several), "{refused}");
    }
    assert_eq!(docker(manager, "volume ls -q").ok(), "");
    let rows = docker(worker, "run --rm -v s_data:/data box cat /data/rows");
    assert_eq!(rows.ok(), "row");
    docker(&cluster.hosts[3], "volume rm s_data").ok();

    a_failed_fence_is_logged(manager);
    cluster.hosts[4].lose_power();
    let manager = &cluster.hosts[0];
    await_text(manager, "node ls", "Down");
    let refused = docker(manager, &format!("{create} s_data")).refused();
    assert!(
        refused.contains("cannot check whether node host5"),
        "{refused}"
    );
    docker(manager, "node rm host5").ok();
    docker(manager, &format!("{create} s_data")).ok();
    a_name_of_two_volumes_removes_neither(&mut cluster);
}

fn a_copy_that_fails_leaves_the_task_running(manager: &Host, worker: &Host) {
    let file = worker.data_root().join("volumes/s_data/_data/large");
    std::fs::write(&file, vec![1; 20 << 20]).unwrap();
    let small = "{driver: skep, driver_opts: {copies: '2', size: 16m, from: host5}}";
    deploy(manager, small).ok();
    let update = "service inspect -f {{json~.UpdateStatus}} s_db";
    let status = await_text(manager, update, "paused");
    assert!(status.contains("No space left on device"), "{status}");
    assert!(status.contains("raise its option `size`"), "{status}");
    deploy(manager, "{}").ok();
    std::fs::remove_file(file).unwrap();
    let staged = worker.data_root().join("volumes/s_data/_converting");
    assert!(!staged.exists());
}

/// The task fills its volume when it stops, so that the last pass fails.
fn the_next_task_runs_on_the_old_data_after_a_late_failure(manager: &Host, data: &Path) {
    let fill = "head -c 20000000 /dev/urandom > /data/large";
    std::fs::write(data.join("on-stop"), fill).unwrap();
    deploy(
        manager,
        "{driver: skep, driver_opts: {copies: '2', size: 16m}}",
    )
    .ok();
    await_text(
        manager,
        "service inspect -f {{.UpdateStatus.State}} s_db",
        "paused",
    );
    eventually("the next task writes its row", || {
        let rows = std::fs::read_to_string(data.join("rows")).unwrap();
        (rows == "row\nrow\n").then_some(()).ok_or(rows)
    });
    std::fs::remove_file(data.join("on-stop")).unwrap();
}

#[test]
fn a_conversion_outlasts_a_late_failure_and_a_killed_daemon() {
    let mut cluster = Cluster::standard().start(SKEP).unwrap();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[4]);
    let image = images::busybox().unwrap();
    worker
        .docker_with_input(&["import", "-", "box"], &image)
        .ok();
    docker(worker, "volume create --label owner=me s_data").ok();
    deploy(manager, "{}").ok();
    await_text(manager, "service ls", "1/1");
    let data = worker.data_root().join("volumes/s_data/_data");
    the_next_task_runs_on_the_old_data_after_a_late_failure(manager, &data);
    // With many files the copy is still running when the daemon is killed.
    (0..3000).for_each(|it| std::fs::write(data.join(it.to_string()), "").unwrap());
    deploy(
        manager,
        "{driver: skep, driver_opts: {copies: '2', size: 64m}}",
    )
    .ok();
    cluster.hosts[4].kill();
    await_text(&cluster.hosts[0], "node ls", "Down");
    deploy(&cluster.hosts[0], "{}").refused();
    cluster.hosts[4].start().unwrap();
    let manager = &cluster.hosts[0];
    await_text(manager, "volume inspect s_data", "can take over");
    assert_eq!(std::fs::read_dir(&data).unwrap().count(), 3002);

    let labelled = "{driver: skep, driver_opts: {copies: '2', size: 64m}, labels: {team: shop}}";
    deploy(manager, labelled).ok();
    for host in [manager, &cluster.hosts[4]] {
        await_text(
            host,
            "volume inspect -f {{.Labels}} s_data",
            "owner:me team:shop",
        );
    }

    deploy(manager, &labelled.replace("64m", "16t")).ok();
    await_text(
        manager,
        "volume inspect s_data",
        "no space for the new size",
    );
    let resize = "volume create -d skep -o copies=2 s_data -o size";
    assert!(
        docker(manager, &format!("{resize}=63m"))
            .refused()
            .contains("can only grow")
    );
    docker(manager, &format!("{resize}=64m")).ok();
}

/// A host that joins can bring a volume with the name of a replicated one.
fn a_name_of_two_volumes_removes_neither(cluster: &mut Cluster) {
    let token = docker(&cluster.hosts[0], "swarm join-token -q manager").ok();
    let (address, joining) = (cluster.hosts[0].address, &cluster.hosts[3]);
    docker(joining, "swarm leave").ok();
    docker(joining, "volume create s_data").ok();
    docker(
        joining,
        &format!("swarm join --token {token} {address}:2377"),
    )
    .ok();
    eventually("it lists both volumes", || {
        let listed = docker(joining, "volume ls -q").stdout;
        (listed == "s_data\ns_data\n").then_some(()).ok_or(listed)
    });
    docker(joining, "volume rm -f s_data").refused();
    let refused = docker(joining, "volume rm s_data").refused();
    let (_, advice) = refused.split_once("by its id: docker ").unwrap();
    docker(joining, advice).ok();
    let left = docker(joining, "volume ls --format {{.Name}}:{{.Driver}}");
    assert_eq!(left.ok(), "s_data:local");
}

/// The exec root is a mount that is no volume's image, so that fencing it fails. Without a socket, the fencing process
/// takes the lease for expired.
fn a_failed_fence_is_logged(host: &Host) {
    let refused = host.skep(&["volume-guard", host.exec_root().to_str().unwrap()]);
    let logged = refused.refused();
    assert!(
        logged.contains("fencing of a replicated volume failed"),
        "{logged}"
    );
}
