//! Layouts whose mounts hold nothing to keep, or can be moved, on a swarm of skep and one of dockerd.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use skep_testkit::{Cluster, DockerdHost as _, Host, eventually_within, images, newest_dockerd};

use super::{HOST4, HOST5, containers, docker};
use crate::command_line::words;

/// Covers the measurement, and the two further starts that a preferred mount gets on its node.
const TOLERANCE: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(90);

type Start = fn(&mut Host, &[&str]) -> anyhow::Result<()>;
/// How long each layout took to recover.
type Times = BTreeMap<&'static str, Duration>;

#[test]
fn no_layout_takes_longer_to_recover_than_with_dockerd() {
    let start_dockerd: Start = |host, flags| host.start_dockerd_of(&newest_dockerd()?, flags);
    let theirs = std::thread::spawn(move || measure(start_dockerd));
    let ours = measure(Host::start_with);
    let theirs = theirs.join().unwrap();
    let mut slower = Vec::new();
    for (layout, time) in &ours {
        eprintln!("{layout}: skep {time:.1?}, dockerd {:.1?}", theirs[layout]);
        if *time > theirs[layout] + TOLERANCE {
            slower.push(layout);
        }
    }
    assert!(slower.is_empty(), "{slower:?}");
}

fn measure(start: Start) -> Times {
    let cluster = Cluster::standard()
        .started_by(start)
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    for host in &cluster.hosts[HOST4..] {
        host.docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
            .ok();
    }
    let mut times = Times::new();
    update_that_does_not_fit(&cluster, &mut times);
    failing_mount(&cluster, &mut times);
    drain(&cluster, &mut times);
    node_failure(&cluster, &mut times);
    times
}

/// Each service has a name and flags, and runs `script`. Its first task starts on host4.
fn create(cluster: &Cluster, services: &[(&str, &str)], script: &str) {
    let manager = &cluster.hosts[0];
    docker(manager, "node update --availability pause host5");
    for (name, flags) in services {
        let line = format!(
            "service create -d --name {name} --no-resolve-image --stop-signal KILL --restart-delay 1s \
             --constraint node.role==worker {flags} box sh -c"
        );
        manager.docker(&[words(&line), vec![script]].concat()).ok();
        await_count(&cluster.hosts[HOST4], name, |count| count > 0);
    }
    docker(manager, "node update --availability active host5");
}

fn await_count(host: &Host, service: &str, is_right: impl Fn(usize) -> bool) {
    eventually_within(
        TIMEOUT,
        &format!("{} has the tasks of {service}", host.name),
        || {
            let count = containers(host, service).len();
            is_right(count).then_some(()).ok_or(count.to_string())
        },
    );
}

fn update_that_does_not_fit(cluster: &Cluster, times: &mut Times) {
    let port = "mode=host,target=80,published=8080";
    let services = [
        ("taken", &*format!("-p {port}")),
        ("app", "--mount src=app,dst=/c"),
    ];
    create(cluster, &services, "sleep 100000");
    let begun = Instant::now();
    docker(
        &cluster.hosts[0],
        &format!("service update -d --publish-add {port} app"),
    );
    await_count(&cluster.hosts[HOST5], "app", |count| count == 1);
    times.insert("an update whose port is taken", begun.elapsed());
    docker(&cluster.hosts[0], "service rm taken app");
}

fn failing_mount(cluster: &Cluster, times: &mut Times) {
    let share = cluster.dir().join("share");
    fs::create_dir(&share).unwrap();
    let flags = format!(
        "--mount type=bind,src={},dst=/d -e NODE={{{{.Node.Hostname}}}}",
        share.display()
    );
    create(
        cluster,
        &[("files", &flags)],
        "while ! test -e /d/$NODE; do sleep 0.2; done; exit 1",
    );
    let begun = Instant::now();
    fs::write(share.join("host4"), "").unwrap();
    await_count(&cluster.hosts[HOST5], "files", |count| count == 1);
    times.insert("a bind mount that fails on its node", begun.elapsed());
    docker(&cluster.hosts[0], "service rm files");
}

fn drain(cluster: &Cluster, times: &mut Times) {
    let services = [
        ("logged", "--mount src=logs,dst=/l"),
        ("shipper", "--mode global --mount src=logs,dst=/l,ro"),
        (
            "members",
            "--replicas 2 --replicas-max-per-node 1 --mount src=member-{{.Task.Slot}},dst=/d",
        ),
    ];
    create(cluster, &services, "sleep 100000");
    for name in ["shipper", "members"] {
        await_count(&cluster.hosts[HOST5], name, |count| count == 1);
    }
    let begun = Instant::now();
    docker(&cluster.hosts[0], "node update --availability drain host4");
    for (name, _) in services {
        await_count(&cluster.hosts[HOST4], name, |count| count == 0);
    }
    times.insert("a drain of volumes that no node can take", begun.elapsed());
    docker(&cluster.hosts[0], "service rm logged shipper members");
    docker(&cluster.hosts[0], "node update --availability active host4");
}

fn node_failure(cluster: &Cluster, times: &mut Times) {
    let layouts = [
        (
            "a failed node with a read-only volume",
            "reader",
            "--mount src=static,dst=/s,ro",
            1,
        ),
        (
            "a failed node with a volume per node",
            "scratch",
            "--mount src=scratch-{{.Node.Hostname}},dst=/s",
            1,
        ),
        (
            "a failed node with one volume for three replicas",
            "cache",
            "--replicas 3 --mount src=cache,dst=/c",
            3,
        ),
    ];
    create(
        cluster,
        &layouts.map(|(_, name, flags, _)| (name, flags)),
        "sleep 100000",
    );
    let begun = Instant::now();
    cluster.disconnect(HOST4).unwrap();
    for (layout, name, _, replicas) in layouts {
        await_count(&cluster.hosts[HOST5], name, |count| count == replicas);
        times.insert(layout, begun.elapsed());
    }
}
