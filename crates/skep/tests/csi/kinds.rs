//! Volumes of a stack file, snapshots, clones and block devices, with a driver that stages nothing.

use skep_testkit::csi::DRIVER;
use skep_testkit::{Host, eventually};

use super::{docker, inspect, listen, start, wait_until_nothing_is_left};

const STACK: &str = "
services:
  db:
    image: IMAGE
    init: true
    command: [sh, -c, 'echo early > /data/note && echo written; sleep 1000']
    volumes: [{type: cluster, source: data, target: /data}]
volumes:
  data:
    name: data
    driver: DRIVER
    x-cluster-spec:
      access_mode: {scope: single, sharing: none, mount_volume: {}}
      secrets: [{key: password, secret: storage}]
";

fn wait_until_logged(manager: &Host, service: &str, expected: &str) {
    eventually(&format!("{service} has used its volumes"), || {
        let logged = manager
            .docker(&["service", "logs", "--raw", service])
            .stdout;
        let is_done = logged.split_whitespace().eq(expected.split_whitespace());
        let tasks = || docker(manager, &format!("service ps --no-trunc {service}"));
        is_done.then_some(()).ok_or_else(|| logged + &tasks())
    });
}

#[test]
fn copies_have_what_a_volume_had_and_a_block_volume_is_a_device() {
    let (site, storage) = start();
    storage.do_without_staging();
    listen(&site, &storage, crate::csi::WORKERS[0]);
    let manager = &site.cluster.hosts[0];
    manager
        .docker_with_input(&["secret", "create", "storage", "-"], b"let me in")
        .ok();
    let file = site.cluster.dir().join("stack.yml");
    std::fs::write(
        &file,
        STACK
            .replace("IMAGE", &site.image)
            .replace("DRIVER", DRIVER),
    )
    .unwrap();
    manager
        .skep(&[
            "stack",
            "deploy",
            "--detach",
            "-c",
            file.to_str().unwrap(),
            "shop",
        ])
        .ok();
    wait_until_logged(manager, "shop_db", "written");

    manager
        .skep(&["volume", "update", "--snapshot", "before", "data"])
        .ok();
    eventually("the snapshot is shown", || {
        let shown = inspect(manager, "data")["Status"]["Snapshots"].to_string();
        shown.contains("snapshot-").then_some(()).ok_or(shown)
    });
    std::fs::write(storage.only_folder().unwrap().join("note"), "late\n").unwrap();
    let create = format!("volume create --driver {DRIVER} --secret password=storage");
    for volume in [
        "--type mount --label skep.volume.from-snapshot=data@before old",
        "--type mount --label skep.volume.from=data new",
        "--type block disk",
    ] {
        docker(manager, &format!("{create} {volume}"));
    }
    let mounts =
        ["old", "new", "disk"].map(|it| format!("--mount type=cluster,source={it},target=/{it}"));
    let script = "cat~/old/note~/new/note;~test~-b~/disk~&&~echo~device;~sleep~1000";
    let (mounts, image) = (mounts.join(" "), &site.image);
    docker(
        manager,
        &format!("service create --detach --init --name reader {mounts} {image} sh -c {script}"),
    );
    wait_until_logged(manager, "reader", "early late device");

    docker(manager, "service rm reader shop_db");
    manager
        .skep(&["volume", "update", "--snapshot-rm", "before", "data"])
        .ok();
    for volume in ["old", "new", "disk", "data"] {
        eventually("the volume is no longer in use", || {
            let removed = manager.docker(&["volume", "rm", volume]);
            (removed.code == 0).then_some(()).ok_or(removed.stderr)
        });
    }
    wait_until_nothing_is_left(&site, &storage);
}
