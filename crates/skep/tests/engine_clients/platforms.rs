//! Requests of CapRover, Portainer, Testcontainers and Compose that other clients do not make.

use serde_json::json;
use skep_testkit::{ChildGuard, eventually};

use super::requests::{ask, refused};
use super::{IMAGE, run, site};

/// dockerode opens a session for credentials, and sends the context as the body.
const BUILD: &str = "
const docker = new (require('dockerode'))();
const [, username, password] = process.argv;
const options = {t: 'built', version: '2', pull: true, authconfig: {username, password}};
docker.buildImage({context: '.', src: ['Dockerfile', 'page']}, options).then(stream =>
  docker.modem.followProgress(stream, (error, lines) => {
    console.log(error, lines);
    process.exit(error || lines.some(line => line.error) ? 1 : 0);
  }));
";

#[test]
fn dockerode_builds_with_buildkit_from_a_private_image() {
    let site = site();
    let (private, [user, password]) = site
        .registry
        .with_account(&site.client, site.lab.dir())
        .expect("a registry");
    let (host, base) = (&site.lab.hosts[0], format!("{}/base", private.name));
    host.docker(&["login", "-u", user, "-p", password, &private.name])
        .ok();
    host.docker(&["tag", IMAGE, &base]).ok();
    host.docker(&["push", &base]).ok();
    host.docker(&["rmi", &base]).ok();
    let context = site.lab.dir().join("context");
    std::fs::create_dir(&context).expect("a folder");
    std::fs::write(context.join("page"), "from the body").expect("a file");
    let steps = format!("FROM {base}\nCOPY page /\n");
    std::fs::write(context.join("Dockerfile"), steps).expect("a file");
    let mut node = site.command("node");
    node.args(["-e", BUILD, user, password])
        .current_dir(context);
    node.env("NODE_PATH", skep_testkit::tool("clients/node_modules"));
    run(node);
    let page = host.docker(&["run", "--rm", "built", "cat", "/page"]);
    assert_eq!(page.ok(), "from the body");
}

#[test]
fn an_exec_may_be_started_twice_and_a_stopped_container_leaves_the_host_network() {
    let site = site();
    let host = &site.lab.hosts[0];
    host.docker(&[
        "run",
        "-d",
        "--name=app",
        "--network=host",
        IMAGE,
        "sleep",
        "9999",
    ])
    .ok();
    let exec = json!({"Cmd": ["sleep", "9999"], "AttachStdout": true});
    let exec = ask(host, "POST", "/containers/app/exec", Some(exec), 201).json();
    let start = format!("/exec/{}/start", exec["Id"].as_str().expect("an id"));
    ask(host, "POST", &start, Some(json!({"Detach": true})), 200);
    refused(
        host,
        ("POST", &start),
        json!({"Detach": true}),
        409,
        "is already running",
    );
    let attached = ask(host, "POST", &start, Some(json!({})), 200).text();
    assert!(attached.contains("is already running"), "{attached}");

    let disconnect = ["network", "disconnect", "--force", "host", "app"];
    host.docker(&disconnect).refused();
    host.docker(&["kill", "app"]).ok();
    host.docker(&disconnect).ok();

    refused(
        host,
        ("POST", "/plugins/pull"),
        json!("text"),
        400,
        "invalid JSON",
    );
}

const TESTCONTAINERS: &str = "
const {GenericContainer, Network, Wait} = require('testcontainers');
(async () => {
  const image = await GenericContainer.fromDockerfile('.').withBuildkit().build();
  const network = await new Network().start();
  const web = await image.withNetwork(network).withNetworkAliases('web').withExposedPorts(80)
    .withCopyContentToContainer([{content: 'copied', target: '/index.html'}])
    .withWaitStrategy(Wait.forHttp('/', 80)).start();
  const outside = await fetch(`http://${web.getHost()}:${web.getMappedPort(80)}/`);
  console.log(await outside.text(), (await web.exec('wget -qO- http://web/')).output);
  await web.stop();
  await network.stop();
})();
";

#[test]
fn testcontainers_builds_starts_and_removes_a_container() {
    let site = site();
    let context = tempfile::tempdir().expect("a folder");
    std::fs::write(
        context.path().join("Dockerfile"),
        format!("FROM {IMAGE}\nCMD httpd -f\n"),
    )
    .expect("a file");
    let mut node = site.command("node");
    node.args(["-e", TESTCONTAINERS]).current_dir(&context);
    node.env("NODE_PATH", skep_testkit::tool("clients/node_modules"));
    // Its reaper is an image from Docker Hub.
    node.env("TESTCONTAINERS_RYUK_DISABLED", "true")
        .env("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1");
    let said = run(node);
    assert!(said.contains("copied copied"), "{said}");
    assert_eq!(site.lab.hosts[0].docker(&["ps", "-aq"]).ok(), "");
}

const WATCHED: &str = "
services:
  app:
    image: $IMAGE
    container_name: app
    command: sh -c 'busybox ln -sf busybox /bin/rm; ls /src/file || echo started without it; sleep 9999'
    stop_signal: KILL
    develop: {watch: [{action: sync+restart, path: src, target: /src}]}
";

#[test]
fn compose_watch_restarts_after_a_file_is_deleted() {
    let site = site();
    let (host, project) = (&site.lab.hosts[0], site.lab.dir().join("project"));
    std::fs::create_dir_all(project.join("src")).expect("a folder");
    std::fs::write(project.join("compose.yml"), WATCHED).expect("a file");
    let log = std::fs::File::create(project.join("log")).expect("a file");
    let mut watch = site.command(&skep_testkit::tool("conda/bin/docker-compose").to_string_lossy());
    watch
        .arg("watch")
        .current_dir(&project)
        .stdout(log.try_clone().expect("a file"))
        .stderr(log);
    let _watch = ChildGuard(watch.spawn().expect("Compose"));
    let await_last_line = |line: &str| {
        eventually(line, || {
            let said = std::fs::read(project.join("log")).expect("its log");
            let said = String::from_utf8_lossy(&said).into_owned();
            let logged = host.docker(&["logs", "app"]).stdout;
            (said.contains("Watch enabled") && logged.trim_end().ends_with(line))
                .then_some(())
                .ok_or(said + &logged)
        })
    };
    await_last_line("started without it");
    std::fs::write(project.join("src/file"), "").expect("a file");
    await_last_line("/src/file");
    std::fs::remove_file(project.join("src/file")).expect("a file");
    await_last_line("started without it");
}
