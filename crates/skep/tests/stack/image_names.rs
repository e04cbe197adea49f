//! What an image's name means for a service: each row of the table in the manual's page on images.

use std::time::Duration;

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, Output, Registry, eventually, images};

type CommandLine = fn(&Host, &[&str]) -> Output;

/// Returns what the command wrote to standard error.
#[track_caller]
pub fn run(client: CommandLine, host: &Host, line: &str) -> String {
    let output = client(host, &line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{line}: {}", output.stderr);
    output.stderr
}

pub fn build(host: &Host, name: &str, version: u32) {
    let label = format!("LABEL version={version}");
    let command = r#"CMD ["sleep", "100000"]"#;
    let import = [
        "import",
        "-c",
        &label,
        "-c",
        command,
        "-c",
        "STOPSIGNAL KILL",
        "-",
        name,
    ];
    host.docker_with_input(&import, &images::busybox().unwrap())
        .ok();
}

pub fn service(host: &Host, name: &str) -> Value {
    host.api("GET", &format!("/services/{name}"), None)
        .unwrap()
        .json()
}

fn image_of(host: &Host, name: &str) -> String {
    let spec = &service(host, name)["Spec"]["TaskTemplate"]["ContainerSpec"];
    spec["Image"].as_str().unwrap().to_owned()
}

/// Waits until the service has settled with these versions. Returns the ids of its containers.
#[track_caller]
pub fn runs(cluster: &Cluster, name: &str, versions: &[u32]) -> Vec<Value> {
    eventually(&format!("{name} runs {versions:?}"), || {
        let state = service(&cluster.hosts[0], name)["UpdateStatus"]["State"].clone();
        let lists = cluster
            .hosts
            .iter()
            .map(|it| it.api("GET", "/containers/json", None).unwrap().json());
        let all = lists.flat_map(|list| list.as_array().unwrap().clone());
        let own = all.filter(|it| it["Labels"]["com.docker.swarm.service.name"] == name);
        let version = |it: &Value| {
            it["Labels"]["version"]
                .as_str()
                .unwrap()
                .parse::<u32>()
                .unwrap()
        };
        let (ids, found): (Vec<_>, Vec<_>) = own.map(|it| (it["Id"].clone(), version(&it))).unzip();
        let is_settled = state != "updating" && state != "rollback_started";
        (found == versions && is_settled)
            .then_some(ids)
            .ok_or(format!("{found:?} {state}"))
    })
}

pub const CREATE: &str = "service create -d --update-monitor 1ms --rollback-monitor 1ms --name";

#[test]
fn a_built_name_means_the_newest_build_in_the_swarm() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let [first, second, worker] = [0, 1, 3].map(|it| &cluster.hosts[it]);
    build(first, "app", 1);
    run(Host::docker, first, &format!("{CREATE} app app"));
    runs(&cluster, "app", &[1]);
    assert_eq!(image_of(second, "app"), "app:latest");
    let digest = service(second, "app")["ImageDigest"].clone();
    let task = second.api("GET", "/tasks", None).unwrap().json()[0].take();
    assert_eq!(
        (
            &task["Spec"]["ContainerSpec"]["Image"],
            &task["ImageDigest"]
        ),
        (&json!("app:latest"), &digest)
    );
    let pinned = format!("app:latest@{}", digest.as_str().unwrap());
    assert!(
        second
            .skep(&["service", "inspect", "--pretty", "app"])
            .ok()
            .contains(&pinned)
    );
    run(Host::docker, first, &format!("{CREATE} pinned {pinned}"));

    // A build changes nothing by itself, also not for added replicas.
    build(worker, "app", 2);
    the_use_of_a_workers_build_is_reported(second, worker);
    run(Host::docker, second, "service scale -d app=2");
    runs(&cluster, "app", &[1, 1]);
    let mut read = second
        .api("GET", "/services/app?insertDefaults=true", None)
        .unwrap()
        .json();
    read["Spec"]["Labels"]["by"] = json!("docker-py");
    let path = format!("/services/app/update?version={}", read["Version"]["Index"]);
    assert_eq!(
        second
            .api("POST", &path, Some(&read["Spec"]))
            .unwrap()
            .status,
        200
    );
    assert_eq!(service(second, "app")["ImageDigest"], digest);
    let said = run(
        Host::skep,
        first,
        "service update -d --limit-memory 200m app",
    );
    assert!(
        said.contains("does not replace the image from another node"),
        "{said}"
    );
    assert_eq!(service(second, "app")["ImageDigest"], digest);
    runs(&cluster, "app", &[1, 1]);
    run(Host::docker, worker, "rmi -f app");
    a_service_follows_the_worker_that_has_built_its_image(&cluster);

    // The manager that is asked has an older build.
    build(second, "app", 2);
    run(Host::skep, first, "service update -d --force app");
    runs(&cluster, "app", &[2, 2]);
    run(Host::docker, first, "service update -d --force pinned");
    assert_eq!(image_of(first, "pinned"), pinned);

    run(Host::docker, second, "rmi -f app");
    let said = run(Host::skep, first, "service update -d --image app app");
    assert!(said.contains("the service keeps sha256:"), "{said}");
    runs(&cluster, "app", &[2, 2]);

    build(second, "app", 3);
    let looked_up = first.api("GET", "/distribution/app/json", None).unwrap();
    assert_eq!(looked_up.status, 200, "{}", looked_up.text());
    run(Host::docker, first, "service update -d --force app");
    runs(&cluster, "app", &[3, 3]);
    run(Host::skep, first, "service rollback -d app");
    runs(&cluster, "app", &[2, 2]);
}

