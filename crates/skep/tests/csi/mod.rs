//! Cluster volumes, with Docker's own command line and a storage driver that objects to whatever its
//! specification forbids.

mod crashes;
mod kinds;
mod local_storage;
mod service;

use std::path::Path;

use serde_json::Value;
use skep_testkit::csi::{DRIVER, Storage};
use skep_testkit::{Cluster, Host, Site, TestCluster, eventually};

use crate::command_line::checked::docker;

/// The drivers run on the workers only: the leader reaches them there.
const WORKERS: [usize; 2] = [3, 4];

fn start() -> (Site, Storage) {
    let cluster = Cluster::standard();
    let site = cluster.with_busybox(env!("CARGO_BIN_EXE_skep")).unwrap();
    let storage = Storage::new(&site.cluster.dir().join("storage")).unwrap();
    (site, storage)
}

/// The host where the service's task runs.
fn running_on(manager: &Host, service: &str) -> Result<String, String> {
    let format = "{{.CurrentState}}|{{.Node}}|{{.Error}}".replace(' ', "~");
    let line =
        format!("service ps --no-trunc --filter desired-state=running --format {format} {service}");
    let listed = docker(manager, &line);
    let running = listed.lines().find(|line| line.starts_with("Running"));
    let node = running.and_then(|line| line.split('|').nth(1));
    node.map(str::to_owned).ok_or(listed)
}

fn inspect(manager: &Host, volume: &str) -> Value {
    let shown = docker(manager, &format!("volume inspect {volume}"));
    serde_json::from_str::<Value>(&shown).unwrap()[0].clone()
}

fn index_of(site: &Site, name: &str) -> usize {
    let mut hosts = site.cluster.hosts.iter();
    hosts.position(|host| host.name == name).unwrap()
}

fn mounts_below(folder: &Path) -> Vec<String> {
    let mounts = skep_files::mountinfo::read().unwrap();
    let below = mounts.iter().filter(|it| it.point.starts_with(folder));
    below.map(|it| it.point.display().to_string()).collect()
}

/// Starts or restarts the driver of a host.
fn listen(site: &Site, storage: &Storage, index: usize) {
    let host = &site.cluster.hosts[index];
    let socket = host.exec_root().join("csi/folders.sock");
    storage.listen(&host.name, &socket).unwrap();
}

#[test]
fn a_volume_follows_its_task_from_node_to_node() {
    let (mut site, storage) = start();
    for index in WORKERS {
        listen(&site, &storage, index);
    }
    let image = site.image.clone();
    let manager = |site: &Site, line: &str| docker(&site.cluster.hosts[0], line);
    let secret = ["secret", "create", "storage", "-"];
    site.cluster.hosts[0]
        .docker_with_input(&secret, b"let me in")
        .ok();
    let create = format!(
        "volume create --driver {DRIVER} --type mount --scope single --sharing none \
         --required-bytes 10m --secret password=storage data"
    );
    assert_eq!(manager(&site, &create), "data");
    let script = "hostname~>>~/data/log;~trap~exit~TERM;~while~:;~do~sleep~0.1;~done";
    manager(
        &site,
        &format!(
            "service create --detach --name db --stop-grace-period 2s --mount type=cluster,source=data,target=/data \
         {image} sh -c {script}"
        ),
    );
    let wait = |site: &Site, not: &str| {
        eventually("the task runs with its volume", || {
            running_on(&site.cluster.hosts[0], "db").and_then(|node| match node == not {
                true => Err(format!("still on {node}")),
                false => Ok(node),
            })
        })
    };
    let first = wait(&site, "");
    let shown = inspect(&site.cluster.hosts[0], "data");
    assert_eq!(
        shown["ClusterVolume"]["PublishStatus"][0]["State"],
        "published"
    );
    assert_eq!(shown["ClusterVolume"]["Info"]["CapacityBytes"], 10 << 20);
    let listed = manager(&site, "volume ls --cluster");
    assert!(listed.ends_with("in use (1 node)"), "{listed}");

    let at = index_of(&site, &first);
    driver_and_daemon_restart(&mut site, &storage, at);
    the_volume_grows(&site, &storage);

    manager(&site, &format!("node update --availability drain {first}"));
    let second = wait(&site, &first);
    manager(&site, &format!("node update --availability active {first}"));
    let folder = storage.only_folder().unwrap();
    let log = std::fs::read_to_string(folder.join("log")).unwrap();
    assert_eq!(log.lines().count(), 2, "{log}");

    // A host that is lost for good gives its volumes up at once when it is removed.
    let at = index_of(&site, &second);
    site.cluster.hosts[at].lose_power();
    storage.forget_mounts(&second);
    eventually("the node counts as down", || {
        let state = manager(
            &site,
            &format!("node inspect --format {{{{.Status.State}}}} {second}"),
        );
        if state == "down" { Ok(()) } else { Err(state) }
    });
    manager(&site, &format!("node rm --force {second}"));
    assert_eq!(wait(&site, &second), first);

    nothing_is_left(&site, &storage, &first);
}

