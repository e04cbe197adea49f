//! What real nodes report about their volumes, and what the commands print about the kinds of mount.

use std::fs;
use std::path::PathBuf;

use skep_testkit::{Cluster, ClusterBuilder, Host, images};

use super::{
    HOST4, HOST5, await_containers, await_output, await_problem, await_stop, docker, skep,
};
use crate::command_line::words;

/// Appends a line to `/d/starts` at each start.
const PROGRAM: [&str; 4] = [
    "box",
    "sh",
    "-c",
    "echo start >> /d/starts; exec sleep 100000",
];

fn start() -> Cluster {
    start_with(Cluster::standard())
}

fn start_with(builder: ClusterBuilder) -> Cluster {
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
            .ok();
    }
    cluster
}

/// Creates a service that can run on both workers, and starts on host4.
fn create_on_host4(cluster: &Cluster, name: &str, flags: &str) {
    let manager = &cluster.hosts[0];
    docker(manager, "node update --availability pause host5");
    let line = format!(
        "service create -d --name {name} --stop-signal KILL --restart-delay 1s --update-monitor 1s \
         --constraint node.role==worker {flags}"
    );
    manager
        .docker(&[words(&line), PROGRAM.into()].concat())
        .ok();
    await_starts(&cluster.hosts[HOST4], name, 1);
    docker(manager, "node update --availability active host5");
}

/// Waits until the service runs on the host, with data that has seen so many starts.
fn await_starts(host: &Host, service: &str, count: usize) {
    skep_testkit::eventually(&format!("{service} has started {count} times"), || {
        let container = super::containers(host, service)
            .pop()
            .ok_or("no container")?;
        let starts = host
            .docker(&["exec", &container, "cat", "/d/starts"])
            .stdout;
        (starts.lines().count() == count)
            .then_some(())
            .ok_or(starts)
    });
}

fn directory_of(host: &Host, volume: &str) -> PathBuf {
    host.data_root().join("volumes").join(volume)
}

fn await_no_problem(manager: &Host, text: &str) {
    await_output(manager, "swarm doctor", |doctor| {
        !doctor.stdout.contains(text)
    });
}

#[test]
fn data_outlasts_an_update_that_cannot_run_a_prune_and_a_drain_without_a_target() {
    let cluster = start();
    let (manager, host4) = (&cluster.hosts[0], &cluster.hosts[HOST4]);
    create_on_host4(
        &cluster,
        "db",
        "--mount src=data,dst=/d --mount type=tmpfs,dst=/t",
    );
    let shown = skep(manager, "service inspect --pretty db");
    assert!(
        shown.contains("Kind:\t\tmovable data on host4") && shown.contains("Kind:\t\tnot local"),
        "{shown}"
    );

    let refused = manager
        .skep(&words("service update --reserve-cpu 1000 db"))
        .refused();
    assert!(
        refused.contains("the new task cannot run where its data is"),
        "{refused}"
    );
    docker(manager, "service rollback -d db");
    await_starts(host4, "db", 1);

    docker(manager, "service scale -d db=0");
    await_stop(&cluster, "db");
    docker(host4, "volume create unclaimed");
    docker(host4, "container prune -f");
    docker(host4, "volume prune -af");
    assert_eq!(docker(host4, "volume ls -q"), "data");
    docker(manager, "service scale -d db=1");
    await_starts(host4, "db", 2);

    docker(manager, "node update --availability pause host5");
    let drained = manager.skep(&words("node update --availability drain host4"));
    assert!(
        drained.code == 0
            && drained
                .stderr
                .contains("db.1 is stopped, and data stays on host4"),
        "{drained:?}"
    );
    await_stop(&cluster, "db");
    docker(manager, "node update --availability active host5");
    await_starts(&cluster.hosts[HOST5], "db", 3);

    let refused = manager.docker(&words("service update -d --mount-add src=new,dst=/d db"));
    assert!(refused.refused().contains("skep.data.leave=data"));
    let elsewhere = "service update -d --mount-rm /d --mount-add src=new,dst=/e db";
    let renamed = manager.docker(&words(elsewhere));
    assert!(
        renamed
            .stderr
            .contains("db no longer mounts volume data, whose data stays on host5"),
        "{renamed:?}"
    );
    await_problem(manager, &["db has started without volume data on host5"]);
    docker(manager, "service rollback -d db");
    await_starts(&cluster.hosts[HOST5], "db", 4);
    await_no_problem(manager, "started without");
}

