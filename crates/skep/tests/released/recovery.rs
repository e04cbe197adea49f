//! An encrypted swarm in the middle of a node's replacement, and its backups: the dump that a release has made, the lost node's
//! volume, and the swarm itself, in a file and in the repository.

use serde_json::json;
use skep_testkit::{Host, Lab, LabSpec, eventually};

use crate::released::features::{all_records_are_readable, docker, skep, start};
use crate::released::kinds::await_kinds;
use crate::released::projects::{PROJECTS, Projects};
use crate::released::stacks::await_recorded_answers;
use crate::released::store::{await_task, get};
use crate::released::{record_on_request, record_recovery, recorded, unpack_into};

/// The paths whose recorded answers stay as they are.
pub const ANSWERS: [&str; 2] = ["/stacks/shop/releases", "/swarm/recovery?nodesOnly=1"];

/// The flags of all daemons. The store names the repository, so it has one path on every machine.
pub fn flags() -> Vec<String> {
    vec![
        format!("--backup-to={PROJECTS}/backups"),
        format!("--backup-credentials={PROJECTS}/backup.env"),
    ]
}

/// Waits until the manager and the worker reach each other through the tunnel.
pub fn await_tunnel(manager: &Host) {
    eventually("the tunnel has both paths", || {
        let encryption = get(manager, "/swarm/encryption");
        let paths = encryption["Paths"].as_array().into_iter().flatten();
        let direct = paths.filter(|path| path["State"] == "direct").count();
        let is_ready = encryption["State"] == "on" && direct == 2;
        is_ready.then_some(()).ok_or(encryption.to_string())
    });
}

#[test]
fn the_tunnel_and_backups_of_e649abcf_open_whole_and_restore() {
    record_on_request("recovery", record_recovery::record);
    open_and_restore("e649abcf");
}

fn open_and_restore(release: &str) {
    let mut lab = Lab::new(&LabSpec::new(env!("CARGO_BIN_EXE_skep"), 3)).unwrap();
    unpack_into(&lab, release, "recovery");
    let _projects = Projects::mount(&lab);
    for host in &mut lab.hosts {
        start(host, &flags());
    }
    await_recorded_answers(&lab, &ANSWERS);
    await_tunnel(&lab.hosts[0]);
    all_records_are_readable(&lab.hosts[0]);
    the_release_is_undone_with_its_dump(&lab);
    the_lost_nodes_task_gets_its_restored_volume(&lab);
    lab.hosts[..2].iter_mut().for_each(Host::lose_power);
    the_swarm_is_restored_from_both_backups(&lab.hosts[2]);
}

fn the_release_is_undone_with_its_dump(lab: &Lab) {
    let worker = &lab.hosts[1];
    await_task(worker, "shop_db", "migrated rows");
    skep(&lab.hosts[0], "stack rollback --data shop");
    await_task(worker, "shop_db", "loaded:dumped:old rows");
}

/// The steps of `node replace`, with the worker as the successor.
fn the_lost_nodes_task_gets_its_restored_volume(lab: &Lab) {
    let manager = &lab.hosts[0];
    let worker = &lab.hosts[1];
    let plan = get(manager, "/swarm/recovery");
    assert_eq!(plan["Volumes"][0]["Name"], "files", "{plan}");
    skep(worker, "volume restore -q --host host3 files");
    docker(manager, "node update --label-add disk=true host2");
    await_task(worker, "orphan", "data of host3");
    let path = format!("/swarm/recovery/{}/finish", recorded(lab, "lost-node"));
    let answer = manager.api("POST", &path, Some(&json!({}))).unwrap();
    assert_eq!(answer.status, 204, "{}", answer.text());
    await_kinds(manager, &["skep.node-replacement"], false);
}

fn the_swarm_is_restored_from_both_backups(host: &Host) {
    let restore = |source: &str| {
        skep(
            host,
            &format!("swarm restore --advertise-addr eth0 {source}"),
        );
        let services = docker(host, "service ls --format {{.Name}}");
        assert_eq!(services, "orphan\nshop_db");
        all_records_are_readable(host);
    };
    restore(&format!(
        "--key-file {PROJECTS}/swarm.key {PROJECTS}/swarm.bak"
    ));
    docker(host, "swarm leave --force");
    restore(&format!("--repository {PROJECTS}/backups"));
    // No registry has the services' image, so it is in the repository.
    eventually("the host has the image", || {
        let images = docker(host, "images -aq");
        (!images.is_empty()).then_some(()).ok_or(images)
    });
}
