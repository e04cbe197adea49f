//! Records the archive of [`crate::released::recovery`] with a released program. Needs `gcc`.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use serde_json::json;
use skep_testkit::{Cluster, Lab, eventually};

use crate::released::features::{PASSWORD, docker, skep};
use crate::released::kinds::await_kinds;
use crate::released::projects::{Client, PROJECTS, Projects};
use crate::released::record::{IMAGE, certify_for_a_century, images, keep, keep_answers, pack};
use crate::released::record_store::create;
use crate::released::recovery::{ANSWERS, await_tunnel, flags};
use crate::released::stacks::write_to_volume;
use crate::released::store::await_task;

const KINDS: [&str; 4] = [
    "skep.encryption",
    "skep.kept-backups",
    "skep.node-replacement",
    "skep.takeover",
];

pub fn record(program: &Path, archive: &str) {
    // Not the standard cluster: a tunnel needs two hosts, a third is lost, and each one makes the archive larger.
    let mut cluster = Cluster::managers(1).workers(2).start(program).unwrap();
    let projects = Projects::mount(&cluster);
    let credentials = format!("{PROJECTS}/backup.env");
    fs::write(&credentials, format!("RESTIC_PASSWORD={PASSWORD}\n")).unwrap();
    fs::set_permissions(credentials, fs::Permissions::from_mode(0o600)).unwrap();
    images(&cluster);
    certify_for_a_century(&mut cluster, &flags());
    skep(&cluster.hosts[0], "swarm update --encrypt");
    release_after_a_dump(&projects, &cluster);
    lost_node(&mut cluster);
    let manager = &cluster.hosts[0];
    await_tunnel(manager);
    let key = skep_rpc::Kek::generate().to_string();
    fs::write(format!("{PROJECTS}/swarm.key"), key).unwrap();
    for destination in [
        format!("--key-file {PROJECTS}/swarm.key {PROJECTS}/swarm.bak"),
        format!("--repository {PROJECTS}/backups"),
    ] {
        skep(manager, &format!("swarm backup -q {destination}"));
    }
    await_kinds(manager, &KINDS, true);
    keep_answers(&cluster, ANSWERS.into_iter().chain(["/services"]));
    pack(&mut cluster, archive, &["projects"]);
}

/// The second release has a hook, so it dumps the volume first. The volume's file has changed since.
fn release_after_a_dump(projects: &Projects, lab: &Lab) {
    let manager = &lab.hosts[0];
    let worker = &lab.hosts[1];
    let labels = json!({
        "skep.backup.dump": "busybox sed s/^/dumped:/ /data/file",
        "skep.backup.load": "busybox sed s/^/loaded:/ >/data/file",
        "skep.backup.before-deploy": "true",
    });
    let mut db = json!({
        "image": IMAGE,
        "command": "/data/file",
        // Dumps need a shell. That of the test tools stays out of the archive.
        "volumes": ["data:/data", "/bin/busybox:/bin/sh:ro", "/bin/busybox:/bin/busybox:ro"],
        "deploy": {
            "placement": {"constraints": ["node.hostname == host2"]},
            "restart_policy": {"delay": "1s"},
            "update_config": {"monitor": "100ms"},
        },
    });
    let deploy = |db: &serde_json::Value| {
        let file = json!({"services": {"db": db}, "volumes": {"data": {"labels": labels}}});
        projects.write(Client::Manager, "shop/compose.yml", &file.to_string());
        projects.deploy(Client::Manager, manager, "shop");
    };
    deploy(&db);
    write_to_volume(worker, "shop_data", "old rows");
    db["environment"] = json!(["VERSION=2"]);
    db["deploy"]["labels"] = json!({"skep.pre-deploy": "=0"});
    deploy(&db);
    write_to_volume(worker, "shop_data", "migrated rows");
}

/// The replacement of host3 has begun, and it is removed. The task of `orphan` waits for its volume, which has a backup.
fn lost_node(lab: &mut Lab) {
    let manager = &lab.hosts[0];
    docker(manager, "node update --label-add disk=true host3");
    let mount = "source=files,target=/v,volume-label=skep.backup.keep=3";
    let flags = format!("orphan --constraint node.labels.disk==true --mount {mount}");
    create(manager, &flags, "/v/file");
    await_task(&lab.hosts[2], "orphan", "");
    write_to_volume(&lab.hosts[2], "files", "data of host3");
    skep(manager, "volume backup -q files");
    let id = docker(manager, "node inspect -f {{.ID}} host3");
    keep(lab, "lost-node", &id);
    lab.hosts[2].lose_power();
    fs::remove_dir_all(lab.hosts[2].data_root()).unwrap();
    let manager = &lab.hosts[0];
    eventually("the replacement has begun", || {
        let path = format!("/swarm/recovery/{id}/begin");
        let answer = manager.api("POST", &path, None).unwrap();
        (answer.status == 204).then_some(()).ok_or(answer.text())
    });
    docker(manager, "node rm host3");
}
