//! Upgrades a swarm of 0.3.0 under load, with a rollback halfway. One swarm is encrypted before that, the other afterwards.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use skep_testkit::database::{self, Writers};
use skep_testkit::{Cluster, Host, Load, eventually, eventually_within, images, ssh};

use super::{await_port, enable_autolock};
use crate::operations::{PROGRAM, assert_has, await_text, runs, sh};
use crate::released::features::{PASSWORD, flags};
use crate::released::record::{add_user, push};

/// `cargo xtask full` builds it.
pub(super) const OLD: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../target/e649abcf/target/x86_64-unknown-linux-gnu/debug/skep"
);

/// Unoptimised daemons under load send an unoptimised program to five nodes.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(400);

/// In Docker's format.
const SHOP: &str = "
version: '3.8'
services:
  web:
    image: box:1
    command: httpd -f -h /www
    stop_signal: KILL
    ports: ['8080:80']
    networks: [default, encrypted]
    environment: {TOKEN: 'secret://token'}
    configs: [{source: page, target: /www/index.html}]
    secrets: [token]
    healthcheck: {test: 'wget -qO- http://127.0.0.1/', interval: 2s, timeout: 20s}
    deploy:
      replicas: 3
      labels:
        skep.http: 'load:80,shop.example.test:80'
        skep.http.plain: 'true'
        skep.pre-deploy: 'true'
        skep.autoscale.min: '3'
        skep.autoscale.max: '4'
        skep.autoscale.connections: '10000'
  db:
    image: postgres:lab
    volumes: ['pgdata:/data', BINDS]
    ports: [{target: 5432, published: 5432, mode: host}]
  journal:
    image: box:1
    command: sh -c 'while busybox date >>/data/log && busybox sync /data/log; do sleep 0.2; done'
    stop_signal: KILL
    volumes: ['journal:/data']
  report:
    image: box:1
    command: 'true'
    deploy:
      mode: replicated-job
      labels: {skep.schedule: every 10s}
networks: {encrypted: {driver_opts: {encrypted: ''}}}
configs: {page: {file: page}}
secrets: {token: {external: true}}
volumes:
  pgdata:
    driver: skep
    driver_opts: {copies: '2', size: 256m}
    labels: {skep.backup: '@every 30s', skep.backup.keep: '2'}
  journal:
    driver: skep
    driver_opts: {copies: '2', size: 64m, sync: 'true'}
";

/// A Compose project, with local data, a mounted file and an image from the swarm's registry.
const NOTES: &str = "
services:
  app:
    image: REGISTRY/say:pushed
    command: sleep 9999
    stop_signal: KILL
    restart: always
    volumes: ['data:/data', /cache, './page:/page:ro']
volumes: {data: {}}
";

/// The tasks of all services except the schedule, with the start times of their containers.
const CONTAINERS: &str = "for n in 1 2 3 4 5; do export DOCKER_HOST=unix://$PWD/../host$n/skep.sock
    skep ps -q -f name=_web -f name=_db -f name=_journal -f name=_app |
        xargs -r docker inspect -f '{{.Name}} {{.State.StartedAt}}'
    done | sort";

/// Prints the page of each task of `web`, as one of them gets it over the encrypted network.
const PAGES: &str = r#"format='{{range .NetworksAttachments}}{{.Network.Spec.Name}} {{index .Addresses 0}}{{println}}{{end}}'
    tasks=$(docker service ps -q -f desired-state=running shop_web)
    for address in $(docker inspect -f "$format" $tasks | sed -n 's|shop_encrypted \(.*\)/.*|\1|p'); do
        skep service exec -i=false shop_web busybox timeout 5 wget -qO- "http://$address/"
    done | xargs"#;

fn start(host: &mut Host, _: &[&str]) -> anyhow::Result<()> {
    let dir = host.dir.with_file_name("");
    let credentials = dir.join("backup.env");
    fs::write(&credentials, format!("RESTIC_PASSWORD={PASSWORD}\n"))?;
    fs::set_permissions(credentials, fs::Permissions::from_mode(0o600))?;
    host.use_own_program()?;
    let mut flags = flags(&dir);
    flags.push("--insecure-registry=198.18.0.0/24".to_owned());
    host.start_with(&Vec::from_iter(flags.iter().map(String::as_str)))
}

