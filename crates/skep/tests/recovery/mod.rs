//! What a swarm is left with when managers are lost: a diagnosis, a backup, a way back.

mod backup;

use std::net::Ipv4Addr;
use std::time::Duration;

use skep_testkit::{Cluster, Host, eventually, eventually_within, images};

use crate::command_line::words;

fn program() -> &'static str {
    env!("CARGO_BIN_EXE_skep")
}

/// Waits until the command's output is this, whatever it says meanwhile.
fn await_output(host: &Host, line: &str, wanted: &str) {
    eventually(line, || {
        let output = host.docker(&words(line));
        let said = output.stdout.trim_end().to_owned();
        if said == wanted {
            Ok(())
        } else {
            Err(format!("{said} {}", output.stderr))
        }
    });
}

#[test]
fn a_lost_quorum_is_reported_with_who_is_missing_and_restored_by_one_command() {
    // Not the standard cluster: it loses two of exactly three managers.
    let mut cluster = Cluster::managers(3).start(program()).unwrap();
    let rootfs = images::busybox().unwrap();
    let first = &cluster.hosts[0];
    first
        .docker_with_input(&["import", "-", "bb:1"], &rootfs)
        .ok();
    first
        .docker(&words(
            "service create -d --name kept --constraint node.hostname==host1 bb:1 sleep 1000",
        ))
        .ok();
    let running =
        "service ps kept --filter desired-state=running --format {{.Node}}|{{.CurrentState}}";
    eventually("the service runs", || {
        let said = first.docker(&words(running)).stdout;
        if said.starts_with("host1|Running") {
            Ok(())
        } else {
            Err(said)
        }
    });
    let container = first.docker(&["ps", "-q"]).ok();
    assert!(!container.is_empty());

    cluster.hosts[1].kill();
    cluster.hosts[2].kill();
    let (first, addresses) = (
        &cluster.hosts[0],
        [cluster.hosts[1].address, cluster.hosts[2].address],
    );
    let command = a_lost_quorum_is_reported(first, addresses);
    // Who the nodes are can still be read, and what runs goes on.
    let nodes = first.docker(&words("node ls --format {{.Hostname}}|{{.ManagerStatus}}"));
    assert_eq!(
        nodes.ok(),
        "host1|Reachable\nhost2|Unreachable\nhost3|Unreachable"
    );
    let info = first.api("GET", "/info", None).unwrap().json();
    assert_eq!(info["Swarm"]["Managers"], 3, "{info}");
    assert_eq!(first.docker(&["ps", "-q"]).ok(), container);

    first.docker(&words(&command)).ok();
    await_output(
        first,
        "node ls --filter role=manager --format {{.Hostname}}|{{.ManagerStatus}}",
        "host1|Leader\nhost2|\nhost3|",
    );
    assert_eq!(
        first.docker(&["ps", "-q"]).ok(),
        container,
        "no task was touched"
    );
    first
        .docker(&words(
            "service create -d --name late --constraint node.hostname==host1 bb:1 sleep 1000",
        ))
        .ok();
    await_output(
        first,
        "service ls --format {{.Name}}|{{.Replicas}}",
        "kept|1/1\nlate|1/1",
    );
    // Those that are lost for good are struck off the list.
    first.docker(&words("node demote host2 host3")).ok();
    first.docker(&words("node rm --force host2 host3")).ok();
    let nodes = first.docker(&words("node ls --format {{.Hostname}}|{{.ManagerStatus}}"));
    assert_eq!(nodes.ok(), "host1|Leader");
}

/// Returns the command that the refusal names.
fn a_lost_quorum_is_reported(first: &Host, lost: [Ipv4Addr; 2]) -> String {
    // Both are missed once raft has tried to reach both.
    let told = eventually("both are missed", || {
        let said = first.docker(&words("service ls")).stderr;
        if said.contains("cannot reach 2 of 3") {
            Ok(said)
        } else {
            Err(said)
        }
    });
    // Not before that: a write that the last leader has taken up may be committed after all.
    let create = first.docker(&words("service create -d --name late bb:1 sleep 1000"));
    let refused = create.stderr;
    assert!(
        refused.contains(
            "The swarm does not have a leader. Electing one needs a majority of the managers."
        ),
        "{refused}"
    );
    let volumes = first.skep(&words("volume ls"));
    assert!(
        volumes.code == 0 && volumes.stderr.contains("does not have a leader"),
        "{}",
        volumes.stderr
    );
    for (name, address) in ["host2", "host3"].iter().zip(lost) {
        assert!(
            told.contains(&format!("{name} ({address}:2377) since 20")),
            "{told}"
        );
    }
    let command = format!(
        "swarm init --force-new-cluster --advertise-addr {}:2377",
        first.address
    );
    assert!(told.trim_end().ends_with(&command), "{told}");
    command
}

#[test]
fn two_of_five_managers_that_are_lost_for_good_are_demoted_and_removed() {
    // Not the standard cluster: it needs five managers.
    let mut cluster = Cluster::managers(5).start(program()).unwrap();
    cluster.hosts[3].kill();
    cluster.hosts[4].kill();
    let first = &cluster.hosts[0];
    await_output(
        first,
        "node ls --format {{.Hostname}}|{{.ManagerStatus}} --filter name=host5",
        "host5|Unreachable",
    );
    first.docker(&words("node demote host4 host5")).ok();
    first.docker(&words("node rm --force host4 host5")).ok();
    await_output(
        first,
        "info --format {{.Swarm.Managers}}|{{.Swarm.Nodes}}",
        "3|3",
    );
    // Of three, one may be missing.
    cluster.hosts[2].kill();
    let first = &cluster.hosts[0];
    await_output(first, "node update --label-add a=b host1", "host1");
}

/// A worker whose task goes on while its manager restarts with the same data, under load.
#[test]
fn a_loaded_machine_costs_no_task() {
    // Not the standard cluster: no other manager may take over from the busy one.
    let cluster = Cluster::managers(1).workers(2).start(program()).unwrap();
    let rootfs = images::busybox().unwrap();
    for host in &cluster.hosts {
        host.docker_with_input(&["import", "-", "bb:1"], &rootfs)
            .ok();
    }
    let manager = &cluster.hosts[0];
    manager
        .docker(&words(
            "service create -d --name web --replicas 6 bb:1 sleep 1000",
        ))
        .ok();
    await_output(
        manager,
        "service ls --format {{.Name}}|{{.Replicas}}",
        "web|6/6",
    );
    let ids = || {
        let said = manager.docker(&words("service ps -q --no-trunc web")).ok();
        let mut ids: Vec<String> = said.lines().map(str::to_owned).collect();
        ids.sort_unstable();
        ids
    };
    let before = ids();
    assert_eq!(before.len(), 6);
    // Fifty that want all of the processor, for as long as three heartbeats would take to be missed.
    let mut busy: Vec<_> = (0..50)
        .map(|_| {
            std::process::Command::new("timeout")
                .args(["8", "sh", "-c", "while :; do :; done"])
                .spawn()
                .unwrap()
        })
        .collect();
    for child in &mut busy {
        child.wait().unwrap();
    }
    assert_eq!(ids(), before, "tasks were lost on a loaded machine");
    eventually_within(Duration::from_secs(10), "every node is there", || {
        let said = manager
            .docker(&words("node ls --format {{.Status}}"))
            .stdout;
        if said == "Ready\nReady\nReady\n" {
            Ok(())
        } else {
            Err(said)
        }
    });
}