#[test]
fn a_new_tag_is_known_to_the_managers_when_its_command_returns() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let [follower, worker] = [0, 3].map(|it| &cluster.hosts[it]);
    build(worker, "base", 1);
    run(Host::skep, worker, "create --name source base");
    let context = cluster.dir().join("context");
    std::fs::create_dir(&context).unwrap();
    std::fs::write(context.join("Dockerfile"), "FROM base\nLABEL built=yes\n").unwrap();
    let (context, files) = (context.display(), cluster.dir().display());
    for line in [
        format!("export -o {files}/root.tar source"),
        "tag base loaded".to_owned(),
        format!("save -o {files}/image.tar loaded"),
        "rmi loaded".to_owned(),
    ] {
        run(Host::skep, worker, &line);
    }
    for (name, line) in [
        ("tagged", "tag base tagged".to_owned()),
        ("committed", "commit source committed".to_owned()),
        ("imported", format!("import {files}/root.tar imported")),
        ("loaded", format!("load -i {files}/image.tar")),
        ("built", format!("build -q -t built {context}")),
    ] {
        delay_packets_to_managers(worker);
        run(Host::skep, worker, &line);
        let path = format!("/distribution/{name}/json");
        let found = follower.api("GET", &path, None).unwrap();
        assert_eq!(found.status, 200, "{line}: {}", found.text());
    }
}

/// Drops the host's packets to the managers for 150 ms. TCP sends them again afterwards.
fn delay_packets_to_managers(host: &Host) {
    let script = "table ip fault; delete table ip fault; table ip fault { \
        set ports { type inet_service; flags timeout; elements = { 2377 timeout 150ms }; }; \
        chain out { type filter hook postrouting priority 0; tcp dport @ports drop; }; }";
    host.run_client("nft", &[script]).ok();
}

#[test]
fn a_registry_wins_however_slow_and_its_outage_stops_no_task() {
    let builder = Cluster::standard().daemon_flag("--insecure-registry=198.18.0.0/24");
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let [first, second, worker] = [0, 1, 3].map(|it| &cluster.hosts[it]);
    let name = format!("{}/app:latest", registry.name);
    let push = |version| {
        build(second, &name, version);
        run(Host::docker, second, &format!("push -q {name}"));
    };
    push(1);
    run(Host::skep, first, "swarm update --keep-digests false");
    run(
        Host::docker,
        first,
        &format!("{CREATE} bare --no-resolve-image {name}"),
    );
    run(Host::docker, first, &format!("{CREATE} docker {name}"));
    run(Host::skep, first, &format!("{CREATE} skep {name}"));
    let pinned = image_of(first, "docker");
    assert!(pinned.starts_with(&format!("{name}@")), "{pinned}");
    // The user pins what runs already.
    run(Host::docker, first, &format!("{CREATE} pinned {name}"));
    run(
        Host::docker,
        first,
        &format!("service update -d --image {pinned} pinned"),
    );

    push(2);
    build(first, &name, 9);
    let force = |name: &str| {
        run(
            Host::skep,
            first,
            &format!("service update -d --force {name}"),
        )
    };
    registry.slowly(Duration::from_secs(4), || force("bare"));
    runs(&cluster, "bare", &[2]);
    let said = force("bare");
    assert!(said.contains("not from the build on this node"), "{said}");
    assert_eq!(image_of(first, "bare"), name);
    for (service, version) in [("docker", 2), ("skep", 2), ("pinned", 1)] {
        force(service);
        runs(&cluster, service, &[version]);
    }
    assert_eq!(image_of(first, "pinned"), pinned);

    let before = runs(&cluster, "bare", &[2]);
    drop(registry);
    build(worker, &name, 8);
    let said = run(
        Host::skep,
        first,
        &format!("service update -d --image {name} bare"),
    );
    assert!(said.contains("the service keeps sha256:"), "{said}");
    assert_eq!(runs(&cluster, "bare", &[2]), before);
}

