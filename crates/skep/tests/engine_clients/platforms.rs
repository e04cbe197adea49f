//! Requests of CapRover, Portainer and Compose that other clients do not make.

use serde_json::json;

use super::requests::{ask, refused};
use super::{IMAGE, here, run, site};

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
    node.env("NODE_PATH", here("../../target/clients/node_modules"));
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