fn driver_and_daemon_restart(site: &mut Site, storage: &Storage, at: usize) {
    // A daemon that dies and comes back changes nothing for the task, and asks the driver for nothing that is not so.
    storage.take_calls();
    site.cluster.hosts[at].kill();
    site.cluster.hosts[at].start().unwrap();
    eventually("the new daemon has found the volume", || {
        let calls = storage.take_calls();
        let found = calls.iter().any(|call| call.contains("NodePublishVolume"));
        if found {
            Ok(())
        } else {
            Err(format!("{calls:?}"))
        }
    });

    // What a driver has mounted may go with it.
    listen(site, storage, at);
    eventually("the new driver has mounted the volume", || {
        let calls = storage.take_calls();
        let is_asked = calls.iter().any(|call| call.contains("NodePublishVolume"));
        if is_asked {
            Ok(())
        } else {
            Err(format!("{calls:?}"))
        }
    });
}

/// The volume grows while it is in use.
fn the_volume_grows(site: &Site, storage: &Storage) {
    let grown =
        site.cluster.hosts[0].skep(&["volume", "update", "--required-bytes", "20m", "data"]);
    grown.ok();
    eventually("the node has made the file system larger", || {
        let shown = inspect(&site.cluster.hosts[0], "data");
        if shown["ClusterVolume"]["Info"]["CapacityBytes"] != 20 << 20 {
            return Err(shown.to_string());
        }
        let calls = storage.take_calls();
        let is_expanded = calls.iter().any(|call| call.contains("NodeExpandVolume"));
        if is_expanded {
            Ok(())
        } else {
            Err(format!("{calls:?} {shown}"))
        }
    });
}

/// The service and its volume go, and with them all that the driver had of it on this node.
fn nothing_is_left(site: &Site, storage: &Storage, first: &str) {
    docker(&site.cluster.hosts[0], "service rm db");
    let id = inspect(&site.cluster.hosts[0], "data")["ClusterVolume"]["ID"].clone();
    let beginning = &id.as_str().unwrap()[..12];
    let rm = ["volume", "rm", beginning];
    let refused = site.cluster.hosts[0].docker(&rm).refused();
    let why = format!("get {beginning}: no such volume");
    assert!(refused.contains(&why), "{refused}");
    eventually("the volume is no longer in use", || {
        let removed = site.cluster.hosts[0].docker(&["volume", "rm", "data"]);
        if removed.code == 0 {
            Ok(())
        } else {
            Err(removed.stderr)
        }
    });
    wait_until_nothing_is_left(site, storage);
    let first = &site.cluster.hosts[index_of(site, first)];
    let left = mounts_below(&first.data_root().join("cluster-volumes"));
    assert!(left.is_empty(), "{left:?}");
}

/// Neither the swarm nor the storage system has a volume, and no call was against the specification.
fn wait_until_nothing_is_left(site: &Site, storage: &Storage) {
    eventually("nothing is left of the volumes", || {
        let listed = docker(&site.cluster.hosts[0], "volume ls --cluster --quiet");
        let left = (storage.volumes(), storage.snapshots());
        let is_over = listed.is_empty() && left.0.is_empty() && left.1.is_empty();
        is_over.then_some(()).ok_or(format!("{listed} {left:?}"))
    });
    assert!(storage.faults().is_empty(), "{:#?}", storage.faults());
}
