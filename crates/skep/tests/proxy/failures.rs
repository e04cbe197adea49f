//! Domains are still served after the loss of the leader, and of a node's reverse proxy process.

use std::process::Command;
use std::time::Duration;

use skep_testkit::{Cluster, Host, eventually, eventually_within};

use crate::proxy::{NAME, curl, proxy_warnings, status};

const NEW_NAME: &str = "new.test";

/// The process whose last argument is this host's control socket.
fn proxy_pid(host: &Host) -> Option<String> {
    let socket = host.exec_root().join("front.sock");
    let arguments = format!("front-door\0{}\0", socket.display());
    let mut processes = std::fs::read_dir("/proc").unwrap().flatten();
    let found = processes.find(|process| {
        let command = std::fs::read(process.path().join("cmdline"));
        command.is_ok_and(|command| command.ends_with(arguments.as_bytes()))
    });
    found?.file_name().into_string().ok()
}

/// No route changes meanwhile, so only the exit itself can cause the restart.
pub fn a_killed_proxy_is_restarted(host: &Host) {
    let pid = proxy_pid(host).unwrap();
    let kill = Command::new("sh")
        .args(["-c", &format!("kill -9 {pid}")])
        .status();
    assert!(kill.unwrap().success());
    eventually("another process serves", || {
        let (now, status) = (proxy_pid(host), status(host, "https"));
        let is_served = now.as_ref().is_some_and(|now| *now != pid) && status.trim() == "200";
        is_served.then_some(()).ok_or(format!("{now:?}: {status}"))
    });
    let log = std::fs::read_to_string(host.dir.join("daemon.log")).unwrap();
    assert!(log.contains("the reverse proxy process is lost"), "{log}");
    assert_eq!(proxy_warnings(host), [""; 0]);
}

/// It would keep its ports beside the new process, and get half of the connections. No route changes
/// meanwhile, so only the liveness probe can find it.
pub fn a_hung_proxy_is_killed(host: &Host) {
    let pid = proxy_pid(host).unwrap();
    let stop = Command::new("sh")
        .args(["-c", &format!("kill -STOP {pid}")])
        .status();
    assert!(stop.unwrap().success());
    eventually("`docker info` warns before the process is given up", || {
        let warnings = proxy_warnings(host).concat();
        warnings
            .contains("does not respond")
            .then_some(())
            .ok_or(warnings)
    });
    eventually_within(
        Duration::from_secs(90),
        "the process is gone",
        || match std::fs::read(format!("/proc/{pid}/cmdline")) {
            Ok(command) if !command.is_empty() => Err(format!("{pid} still runs")),
            _ => Ok(()),
        },
    );
    eventually("another process serves", || {
        let status = status(host, "https");
        (status.trim() == "200").then_some(()).ok_or(status)
    });
}

/// Kills the leader's daemon and starts it again. Returns its index.
pub fn every_node_follows_a_new_leader(cluster: &mut Cluster) -> usize {
    let old = cluster.leader().unwrap();
    cluster.hosts[old].kill();
    // While the daemon is away, its reverse proxy serves on.
    assert_eq!(status(&cluster.hosts[old], "https").trim(), "200");
    let new = cluster.leader().unwrap();
    let follower = (0..3).find(|it| ![old, new].contains(it)).unwrap();
    let label = format!("skep.http={NAME},{NEW_NAME}");
    let update = [
        "service",
        "update",
        "--detach",
        "--label-add",
        &label,
        "shop",
    ];
    cluster.hosts[follower].docker(&update).ok();
    cluster.hosts[old].start().unwrap();
    let name = format!("Host: {NEW_NAME}");
    for host in &cluster.hosts {
        eventually(&format!("{} serves the new name", host.name), || {
            let page = curl(host, "https", &["--header", &name]);
            page.contains("Welcome to nginx!").then_some(()).ok_or(page)
        });
    }
    old
}
