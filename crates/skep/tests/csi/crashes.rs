//! Whoever waits for a driver's answer is killed, when the driver has done its work: at each step of a volume's life.

use skep_testkit::csi::{DRIVER, Storage};
use skep_testkit::{Host, Site, eventually};

use self::Caller::{Leader, Worker};
use super::{docker, inspect, listen, mounts_below, running_on, start, wait_until_nothing_is_left};

const MANAGER: usize = 0;
const WORKER: usize = 3;

/// Who calls the driver in a step.
#[derive(Clone, Copy)]
enum Caller {
    Leader,
    Worker,
}

/// Does something, and kills a daemon in each of the calls that follow from it.
fn kill_in(site: &mut Site, storage: &Storage, steps: &[(&str, Caller)], act: impl FnOnce(&Host)) {
    storage.withhold(steps[0].0);
    act(&site.cluster.hosts[MANAGER]);
    for (at, (method, caller)) in steps.iter().enumerate() {
        eventually(&format!("{method} is called"), || {
            let calls = || format!("{:?}", storage.take_calls());
            storage.has_withheld().then_some(()).ok_or_else(calls)
        });
        let host = match caller {
            Leader => site.cluster.leader().unwrap(),
            Worker => WORKER,
        };
        site.cluster.hosts[host].kill();
        if let Some((next, _)) = steps.get(at + 1) {
            storage.withhold(next);
        }
        site.cluster.hosts[host].start().unwrap();
    }
    eventually("the manager answers", || {
        let listed = site.cluster.hosts[MANAGER].docker(&["node", "ls"]);
        (listed.code == 0).then_some(()).ok_or(listed.stderr)
    });
}

#[test]
fn a_crash_in_any_step_attaches_nothing_twice_and_leaves_nothing_behind() {
    let (mut site, storage) = start();
    listen(&site, &storage, WORKER);
    let secret = ["secret", "create", "storage", "-"];
    site.cluster.hosts[MANAGER]
        .docker_with_input(&secret, b"let me in")
        .ok();
    let volume = format!(
        "volume create --driver {DRIVER} --type mount --scope single --sharing none \
         --required-bytes 10m --secret password=storage data"
    );
    let service = format!(
        "service create --detach --name db --init --mount type=cluster,source=data,target=/data {} sleep 1000",
        site.image
    );
    let up = [
        ("CreateVolume", Leader),
        ("ControllerPublishVolume", Leader),
        ("NodeStageVolume", Worker),
        ("NodePublishVolume", Worker),
    ];
    kill_in(&mut site, &storage, &up, |manager| {
        docker(manager, &volume);
        docker(manager, &service);
    });
    let node = eventually("the task runs", || {
        running_on(&site.cluster.hosts[MANAGER], "db")
    });
    assert_eq!(
        storage.volumes().into_values().collect::<Vec<_>>(),
        [[node]]
    );

    kill_in(
        &mut site,
        &storage,
        &[("ControllerExpandVolume", Leader)],
        |manager| {
            manager
                .skep(&["volume", "update", "--required-bytes", "20m", "data"])
                .ok();
        },
    );
    eventually("the volume is larger", || {
        let shown = inspect(&site.cluster.hosts[MANAGER], "data");
        let is_larger = shown["ClusterVolume"]["Info"]["CapacityBytes"] == 20 << 20;
        is_larger.then_some(()).ok_or(shown.to_string())
    });

    let down = [
        ("NodeUnpublishVolume", Worker),
        ("NodeUnstageVolume", Worker),
        ("ControllerUnpublishVolume", Leader),
    ];
    kill_in(&mut site, &storage, &down, |manager| {
        docker(manager, "service rm db");
    });
    kill_in(
        &mut site,
        &storage,
        &[("DeleteVolume", Leader)],
        |manager| {
            eventually("the volume is no longer in use", || {
                let removed = manager.docker(&["volume", "rm", "data"]);
                (removed.code == 0).then_some(()).ok_or(removed.stderr)
            });
        },
    );
    wait_until_nothing_is_left(&site, &storage);
    let left = mounts_below(
        &site.cluster.hosts[WORKER]
            .data_root()
            .join("cluster-volumes"),
    );
    assert!(left.is_empty(), "{left:?}");
}
