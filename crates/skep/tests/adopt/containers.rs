//! A host with containers of all kinds is migrated and rolled back, and is unchanged afterwards.

use crate::adopt::docker_host::DockerHost;
use crate::adopt::facts::{assert_same, everything};
use crate::adopt::killed::kill_at_each_step;

/// Containers with every kind of state that could be lost.
const RUN: [&str; 15] = [
    "network create --subnet 10.77.0.0/24 --label team=a back",
    "volume create --label team=a data",
    "run -d --stop-signal KILL --name web --restart always -p 8080:80 -e A=b --label team=a box httpd -f -p 80",
    "run -d --stop-signal KILL --name fixed --network back --ip 10.77.0.9 --network-alias store -v data:/data -v /anon box sh -c echo>/data/one;echo>/anon/two;echo>/three;exec~sleep~9999",
    "run -d --stop-signal KILL --name linked --link web:front box sleep 9999",
    "run -d --stop-signal KILL --name joined --network container:web box sleep 9999",
    "run -d --stop-signal KILL --name talks --log-driver local box sh -c [~-e~/x~]||{~echo~one;echo~two;};touch~/x;exec~sleep~9999",
    "run -d --stop-signal KILL --name rotates --log-opt max-size=1k --log-opt max-file=3 box sh -c [~-e~/x~]||seq~100;touch~/x;exec~sleep~9999",
    "run --stop-signal KILL --name ended --memory 64m --restart unless-stopped -d box sh -c echo~end;sleep~9999",
    "create --name never -v /anon box true",
    "run -d --stop-signal KILL --name quiet --log-driver none --cpus 0.5 --pids-limit 50 --memory 64m --memory-reservation 32m box sleep 9999",
    "run -d --stop-signal KILL --name sends --log-driver syslog --log-opt syslog-address=udp://127.0.0.1:5514 box sh -c [~-e~/x~]||echo~one;touch~/x;exec~sleep~9999",
    "run -d --stop-signal KILL --name hosted --network host --pid host --ipc shareable box sleep 9999",
    "run -d --stop-signal KILL --name alone --network none --read-only --tmpfs /run:size=1m --shm-size 1m --cap-add NET_ADMIN --cap-drop CHOWN --security-opt no-new-privileges box sleep 9999",
    "run -d --stop-signal KILL --name many --network back --user 33:33 -w /tmp --hostname h --dns 1.1.1.1 --add-host a:1.2.3.4 --ulimit nofile=100:200 --sysctl net.ipv4.ip_forward=1 -v /usr:/host:ro --mount type=tmpfs,dst=/t,tmpfs-size=1000000 --device /dev/null:/dev/x --stop-timeout 3 --entrypoint /bin/sleep -t box 9999",
];
const NAMES: [&str; 15] = [
    "web",
    "fixed",
    "linked",
    "joined",
    "talks",
    "rotates",
    "ended",
    "never",
    "quiet",
    "sends",
    "hosted",
    "alone",
    "many",
    "shop-shop-1",
    "shop-store-1",
];
/// Images beside the one of all containers.
const MORE_IMAGES: usize = 19;

/// A `docker compose` project, with the settings that Compose compares before it re-creates a container.
const PROJECT: &str = r#"
services:
  shop:
    image: box
    command: [sleep, "9999"]
    stop_signal: SIGKILL
    environment: {A: b}
    volumes: ["stuff:/stuff", "/anon"]
    networks: {front: {ipv4_address: 10.78.0.5}, default: {aliases: [s]}}
    depends_on: [store]
  store:
    image: box
    command: [sleep, "9999"]
    stop_signal: SIGKILL
    restart: unless-stopped
volumes: {stuff: {}}
networks: {front: {ipam: {config: [{subnet: 10.78.0.0/24}]}}}
"#;

/// Brings the project up; what `docker compose` said.
fn compose_up(host: &DockerHost, of_skep: bool) -> String {
    let plugins = skep_testkit::tool("docker-plugins");
    let folder = host.at("shop");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("compose.yml"), PROJECT).unwrap();
    let mut command = host.command("docker", &["compose", "--progress=plain", "up", "-d"]);
    command.current_dir(folder).env("DOCKER_CONFIG", plugins);
    if of_skep {
        command.env("DOCKER_HOST", host.host().docker_host());
    }
    let output = command.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(output.status.success(), "{said}");
    said
}

fn run(host: &DockerHost) {
    for line in RUN {
        let words: Vec<String> = line.split(' ').map(|word| word.replace('~', " ")).collect();
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        crate::adopt::docker_host::output(host.command("docker", &words));
    }
    host.docker("stop -t 1 ended");
    for number in 0..MORE_IMAGES {
        let (label, name) = (format!("LABEL n={number}"), format!("more:{number}"));
        let commit = ["commit", "-c", &label, "never", &name];
        crate::adopt::docker_host::output(host.command("docker", &commit));
    }
}

