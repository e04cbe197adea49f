//! The doctor, the dashboard's feed and the metrics of a follower have the same problems, also those that only a worker
//! or the leader knows of.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::Stdio;

use skep_testkit::database::{copy_in, status};
use skep_testkit::{ChildGuard, Cluster, Host, eventually, get_in, images};

use crate::command_line::checked::skep;

const WEB_ERRORS: &str = "service ps --no-trunc --format {{.Error}} web";

fn count(host: &Host, check: &str) -> Option<u32> {
    let address = SocketAddr::from((host.address, 9323));
    let metrics = get_in(&host.namespace, address, "/metrics").unwrap().text();
    let name = format!("skep_problems{{check=\"{check}\"}} ");
    metrics
        .lines()
        .find_map(|line| line.strip_prefix(&name)?.parse().ok())
}

fn await_in_feed(host: &Host, text: &str) {
    let mut curl = host.inside("curl");
    curl.args(["-sN", "--max-time", "60", "--unix-socket"])
        .arg(host.socket());
    let curl = curl.arg("http://skep/swarm/tasks").stdout(Stdio::piped());
    let mut feed = ChildGuard(curl.spawn().unwrap());
    let mut lines = BufReader::new(feed.0.stdout.take().unwrap()).lines();
    let is_listed = |line: String| line.contains("\"problems\"") && line.contains(text);
    assert!(
        lines.any(|line| is_listed(line.unwrap())),
        "the feed lacks {text:?}"
    );
}

/// Waits until all three show the problem.
fn await_problem(host: &Host, check: &str, text: &str) {
    await_in_feed(host, text);
    assert!(count(host, check) > Some(0), "{check}");
    let doctor = host.skep(&["swarm", "doctor"]);
    assert!(
        doctor.code == 1 && doctor.stdout.contains(text),
        "{doctor:?}"
    );
}

fn await_none(host: &Host, check: &str) {
    eventually("the problem is resolved", || {
        let count = count(host, check);
        (count == Some(0)).then_some(()).ok_or(format!("{count:?}"))
    });
}

fn await_output(host: &Host, line: &str, text: &str) {
    eventually(&format!("`{line}` shows {text:?}"), || {
        let output = skep(host, line);
        output.contains(text).then_some(()).ok_or(output)
    });
}

#[test]
fn a_follower_lists_what_workers_and_the_leader_know() {
    let cluster = Cluster::standard().daemon_flag("--metrics-addr=0.0.0.0:9323");
    let mut cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (follower, worker) = (&cluster.hosts[0], &cluster.hosts[4]);
    follower
        .docker_with_input(&["import", "-", "box"], &images::busybox().unwrap())
        .ok();
    skep(worker, "volume create --label skep.backup=@daily notes");
    await_problem(follower, "features", "volume notes: no backup destination");
    skep(worker, "volume rm notes");
    await_none(follower, "features");

    let create = "service create -q --update-monitor 1ms --stop-signal KILL";
    skep(
        follower,
        &format!("{create} --name web --http web.test:81 box httpd -f"),
    );
    await_output(follower, WEB_ERRORS, "nothing listens on port 81 of web");
    let waited = skep(follower, "service update --label-add again web");
    assert!(
        waited.contains(
            "warning: nothing listens on port 81 of web: check the port in its label, and that"
        ),
        "{waited}"
    );
    eventually("the route answers with an error", || {
        let mut curl = worker.inside("curl");
        curl.args([
            "-sk",
            "-w",
            "%{http_code}",
            "--resolve",
            "web.test:443:127.0.0.1",
        ]);
        let answer = curl.arg("https://web.test/").output().unwrap().stdout;
        answer
            .ends_with(b"502")
            .then_some(())
            .ok_or(format!("{answer:?}"))
    });
    await_problem(follower, "features", "nothing listens on port 81 of web");
    // It is the service's problem on whichever node a request fails, and outlasts the task.
    await_in_feed(follower, "web does not work on");
    skep(follower, "service update --force web");
    await_problem(follower, "features", "nothing listens on port 81 of web");
    skep(
        follower,
        "service update -d --label-add skep.http=web.test:80 web",
    );
    a_task_is_paused(&cluster);
    a_certificate_is_about_to_expire(follower);
    skep(follower, "service rm web");
    await_none(follower, "features");
    a_network_is_full(follower);

    let mount = "source=data,target=/data,volume-driver=skep,volume-opt=copies=2,volume-opt=size=32m,volume-label=skep.backup=@daily";
    skep(
        follower,
        &format!("{create} --constraint node.role==worker --mount {mount} box sleep 1000"),
    );
    let (standby, _) = eventually("there is a standby", || {
        copy_in(&cluster, &status(follower, "data"), "can take over")
    });
    await_output(follower, "volume inspect data", "no backup destination");
    let refused = follower.skep(&["volume", "backup", "missing"]).refused();
    assert!(refused.contains("no such volume"), "{refused}");
    cluster.hosts[standby].lose_power();
    await_problem(
        &cluster.hosts[0],
        "volumes",
        "The volume data is not fully replicated",
    );
    cluster.hosts[standby].start().unwrap();
    await_none(&cluster.hosts[0], "volumes");
}

fn a_task_is_paused(cluster: &Cluster) {
    let follower = &cluster.hosts[0];
    await_none(follower, "features");
    let container = |host| Some(skep(host, "ps -q --filter name=web")).filter(|id| !id.is_empty());
    let (host, id) = cluster
        .hosts
        .iter()
        .find_map(|host| Some((host, container(host)?)))
        .unwrap();
    skep(host, &format!("pause {id}"));
    await_output(follower, WEB_ERRORS, "the container is paused");
    await_problem(follower, "features", "docker unpause web.1.");
    // Not a problem of its node, whose first alert would hide those of other services.
    await_in_feed(follower, "web does not work on");
    skep(host, &format!("unpause {id}"));
    await_none(follower, "features");
}

fn a_network_is_full(host: &Host) {
    skep(
        host,
        "network create -d overlay --subnet 10.77.0.0/29 small",
    );
    skep(
        host,
        "service create -d --name many --network small --replicas 9 --stop-signal KILL box sleep 1000",
    );
    await_problem(host, "addresses", "The network small is full");
    skep(host, "service rm many");
    await_none(host, "addresses");
}

fn a_certificate_is_about_to_expire(host: &Host) {
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 13 -keyout - \
                   -subj /CN=web.test -addext subjectAltName=DNS:web.test";
    let pem = host
        .inside("openssl")
        .args(request.split_whitespace())
        .output()
        .unwrap();
    let secret = [
        "secret",
        "create",
        "--label",
        "skep.certificate",
        "web",
        "-",
    ];
    host.docker_with_input(&secret, &pem.stdout).ok();
    await_problem(
        host,
        "certificates",
        "The certificate for web.test expires on",
    );
    await_output(host, WEB_ERRORS, "The certificate for web.test expires on");
}
