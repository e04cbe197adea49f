//! Images without somebody else's registry: a node's own, by the clients that users have, and from one daemon to
//! another.

mod deletes;

use std::process::{Command, Stdio};

use skep_testkit::{Cluster, Host, eventually, images};

const PASSWORD: &str = "correct horse";

/// A manager and a worker. Whoever is in the lab reaches the manager's registry, with its own certificate.
fn cluster() -> Cluster {
    // Not the standard cluster: these tests are about two hosts and what one sends to the other.
    let cluster = Cluster::managers(1)
        .workers(1)
        .daemon_flag("--registry=:5000")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let archive = images::busybox().unwrap();
    let import = cluster.hosts[0].docker_with_input(&["import", "-", "shop"], &archive);
    import.ok();
    cluster
}

fn add_user(manager: &Host, name: &str, role: &str) {
    let add = [
        "dashboard",
        "user",
        "add",
        name,
        "--role",
        role,
        "--password-stdin",
    ];
    let mut add = manager
        .inside(env!("CARGO_BIN_EXE_skep"))
        .env("DOCKER_HOST", manager.docker_host())
        .args(add)
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    std::io::Write::write_all(&mut add.stdin.take().unwrap(), PASSWORD.as_bytes()).unwrap();
    assert!(add.wait().unwrap().success());
}

fn login(host: &Host, registry: &str, name: &str, password: &str) -> skep_testkit::Output {
    let login = ["login", "-u", name, "--password-stdin", registry];
    host.docker_with_input(&login, password.as_bytes())
}

