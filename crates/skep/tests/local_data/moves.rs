//! Volumes move with their task.

use skep_testkit::{Cluster, Host, eventually};

use super::{
    HOST4, HOST5, add_load, assert_rows_on, await_output, await_problem, containers,
    create_on_host4, docker, in_volume, request_move, skep, start,
};

const CREATE_FILES: &str = "echo text >file; busybox chown 12:34 . file; busybox chmod 4750 file; \
    busybox chmod 2775 .; busybox ln file hard; busybox ln -s file soft";
const LIST_FILES: &str =
    "busybox stat -c '%u:%g %a' .; busybox stat -c '%N %u:%g %a %h %s %Y' file hard soft";

/// What a move has to preserve of both volumes, besides the database.
fn metadata(host: &Host) -> [String; 2] {
    ["db-data", "db-log"].map(|volume| {
        let format = "{{.Driver}},{{.Options}},{{.Labels.team}}";
        docker(host, &format!("volume inspect -f {format} {volume}"))
            + &in_volume(host, volume, LIST_FILES)
    })
}

/// Waits until a host has set one volume of this name aside. Returns its new name.
fn set_aside(host: &Host, volume: &str) -> String {
    let prefix = format!("{volume}-of-{}-", host.name);
    eventually(&format!("there is one volume {prefix}DATE"), || {
        let names = docker(host, "volume ls -q");
        let found: Vec<_> = names.lines().filter(|it| it.starts_with(&prefix)).collect();
        (found.len() == 1)
            .then(|| found.concat())
            .ok_or(names.clone())
    })
}

#[test]
fn volumes_follow_a_request_a_drain_and_a_constraint() {
    let (cluster, writers) = start(Cluster::standard());
    let [manager, host4, host5] = [0, HOST4, HOST5].map(|index| &cluster.hosts[index]);
    // The service does not have the labels, so only the move can give them to the target.
    docker(host4, "volume create --label team=a db-data");
    docker(
        host4,
        "volume create --label team=b --driver skep --opt size=128m db-log",
    );
    in_volume(host4, "db-data", CREATE_FILES);
    in_volume(host4, "db-log", CREATE_FILES);
    let log = "--mount src=db-log,dst=/wal,volume-driver=skep,volume-opt=size=128m";
    create_on_host4(&cluster, &writers, "db", log);
    let before = metadata(host4);
    let move_by = |client: fn(&Host, &str) -> String, line: &str| {
        let target = writers.await_restart(|| drop(client(manager, line)));
        assert_rows_on(&cluster, &writers, target);
        assert_eq!(metadata(&cluster.hosts[target]), before, "after {line}");
        target
    };

    add_load(&cluster, HOST5);
    in_volume(host5, "db-data", "echo other >unrelated");
    assert_eq!(move_by(skep, "service move db host5"), HOST5);
    in_volume(host5, "db-data", "test ! -e unrelated");
    assert_eq!(
        in_volume(host5, &set_aside(host5, "db-data"), "cat *"),
        "other"
    );
    for volume in ["db-data", "db-log"] {
        assert_eq!(
            in_volume(host4, &set_aside(host4, volume), "cat file"),
            "text"
        );
        host4.docker(&["volume", "inspect", volume]).refused();
    }

    assert_ne!(
        move_by(docker, "node update --availability drain host5"),
        HOST5
    );
    docker(manager, "node update --availability active host5");
    // Its old copy lacks the newest rows.
    let back = "service update -d --constraint-add node.hostname==host5 db";
    assert_eq!(move_by(docker, back), HOST5);
}

#[test]
fn a_node_can_be_turned_off_when_its_drain_returns() {
    let (mut cluster, writers) = start(Cluster::standard());
    create_on_host4(&cluster, &writers, "db", "");
    writers.await_restart(|| {
        let update =
            Vec::from_iter("service update --force --update-order=start-first db".split(' '));
        let warning = cluster.hosts[0].docker(&update).stderr;
        assert!(warning.contains("both would write to db-data"), "{warning}");
    });
    let target = writers.await_restart(|| {
        skep(&cluster.hosts[0], "node update --availability drain host4");
        cluster.hosts[HOST4].lose_power();
    });
    assert_rows_on(&cluster, &writers, target);
}

#[test]
fn a_failing_copy_keeps_the_task_running_and_is_reported() {
    let (cluster, writers) = start(Cluster::standard().started_by(|host, flags| {
        host.mount_own_disk()?;
        host.start_with(flags)
    }));
    let [manager, source, target] = [0, HOST4, HOST5].map(|index| &cluster.hosts[index]);
    let resize_target = |size: &str| {
        let (options, root) = (format!("remount,size={size}"), target.data_root());
        target
            .run_client("mount", &["-o", &options, root.to_str().unwrap()])
            .ok();
    };
    create_on_host4(&cluster, &writers, "orders", "");
    in_volume(
        source,
        "orders-data",
        "busybox head -c 40000000 /dev/urandom >large",
    );
    let before = containers(source, "orders");

    resize_target("32m");
    request_move(manager, "orders", target);
    await_problem(manager, &["orders", "host5", "space"]);
    assert_rows_on(&cluster, &writers, HOST4);

    // A move to the current node cancels it, which removes the incomplete copy.
    skep(manager, "service move orders host4");
    await_output(target, "volume ls -q", |it| {
        it.code == 0 && it.stdout.is_empty()
    });
    assert_eq!(containers(source, "orders"), before);

    resize_target("8g");
    writers.await_restart(|| drop(skep(manager, "service move orders host5")));
    assert_rows_on(&cluster, &writers, HOST5);
    await_output(manager, "swarm doctor", |it| it.code == 0);
}
