//! `live-restore` containers are migrated one at a time.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::adopt::docker_host::{DockerHost, output};

const PORTS: [u16; 2] = [8081, 8082];

/// Answers how often it was started, and does so for two seconds after its stop has begun: longer than the one before it
/// needs until it answers again.
const SERVE: &str = "echo > /written; mkdir -p /www; echo >> /data/starts; wc -l < /data/starts > /www/index.html; \
    trap 'sleep 2; exit' TERM; httpd -f -h /www & wait";
/// Writes down what a port answers and when, in milliseconds, again and again.
const ASK: &str = "while :; do said=$(curl -s --connect-timeout 0.2 -m 5 http://$1/) && date \"+$said %s%3N\" || sleep 0.005; done";

/// When the container answered after its first start, and when after its second.
fn answers(mut asking: Child) -> [Vec<u64>; 2] {
    asking.kill().unwrap();
    let said = asking.wait_with_output().unwrap().stdout;
    let said = String::from_utf8(said).unwrap();
    ["1 ", "2 "].map(|start| {
        let times = said.lines().filter_map(|line| line.strip_prefix(start));
        times.map(|time| time.parse().unwrap()).collect()
    })
}

#[test]
fn live_restore_containers_are_migrated_one_at_a_time() {
    one_after_the_other(&skep_testkit::dockerd().unwrap());
}

/// Its containers have random hardware addresses.
#[test]
fn containers_of_the_newest_dockerd_respond_as_soon_as_they_are_migrated() {
    one_after_the_other(&skep_testkit::newest_dockerd().expect("cargo xtask install fetches it"));
}

fn one_after_the_other(dockerd: &Path) {
    let mut host = DockerHost::start(dockerd, &["--live-restore"]);
    host.docker("network create own");
    for port in PORTS {
        let (name, data, ports) = (
            format!("at{port}"),
            format!("data{port}:/data"),
            format!("{port}:80"),
        );
        let run = [
            "run",
            "-d",
            "--name",
            &name,
            "--network",
            "own",
            "-v",
            &data,
            "-p",
            &ports,
        ];
        output(host.command("docker", &[&run[..], &["box", "sh", "-c", SERVE]].concat()));
    }
    host.docker(
        "run -d --stop-signal KILL --name joined --network container:at8082 box sleep 9999",
    );
    // Counts requests that no rule lets pass.
    let mut count = host.host().inside("iptables");
    count.args("-A FORWARD -p tcp --dport 80".split(' '));
    output(count);
    let (client, _) = host.lab.make_client().unwrap();
    let ip = host.host().address;
    let asking = PORTS.map(|port| {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net={}", client.display()));
        command.args(["sh", "-c", ASK, "sh", &format!("{ip}:{port}")]);
        command.stdout(Stdio::piped()).spawn().unwrap()
    });
    let said = host.adopt(&[]);
    let [[_, first_with_skep], [second_with_docker, _]] = asking.map(answers);
    assert!(said.contains("one at a time"), "{said}");
    let (back, gone) = (first_with_skep.first(), second_with_docker.last());
    assert!(back.is_some() && back <= gone, "{back:?} {gone:?}\n{said}");

    assert_eq!(host.skep("ps -q").ok().lines().count(), 3);
    host.skep("exec at8081 ls /written /data").ok();
    let mut save = host.host().inside("iptables-save");
    save.arg("--counters");
    let left = output(save);
    assert!(left.contains("[0:0] -A FORWARD -p tcp"), "{left}");
    for trace in ["--to-destination", "addrtype"] {
        assert!(!left.contains(trace), "{left}");
    }
    // A migration that is killed between two containers resumes, and can be rolled back.
    host.adopt(&["--undo"]);
    assert!(host.adopt_until(&[], "Starting skep"));
    host.restart_skep();
    host.adopt(&[]);
    assert_eq!(host.skep("ps -q").ok().lines().count(), 3);
    host.skep("exec at8082 ls /written /data").ok();
}
