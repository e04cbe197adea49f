//! Tasks are spread by load, and evened out when hosts come back.

use std::collections::BTreeMap;
use std::process::{Child, Stdio};

use skep_testkit::{Cluster, Host, eventually, get_in};

use crate::placement::create;

/// How many tasks of a service run, by node.
pub fn running(host: &Host, service: &str) -> BTreeMap<String, usize> {
    let tasks = host.api("GET", "/tasks", None).unwrap().json();
    let id = &host
        .api("GET", &format!("/services/{service}"), None)
        .unwrap()
        .json()["ID"];
    let mut nodes = BTreeMap::new();
    for task in tasks.as_array().unwrap() {
        let wanted = task["DesiredState"] == "running" && task["Status"]["State"] == "running";
        if wanted && task["ServiceID"] == *id {
            let node = task["NodeID"].as_str().unwrap().to_owned();
            *nodes.entry(node).or_default() += 1;
        }
    }
    nodes
}

/// A task that uses all of its CPU is more than half too much for one.
pub fn scaled_by_load(host: &Host, image: &str) {
    let mut create = vec![
        "service",
        "create",
        "-d",
        "--no-resolve-image",
        "--name",
        "busy",
    ];
    create.extend([
        "--limit-cpu",
        "0.1",
        image,
        "sh",
        "-c",
        "while :; do :; done",
    ]);
    host.docker(&create).ok();
    let wrong = [
        "service",
        "update",
        "--label-add",
        "skep.autoscale.min=0",
        "busy",
    ];
    let refused = host.docker(&wrong).refused();
    assert!(refused.contains("label skep.autoscale.min"), "{refused}");
    let mut update = vec!["service", "update", "-d"];
    let labels = [
        "skep.autoscale.min=1",
        "skep.autoscale.max=2",
        "skep.autoscale.cpu=50",
    ];
    update.extend(labels.iter().flat_map(|label| ["--label-add", label]));
    update.push("busy");
    host.docker(&update).ok();
    await_scale(host, "busy", 2);
    host.docker(&["service", "rm", "busy"]).ok();
}

/// A service that is scaled by its connections, with three that stay open.
pub fn talk(host: &Host, image: &str) -> Vec<Child> {
    let mut create = vec!["service", "create", "-d", "--no-resolve-image"];
    create.extend(["--name", "talks", "--publish", "8088:80"]);
    let labels = [
        "skep.autoscale.min=1",
        "skep.autoscale.max=4",
        "skep.autoscale.connections=1",
    ];
    create.extend(labels.iter().flat_map(|label| ["--label", label]));
    create.extend([image, "busybox", "httpd", "-f", "-p", "80"]);
    host.docker(&create).ok();
    eventually("the listener answers", || {
        let address = (host.address, 8088).into();
        let answer = get_in(&host.namespace, address, "/");
        answer.map_err(|error| format!("{error:#}"))
    });
    let address = host.address.to_string();
    let dial = |_| {
        let mut caller = host.inside("busybox");
        caller.args(["nc", &address, "8088"]).stdin(Stdio::piped());
        caller.spawn().unwrap()
    };
    (0..3).map(dial).collect()
}

pub fn hang_up(mut caller: Child) {
    caller.kill().unwrap();
    caller.wait().unwrap();
}

pub fn await_scale(host: &Host, service: &str, wanted: usize) {
    eventually("the service is autoscaled", || {
        let path = format!("/services/{service}");
        let found = host.api("GET", &path, None).unwrap().json();
        let replicas = &found["Spec"]["Mode"]["Replicated"]["Replicas"];
        let count: usize = running(host, service).values().sum();
        if *replicas == wanted && count == wanted {
            Ok(())
        } else {
            Err(format!("{count} of {replicas} run"))
        }
    });
}

/// A node that joins gets its share of a service that is asked to be evened out.
pub fn evened_out(cluster: &Cluster, image: &str) {
    let (host, other) = (&cluster.hosts[0], &cluster.hosts[1]);
    create(host, "even", &["--replicas", "4"], image);
    let spread = |expected: &[usize]| {
        eventually(&format!("tasks are {expected:?}"), || {
            let found: Vec<usize> = running(host, "even").into_values().collect();
            if found == expected {
                Ok(())
            } else {
                Err(format!("{found:?}"))
            }
        });
    };
    spread(&[4]);
    let token = host.docker(&["swarm", "join-token", "-q", "worker"]).ok();
    let address = host
        .docker(&["info", "-f", "{{.Swarm.NodeAddr}}:2377"])
        .ok();
    other
        .docker(&["swarm", "join", "--token", token.trim(), address.trim()])
        .ok();
    spread(&[4]);
    let asked = host.api("POST", "/services/even/rebalance", None).unwrap();
    assert_eq!(asked.status, 200, "{}", asked.text());
    spread(&[2, 2]);
    host.docker(&["service", "rm", "even"]).ok();
}