#[test]
fn a_host_path_becomes_data_when_its_task_writes_to_it() {
    let cluster = start();
    let (manager, host4) = (&cluster.hosts[0], &cluster.hosts[HOST4]);
    let [written, read] = ["db", "web"].map(|name| cluster.dir().join(name));
    for path in [&written, &read] {
        fs::create_dir(path).unwrap();
        fs::write(path.join("page"), "old").unwrap();
    }
    let bind = |path: &PathBuf, target: &str| {
        format!("--mount type=bind,src={},dst={target}", path.display())
    };
    create_on_host4(
        &cluster,
        "web",
        &format!("{} --mount type=tmpfs,dst=/d", bind(&read, "/w")),
    );
    // What the host writes is not the task's.
    fs::write(read.join("page"), "new").unwrap();
    create_on_host4(&cluster, "db", &bind(&written, "/d"));
    await_output(manager, "service inspect --pretty db", |shown| {
        shown.stdout.contains("fixed data on host4")
    });
    manager
        .skep(&words("node update --availability drain host4"))
        .refused();
    await_containers(&cluster.hosts[HOST5], "web", 1);
    await_starts(host4, "db", 1);
}

#[test]
fn a_task_waits_for_a_vanished_volume_until_its_backup_is_restored() {
    let mut cluster = start();
    create_on_host4(
        &cluster,
        "db",
        "--mount src=data,dst=/d --label skep.lost-after=never",
    );
    let repository = cluster.dir().join("backups");
    let with_repository = |host: &Host, command: &str| {
        let mut skep = host.inside(env!("CARGO_BIN_EXE_skep"));
        skep.env("DOCKER_HOST", host.docker_host())
            .env("RESTIC_PASSWORD", "password");
        let output = skep
            .args(["volume", command, "data"])
            .arg(&repository)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    };
    with_repository(&cluster.hosts[HOST4], "backup");
    cluster.disconnect(HOST4).unwrap();
    cluster.hosts[HOST4].lose_power();
    await_problem(
        &cluster.hosts[0],
        &["To start without that data: skep service move --no-copy db NODE"],
    );
    fs::remove_dir_all(directory_of(&cluster.hosts[HOST4], "data")).unwrap();
    cluster.reconnect(HOST4).unwrap();
    cluster.hosts[HOST4].start().unwrap();
    await_problem(
        &cluster.hosts[0],
        &["The volume data of db has vanished from host4"],
    );

    with_repository(&cluster.hosts[HOST5], "restore");
    await_starts(&cluster.hosts[HOST5], "db", 2);
    await_no_problem(&cluster.hosts[0], "vanished");

    // The same under a daemon that keeps running.
    let host5 = &cluster.hosts[HOST5];
    fs::remove_dir_all(directory_of(host5, "data")).unwrap();
    docker(
        host5,
        &format!("kill {}", super::containers(host5, "db")[0]),
    );
    await_problem(
        &cluster.hosts[0],
        &["The volume data of db has vanished from host5"],
    );
    with_repository(host5, "restore");
    await_starts(host5, "db", 2);
}

#[test]
fn the_advice_for_a_node_that_is_down_ends_the_wait() {
    let cluster = start();
    let manager = &cluster.hosts[0];
    create_on_host4(
        &cluster,
        "db",
        "--mount src=data,dst=/d --label skep.lost-after=never",
    );
    create_on_host4(
        &cluster,
        "web",
        "--mount type=tmpfs,dst=/d --label skep.lost-after=1h",
    );
    cluster.disconnect(HOST4).unwrap();
    for (service, advice) in [
        ("db", "skep service move --no-copy db NODE"),
        ("web", "docker node update --availability drain host4"),
    ] {
        await_problem(manager, &[advice]);
        skep(
            manager,
            &advice.split_once(' ').unwrap().1.replace("NODE", "host5"),
        );
        await_containers(&cluster.hosts[HOST5], service, 1);
    }
}