/// Deploys both stacks with this command line.
fn deploy(host: &Host, program: &str) {
    for name in ["shop", "notes"] {
        let flags = "--detach=false --with-registry-auth";
        let line = format!("{program} stack deploy {flags} -c {name}.yml {name}");
        sh(host, &line).ok();
    }
}

fn swarm_in_use() -> Cluster {
    assert!(Path::new(OLD).exists(), "run: cargo xtask full upgrade");
    let cluster = Cluster::standard().started_by(start).start(OLD).unwrap();
    let (host, image) = (&cluster.hosts[1], images::busybox().unwrap());
    for name in ["box:1", "say"] {
        host.docker_with_input(&["import", "-", name], &image).ok();
    }
    database::import(&cluster).unwrap();
    add_user(host, OLD.as_ref());
    push(host);
    let settings = format!("{OLD} swarm update --acme-server off --http-log json");
    let objects = "echo page >page; echo value | docker secret create token -";
    sh(host, &format!("{settings}; {objects}")).ok();
    let swarm_backups = format!(
        "docker secret create keys ../backup.env
        {OLD} swarm update --backup @daily --backup-secret keys --backup-to $PWD/swarm-backups"
    );
    sh(host, &swarm_backups).ok();
    let out = cluster.dir().join("out");
    let shop = SHOP.replace("BINDS", &database::binds().join(", "));
    fs::write(out.join("shop.yml"), shop).unwrap();
    let notes = NOTES.replace("REGISTRY", &format!("{}:5000", host.address));
    fs::write(out.join("notes.yml"), notes).unwrap();
    deploy(host, OLD);
    cluster
}

/// Runs the command in the background, with its output and exit code in `upgrade.log`. Waits until all nodes have the file.
fn start_upgrade(cluster: &Cluster, monitor: &str) {
    let path = ssh::install(cluster.dir(), PROGRAM.as_ref()).unwrap();
    let servers = [1, 3].map(|it| format!("--ssh host{it}=ssh://host{it}"));
    let upgrade = format!("skep swarm upgrade {} {monitor} next", servers.join(" "));
    let background = format!("(set +e; {upgrade}; echo code $?) >upgrade.log 2>&1 &");
    let line = format!("{path}; rm -f upgrade.log; {background}");
    sh(&cluster.hosts[1], &line).ok();
    let log = eventually_within(TRANSFER_TIMEOUT, "all nodes have the file", || {
        let log = fs::read_to_string(cluster.dir().join("out/upgrade.log")).unwrap_or_default();
        let is_over = log.contains("restarting") || log.contains("code ");
        is_over.then(|| log.clone()).ok_or(log)
    });
    assert_has(&log, "restarting");
}

/// Kills the new daemon of the second follower, while the command monitors it.
fn upgrade_halfway(cluster: &Cluster) {
    let host = &cluster.hosts[1];
    start_upgrade(cluster, "--monitor 5s");
    for node in 1..=4 {
        await_text(host, "cat upgrade.log", &format!("(node {node} of 5)"));
    }
    let name = sh(host, "grep 'node 4 of' upgrade.log | cut -d: -f1").ok();
    let pid = format!("$(cat ../{name}/skep.pid)");
    let version = format!("skep -H unix://$PWD/../{name}/skep.sock version");
    let is_new = format!("cmp next /proc/{pid}/exe && {version}");
    await_text(host, &is_new, "Server");
    sh(host, &format!("kill -KILL {pid}")).ok();
    await_text(host, "cat upgrade.log", "code 1");
    let log = sh(host, "cat upgrade.log").ok();
    assert_has(&log, &format!("{name}: rolled back"));
    assert_has(&log, "stopped after 3 of 5 nodes");
    let states = "skep node ls --format '{{.Status}}{{.ManagerStatus}}' | sort | xargs";
    let healthy = "Ready Ready ReadyLeader ReadyReachable ReadyReachable";
    await_text(host, states, healthy);
    sh(host, &format!("cmp {OLD} /proc/{pid}/exe")).ok();
}

