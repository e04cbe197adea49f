//! The store gets its new data format only when no manager can return to the previous release.

use std::fs;

use skep_testkit::{Cluster, Host};

use super::previous_release::OLD;
use super::start;
use crate::operations::{PROGRAM, assert_has, await_text, change_leader, import, sh};
use crate::released::kinds::{await_kinds, stored_kinds};

const FORMAT: &str = "skep.data-format";

const STACK: &str = "
version: '3.8'
services:
  web:
    image: box:1
    command: sleep 9999
    stop_signal: KILL
    environment: {VERSION: '$VERSION'}
    deploy: {update_config: {monitor: 1s}}
";

/// Deploys the first release with the old program, and leaves the new one in the file `next`.
fn deploy_first_release(cluster: &Cluster) {
    import(cluster);
    let host = &cluster.hosts[0];
    sh(host, &format!("strip -o next {PROGRAM}")).ok();
    fs::write(cluster.dir().join("out/shop.yml"), STACK).unwrap();
    deploy(host, OLD, 1);
}

fn deploy(host: &Host, program: &str, version: u32) {
    let deploy = "stack deploy --detach=false -c shop.yml shop";
    sh(host, &format!("VERSION={version} {program} {deploy}")).ok();
}

/// Each release has its number as the variable. The leader has to read the specs of this one, and of the current one.
fn assert_rollback_to(host: &Host, program: &str, release: u32) {
    sh(host, &format!("{program} stack rollback shop {release}")).ok();
    let variables = "skep service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Env}} shop_web";
    assert_eq!(sh(host, variables).ok(), format!("[VERSION={release}]"));
}

/// Does what the package does: replaces the program, and restarts the daemon. Nothing can undo that by itself.
fn install_as_package(host: &mut Host) {
    let program = host.dir.join("skep");
    sh(host, &format!("ln -f next {}", program.display())).ok();
    host.stop();
    host.start().unwrap();
}

fn await_new_program(manager: &Host, node: &str) {
    let labels = format!("skep node inspect -f {{{{.Description.Engine.Labels}}}} {node}");
    await_text(manager, &labels, "skep.data-format:2");
}

fn the_dry_run_lists_changes_and_stops_for_labels(host: &Host) {
    let flags = "--replicas 0 --no-resolve-image --mount src=data,dst=/d --label skep.htpp=a.test";
    sh(
        host,
        &format!("skep service create -d --name db {flags} box:1"),
    )
    .ok();
    let dry_run = "skep swarm upgrade --dry-run next";
    let refusal = sh(host, dry_run).refused();
    assert_has(&refusal, "db: unknown label \"skep.htpp\"");
    let listed = sh(host, &format!("{dry_run} --accept-labels")).ok();
    assert_has(&listed, "Service db waits for data while its node is down");
    sh(host, "skep service rm db").ok();
}

#[test]
fn a_single_node_that_is_rolled_back_reads_what_the_new_program_has_stored() {
    // Not the standard cluster: a single manager is all managers as soon as its new daemon runs.
    let mut cluster = Cluster::managers(1).started_by(start).start(OLD).unwrap();
    deploy_first_release(&cluster);
    let host = &cluster.hosts[0];
    the_dry_run_lists_changes_and_stops_for_labels(host);
    let upgrade = "skep swarm upgrade --monitor 10m --timeout 11m next";
    sh(host, &format!("({upgrade} || true) >upgrade.log 2>&1 &")).ok();
    await_new_program(host, "host1");
    deploy(host, PROGRAM, 2);
    assert!(!stored_kinds(host).contains(FORMAT));

    sh(host, "kill -KILL $(cat ../host1/skep.pid)").ok();
    await_text(host, "cat upgrade.log", "stopped after 0 of 1 nodes");
    sh(
        host,
        &format!("cmp {OLD} /proc/$(cat ../host1/skep.pid)/exe"),
    )
    .ok();
    assert_rollback_to(host, OLD, 1);

    let upgrade = "skep swarm upgrade --monitor 1s next";
    sh(host, &format!("({upgrade} || true) >again.log 2>&1 &")).ok();
    await_text(host, "cat again.log", "Nodes upgraded: 1");
    await_kinds(host, &[FORMAT], true);
    assert_rollback_to(host, PROGRAM, 2);
    let downgrade = sh(host, &format!("skep swarm upgrade {OLD}")).refused();
    assert_has(
        &downgrade,
        "is skep 0.3.0, and this node needs 0.4.0 or newer",
    );
    cluster.hosts[0].adopt_upgraded_daemon().unwrap();
}

#[test]
fn an_upgrade_by_package_that_stops_halfway_keeps_the_old_format() {
    let mut cluster = Cluster::standard().started_by(start).start(OLD).unwrap();
    deploy_first_release(&cluster);
    for index in [3, 0, 1] {
        install_as_package(&mut cluster.hosts[index]);
        await_new_program(&cluster.hosts[2], &cluster.hosts[index].name);
    }
    if cluster.leader().unwrap() == 2 {
        change_leader(&mut cluster);
    }
    deploy(&cluster.hosts[0], PROGRAM, 2);
    assert!(!stored_kinds(&cluster.hosts[0]).contains(FORMAT));
    let refusal = sh(&cluster.hosts[0], "skep stack rollback --data shop").refused();
    assert_has(&refusal, "the manager host3 runs an earlier version");

    // Now the old program leads.
    let old = &cluster.hosts[2];
    let managers =
        "echo managers: $(skep node ls -f role=manager --format {{.ManagerStatus}} | sort).";
    sh(old, "skep node demote host1").ok();
    await_text(
        &cluster.hosts[0],
        "skep info -f {{.Swarm.ControlAvailable}}",
        "false",
    );
    sh(old, "skep node demote host2").ok();
    await_text(
        &cluster.hosts[1],
        "skep info -f {{.Swarm.ControlAvailable}}",
        "false",
    );
    assert_rollback_to(old, OLD, 1);
    sh(old, "skep node promote host1 host2").ok();
    await_text(old, managers, "managers: Leader Reachable Reachable.");

    install_as_package(&mut cluster.hosts[2]);
    let host = &cluster.hosts[0];
    await_new_program(host, "host3");
    await_kinds(host, &[FORMAT], true);
    assert_rollback_to(host, PROGRAM, 2);
    let refusal = sh(host, "skep node promote host5").refused();
    assert_has(
        &refusal,
        "host5 cannot be a manager, because it runs an earlier version",
    );
    sh(host, "skep node promote host4").ok();
}