/// What a command prints, which has to succeed.
fn printed(mut command: Command) -> String {
    let output = command.stdin(Stdio::null()).output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

fn skopeo(host: &Host, args: &[&str]) -> Command {
    let mut command = host.inside("skopeo");
    command
        .args(args)
        .env("REGISTRY_AUTH_FILE", host.dir.join("docker/config.json"));
    command
}

/// What CI systems do: compose and buildx build, and push in the same breath.
fn builders_push(host: &Host, registry: &str) {
    let plugins = skep_testkit::tool("docker-plugins/newest/cli-plugins");
    std::os::unix::fs::symlink(plugins, host.dir.join("docker/cli-plugins")).unwrap();
    let context = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(context.path().join(name), text).unwrap();
    write("Dockerfile", "FROM shop\nCOPY Dockerfile /\n");
    let services = format!("services:\n  web:\n    image: {registry}/web:composed\n    build: .\n");
    write("compose.yml", &services);
    let built = format!("{registry}/web:built");
    for line in [
        "compose build --push".to_owned(),
        format!("buildx build --push -t {built} ."),
    ] {
        let mut command = host.inside("docker");
        command
            .args(line.split(' '))
            .current_dir(context.path())
            .env("DOCKER_HOST", host.docker_host())
            .env("DOCKER_CONFIG", host.dir.join("docker"))
            .env("NO_PROXY", "*");
        printed(command);
    }
    let tags = host.api("GET", "/v2/web/tags/list?ns=registry.invalid", None);
    let tags = tags.unwrap().text();
    assert!(tags.contains("\"tags\":[\"built\",\"composed\"]"), "{tags}");
}

#[test]
fn what_is_pushed_to_a_node_is_for_the_swarm_and_its_users() {
    let cluster = cluster();
    let [manager, worker] = &cluster.hosts[..] else {
        panic!("two hosts");
    };
    add_user(manager, "ann", "operator");
    add_user(manager, "bob", "viewer");
    let registry = format!("{}:5000", manager.address);
    let shop = format!("{registry}/shop:1");
    manager.docker(&["tag", "shop", &shop]).ok();
    let refused = eventually("the registry asks for a password", || {
        let push = manager.docker(&["push", &shop]);
        match push.stderr.contains("no basic auth credentials") {
            true => Ok(push.refused()),
            false => Err(push.stderr),
        }
    });
    assert!(refused.contains("no basic auth credentials"), "{refused}");
    let wrong = login(manager, &registry, "ann", "wrong horse").refused();
    assert!(wrong.contains("unauthorized"), "{wrong}");
    login(manager, &registry, "ann", PASSWORD).ok();
    let pushed = manager.docker(&["push", &shop]).ok();
    let digest = pushed.split_once("digest: ").unwrap().1;
    let digest = digest.split(' ').next().unwrap();

    // Nodes pull without a password. Bob cannot push.
    let pulled = worker.docker(&["pull", &shop]).ok();
    assert!(pulled.contains(digest), "{pulled}");
    login(worker, &registry, "bob", PASSWORD).ok();
    let other = format!("{registry}/other:1");
    worker.docker(&["tag", &shop, &other]).ok();
    let denied = worker.docker(&["push", &other]).refused();
    assert!(denied.contains("denied"), "{denied}");

    // A second node keeps it, as if the first could go at any time.
    eventually("the worker has a copy", || {
        let tags = "/v2/shop/tags/list?ns=registry.invalid";
        let tags = worker.api("GET", tags, None).unwrap().text();
        match tags.contains("\"tags\":[\"1\"]") {
            true => Ok(()),
            false => Err(tags),
        }
    });

    builders_push(manager, &registry);
    let source = format!("docker://{shop}");
    let copy = format!("docker://{registry}/team/copy:2");
    let args = [
        "copy",
        "--src-tls-verify=false",
        "--dest-tls-verify=false",
        &source,
        &copy,
    ];
    printed(skopeo(manager, &args));
    let inspect = ["inspect", "--tls-verify=false", &copy];
    let inspected = printed(skopeo(manager, &inspect));
    assert!(inspected.contains(digest), "{inspected}");

    let create = [
        "service",
        "create",
        "--mode=global",
        "--name=shop",
        &shop,
        "sleep",
        "1000",
    ];
    manager.docker(&create).ok();
    eventually("the service runs on both nodes", || {
        let tasks = manager.docker(&["service", "ps", "--format={{.CurrentState}}", "shop"]);
        match tasks.stdout.matches("Running").count() {
            2 => Ok(()),
            _ => Err(tasks.stdout),
        }
    });
}

#[test]
fn an_image_goes_from_one_daemon_to_another_with_what_is_missing_alone() {
    let cluster = cluster();
    let [manager, worker] = &cluster.hosts[..] else {
        panic!("two hosts");
    };
    let there = worker.docker_host();
    let first = manager.skep(&["image", "push", &there, "shop"]).ok();
    assert!(
        first.contains(": Pushed\nlatest: digest: sha256:"),
        "{first}"
    );
    let id = |host: &Host| host.docker(&["images", "-q", "--no-trunc", "shop"]).ok();
    assert_eq!(id(manager), id(worker));
    worker.docker(&["run", "--rm", "shop", "true"]).ok();

    let run = ["run", "--name=made", "shop", "touch", "/new"];
    manager.docker(&run).ok();
    manager.docker(&["commit", "made", "shop:2"]).ok();
    let second = manager.skep(&["image", "push", &there, "shop:2"]).ok();
    let steps = |step: &str| second.matches(step).count();
    assert_eq!(
        (steps("Layer already exists"), steps("Pushed")),
        (1, 1),
        "{second}"
    );
    worker.docker(&["run", "--rm", "shop:2", "ls", "/new"]).ok();
}

#[test]
fn all_registry_endpoints_serve_what_was_pushed_last_to_any() {
    let mut cluster = Cluster::standard()
        .daemon_flag("--registry=:5000")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let hosts = &cluster.hosts;
    add_user(&hosts[0], "ann", "operator");
    let endpoints = [0, 1].map(|host| format!("{}:5000", hosts[host].address));
    let archive = images::busybox().unwrap();
    let import = ["import", "-", "base"];
    hosts[0].docker_with_input(&import, &archive).ok();
    for endpoint in &endpoints {
        eventually("the registry answers", || {
            let login = login(&hosts[0], endpoint, "ann", PASSWORD);
            (login.code == 0).then_some(()).ok_or(login.stderr)
        });
    }
    // Pushes in turn, to one and to the other, under one tag. Each is seen by the other endpoint at once.
    let mut digests = Vec::new();
    for (round, pushed_to) in [0, 1, 0, 1].into_iter().enumerate() {
        let name = format!("{}/team/web:Latest", endpoints[pushed_to]);
        let change = format!("ENV ROUND={round}");
        let made = ["import", "-c", &change, "-", &name];
        hosts[0].docker_with_input(&made, &archive).ok();
        let pushed = hosts[0].docker(&["push", &name]).ok();
        let digest = pushed.split_once("digest: ").unwrap().1;
        let digest = digest.split(' ').next().unwrap().to_owned();
        for endpoint in &endpoints {
            let source = format!("docker://{endpoint}/team/web:Latest");
            let inspect = ["inspect", "--tls-verify=false", &source];
            let inspected = printed(skopeo(&hosts[0], &inspect));
            assert!(
                inspected.contains(&digest),
                "{endpoint}, round {round}: {inspected}"
            );
        }
        digests.push(digest);
    }
    // The content comes by either endpoint too, to a host that has nothing of it, and to the endpoint's own host.
    let last = digests.last().unwrap();
    for (host, endpoint) in [(3, 0), (0, 0), (1, 0), (3, 1)] {
        let name = format!("{}/team/web:Latest", endpoints[endpoint]);
        let pulled = hosts[host].docker(&["pull", &name]).ok();
        assert!(
            pulled.contains(last.as_str()),
            "{host} {endpoint}: {pulled}"
        );
        let show = ["run", "--rm", &name, "sh", "-c", "echo $ROUND"];
        assert_eq!(hosts[host].docker(&show).ok(), "3");
    }
    // An index at one endpoint of images that were pushed to the other, and a removal.
    let index = format!("{}/team/web:first", endpoints[0]);
    let source = format!("docker://{}/team/web@{}", endpoints[1], digests[0]);
    let copy = ["copy", "--src-tls-verify=false", "--dest-tls-verify=false"];
    let target = format!("docker://{index}");
    printed(skopeo(
        &hosts[0],
        &[&copy[..], &[&source, &target]].concat(),
    ));
    let delete = ["delete", "--tls-verify=false", &target];
    printed(skopeo(&hosts[0], &delete));
    for endpoint in &endpoints {
        let list = format!("docker://{endpoint}/team/web");
        let tags = printed(skopeo(
            &hosts[0],
            &["list-tags", "--tls-verify=false", &list],
        ));
        assert!(tags.contains("Latest") && !tags.contains("first"), "{tags}");
    }
    a_tag_is_resolved_while_its_address_is_down(&mut cluster, &endpoints[0]);
}

fn a_tag_is_resolved_while_its_address_is_down(cluster: &mut Cluster, address: &str) {
    let name = format!("{address}/team/web:next");
    let source = format!("docker://{address}/team/web:Latest");
    let target = format!("docker://{name}");
    let copy = [
        "copy",
        "--src-tls-verify=false",
        "--dest-tls-verify=false",
        &source,
        &target,
    ];
    printed(skopeo(&cluster.hosts[0], &copy));
    cluster.hosts[0].lose_power();
    let manager = &cluster.hosts[1];
    let create =
        "service create -q --update-monitor=1ms --name=web --constraint=node.hostname==host5";
    let create: Vec<&str> = create.split(' ').chain([&name, "sleep", "1000"]).collect();
    let created = manager.docker(&create);
    assert!(
        !created.stderr.contains("could not be accessed"),
        "{created:?}"
    );
    created.ok();
}

#[test]
fn a_tag_whose_content_is_lost_is_reported_until_it_is_deleted() {
    let mut cluster = Cluster::standard()
        .daemon_flag("--registry=:5000")
        .daemon_flag("--registry-copies=1")
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let pusher = &cluster.hosts[1];
    add_user(pusher, "ann", "operator");
    let endpoints = [0, 1].map(|host| format!("{}:5000", cluster.hosts[host].address));
    for endpoint in &endpoints {
        eventually("the registry answers", || {
            let login = login(pusher, endpoint, "ann", PASSWORD);
            (login.code == 0).then_some(()).ok_or(login.stderr)
        });
    }
    // From a file, so that no node has the image outside the registry.
    let archive = pusher.dir.join("root.tar");
    std::fs::write(&archive, images::busybox().unwrap()).unwrap();
    let copy = |host: &Host, from: &str, to: &str| {
        let flags = ["copy", "--src-tls-verify=false", "--dest-tls-verify=false"];
        printed(skopeo(host, &[&flags[..], &[from, to]].concat()));
    };
    let at = |host: usize, name: &str| format!("docker://{}/{name}", endpoints[host]);
    let saved = format!("dir:{}", cluster.dir().join("saved").display());
    copy(
        pusher,
        &format!("tarball:{}", archive.display()),
        &at(1, "team/web:1"),
    );
    copy(pusher, &at(1, "team/web:1"), &saved);
    copy(pusher, &saved, &at(1, "team/other:1"));
    cluster.hosts[1].lose_power();

    let client = &cluster.hosts[0];
    let await_doctor = |is_lost: bool| {
        eventually("the doctor knows of the tag", || {
            let doctor = client.skep(&["swarm", "doctor"]).stdout;
            let names_it = doctor.contains("team/web:1: start that node");
            (names_it == is_lost).then_some(()).ok_or(doctor)
        });
    };
    await_doctor(true);
    let url = format!("https://{}/v2/team/web/manifests/1", endpoints[0]);
    let mut delete = client.inside("curl");
    delete.args([
        "-fsk",
        "--noproxy",
        "*",
        "-X",
        "DELETE",
        "-u",
        &format!("ann:{PASSWORD}"),
        &url,
    ]);
    printed(delete);
    await_doctor(false);

    // The content comes back under another name.
    login(client, &endpoints[0], "ann", PASSWORD).ok();
    copy(client, &saved, &at(0, "team/web:2"));
    let pulled = format!("dir:{}", cluster.dir().join("pulled").display());
    copy(client, &at(0, "team/other:1"), &pulled);
}
