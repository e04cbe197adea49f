//! A registry that hangs, refuses a login or is down keeps no service from running.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE;
use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, Registry, eventually};

use crate::stack::image_names::{CREATE, build, run, runs, service};

const IS_SLOW: &str = "the lookup continues in the background";

fn cluster_with_registry() -> (Cluster, Registry, Registry, [&'static str; 2]) {
    let builder = Cluster::standard().daemon_flag("--insecure-registry=198.18.0.0/24");
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let open = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let (private, account) = open.with_account(&client, cluster.dir()).unwrap();
    (cluster, open, private, account)
}

/// Leaves the image only in the registry.
fn push(host: &Host, name: &str, version: u32) {
    build(host, name, version);
    run(Host::docker, host, &format!("push -q {name}"));
    run(Host::docker, host, &format!("rmi -f {name}"));
}

/// Waits until a service has so many running tasks. Returns their images.
fn await_running(manager: &Host, name: &str, count: usize) -> Vec<Value> {
    eventually(&format!("{name} has {count} running tasks"), || {
        let path = format!(r#"/tasks?filters={{"service":["{name}"]}}"#);
        let tasks = manager.api("GET", &path, None).unwrap().json();
        let images: Vec<Value> = (tasks.as_array().unwrap().iter())
            .filter(|task| task["Status"]["State"] == "running")
            .map(|task| task["Spec"]["ContainerSpec"]["Image"].clone())
            .collect();
        (images.len() == count)
            .then_some(images)
            .ok_or(tasks.to_string())
    })
}

#[test]
fn a_request_returns_while_its_registry_hangs_and_is_applied_by_the_next_leader() {
    let (mut cluster, registry, ..) = cluster_with_registry();
    let name = format!("{}/app:1", registry.name);
    let client = &cluster.hosts[0];
    push(client, &name, 1);
    run(Host::skep, client, "swarm update --keep-digests false");
    for service in ["app", "mistyped"] {
        let flags = "--constraint node.role==worker";
        run(
            Host::docker,
            client,
            &format!("{CREATE} {service} {flags} {name}"),
        );
        runs(&cluster, service, &[1]);
    }
    let old = await_running(client, "app", 1).remove(0);
    push(client, &name, 2);

    registry.hanging(|| {
        let client = &cluster.hosts[0];
        for line in [
            "service update -d --force app".to_owned(),
            "service scale -d app=2".to_owned(),
            format!("{CREATE} late --no-resolve-image {name}"),
            format!("service update -d --no-resolve-image --image {name}x mistyped"),
        ] {
            let said = run(Host::docker, client, &line);
            assert!(said.contains(IS_SLOW), "{line}: {said}");
        }
        assert_eq!(await_running(client, "app", 2), [old.clone(), old]);
        await_running(client, "late", 0);
        let leader = cluster.leader().unwrap();
        cluster.hosts[leader].kill();
        cluster.hosts[leader].start().unwrap();
    });
    let client = &cluster.hosts[0];
    eventually("the managers have a leader", || {
        let listed = client.docker(&["service", "ls"]);
        (listed.code == 0).then_some(()).ok_or(listed.stderr)
    });
    runs(&cluster, "app", &[2, 2]);
    runs(&cluster, "late", &[2]);
    let late = service(client, "late");
    assert!(
        late["ImageDigest"].is_string() && late["PreviousSpec"].is_null(),
        "{late}"
    );

    let is_reported = |expected: bool| {
        eventually(
            &format!("the doctor reports the update: {expected}"),
            || {
                let report = client.skep(&["swarm", "doctor"]).stdout;
                let is_found = report.contains("The last deployment of mistyped was not applied");
                (is_found == expected).then_some(()).ok_or(report)
            },
        );
    };
    is_reported(true);
    assert_eq!(
        service(client, "mistyped")["UpdateStatus"]["State"],
        "paused"
    );
    run(Host::docker, client, "service rollback -d mistyped");
    is_reported(false);
    runs(&cluster, "mistyped", &[1]);
}

#[test]
fn a_service_outlives_its_login_and_its_registry() {
    let (cluster, open, private, [user, password]) = cluster_with_registry();
    let client = &cluster.hosts[0];
    push(client, &format!("{}/app:1", open.name), 1);
    let name = format!("{}/app:1", private.name);
    let spec = json!({"Name": "app", "TaskTemplate": {
        "ContainerSpec": {"Image": name},
        "Placement": {"Constraints": ["node.role==worker"]},
        "RestartPolicy": {"Delay": 100_000_000},
    }, "UpdateConfig": {"Parallelism": 1, "Monitor": 1_000_000}});
    let expired = URL_SAFE.encode(json!({"username": user, "password": "expired"}).to_string());
    let header = ("X-Registry-Auth", expired.as_str());
    let created = client.api_with("POST", "/services/create", header, Some(&spec));
    assert_eq!(created.unwrap().status, 201);
    eventually("a task shows the refusal", || {
        let tasks = client.docker(&["service", "ps", "--no-trunc", "app"]).ok();
        tasks.contains("unauthorized").then_some(()).ok_or(tasks)
    });

    let labels = [
        format!("--label=skep.registry={}", private.name),
        format!("--label=skep.registry.user={user}"),
    ];
    let create = ["secret", "create", &labels[0], &labels[1], "login", "-"];
    client.docker_with_input(&create, password.as_bytes()).ok();
    run(
        Host::docker,
        client,
        &format!("service update -d --image {name} app"),
    );
    runs(&cluster, "app", &[1]);

    let has_image = |host: &Host| !host.docker(&["images", "-aq"]).ok().is_empty();
    eventually("both workers have the image", || {
        let holders = Vec::from_iter(cluster.hosts.iter().map(has_image));
        (holders == [false, false, false, true, true])
            .then_some(())
            .ok_or(format!("{holders:?}"))
    });

    let pulls = private.pulls().unwrap();
    assert!(pulls > 0);
    run(
        Host::docker,
        client,
        &format!("service update -d --image {name} app"),
    );
    assert_eq!(private.pulls().unwrap(), pulls);

    drop((open, private));
    let node = client
        .docker(&[
            "service",
            "ps",
            "--format={{.Node}}",
            "-f",
            "desired-state=running",
            "app",
        ])
        .ok();
    let before = runs(&cluster, "app", &[1]);
    run(
        Host::docker,
        client,
        &format!("node update --availability drain {node}"),
    );
    eventually("the task runs on the other worker", || {
        let now = runs(&cluster, "app", &[1]);
        (now != before).then_some(()).ok_or(format!("{now:?}"))
    });
}
