//! Where the services of a project run.

use std::fs;
use std::time::Duration;

use skep_testkit::{Cluster, eventually, eventually_within};

use super::Machine::{Laptop, Server};
use super::{Checkout, FOLLOWER, address_of, assert_has, run_in, skep, start, task_of};
use crate::local_data::containers;

const SERVE: &str =
    "command: sh -c 'echo hello >/tmp/index.html; exec httpd -f -h /tmp -p ADDRESS'";

fn await_answer(cluster: &Cluster, service: &str, address: &str) {
    eventually(&format!("{service} reaches {address}"), || {
        let output = run_in(
            cluster,
            service,
            &format!("timeout 2 wget -qO- http://{address}/"),
        );
        (output.stdout.trim() == "hello")
            .then_some(())
            .ok_or(output.stderr)
    });
}

#[test]
fn services_that_share_a_namespace_or_the_loopback_run_and_move_together() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let write = |revision: u32| {
        checkout.write_services(&format!(
            "  vpn: {{<<: *box, environment: [REVISION={revision}], volumes: [/state]}}
  app: {{<<: *box, network_mode: 'service:vpn', volumes_from: [vpn], {}}}
  off: {{<<: *box, network_mode: 'service:missing', profiles: [never]}}
  web: {{<<: *box, ports: ['127.0.0.1:8080:80'], {}}}
  proxy: {{!!merge <<: *box, network_mode: host}}
  named: {{<<: *box, {}}}
  same: {{<<: *box, hostname: same, {}}}",
            SERVE.replace("ADDRESS", "81"),
            SERVE.replace("ADDRESS", "80"),
            SERVE.replace("ADDRESS", &(address_of("named") + ":82")),
            SERVE.replace("ADDRESS", &(address_of("same") + ":83")),
        ));
    };
    let check = || {
        for (client, address) in [
            ("named", "vpn:81"),
            ("proxy", "127.0.0.1:8080"),
            ("web", "named:82"),
            ("web", "same:83"),
        ] {
            await_answer(&cluster, &format!("shop_{client}"), address);
        }
        assert_eq!(run_in(&cluster, "shop_app", "cat /state/key").ok(), "key");
    };
    let host_of = |service: &str| task_of(&cluster, &format!("shop_{service}")).0;
    write(1);
    checkout.deploy("shop");
    run_in(&cluster, "shop_vpn", "printf key >/state/key").ok();
    check();
    let home = host_of("vpn");
    assert_eq!(
        ["app", "web", "proxy", "named", "same"].map(host_of),
        [home; 5]
    );
    write(2);
    checkout.deploy("shop");
    check();

    let other = (home + 1) % cluster.hosts.len();
    skep(
        &cluster,
        &format!("service move shop_web {}", cluster.hosts[other].name),
    );
    check();
    assert_eq!(["web", "proxy", "app"].map(host_of), [other, other, home]);
    skep(
        &cluster,
        &format!(
            "node update --availability drain {}",
            cluster.hosts[home].name
        ),
    );
    check();
    let new_home = host_of("vpn");
    assert_ne!(new_home, home);
    assert_eq!(["app", "named", "same"].map(host_of), [new_home; 3]);
    assert_has(
        &skep(&cluster, "stack inspect shop"),
        &[&format!("Home:     {}", cluster.hosts[new_home].name)],
    );
}

#[test]
fn a_task_goes_to_its_host_path_or_waits() {
    let cluster = start();
    let (checkout, server) = (Checkout::new(&cluster, Laptop, "shop"), &cluster.hosts[3]);
    fs::write(server.dir.join("project/site.conf"), "text").unwrap();
    let path = cluster.dir().join("project/site.conf");
    checkout.write_services(&format!(
        "  app: {{<<: *box, volumes: ['{}:/site.conf:ro']}}",
        path.display()
    ));
    checkout.deploy("shop");
    assert_eq!(run_in(&cluster, "shop_app", "cat /site.conf").ok(), "text");
    let set = |state| {
        skep(
            &cluster,
            &format!("node update --availability {state} {}", server.name),
        )
    };
    set("drain");
    eventually("the task waits", || {
        let tasks = skep(&cluster, "service ps --no-trunc shop_app");
        tasks
            .contains("waiting for host4, which has")
            .then_some(())
            .ok_or(tasks)
    });
    set("active");
    assert_eq!(task_of(&cluster, "shop_app").0, 3);
}

