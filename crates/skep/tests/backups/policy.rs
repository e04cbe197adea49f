//! What the managers decide: a volume's current policy, scheduled swarm backups, and which secrets are in use.

use std::fs;

use skep_testkit::{Cluster, Host, eventually};

use crate::backups::{back_up, backups, busybox, skep};

/// Also returns the path of a file with the content of the secret `keys`.
fn cluster_with_keys() -> (Cluster, String) {
    let cluster = Cluster::standard()
        .start(env!("CARGO_BIN_EXE_skep"))
        .unwrap();
    let file = cluster.dir().join("keys").display().to_string();
    fs::write(&file, "RESTIC_PASSWORD=secret\n").unwrap();
    fs::write(format!("{file}.password"), "secret").unwrap();
    skep(&cluster.hosts[0], &format!("secret create keys {file}")).ok();
    (cluster, file)
}

fn deploy(manager: &Host, file: &str) {
    let line = ["stack", "deploy", "--resolve-image=never", "-c", "-", "s"];
    manager.docker_with_input(&line, file.as_bytes()).ok();
}

#[test]
fn a_node_applies_the_deployed_policy_and_removes_nothing_without_the_managers() {
    let (mut cluster, keys) = cluster_with_keys();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    let stack = |role: &str, keep: u8| {
        format!(
            "version: '3.8'
services:
  db:
    image: busybox
    command: sleep 1000
    volumes: ['data:/data']
    deploy:
      placement: {{constraints: [node.hostname == host4, node.role == {role}]}}
      update_config: {{order: start-first}}
volumes:
  data:
    labels: {{skep.backup: '@every 8760h', skep.backup.keep: '{keep}', skep.backup.to: '{keys}.{keep}', skep.backup.secret: keys}}
"
        )
    };
    busybox(worker);
    deploy(manager, &stack("worker", 1));
    eventually("the task runs", || {
        let running = skep(worker, "ps -q").ok();
        (!running.is_empty()).then_some(()).ok_or(running)
    });
    let first = back_up(worker, "s_data", "first");
    // The new task stays pending, so the node has only the old labels.
    deploy(manager, &stack("manager", 30));
    let made = ["second", "third"].map(|it| back_up(worker, "s_data", it));
    let at = |keep: u8| format!("--password-file {keys}.password {keys}.{keep}");
    assert_eq!(backups(worker, "s_data", &at(30)), made);

    cluster.hosts[..3].iter_mut().for_each(Host::lose_power);
    let worker = &cluster.hosts[3];
    let refused = skep(worker, &format!("volume backup s_data {}", at(1))).refused();
    assert!(
        refused.contains("retention policy is not confirmed"),
        "{refused}"
    );
    let all = skep(worker, &format!("volume backups -q --no-trunc {}", at(1))).ok();
    assert!(all.lines().count() == 2 && all.contains(&first), "{all}");
}

#[test]
fn the_leader_backs_the_swarm_up_and_retention_leaves_manual_backups() {
    let (cluster, keys) = cluster_with_keys();
    let manager = &cluster.hosts[0];
    let await_doctor = |has_failed: bool| {
        eventually("the doctor reports the last attempt", || {
            let report = skep(manager, "swarm doctor").stdout;
            (report.contains("swarm backup has failed") == has_failed)
                .then_some(())
                .ok_or(report)
        });
    };
    let (password, repository) = (
        format!("--password-file {keys}.password"),
        format!("{keys}.swarm"),
    );
    skep(
        manager,
        &format!("swarm backup {password} --repository {repository}"),
    )
    .ok();
    let list = || {
        skep(
            manager,
            &format!("volume backups -q {password} {repository}"),
        )
        .ok()
    };
    let manual = list();
    let await_other = |before: &str| {
        eventually("there is one new scheduled backup", || {
            let all = list();
            let is_right = all != before && all.lines().count() == 2 && all.contains(&manual);
            is_right.then(|| all.clone()).ok_or(all)
        })
    };
    skep(manager, "swarm update --backup @yearly --backup-keep 1").ok();
    await_doctor(true);
    skep(
        manager,
        &format!("swarm update --backup-secret keys --backup-to {repository}"),
    )
    .ok();
    let first = await_other(&manual);
    await_doctor(false);
    skep(manager, "swarm update --backup @monthly").ok();
    await_other(&first);
}