fn assert_features_work(host: &Host) {
    let successes = || {
        let all = runs(host, "shop_report").into_iter();
        Vec::from_iter(all.filter(|it| it["Result"] == "succeeded"))
    };
    let backups = || {
        let list = "skep volume backups --volume shop_pgdata | grep complete | cut -d' ' -f1";
        BTreeSet::from_iter(sh(host, list).ok().lines().map(str::to_owned))
    };
    let (old_runs, old_backups) = (successes(), backups());
    eventually("the schedule runs", || {
        let new = successes().into_iter().find(|it| !old_runs.contains(it));
        new.ok_or_else(|| "no new run".to_owned())
    });
    eventually("a backup is made", || {
        let new = backups().into_iter().find(|it| !old_backups.contains(it));
        new.ok_or_else(|| "no new backup".to_owned())
    });
    let journal = "skep service exec -i=false shop_journal cat /data/log";
    let old_journal = sh(host, journal).ok();
    eventually("the synchronous volume takes commits", || {
        let has_grown = sh(host, journal).ok().len() > old_journal.len();
        has_grown.then_some(()).ok_or_else(String::new)
    });
    await_text(host, PAGES, "page page page");
    push(host);
    // The database's volume is asynchronous until its task restarts.
    eventually("the doctor finds no other problem", || {
        let found = host.skep(&["swarm", "doctor", "--format", "json"]).stdout;
        let all: Vec<serde_json::Value> = serde_json::from_str(&found).unwrap_or_default();
        let mut problems = all.iter().filter(|it| it["Level"] == "problem");
        let is_expected = problems.all(|it| it.to_string().contains("is asynchronous"));
        (is_expected && !all.is_empty()).then_some(()).ok_or(found)
    });
}

/// A hardened swarm has autolock and encryption from the start.
fn upgrade_under_load(is_hardened: bool) {
    let mut cluster = swarm_in_use();
    let (host, (client, _)) = (&cluster.hosts[1], cluster.make_client().unwrap());
    if is_hardened {
        enable_autolock(&cluster);
        sh(host, &format!("{OLD} swarm update --encrypt")).ok();
    }
    let writers = Writers::start(&cluster.hosts);
    let primary = database::await_standby(&cluster, &writers);
    let before = sh(host, CONTAINERS).ok();
    assert_eq!(before.lines().count(), 6, "{before}");
    await_text(host, PAGES, "page page page");
    sh(host, &format!("strip -o next {PROGRAM}")).ok();
    let mut load = Load::new();
    for port in [80, 8080] {
        load.add(&client, &await_port(&cluster, &client, port));
    }

    upgrade_halfway(&cluster);
    start_upgrade(&cluster, "--monitor 1s");
    for line in ["(node 2 of 2)", "Nodes upgraded: 2", "code 0"] {
        await_text(host, "cat upgrade.log", line);
    }
    assert_eq!(sh(host, CONTAINERS).ok(), before);
    let specs =
        "skep service inspect -f '{{json .Spec.TaskTemplate}}' shop_{web,db,journal} notes_app";
    let templates = sh(host, specs).ok();
    deploy(host, PROGRAM);
    assert_eq!(sh(host, specs).ok(), templates);

    // The leader does this by itself, when the upgrade is final.
    let doctor = "skep swarm doctor --all";
    await_text(host, doctor, "all traffic between nodes is encrypted");
    assert_features_work(host);

    load.stop();
    let failures = load.failures();
    assert!(failures.is_empty(), "{failures:#?}");
    assert!(load.answered() > 100);
    assert_eq!(sh(host, CONTAINERS).ok(), before);
    assert_eq!(database::await_standby(&cluster, &writers), primary);
    let is_synchronous = || database::status(host, database::VOLUME)["Synchronous"] == true;
    assert!(!is_synchronous());
    writers.await_restart(|| _ = sh(host, "skep service update -d --force shop_db").ok());
    let primary = database::await_standby(&cluster, &writers);
    assert!(is_synchronous());
    await_text(host, "skep swarm doctor >&2 && echo healthy", "healthy");
    database::check_nothing_lost(&cluster.hosts[primary], &writers, &BTreeSet::new()).unwrap();
    for host in &mut cluster.hosts {
        host.adopt_upgraded_daemon().unwrap();
    }
}

#[test]
fn no_request_fails_and_no_task_restarts() {
    upgrade_under_load(false);
}

#[test]
fn the_same_with_autolock_and_encryption() {
    upgrade_under_load(true);
}
