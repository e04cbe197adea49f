//! A stack release that loses its client and the leader.

use std::fs;
use std::path::Path;

use skep_testkit::database::IMAGE;
use skep_testkit::{Host, eventually};

use crate::soak::peers;
use crate::soak::schedule::{Client, ReleasePhase};
use crate::soak::site::{self, MANAGERS, Site, get, words};

const RELEASE: &str = "/stacks/app/releases/2";

/// The hook and the health check are slow, so that the leader is killed within their phases. No task runs on its node.
fn stack_file(version: u32, out: &Path, leader: &Host) -> String {
    let (out, leader) = (out.display(), &leader.name);
    format!(
        "x-all: &all
  image: {IMAGE}
  command: busybox sleep 1000
  stop_signal: KILL
  environment: [V={version}]
  labels: [version={version}]
  deploy: &deploy
    replicas: 2
    placement: {{constraints: [node.hostname != {leader}]}}
    update_config: {{monitor: 1s}}
services:
  web:
    <<: *all
    volumes: ['{out}:/out']
    healthcheck: {{test: busybox sleep 1, interval: 200ms}}
    deploy:
      <<: *deploy
      labels:
        skep.pre-deploy: busybox sh -c 'echo $$V >>/out/hooks; busybox sleep 1'
  worker:
    <<: *all
    depends_on: {{web: {{condition: service_healthy}}}}
"
    )
}

pub fn kill_client_and_leader(site: &mut Site, phase: ReleasePhase) {
    let leader = site.cluster.leader().unwrap();
    let follower = (leader + 1) % MANAGERS;
    let [project, out] = ["app", "app-out"].map(|it| site.cluster.dir().join(it));
    for dir in [&project, &out] {
        fs::create_dir_all(dir).unwrap();
    }
    fs::write(out.join("hooks"), "").unwrap();
    let hooks = || fs::read_to_string(out.join("hooks")).unwrap();
    let file = project.join("compose.yml");
    let deploy = format!("stack deploy --detach=false -c {} app", file.display());
    fs::write(&file, stack_file(1, &out, site.host(leader))).unwrap();
    site.run(Client::Skep(follower), &deploy).ok();

    fs::write(&file, stack_file(2, &out, site.host(leader))).unwrap();
    let host = site.host(follower);
    let mut command = host.inside(host.program.to_str().unwrap());
    command.args(words(&deploy));
    command.env("DOCKER_HOST", host.docker_host());
    command.env("DOCKER_CONFIG", host.dir.join("docker"));
    let client = peers::spawn(&mut command, &project.join("client.log"));
    eventually(&format!("the release is at {phase:?}"), || {
        let release = get(host, RELEASE)?.to_string();
        let is_reached = match phase {
            ReleasePhase::Stored => true,
            ReleasePhase::HookRuns => hooks().contains('2'),
            ReleasePhase::HalfApplied => release.contains("Updating service app_web"),
        };
        is_reached.then_some(()).ok_or(release)
    });
    drop(client);
    site.cluster.hosts[leader].kill();
    eventually("another manager leads", || {
        get(site.host(follower), RELEASE)
    });
    site::start_daemon(&mut site.cluster.hosts[leader]);

    let release = eventually("the release ends", || {
        match get(site.host(follower), RELEASE)? {
            release if release["State"] == "running" => Err(release.to_string()),
            release => Ok(release),
        }
    });
    assert_eq!(release["State"], "succeeded", "{release}");
    assert_eq!(hooks(), "1\n2\n");
    assert_eq!(versions(site), ["2"; 4]);
    site.run(Client::Skep(follower), "stack rm --detach=false app")
        .ok();
}

/// The version of each running container of the stack, on all hosts.
fn versions(site: &Site) -> Vec<serde_json::Value> {
    let mut found = Vec::new();
    for host in &site.cluster.hosts {
        let containers = get(host, "/containers/json").unwrap();
        let labels = containers
            .as_array()
            .unwrap()
            .iter()
            .map(|it| &it["Labels"]);
        let own = labels.filter(|it| it["com.docker.stack.namespace"] == "app");
        found.extend(own.map(|it| it["version"].clone()));
    }
    found
}
