//! An update to an image that cannot be resolved is not applied.

use skep_testkit::{Cluster, Host, Registry};

use crate::stack::image_names::{CREATE, build, run, runs, service};

#[test]
fn an_update_to_a_name_that_no_node_resolves_stops_no_task() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let [first, worker] = [0, 3].map(|it| &cluster.hosts[it]);
    let docker = |line: &str| run(Host::docker, first, line);
    build(first, "db", 1);
    let only_here = format!(
        "--constraint node.hostname=={} -p mode=host,published=5432,target=5432",
        worker.name
    );
    docker(&format!("{CREATE} db --restart-delay 0s {only_here} db"));
    let before = runs(&cluster, "db", &[1]);

    let specs = || ["Spec", "PreviousSpec", "Endpoint"].map(|it| service(first, "db")[it].take());
    let stored = specs();
    let mistyped = format!("db@sha256:{}", "a".repeat(64));
    for (client, image) in [Host::docker, Host::skep]
        .into_iter()
        .flat_map(|it| [(it, "db:2"), (it, &mistyped), (it, &mistyped[3..])])
    {
        let update =
            format!("service update --image {image} --args false --publish-add 8080:80 db");
        let output = client(first, &update.split(' ').collect::<Vec<_>>());
        let said = output.stderr;
        assert!(
            said.contains("the service keeps db:latest@sha256:"),
            "{said}"
        );
        assert_eq!(output.code, 1, "{said}");
        assert_eq!(service(first, "db")["UpdateStatus"]["State"], "paused");
        assert_eq!(specs(), stored);
        assert_eq!(runs(&cluster, "db", &[1]), before);
    }
    worker.docker(&["rm", "-f", before[0].as_str().unwrap()]);
    assert_ne!(runs(&cluster, "db", &[1]), before);
    build(first, "db:2", 2);
    docker("service update -d --image db:2 db");
    let before = runs(&cluster, "db", &[2]);
    for client in [Host::docker, Host::skep] {
        // Its registry refuses connections, so the result is known at once.
        let update = [
            "service",
            "update",
            "-d",
            "--image",
            "127.0.0.1:1/db:9",
            "db",
        ];
        let said = client(first, &update).refused();
        assert!(said.contains("service db was not updated"), "{said}");
        assert!(!said.contains("could not be accessed"), "{said}");
    }
    docker("service rollback -d db");
    assert_eq!(runs(&cluster, "db", &[2]), before);
    an_id_is_applied_once_the_node_has_it(&cluster);

    // A digest that neither this manager nor the service's node has.
    build(&cluster.hosts[1], "db:4", 4);
    let found = cluster.hosts[1]
        .api("GET", "/distribution/db:4/json", None)
        .unwrap()
        .json();
    docker(&format!(
        "service update -d --image db@{} db",
        found["Descriptor"]["digest"].as_str().unwrap()
    ));
    runs(&cluster, "db", &[4]);

    // Only the service's node reaches this registry.
    let registry = Registry::start(&worker.namespace, "127.0.0.1", cluster.dir()).unwrap();
    let name = format!("{}/db:3", registry.name);
    build(worker, &name, 3);
    run(Host::docker, worker, &format!("push {name}"));
    run(Host::docker, worker, &format!("rmi {name}"));
    docker(&format!("service update -d --image {name} db"));
    runs(&cluster, "db", &[3]);
}

fn an_id_is_applied_once_the_node_has_it(cluster: &Cluster) {
    let client = &cluster.hosts[0];
    for (builder, version, running) in [(1, 5, 2), (3, 6, 6)] {
        build(&cluster.hosts[builder], "other", version);
        let id = cluster.hosts[builder]
            .docker(&["images", "-q", "--no-trunc", "other"])
            .ok();
        let output = client.skep(&["service", "update", "-d", "--image", id.trim(), "db"]);
        assert_eq!(output.code == 0, version == running, "{output:?}");
        let said = output.stderr;
        assert!(!said.contains("could not be accessed"), "{said}");
        assert_eq!(
            said.contains("has no image with this ID"),
            version != running,
            "{said}"
        );
        runs(cluster, "db", &[running]);
    }
    let anywhere = format!(
        "service update -d --constraint-rm node.hostname=={} db",
        cluster.hosts[3].name
    );
    let said = client
        .docker(&Vec::from_iter(anywhere.split(' ')))
        .refused();
    assert!(said.contains("has no image with this ID"), "{said}");
}

#[test]
fn a_dry_run_names_the_update_that_would_not_be_applied() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let client = &cluster.hosts[0];
    let file = cluster.dir().join("stack.yml");
    let deploy = |image: &str, flag: &str| {
        std::fs::write(&file, format!("services:\n  db:\n    image: {image}\n")).unwrap();
        client.skep(&["stack", "deploy", flag, "-c", file.to_str().unwrap(), "s"])
    };
    build(client, "db:1", 1);
    build(&cluster.hosts[1], "db:2", 2);
    deploy("db:1", "--detach=false").ok();
    let mistyped = format!("db@sha256:{}", "a".repeat(64));
    for image in ["db:2", "db:3", &mistyped, &mistyped[3..]] {
        let plan = deploy(image, "--dry-run");
        let is_applied = image == "db:2";
        assert_ne!(
            plan.stderr.contains("is not applied"),
            is_applied,
            "{plan:?}"
        );
        assert_eq!(plan.code == 0, is_applied, "{plan:?}");
        assert_eq!(
            plan.stdout.contains("update service s_db"),
            is_applied,
            "{image}"
        );
    }
    assert!(service(client, "s_db")["UpdateStatus"].is_null());

    // The deployment is refused before it creates the stack's other services.
    let with_web = "db:3\n  web:\n    image: db:1\n    healthcheck: {test: sleep 2, interval: 1s}";
    let refused = deploy(with_web, "--detach=false").refused();
    assert!(refused.contains("s_db was not updated"), "{refused}");
    assert_eq!(
        client
            .docker(&["service", "ls", "--format={{.Replicas}}"])
            .ok(),
        "1/1"
    );
}

#[test]
fn a_refusal_fails_the_command_during_another_update() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let client = &cluster.hosts[0];
    build(client, "app", 1);
    build(client, "other", 2);
    let here = format!("node.hostname=={}", client.name);
    run(
        Host::skep,
        client,
        &format!("{CREATE} app --replicas 2 --update-delay 1h --constraint {here} app"),
    );
    runs(&cluster, "app", &[1, 1]);
    run(Host::skep, client, "service update -d --force app");
    // The node of its tasks has the image, but the new ones may be placed elsewhere.
    let id = client.docker(&["images", "-q", "--no-trunc", "other"]).ok();
    let refused = client
        .skep(&[
            "service",
            "update",
            "--constraint-rm",
            &here,
            "--image",
            id.trim(),
            "app",
        ])
        .refused();
    assert!(refused.contains("app was not updated"), "{refused}");
}
