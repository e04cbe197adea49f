//! A swarm that is made again from its backup.

use std::path::Path;

use serde_json::Value;
use skep_testkit::{Host, Lab, LabSpec, images};

use crate::recovery::{await_output, program, words};

#[test]
fn a_backup_makes_the_swarm_again_and_its_workers_come_back() {
    let mut spec = LabSpec::new(program(), 3);
    spec.daemon_flags = vec!["--log-level".into(), "info".into()];
    let mut lab = Lab::new(&spec).unwrap();
    for host in &mut lab.hosts {
        host.start().unwrap();
    }
    let manager = &lab.hosts[0];
    let address = manager.address;
    manager
        .docker(&words(&format!("swarm init --advertise-addr {address}")))
        .ok();
    let token = manager.docker(&words("swarm join-token -q worker")).ok();
    let worker = &lab.hosts[1];
    worker
        .docker(&words(&format!(
            "swarm join --token {token} {address}:2377"
        )))
        .ok();
    let rootfs = images::busybox().unwrap();
    worker
        .docker_with_input(&["import", "-", "bb:1"], &rootfs)
        .ok();
    manager
        .docker_with_input(&["secret", "create", "word", "-"], b"hush")
        .ok();
    manager.docker(&words("network create -d overlay net")).ok();
    manager
        .docker(&words("service create -d --name web --secret word --network net --constraint node.hostname==host2 bb:1 sleep 1000"))
        .ok();
    await_output(
        manager,
        "service ls --format {{.Name}}|{{.Replicas}}",
        "web|1/1",
    );
    let container = worker.docker(&["ps", "-q"]).ok();
    let before = objects(manager);

    let file = lab.dir().join("swarm.backup");
    let key = a_backup_is_sealed(manager, &file);

    // The manager's host burns down; another takes its address.
    lab.hosts[0].kill();
    std::fs::remove_dir_all(lab.hosts[0].data_root()).unwrap();
    let _ = std::fs::remove_dir_all(lab.hosts[0].exec_root());
    lab.hosts[0].start().unwrap();
    let fresh = &lab.hosts[0];
    a_wrong_key_and_a_damaged_backup_are_refused(fresh, &file, &key);
    let advertise = address.to_string();
    let restore = [
        "swarm",
        "restore",
        "--key",
        &key,
        "--advertise-addr",
        &advertise,
        file.to_str().unwrap(),
    ];
    let said = fresh.skep(&restore).ok();
    assert!(said.starts_with("Swarm restored: current node ("), "{said}");
    assert_eq!(objects(fresh), before);
    // The worker is not notified: it finds its swarm, and its task is the one it was.
    await_output(
        fresh,
        "node ls --format {{.Hostname}}|{{.Status}}|{{.ManagerStatus}}",
        "host1|Ready|Leader\nhost2|Ready|",
    );
    await_output(
        fresh,
        "service ls --format {{.Name}}|{{.Replicas}}",
        "web|1/1",
    );
    assert_eq!(lab.hosts[1].docker(&["ps", "-q"]).ok(), container);
    // Tokens are the same: a node joins with the old one.
    let join = format!("swarm join --token {token} {address}:2377");
    lab.hosts[2].docker(&words(&join)).ok();
    let again = fresh.skep(&restore).refused();
    assert!(
        again.contains("This node is already part of a swarm"),
        "{again}"
    );
    let worker = &lab.hosts[1];
    let refused = worker.skep(&["swarm", "backup", "/dev/shm/none"]).refused();
    assert!(refused.contains("It is a worker"), "{refused}");
}

/// Returns the key of the backup.
fn a_backup_is_sealed(manager: &Host, file: &Path) -> String {
    let path = file.to_str().unwrap();
    let key = manager.skep(&["swarm", "backup", "--quiet", path]).ok();
    assert!(key.starts_with("SWMKEY-1-"), "{key}");
    let again = manager.skep(&["swarm", "backup", path]).refused();
    assert!(again.contains("file exists"), "{again}");
    let bytes = std::fs::read(file).unwrap();
    assert!(
        !bytes.windows(4).any(|window| window == b"hush"),
        "it is sealed"
    );
    // With a key of one's own nothing has to be written down.
    let second = file.with_file_name("second.backup");
    let told = manager
        .skep(&["swarm", "backup", "--key", &key, second.to_str().unwrap()])
        .ok();
    assert!(!told.contains("SWMKEY"), "{told}");
    key
}

fn a_wrong_key_and_a_damaged_backup_are_refused(host: &Host, backup: &Path, key: &str) {
    let wrong = "SWMKEY-1-BXVZnRD9B9Jc4PZuwG8rGmO6Ar+HR4B5hca/Q9KiB9E";
    let refused = host
        .skep(&["swarm", "restore", "--key", wrong, backup.to_str().unwrap()])
        .refused();
    assert!(refused.contains("invalid key provided"), "{refused}");
    let damaged = backup.with_file_name("damaged.backup");
    let mut bytes = std::fs::read(backup).unwrap();
    bytes.pop();
    std::fs::write(&damaged, bytes).unwrap();
    let refused = host
        .skep(&["swarm", "restore", "--key", key, damaged.to_str().unwrap()])
        .refused();
    assert!(refused.contains("damaged"), "{refused}");
}

/// What must be the same after a restore: ids, names and times of everything users made.
fn objects(manager: &Host) -> Vec<Value> {
    let mut all = Vec::new();
    for path in ["/services", "/secrets", "/networks", "/swarm"] {
        let answer = manager.api("GET", path, None).unwrap().json();
        let list = answer.as_array().cloned().unwrap_or_else(|| vec![answer]);
        for object in list {
            // Networks of this host are others after it burned down.
            if object["Scope"] == "local" {
                continue;
            }
            let name = object["Spec"]["Name"].as_str().or(object["Name"].as_str());
            all.push(serde_json::json!([
                path,
                object["ID"].as_str().or(object["Id"].as_str()),
                name,
                object["CreatedAt"].as_str().or(object["Created"].as_str()),
                object["JoinTokens"],
                object["TLSInfo"]["TrustRoot"],
                object["Endpoint"]["VirtualIPs"],
                object["IPAM"]["Config"],
            ]));
        }
    }
    all
}