#[test]
fn a_project_on_a_server_stays_in_its_directory() {
    let cluster = start();
    let [server, laptop] = [(Server(FOLLOWER), "shop"), (Laptop, "other")]
        .map(|(machine, name)| Checkout::new(&cluster, machine, name));
    let write = |checkout: &Checkout<'_>, version: u32| {
        checkout.write_services(&format!(
            "  db: {{<<: *box, volumes: ['./data:/data']}}
  web: {{<<: *box, environment: [VERSION={version}], volumes: ['./conf:/conf', './photos:/photos:ro']}}"
        ));
    };
    write(&server, 1);
    server.write("conf/a", "good");
    server.write("photos/large", &"x".repeat(9 << 20));
    assert_has(
        &server.deploy("shop"),
        &["are in place, in", "Its tasks run where it is"],
    );
    run_in(&cluster, "shop_db", "printf row >/data/table").ok();
    assert_eq!(
        fs::read_to_string(server.path("data/table")).unwrap(),
        "row"
    );

    write(&server, 2);
    server.deploy("shop");
    server.write("conf/a", "broken");
    server.deploy("shop");
    let refusal = server.run("skep stack rollback shop").refused();
    assert_has(&refusal, &["release 3 has changed nothing", "shop/conf"]);
    assert_has(
        &skep(&cluster, "stack rollback shop 1"),
        &["Leaving", "shop/conf"],
    );

    write(&laptop, 3);
    laptop.deploy("shop");
    assert_eq!(run_in(&cluster, "shop_db", "cat /data/table").ok(), "row");
    run_in(&cluster, "shop_web", "ls /photos/large /conf/a").ok();
    assert_has(
        &laptop.try_deploy("--files copy shop").refused(),
        &["would leave the data of"],
    );
    assert_has(&server.try_deploy("staging").refused(), &["--files copy"]);
    server.deploy("--files copy staging");
    run_in(&cluster, "staging_db", "rm /data/table").ok();
    assert!(server.path("data/table").exists());
}

#[test]
fn a_removed_stack_keeps_its_directory_until_the_data_is_gone() {
    let cluster = start();
    let [old, new] = ["old", "new"].map(|name| Checkout::new(&cluster, Server(FOLLOWER), name));
    for checkout in [&old, &new] {
        checkout.write_services("  db: {<<: *box, volumes: ['./data:/data']}");
    }
    old.write("data/table", "row");
    old.deploy("shop");
    for notice in [
        "The writable paths of stack shop stay in",
        "are in place, in",
    ] {
        skep(&cluster, "stack rm --detach=false shop");
        if notice.contains("in place") {
            fs::rename(old.path("data"), new.path("data")).unwrap();
        }
        assert_has(&new.deploy("shop"), &[notice]);
        assert_eq!(run_in(&cluster, "shop_db", "cat /data/table").ok(), "row");
    }
}

#[test]
fn a_group_without_data_and_its_large_files_outlive_their_node() {
    let mut cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let allow = |cluster: &Cluster, index: usize| {
        skep(
            cluster,
            &format!(
                "node update --label-add db=yes {}",
                cluster.hosts[index].name
            ),
        )
    };
    allow(&cluster, FOLLOWER);
    checkout.write("large", &"x".repeat(9 << 20));
    checkout.write_services(
        "  vpn: {<<: *box, deploy: {placement: {constraints: [node.labels.db == yes]}}}
  app: {<<: *box, network_mode: 'service:vpn', volumes: ['./large:/large:ro']}",
    );
    checkout.deploy("shop");
    eventually("a second node has the files", || {
        let images = skep(&cluster, "image ls --swarm");
        let mut own = images.lines().filter(|line| line.contains("project-files"));
        own.any(|line| !line.ends_with("  host2"))
            .then_some(())
            .ok_or(images.clone())
    });
    allow(&cluster, 4);
    cluster.disconnect(FOLLOWER).unwrap();
    cluster.hosts[FOLLOWER].lose_power();
    eventually_within(Duration::from_secs(120), "the group runs on host5", || {
        let found = containers(&cluster.hosts[4], "shop_app");
        found.first().map(drop).ok_or_else(|| {
            cluster.hosts[0]
                .skep(&["stack", "ps", "--no-trunc", "shop"])
                .stdout
        })
    });
}