#[test]
fn a_stack_that_never_resolves_follows_its_name_when_tasks_are_replaced() {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let (host, file) = (&cluster.hosts[1], cluster.dir().join("stack.yml"));
    let deploy = format!(
        "stack deploy --resolve-image never -c {} shop",
        file.display()
    );
    for (variable, built, expected) in [("a", 1, 1), ("a", 2, 1), ("b", 3, 3)] {
        let app = format!(
            "image: app, environment: [A={variable}], deploy: {{update_config: {{monitor: 1ms}}}}"
        );
        std::fs::write(
            &file,
            format!("version: '3.8'\nservices: {{app: {{{app}}}}}\n"),
        )
        .unwrap();
        build(&cluster.hosts[0], "app", built);
        let plan = host
            .skep(&format!("{deploy} --dry-run").split(' ').collect::<Vec<_>>())
            .ok();
        assert_eq!(plan.contains("has a new digest"), expected == 3, "{plan}");
        run(Host::docker, host, &deploy);
        runs(&cluster, "shop_app", &[expected]);
    }
}

fn a_service_follows_the_worker_that_has_built_its_image(cluster: &Cluster) {
    let [manager, builder, other] = [0, 3, 4].map(|index| &cluster.hosts[index]);
    build(builder, "job", 1);
    run(Host::skep, manager, &format!("{CREATE} job job"));
    runs(cluster, "job", &[1]);
    build(builder, "job", 2);
    run(Host::skep, manager, "service update -d --force job");
    runs(cluster, "job", &[2]);
    build(other, "job", 3);
    let said = run(Host::skep, manager, "service update -d --force job");
    runs(cluster, "job", &[2]);
    let refused = manager.skep(&["service", "update", "-d", "--image", "job", "job"]);
    assert!(refused.refused().contains("does not replace the image"));
    let (_, advice) = said.split_once("name it as ").unwrap();
    let pinned = advice.split_whitespace().next().unwrap();
    run(
        Host::skep,
        manager,
        &format!("service update -d --image {pinned} job"),
    );
    runs(cluster, "job", &[3]);
    run(Host::skep, manager, "service rm job");
}

fn the_use_of_a_workers_build_is_reported(manager: &Host, worker: &Host) {
    for (name, warning) in [
        ("tool", "which is a worker"),
        ("127.0.0.1:1/tool", "so a node's image is used"),
    ] {
        build(worker, name, 9);
        eventually("the manager knows the build", || {
            let said = run(
                Host::docker,
                manager,
                &format!("{CREATE} tool --replicas 0 {name}"),
            );
            run(Host::docker, manager, "service rm tool");
            said.contains(warning).then_some(()).ok_or(said)
        });
    }
}

/// As in a mixed swarm, the task has no digest.
#[test]
fn a_node_that_resolves_a_name_itself_waits_for_a_slow_registry() {
    let builder = Cluster::standard().daemon_flag("--insecure-registry=198.18.0.0/24");
    let cluster = builder.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, address) = cluster.make_client().unwrap();
    let registry = Registry::start(&client, &address.to_string(), cluster.dir()).unwrap();
    let (manager, name) = (&cluster.hosts[0], format!("{}/app:latest", registry.name));
    run(
        Host::docker,
        manager,
        &format!("{CREATE} app --replicas 0 --constraint node.hostname==host4 {name}"),
    );
    for version in [1, 2] {
        build(manager, &name, version);
        run(Host::docker, manager, &format!("push -q {name}"));
        registry.slowly(Duration::from_secs(4), || {
            run(Host::docker, manager, "service scale -d app=1");
            runs(&cluster, "app", &[version])
        });
        run(Host::docker, manager, "service scale -d app=0");
        runs(&cluster, "app", &[]);
    }
}