#[test]
fn what_a_label_names_can_be_rotated_and_is_removed_only_with_its_user() {
    let (cluster, keys) = cluster_with_keys();
    let manager = &cluster.hosts[0];
    let stack = format!(
        "version: '3.8'
services:
  web:
    image: none
    volumes: ['data:/data']
    deploy: {{replicas: 0, labels: {{skep.http: 'web.test:80', skep.http.auth: staff}}}}
volumes:
  data: {{driver: skep, driver_opts: {{copies: '2', size: 32m}}, labels: {{skep.backup.secret: s_restic}}}}
secrets:
  staff: {{file: '{keys}'}}
  restic: {{file: '{keys}'}}
"
    );
    skep(manager, &format!("config create page {keys}")).ok();
    skep(
        manager,
        "swarm update --acme-server off --backup-secret keys --http-page page",
    )
    .ok();
    deploy(manager, &stack);
    let dns = "swarm update --acme-dns cloudflare:keys";
    assert!(skep(manager, dns).refused().contains("invalid credentials"));
    skep(manager, &format!("secret update keys {keys}.password")).ok();
    skep_testkit::eventually("the follower has the new version", || {
        let output = skep(manager, dns);
        (output.code == 0).then_some(()).ok_or(output.stderr)
    });
    for (line, users) in [
        ("secret rm s_staff", "service: s_web"),
        (
            "secret rm s_restic",
            "service: s_web; and the following volume: s_data",
        ),
        ("secret rm keys.v2", "settings: --acme-dns, --backup-secret"),
        ("config rm page", "setting: --http-page"),
    ] {
        let refused = skep(manager, line).refused();
        assert!(
            refused.contains(&format!("in use by the following {users}")),
            "{refused}"
        );
    }
    // The volume outlives its stack, and so does its password.
    let removal = skep(manager, "stack rm s").ok();
    assert!(removal.contains("Keeping secret s_restic"), "{removal}");
    let refused = manager.docker(&["stack", "rm", "s"]).refused();
    assert!(refused.contains("volume: s_data"), "{refused}");
    skep(manager, "volume rm s_data").ok();
    manager.docker(&["stack", "rm", "s"]).ok();
    let left = manager
        .docker(&["secret", "ls", "--format", "{{.Name}}"])
        .ok();
    assert_eq!(left, "keys.v2");
}

#[test]
fn a_password_stays_while_a_local_volume_on_any_node_names_it() {
    let (mut cluster, _) = cluster_with_keys();
    let await_users = |manager: &Host, expected: &str| {
        skep_testkit::eventually(expected, || {
            let listed =
                String::from_utf8(manager.api("GET", "/swarm/references", None).unwrap().body)
                    .unwrap();
            let kinds = ["volumes", "nodes"].into_iter();
            let kinds =
                Vec::from_iter(kinds.filter(|kind| listed.contains(&format!("\"{kind}\""))));
            (kinds.join(" ") == expected).then_some(()).ok_or(listed)
        });
    };
    skep(&cluster.hosts[3], "volume create plain").ok();
    let create = "volume create --label skep.backup.secret=keys photos";
    skep(&cluster.hosts[3], create).ok();
    await_users(&cluster.hosts[0], "volumes");
    let refused = cluster.hosts[0].docker(&["secret", "rm", "keys"]).refused();
    assert!(refused.contains("volume: photos on "), "{refused}");

    // A mount's label outlasts its service.
    let mount = "src=plain,dst=/data,volume-label=skep.backup.secret=keys";
    let create =
        format!("service create -d --name db --replicas 0 --no-resolve-image --mount {mount} none");
    skep(&cluster.hosts[0], &create).ok();
    skep(&cluster.hosts[0], "service rm db").ok();
    let refused = cluster.hosts[0].docker(&["secret", "rm", "keys"]).refused();
    assert!(refused.contains("plain"), "{refused}");
    // A new service takes the label over, and then drops its mount.
    skep(&cluster.hosts[0], &create).ok();
    let drop_mount = "service update -d --no-resolve-image --mount-rm /data db";
    skep(&cluster.hosts[0], drop_mount).ok();
    let refused = cluster.hosts[0].docker(&["secret", "rm", "keys"]).refused();
    assert!(refused.contains("plain"), "{refused}");

    skep(&cluster.hosts[3], "volume rm photos plain").ok();
    await_users(&cluster.hosts[0], "");
    cluster.hosts[4].stop();
    await_users(&cluster.hosts[0], "nodes");
    let refused = cluster.hosts[0].docker(&["secret", "rm", "keys"]).refused();
    assert!(refused.contains("has not said"), "{refused}");
    cluster.hosts[4].start().unwrap();
    await_users(&cluster.hosts[0], "");
    cluster.hosts[0].docker(&["secret", "rm", "keys"]).ok();
}