#[test]
fn a_host_is_migrated_and_rolled_back_unchanged() {
    let host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    run(&host);
    compose_up(&host, false);
    let before = everything(&host, false, &NAMES);
    let said = host.adopt(&["--dry-run"]);
    assert!(said.contains("15 containers will be migrated."), "{said}");
    assert_same(&before, &everything(&host, false, &NAMES));

    let said = host.adopt(&[]);
    assert!(said.contains("This host runs skep."), "{said}");
    assert_same(&before, &everything(&host, true, &NAMES));
    let said = compose_up(&host, true);
    assert!(!said.contains("reat"), "containers were re-created: {said}");
    let fixed = "exec fixed ls /data/one /anon/two /three";
    host.skep(fixed).ok();
    let routes = host.skep("exec fixed ip route").ok();
    assert!(routes.contains("default via 10.77.0.1"), "{routes}");
    host.skep("exec linked wget -q -O /dev/null http://front/bin/busybox")
        .ok();

    // Changes made meanwhile are rolled back too.
    host.skep("exec fixed touch /data/since /since").ok();
    host.skep("exec talks sh -c echo>/proc/1/fd/1").ok();
    host.skep("rm -f rotates").ok();
    host.skep("rename linked renamed").ok();
    host.skep("volume create more").ok();
    let later = "run -d --stop-signal KILL --name later -v more:/more box sh -c echo>/more/file;echo>/file;sleep${IFS}9999";
    host.skep(later).ok();
    host.skep("update --memory 80m --memory-swap 100m --restart no ended")
        .ok();
    host.skep("network disconnect back many").ok();
    host.skep("network create new").ok();
    host.skep("network connect --alias late new many").ok();
    let left = [
        "web", "fixed", "renamed", "joined", "talks", "ended", "never", "many", "later",
    ];
    let mut before = everything(&host, true, &left);
    let said = host.adopt(&["--undo"]);
    assert!(said.contains("Docker runs again"), "{said}");
    let mut after = everything(&host, false, &left);
    for facts in [&mut before, &mut after] {
        // dockerd gives what is new another id.
        facts.retain(|name, _| !name.contains("later") && !name.contains("new"));
        let many = facts.get_mut("container many").unwrap();
        many["NetworkSettings"]["Networks"]["new"]["NetworkID"].take();
    }
    assert_same(&before, &after);
    host.docker(fixed);
    host.docker("exec fixed ls /data/since /since");
    host.docker("exec later ls /more/file /file");
    let names = host.docker("ps -a --format {{.Names}}");
    assert!(!names.contains("rotates"), "{names}");
    assert_eq!(host.skep("ps -aq").ok(), "");
}

#[test]
fn a_killed_migration_resumes_and_loses_nothing() {
    let mut host = DockerHost::start(&skep_testkit::dockerd().unwrap(), &[]);
    host.docker("volume create data");
    let write = "run -d --stop-signal KILL --name db -v data:/data -v /anon box sh -c touch${IFS}/data/a${IFS}/anon/b${IFS}/c;sleep${IFS}9999";
    host.docker(write);
    for said in [
        "Linking images",
        "Stopping Docker",
        "Moving container data",
        "Starting skep",
    ] {
        host.adopt_until(&[], said);
        // As systemd does, or the next start of the host.
        host.restart_skep();
    }
    host.adopt(&[]);
    host.skep("exec db ls /data/a /anon/b /c").ok();
    for said in [
        "Stopping skep",
        "Moving container data back",
        "Starting Docker",
    ] {
        host.adopt_until(&["--undo"], said);
        host.restart_skep();
    }
    host.adopt(&["--undo"]);
    host.docker("exec db ls /data/a /anon/b /c");

    // Docker's data can be removed: what was migrated does not need it.
    host.adopt(&[]);
    let said = host.adopt(&["--finish", "--force"]);
    assert_eq!(host.entries("docker"), ["containers", "volumes"], "{said}");
    assert!(!said.contains("Kept"), "{said}");
    host.skep("restart db").ok();
    host.skep("exec db ls /data/a /anon/b /c").ok();
    host.skep("run --rm box true").ok();
}

#[test]
fn a_host_with_containerds_store_is_migrated_and_rolled_back() {
    let dockerd = skep_testkit::newest_dockerd().expect("cargo xtask install fetches it");
    let host = DockerHost::start(&dockerd, &["--feature", "containerd-snapshotter=true"]);
    host.docker("run -d --stop-signal KILL --name db -v /anon box sh -c touch${IFS}/anon/b${IFS}/c;sleep${IFS}9999");
    let before = everything(&host, false, &["db"]);
    host.adopt(&[]);
    assert_same(&before, &everything(&host, true, &["db"]));
    host.skep("exec db sh -c ls${IFS}/anon/b${IFS}/c&&touch${IFS}/since")
        .ok();
    host.adopt(&["--undo"]);
    assert_same(&before, &everything(&host, false, &["db"]));
    host.docker("exec db ls /anon/b /c /since");
    kill_at_each_step(&host);
}
