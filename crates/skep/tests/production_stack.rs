//! The features of a production stack together: a built image, a domain, PostgreSQL on a replicated volume and a
//! scheduled backup, deployed at the followers of three managers.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::SystemTime;

use skep_testkit::database::{self, IMAGE, Writers};
use skep_testkit::{Cluster, Host, Output, eventually, images};

use crate::command_line::words;

const DOMAIN: &str = "shop.test";

/// Builds the web application, on this host only.
fn build(host: &Host, folder: &Path, page: &str) {
    fs::write(folder.join("root.tar"), images::busybox().unwrap()).unwrap();
    fs::write(folder.join("index.html"), page).unwrap();
    let steps = "FROM scratch\nADD root.tar /\nCOPY index.html /www/\nEXPOSE 80\nSTOPSIGNAL KILL\n\
                 CMD [\"busybox\", \"httpd\", \"-f\", \"-h\", \"/www\"]\n";
    fs::write(folder.join("Dockerfile"), steps).unwrap();
    host.docker(&["build", "-q", "-t", "shop", folder.to_str().unwrap()])
        .ok();
}

fn stack_file() -> String {
    let binds = database::binds().join(", ");
    format!(
        "version: '3.8'
services:
  web:
    image: shop
    deploy:
      replicas: 3
      labels: {{skep.http: {DOMAIN}}}
      update_config: {{parallelism: 0}}
  db:
    image: {IMAGE}
    volumes: ['pgdata:/data', {binds}]
    ports: [{{target: 5432, published: 5432, mode: host}}]
    deploy: {{placement: {{constraints: [node.role == worker]}}}}
volumes:
  pgdata:
    driver: skep
    driver_opts: {{copies: '2'}}
    labels: {{skep.backup: '@every 10s', skep.backup.keep: 7d}}
"
    )
}

fn deploy(host: &Host, client: fn(&Host, &[&str]) -> Output, file: &Path) -> String {
    let deployed = client(
        host,
        &["stack", "deploy", "-c", file.to_str().unwrap(), "shop"],
    );
    let warnings = deployed.stderr.clone();
    deployed.ok();
    warnings
}

/// The ids of all tasks that the stack has had.
fn tasks(manager: &Host) -> BTreeSet<String> {
    let ids = manager.docker(&words("stack ps -q shop")).ok();
    ids.lines().map(str::to_owned).collect()
}

fn await_page(hosts: &[Host], page: &str) {
    for host in hosts {
        eventually(&format!("{} serves {page:?}", host.name), || {
            let mut curl = host.inside("curl");
            curl.args(words(
                "--silent --show-error --insecure --max-time 5 --resolve",
            ));
            curl.args([
                format!("{DOMAIN}:443:{}", host.address),
                format!("https://{DOMAIN}/"),
            ]);
            let output = curl.output().unwrap();
            (output.stdout == page.as_bytes())
                .then_some(())
                .ok_or(format!("{output:?}"))
        });
    }
}

#[test]
fn a_stack_is_redeployed_at_another_follower_and_outlives_the_leader() {
    let files = tempfile::tempdir().unwrap();
    let (folder, repository) = (files.path().join("shop"), files.path().join("backups"));
    let (file, credentials) = (
        files.path().join("stack.yml"),
        files.path().join("backup.env"),
    );
    fs::create_dir(&folder).unwrap();
    fs::write(&file, stack_file()).unwrap();
    fs::write(&credentials, "RESTIC_PASSWORD=for the test\n").unwrap();
    fs::set_permissions(&credentials, fs::Permissions::from_mode(0o600)).unwrap();
    let mut cluster = Cluster::standard()
        .daemon_flag(&format!("--backup-to={}", repository.display()))
        .daemon_flag(&format!("--backup-credentials={}", credentials.display()))
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let leader = cluster.leader().unwrap();
    let [first, second] = [(leader + 1) % 3, (leader + 2) % 3];
    build(&cluster.hosts[first], &folder, "one");
    database::import_on(&cluster.hosts[first]).unwrap();
    deploy(&cluster.hosts[first], Host::docker, &file);
    await_page(&cluster.hosts, "one");
    let writers = Writers::start(&cluster.hosts);
    let primary = database::await_standby(&cluster, &writers);
    let before = tasks(&cluster.hosts[first]);

    for client in [Host::docker, Host::skep] {
        let warnings = deploy(&cluster.hosts[second], client, &file);
        assert!(!warnings.contains("image"), "{warnings}");
    }
    database::row_after(&writers, SystemTime::now(), None);
    await_page(&cluster.hosts, "one");
    assert_eq!(tasks(&cluster.hosts[second]), before);

    build(&cluster.hosts[first], &folder, "two");

    eventually("the schedule has made a backup", || {
        let listed = cluster.hosts[second].skep(&words("volume backups"));
        let is_there = listed.stdout.contains(database::VOLUME);
        is_there.then_some(()).ok_or(format!("{listed:?}"))
    });

    // Only the daemon is killed: the host's reverse proxy keeps serving.
    cluster.hosts[leader].kill();
    assert_ne!(cluster.leader().unwrap(), leader);
    await_page(&cluster.hosts, "one");
    database::row_after(&writers, SystemTime::now(), None);
    cluster.hosts[leader].start().unwrap();
    // This follower has not built it, and the new leader has only just heard of it.
    deploy(&cluster.hosts[second], Host::docker, &file);
    await_page(&cluster.hosts, "two");
    database::check_nothing_lost(&cluster.hosts[primary], &writers, &BTreeSet::new()).unwrap();
}
