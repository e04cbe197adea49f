//! The metrics: those that are served, those on the page, and whether they count.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use skep_testkit::{Cluster, eventually, get_in};

const PAGE: &str = include_str!("../../../../docs/manual/monitoring.md");

/// Actions of the engine, and how often each was taken at least.
const COUNTS: [(&str, f64); 15] = [
    ("container_actions_seconds_count{action=\"create\"}", 2.0),
    ("container_actions_seconds_count{action=\"start\"}", 2.0),
    ("container_actions_seconds_count{action=\"delete\"}", 1.0),
    ("container_actions_seconds_count{action=\"changes\"}", 1.0),
    ("container_actions_seconds_count{action=\"commit\"}", 1.0),
    (
        "container_actions_seconds_bucket{action=\"start\",le=\"+Inf\"}",
        2.0,
    ),
    ("network_actions_seconds_count{action=\"allocate\"}", 2.0),
    ("network_actions_seconds_count{action=\"connect\"}", 2.0),
    ("network_actions_seconds_count{action=\"release\"}", 1.0),
    ("image_actions_seconds_count{action=\"history\"}", 1.0),
    ("image_actions_seconds_count{action=\"delete\"}", 1.0),
    (
        "host_info_functions_seconds_count{function=\"system_info\"}",
        1.0,
    ),
    ("health_checks_total", 1.0),
    ("health_checks_failed_total", 1.0),
    ("health_check_start_duration_seconds_count", 1.0),
];

pub fn check(cluster: &Cluster) {
    engine_acts(cluster);
    let served = metrics(cluster, 0);
    the_page_lists_what_is_served(&served);
    a_manager_describes_the_swarm(&served);
    actions_are_counted(&served);
    let expect = include_str!("../golden/metrics.txt");
    let found: String = served.lines().map(without_values).collect();
    assert!(found == expect, "expected:\n{expect}\nfound:\n{found}");
    let worker = metrics(cluster, 1);
    assert!(worker.contains("swarm_node_manager 0"), "{worker}");
    assert!(!worker.contains("swarm_manager_leader"), "{worker}");
}

fn metrics(cluster: &Cluster, host: usize) -> String {
    let host = &cluster.hosts[host];
    let address = SocketAddr::from((host.address, 9323));
    get_in(&host.namespace, address, "/metrics").unwrap().text()
}

fn the_page_lists_what_is_served(served: &str) {
    let served: BTreeSet<&str> = served
        .lines()
        .filter_map(|line| line.strip_prefix("# TYPE "))
        .filter_map(|line| line.split_once(' '))
        .map(|(name, _)| name)
        .collect();
    let listed: BTreeSet<&str> = PAGE
        .lines()
        .filter_map(|line| line.strip_prefix("| `"))
        .filter_map(|line| line.split_once('`'))
        .map(|(name, _)| name)
        // The page also has a table of labels.
        .filter(|name| !name.starts_with("skep."))
        .collect();
    assert_eq!(served, listed, "the page and what is served differ");
}

fn a_manager_describes_the_swarm(served: &str) {
    for line in [
        "swarm_manager_leader 1",
        "swarm_manager_nodes{state=\"ready\"} 3",
        "swarm_node_manager 1",
        "skep_raft_has_leader 1",
        "skep_raft_members 1",
        "skep_raft_unreachable_members 0",
    ] {
        assert!(served.lines().any(|l| l == line), "{line}\n{served}");
    }
}

fn actions_are_counted(served: &str) {
    for (name, least) in COUNTS {
        let name = format!("engine_daemon_{name}");
        let line = served.lines().find_map(|line| line.strip_prefix(&name));
        let count: f64 = line.unwrap_or("0").trim().parse().unwrap();
        assert!(count >= least, "{name} is {count}\n{served}");
    }
}

/// A line of the metrics without its value, and without what it says of this machine.
fn without_values(line: &str) -> String {
    let Some((name, _)) = line.rsplit_once(' ').filter(|_| !line.starts_with('#')) else {
        return format!("{line}\n");
    };
    let Some((name, labels)) = name
        .split_once('{')
        .filter(|(name, _)| name.ends_with("_info"))
    else {
        return format!("{name}\n");
    };
    let labels = labels
        .split("\",")
        .filter_map(|label| label.split_once('='));
    let labels: Vec<&str> = labels.map(|(label, _)| label).collect();
    format!("{name}{{{}}}\n", labels.join(","))
}

/// Something of everything that the engine measures, on the first host.
fn engine_acts(cluster: &Cluster) {
    let host = &cluster.hosts[0];
    let docker = |line: &str| host.docker(&line.split(' ').collect::<Vec<_>>()).ok();
    let archive = skep_testkit::images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "box:1"], &archive)
        .ok();
    docker("run --rm box:1 true");
    docker(
        "run -d --name ill --health-cmd false --health-interval 100ms --health-retries 1 box:1 sleep 1000",
    );
    docker("diff ill");
    docker("commit ill box:2");
    docker("history box:2");
    docker("rmi box:2");
    docker("info");
    eventually("a health check has failed", || {
        let status = docker("inspect --format {{.State.Health.Status}} ill");
        if status == "unhealthy" {
            Ok(())
        } else {
            Err(status)
        }
    });
    docker("rm -f ill");
    docker("volume create kept");
    let (password, place) = (host.dir.join("password"), host.dir.join("backups"));
    std::fs::write(&password, "secret").unwrap();
    let (password, place) = (password.to_str().unwrap(), place.to_str().unwrap());
    let backup = [
        "volume",
        "backup",
        "--password-file",
        password,
        "kept",
        place,
    ];
    host.skep(&backup).ok();
}
