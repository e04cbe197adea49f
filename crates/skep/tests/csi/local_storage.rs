//! Drivers whose storage is each node's own, that expand offline or on the node only, or that cannot detach.

use skep_testkit::csi::{DRIVER, Storage, Traits};
use skep_testkit::{Site, eventually};

use super::{WORKERS, docker, inspect, listen, running_on, start, wait_until_nothing_is_left};

/// The service `db` runs with the volume `data`.
fn with_a_volume(traits: Traits, flags: &str) -> (Site, Storage) {
    let (site, storage) = start();
    storage.set_traits(traits);
    WORKERS
        .into_iter()
        .for_each(|at| listen(&site, &storage, at));
    let manager = &site.cluster.hosts[0];
    manager
        .docker_with_input(&["secret", "create", "storage", "-"], b"let me in")
        .ok();
    create(&site, &format!("--required-bytes 10m {flags} data"));
    let mount = "--mount type=cluster,source=data,target=/data";
    docker(
        manager,
        &format!(
            "service create -d --init --name db {mount} {} sleep 1000",
            site.image
        ),
    );
    eventually("the task runs", || running_on(manager, "db"));
    (site, storage)
}

fn create(site: &Site, flags: &str) {
    docker(
        &site.cluster.hosts[0],
        &format!("volume create -d {DRIVER} --type mount --secret password=storage {flags}"),
    );
}

fn await_text(site: &Site, volume: &str, text: &str) {
    eventually(&format!("{volume} shows {text}"), || {
        let shown = inspect(&site.cluster.hosts[0], volume).to_string();
        shown.contains(text).then_some(()).ok_or(shown)
    });
}

fn await_node_expansion(storage: &Storage) {
    eventually("the node expands the volume", || {
        let calls = storage.take_calls().join(", ");
        calls
            .contains("NodeExpandVolume")
            .then_some(())
            .ok_or(calls)
    });
    assert_eq!(storage.faults(), [""; 0]);
}