#[test]
fn a_linked_volume_is_a_host_path() {
    let cluster = start();
    let manager = &cluster.hosts[0];
    let link = |index: usize, volume: &str| {
        let host = &cluster.hosts[index];
        let (own, share) = (
            directory_of(host, volume).join("_data"),
            cluster.dir().join(volume),
        );
        docker(host, &format!("volume create {volume}"));
        fs::create_dir_all(&share).unwrap();
        fs::remove_dir(&own).unwrap();
        std::os::unix::fs::symlink(share, own).unwrap();
    };
    link(HOST4, "shared");
    link(HOST5, "shared");
    link(HOST4, "disk");
    create_on_host4(
        &cluster,
        "uploads",
        "--mount src=shared,dst=/d --label skep.data=",
    );
    create_on_host4(&cluster, "db", "--mount src=disk,dst=/d");

    await_output(manager, "service inspect --pretty uploads", |shown| {
        shown.stdout.contains("preferred on host4")
    });
    let refused = manager
        .skep(&words("node update --availability drain host4"))
        .refused();
    assert!(refused.contains("volume disk is fixed data"), "{refused}");
    await_starts(&cluster.hosts[HOST5], "uploads", 2);
    await_starts(&cluster.hosts[HOST4], "db", 1);
    assert_eq!(docker(&cluster.hosts[HOST5], "volume ls -q"), "shared");
}

#[test]
fn a_compose_database_on_a_bind_volume_is_fixed_data() {
    let cluster = start();
    let manager = &cluster.hosts[0];
    let disk = cluster.dir().join("ssd");
    fs::create_dir(&disk).unwrap();
    let text = format!(
        "services: {{db: {{image: box, command: {:?}, stop_signal: KILL, volumes: ['data:/d']}}}}\n\
         volumes: {{data: {{driver_opts: {{type: none, o: bind, device: {disk:?}}}}}}}",
        &PROGRAM[1..]
    );
    let file = cluster.dir().join("compose.yml");
    fs::write(&file, text).unwrap();
    let deploy = format!("stack deploy --detach=false -c {} shop", file.display());
    let plan = skep(manager, &format!("{deploy} --dry-run"));
    assert!(plan.contains("/d is fixed data"), "{plan}");
    skep(manager, &deploy);

    let node = docker(manager, "service ps shop_db --format {{.Node}}");
    let other = if node == "host4" { "host5" } else { "host4" };
    for line in [
        format!("service move shop_db {other}"),
        format!("node update --availability drain {node}"),
    ] {
        let refused = manager.skep(&words(&line)).refused();
        assert!(refused.contains("is fixed data"), "{refused}");
    }
    assert_eq!(fs::read_to_string(disk.join("starts")).unwrap(), "start\n");

    fs::write(
        &file,
        "services: {other: {image: box, command: sleep 1000}}",
    )
    .unwrap();
    let warned = manager
        .skep(&words(&format!("{deploy} --prune --dry-run")))
        .stderr;
    assert!(
        warned.contains(&format!(
            "removing shop_db leaves shop_data behind, which is fixed data on {node}"
        )),
        "{warned}"
    );
}

#[test]
fn a_preferred_directory_that_is_empty_on_the_next_node_is_reported() {
    let cluster =
        start_with(Cluster::standard().started_by(super::compose::start_with_own_project));
    let manager = &cluster.hosts[0];
    let (own, shared) = (cluster.dir().join("project"), cluster.dir().join("share"));
    fs::create_dir(&shared).unwrap();
    fs::create_dir(cluster.hosts[HOST5].dir.join("project/lost+found")).unwrap();
    for (name, path) in [("db", &own), ("uploads", &shared)] {
        create_on_host4(
            &cluster,
            name,
            &format!(
                "--label skep.data= --mount type=bind,src={},dst=/d",
                path.display()
            ),
        );
    }
    skep(manager, "node update --availability drain host4");
    await_starts(&cluster.hosts[HOST5], "uploads", 2);
    await_problem(
        manager,
        &[&format!(
            "db has started without directory {} on host4",
            own.display()
        )],
    );
    assert!(
        !manager
            .skep(&["swarm", "doctor"])
            .stdout
            .contains("uploads has started")
    );
}
