//! A swarm whose backups take their credentials from a secret, lost and rebuilt from the bucket as the manual says.

use std::fs;

use skep_testkit::{Bucket, Cluster, Host, eventually, images};

use crate::backups::{content, skep, status};

const CREDENTIALS: [(&str, &str); 3] = [
    ("RESTIC_PASSWORD", "correct horse"),
    ("AWS_ACCESS_KEY_ID", "key"),
    ("AWS_SECRET_ACCESS_KEY", "secret"),
];

/// Runs skep with the credentials in its environment.
fn with_credentials(host: &Host, line: &str) -> String {
    let mut command = host.inside(env!("CARGO_BIN_EXE_skep"));
    command.env("DOCKER_HOST", host.docker_host());
    let ran = command.args(line.split(' ')).envs(CREDENTIALS).output();
    let ran = ran.unwrap();
    assert!(ran.status.success(), "{line}: {ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

fn import(host: &Host) {
    let image = images::busybox().unwrap();
    host.docker_with_input(&["import", "-", "box"], &image).ok();
}

fn deploy(manager: &Host, place: &str) {
    let file = CREDENTIALS.map(|(name, value)| format!("{name}={value}\n"));
    manager
        .docker_with_input(
            &["secret", "create", "backup-keys", "-"],
            b"RESTIC_PASSWORD=old",
        )
        .ok();
    let path = manager.data_root().with_file_name("backup.env");
    fs::write(&path, file.concat()).unwrap();
    skep(
        manager,
        &format!("secret update backup-keys {}", path.display()),
    )
    .ok();
    let labels = format!(
        "{{skep.backup: '@every 8760h', skep.backup.to: '{place}', skep.backup.secret: backup-keys}}"
    );
    let file = format!(
        "version: '3.8'
services:
  db:
    image: box
    command: [sh, -c, 'echo start | tee -a /db/log >> /files/log; exec sleep 1000']
    volumes: ['db:/db', 'files:/files']
    deploy: {{placement: {{constraints: [node.hostname == host4]}}}}
volumes:
  db: {{driver: skep, driver_opts: {{copies: '2', size: 32m}}, labels: {labels}}}
  files: {{labels: {labels}}}
"
    );
    let line = ["stack", "deploy", "--resolve-image=never", "-c", "-", "s"];
    manager.docker_with_input(&line, file.as_bytes()).ok();
}

fn await_starts(host: &Host, count: usize) {
    for volume in ["s_db", "s_files"] {
        eventually("the task has written", || {
            let log = fs::read_to_string(content(host, volume).join("log")).unwrap_or_default();
            (log.lines().count() == count).then_some(()).ok_or(log)
        });
    }
}

#[test]
fn a_swarm_is_rebuilt_from_the_bucket_and_the_password() {
    let cluster = Cluster::standard().start(env!("CARGO_BIN_EXE_skep"));
    let mut cluster = cluster.unwrap();
    let (namespace, address) = cluster.make_client().unwrap();
    let bucket = Bucket::start(&namespace, &address.to_string()).unwrap();
    let (manager, place) = (&cluster.hosts[0], &bucket.place);
    import(&cluster.hosts[3]);
    deploy(manager, place);
    await_starts(&cluster.hosts[3], 1);
    for volume in ["s_db", "s_files"] {
        skep(manager, &format!("volume backup {volume}")).ok();
        assert!(status(&cluster.hosts[3], volume)["Error"].is_null());
    }
    with_credentials(manager, &format!("swarm backup --repository {place}"));

    // A node cannot grant itself a secret by a label.
    skep(manager, "secret create other /etc/hostname").ok();
    let create = "volume create --label skep.backup.secret=other own";
    skep(&cluster.hosts[4], create).ok();
    let refused = skep(&cluster.hosts[4], &format!("volume backup own {place}")).refused();
    assert!(refused.contains("this node gets it only for"), "{refused}");

    let refused = skep(manager, "secret rm backup-keys.v2").refused();
    assert!(
        refused.contains("service: s_db; and the following volumes: s_db, s_files on host4"),
        "{refused}"
    );
    let mount = "--mount src=more,dst=/more,volume-label=skep.backup.secret=missing";
    skep(
        manager,
        &format!("service create -d --no-resolve-image --replicas 0 {mount} box"),
    )
    .ok();
    eventually("the doctor misses the secret", || {
        let doctor = skep(manager, "swarm doctor").stdout;
        doctor
            .contains("The volume more cannot be backed up")
            .then_some(())
            .ok_or(doctor)
    });

    for host in &mut cluster.hosts {
        host.lose_power();
        fs::remove_dir_all(host.data_root()).unwrap();
    }
    for index in [0, 3] {
        cluster.hosts[index].start().unwrap();
    }
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    let address = manager.address;
    let restore = format!("swarm restore --repository {place} --advertise-addr {address}");
    with_credentials(manager, &restore);
    for volume in ["s_db", "s_files"] {
        with_credentials(worker, &format!("volume restore {volume} {place}"));
    }
    eventually("the old workers are down", || {
        let nodes = skep(manager, "node ls").ok();
        (nodes.matches("Down").count() == 2)
            .then_some(())
            .ok_or(nodes)
    });
    skep(manager, "node rm --force host4 host5").ok();
    let token = skep(manager, "swarm join-token -q worker").ok();
    skep(
        worker,
        &format!("swarm join --token {token} {address}:2377"),
    )
    .ok();
    import(manager);
    skep(manager, "service update -d --image box s_db").ok();
    assert_eq!(skep(manager, "volume promote s_db").ok(), "s_db");
    await_starts(worker, 2);
    skep(manager, "volume backup s_db").ok();
    skep(manager, "volume backup s_files").ok();
    with_credentials(
        worker,
        &format!("volume restore --from s_files copy {place}"),
    );
    let log = fs::read_to_string(content(worker, "copy").join("log"));
    assert_eq!(log.unwrap(), "start\nstart\n");
}