#[test]
fn calls_for_a_local_volume_go_to_its_node_or_wait_for_it() {
    let traits = Traits {
        is_local: true,
        expands_on_node_only: true,
        ..Traits::default()
    };
    let (site, storage) = with_a_volume(traits, "--topology-required node=host5");
    let manager = &site.cluster.hosts[0];
    assert_eq!(running_on(manager, "db").unwrap(), "host5");
    for (volume, flag, node) in [
        ("other", "--topology-required node=host4", "host4"),
        ("clone", "--label skep.volume.from=data", "host5"),
        (
            "second",
            "--topology-preferred node=host4 -o full=host4",
            "host5",
        ),
        (
            "imported",
            "--topology-required node=host5 --label skep.volume.id=old",
            "host5",
        ),
    ] {
        create(&site, &format!("{flag} {volume}"));
        await_text(
            &site,
            volume,
            &format!(r#""AccessibleTopology":[{{"Segments":{{"node":"{node}"}}"#),
        );
    }

    the_size_changes_when_the_node_has_expanded(&site, &storage, traits);

    std::fs::remove_file(
        site.cluster.hosts[WORKERS[0]]
            .exec_root()
            .join("csi/folders.sock"),
    )
    .unwrap();
    eventually("the driver is gone", || {
        let node = docker(manager, "node inspect host4");
        (!node.contains(DRIVER)).then_some(()).ok_or(node)
    });
    docker(manager, "volume rm other clone second imported");
    await_text(&site, "other", "no node in the volume's topology");
    listen(&site, &storage, WORKERS[0]);
    docker(manager, "service rm db");
    eventually("the volume is no longer in use", || {
        let removed = manager.docker(&["volume", "rm", "data"]);
        (removed.code == 0).then_some(()).ok_or(removed.stderr)
    });
    wait_until_nothing_is_left(&site, &storage);
}

fn the_size_changes_when_the_node_has_expanded(site: &Site, storage: &Storage, traits: Traits) {
    let manager = &site.cluster.hosts[0];
    storage.set_traits(Traits {
        fails_to_expand_on_node: true,
        ..traits
    });
    // The driver rounds up.
    for bytes in [900 << 20, (20 << 20) - 1] {
        manager
            .skep(&[
                "volume",
                "update",
                &format!("--required-bytes={bytes}"),
                "data",
            ])
            .ok();
        await_text(site, "data", &format!("expand it to {bytes} bytes"));
        await_text(
            site,
            "data",
            "node host5: NodeExpandVolume: the disk is full",
        );
    }
    eventually("the doctor names the failure", || {
        let said = manager.skep(&["swarm", "doctor"]).stdout;
        said.contains("NodeExpandVolume: the disk is full")
            .then_some(())
            .ok_or(said)
    });
    await_text(site, "data", &format!(r#""CapacityBytes":{}"#, 10 << 20));
    storage.set_traits(traits);
    listen(site, storage, WORKERS[1]);
    await_node_expansion(storage);
    await_text(site, "data", &format!(r#""CapacityBytes":{}"#, 20 << 20));
    assert!(inspect(manager, "data")["Status"].is_null());
}

#[test]
fn an_offline_expansion_waits_for_a_drain_and_snapshots_have_parameters() {
    let traits = Traits {
        expands_offline: true,
        ..Traits::default()
    };
    let (site, storage) = with_a_volume(traits, "--label skep.volume.snapshot-opt.pool=tank");
    let manager = &site.cluster.hosts[0];
    let update = |flag: &str| manager.skep(&["volume", "update", flag, "data"]).ok();
    update("--snapshot=monday");
    await_text(&site, "data", "tank@snapshot-");
    let id = storage.snapshots().pop_first().unwrap();
    create(
        &site,
        &format!("--label skep.volume.from-snapshot={id} restored"),
    );
    await_text(&site, "restored", "folder-2");

    update("--required-bytes=2000g");
    await_text(&site, "data", "drain the volume");
    update("--required-bytes=20m");
    update("--availability=drain");
    await_text(&site, "data", &format!(r#""CapacityBytes":{}"#, 20 << 20));
    update("--availability=active");
    await_node_expansion(&storage);
}

#[test]
fn a_local_snapshot_is_restored_on_its_node_also_without_its_volume() {
    let traits = Traits {
        is_local: true,
        ..Traits::default()
    };
    let (mut site, storage) = with_a_volume(traits, "");
    let manager = &site.cluster.hosts[0];
    let on_host5 = r#""AccessibleTopology":[{"Segments":{"node":"host5"}"#;
    create(&site, "--topology-required node=host5 old");
    await_text(&site, "old", on_host5);
    manager
        .skep(&["volume", "update", "--snapshot=monday", "old"])
        .ok();
    await_text(&site, "old", "@snapshot-");
    let from = format!(
        "--label skep.volume.from-snapshot={}",
        storage.snapshots().pop_first().unwrap()
    );
    create(
        &site,
        &format!("{from} --topology-required node=host4 misplaced"),
    );
    await_text(&site, "misplaced", "its source is on a node outside");

    docker(manager, "volume rm -f misplaced old");
    create(
        &site,
        &format!("{from} --topology-preferred node=host4 restored"),
    );
    await_text(&site, "restored", on_host5);

    manager
        .skep(&["volume", "update", "--snapshot=tuesday", "restored"])
        .ok();
    await_text(&site, "restored", r#""tuesday":""#);
    site.cluster.hosts[WORKERS[1]].kill();
    eventually("the node is down", || {
        let state = docker(
            &site.cluster.hosts[0],
            "node inspect -f {{.Status.State}} host5",
        );
        (state == "down").then_some(()).ok_or(state)
    });
    create(
        &site,
        "--label skep.volume.from-snapshot=restored@tuesday late",
    );
    await_text(&site, "late", "node host5 is down");
}

#[test]
fn a_volume_that_its_driver_cannot_detach_waits_until_its_dead_node_is_removed() {
    let traits = Traits {
        never_attaches: true,
        ..Traits::default()
    };
    let (mut site, storage) = with_a_volume(traits, "--scope single --sharing none");
    let first = running_on(&site.cluster.hosts[0], "db").unwrap();
    let at = super::index_of(&site, &first);
    site.cluster.hosts[at].lose_power();
    storage.forget_mounts(&first);
    let manager = &site.cluster.hosts[0];
    skep_testkit::within(
        std::time::Duration::from_secs(180),
        "the volume names the way out",
        || {
            let shown = inspect(manager, "data").to_string();
            shown.contains("may still write").then_some(()).ok_or(shown)
        },
    )
    .unwrap();
    assert!(running_on(manager, "db").is_err());
    docker(manager, &format!("node rm --force {first}"));
    assert_ne!(
        eventually("the task runs", || running_on(manager, "db")),
        first
    );
}
