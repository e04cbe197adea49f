//! Stacks with a directory of their own.

use std::fs;

use super::Machine::{Laptop, Server};
use super::{Checkout, FOLLOWER, assert_has, run_in, skep, start, task_of};

const APP: &str = "  app: {<<: *box, volumes: ['./conf:/conf', './orders.json:/orders.json', './data:/data', './page:/page:ro']}";

fn write_app(checkout: &Checkout<'_>, version: &str) {
    checkout.write_services(APP);
    checkout.write("conf/a", version);
    checkout.write("page", version);
    checkout.write("orders.json", "[]");
}

#[test]
fn a_second_checkout_and_a_second_stack_leave_the_data_alone() {
    let cluster = start();
    let [one, two] = ["one", "two"].map(|name| Checkout::new(&cluster, Laptop, name));
    let read = |service| run_in(&cluster, service, "cat /conf/* /page /orders.json /data/*").ok();
    write_app(&one, "1");
    one.write("data/seed", "s");
    assert_has(
        &one.deploy("shop"),
        &[
            "are copied to a directory of its own",
            "./data is in the volume shop_data-",
            "The home of stack shop is",
        ],
    );
    run_in(
        &cluster,
        "shop_app",
        "printf [x] >/orders.json; printf r >/data/row",
    )
    .ok();
    let first = task_of(&cluster, "shop_app");

    // It lacks ./data.
    write_app(&two, "1");
    two.deploy("shop");
    assert_eq!(task_of(&cluster, "shop_app"), first);
    write_app(&two, "2");
    two.write("conf/b", "new");
    two.deploy("shop");
    assert_eq!(read("shop_app"), "2new2[x]rs");
    one.deploy("staging");
    assert_eq!(read("staging_app"), "11[]s");
    assert_eq!(read("shop_app"), "2new2[x]rs");

    two.write("orders.json", "{}");
    assert_has(
        &two.try_deploy("shop").refused(),
        &["./orders.json stays as it is"],
    );
    skep(&cluster, "stack rollback shop 1");
    assert_eq!(read("shop_app"), "11[x]rs");

    let refusal = one.try_deploy("--files in-place shop").refused();
    assert_has(&refusal, &["would leave the data of ./conf behind"]);
    let docker = "docker stack deploy --detach=false -c compose.yaml shop";
    one.write(
        "compose.yaml",
        &fs::read_to_string(one.path("compose.yaml"))
            .unwrap()
            .replace("10000", "10001"),
    );
    let output = one.run(docker);
    assert!(!output.stderr.contains("no longer mounts"), "{output:?}");
    output.ok();
    assert_eq!(read("shop_app"), "11[x]rs");
    one.deploy("shop");

    skep(&cluster, "stack rm --detach=false shop");
    assert_has(
        &skep(&cluster, "stack inspect shop"),
        &["Files:    copy", "Release:  none"],
    );
    let server = Checkout::new(&cluster, Server(FOLLOWER), "one");
    write_app(&server, "3");
    server.deploy("shop");
    assert_eq!(read("shop_app"), "33[x]rs");
}

#[test]
fn a_path_above_a_written_one_includes_its_data() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let db = "  db: {<<: *box, volumes: ['./data/db:/db']}\n";
    checkout.write_services(db);
    checkout.deploy("shop");
    run_in(&cluster, "shop_db", "printf row >/db/table").ok();
    checkout.write("data/notes", "text");
    checkout.write_services(&format!(
        "{db}  backup: {{<<: *box, volumes: ['./data:/all:ro']}}"
    ));
    checkout.deploy("shop");
    assert_eq!(
        run_in(&cluster, "shop_backup", "cat /all/notes /all/db/table").ok(),
        "textrow"
    );

    checkout.write_services(&db.replace("data/db", "other"));
    assert_has(
        &checkout.try_deploy("shop").refused(),
        &["has its data in ./data/db"],
    );
}

#[test]
fn large_paths_reach_every_node_and_roll_back() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "site");
    checkout.write_services(
        "  web: {<<: *box, volumes: ['./html:/html:ro'], deploy: {mode: global, update_config: {parallelism: 0, monitor: 500ms}}}
  app: {<<: *box, volumes: ['./html2:/html']}",
    );
    let write = |file: &str, content: &str| {
        for dir in ["html", "html2"] {
            checkout.write(&format!("{dir}/{file}"), content);
        }
    };
    for number in 0..1500 {
        write(&format!("{}/{number}", number % 10), "page");
    }
    let check = |expected: &str| {
        let script = "cat /html/index; ls /html/*/* | wc -l";
        assert_eq!(run_in(&cluster, "site_app", script).ok(), expected);
        for host in &cluster.hosts {
            let id = &crate::local_data::containers(host, "site_web")[0];
            assert_eq!(
                host.docker(&["exec", id, "sh", "-c", script]).ok(),
                expected
            );
        }
    };
    for version in ["old", "new"] {
        write("index", version);
        assert_has(&checkout.deploy("site"), &["Sending the files of"]);
        check(&format!("{version}1500"));
    }
    let before = task_of(&cluster, "site_app");
    for host in &cluster.hosts[..3] {
        let unchanged = checkout
            .run(&format!("skep -H {} stack deploy site", host.docker_host()))
            .ok();
        assert!(!unchanged.contains("Sending"), "{unchanged}");
    }
    assert_eq!(task_of(&cluster, "site_app"), before);
    skep(&cluster, "stack rollback site");
    check("old1500");
}

#[test]
fn a_rollback_or_restore_that_cannot_bring_the_files_back_fails() {
    let cluster = start();
    let [one, two] = ["one", "two"].map(|name| Checkout::new(&cluster, Laptop, name));
    for (checkout, version) in [(&one, "good"), (&two, "bad")] {
        checkout.write_services("  app: {<<: *box, volumes: ['${PWD}/conf:/conf']}");
        checkout.write("conf/a", version);
        checkout.deploy("shop");
        assert_eq!(run_in(&cluster, "shop_app", "cat /conf/a").ok(), version);
    }
    run_in(&cluster, "shop_app", "printf + >>/conf/a").ok();
    assert_has(
        &two.run("skep stack rollback shop").refused(),
        &["did not succeed", "./conf/a"],
    );

    let record = skep(&cluster, "stack inspect shop");
    let volume = record.rsplit(' ').next().unwrap();
    let repository = cluster.dir().join("backups");
    let backups = |verb: &str| {
        two.run(&format!(
            "RESTIC_PASSWORD=x; export RESTIC_PASSWORD; skep volume {verb} {volume} {repository:?}"
        ))
    };
    backups("backup").ok();
    run_in(&cluster, "shop_app", "rm /conf/a").ok();
    assert_has(
        &backups("restore --force").refused(),
        &["scale its service to 0"],
    );
    backups("restore --force --path files/a").ok();
    assert_eq!(run_in(&cluster, "shop_app", "cat /conf/a").ok(), "bad+");
}

#[test]
fn a_hook_gets_the_new_files_and_an_ignored_directory_restarts_nothing() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let deploy = |migration: &str| {
        checkout.write(&format!("migrations/{migration}"), "");
        checkout.write_services(&format!(
            "  db: {{<<: *box, volumes: ['./data:/data']}}
  app: {{<<: *box, volumes: ['./migrations:/m'], deploy: {{labels: {{skep.pre-deploy: cat /m/{migration}}}}}}}"
        ));
        checkout.write("data/development", migration);
        checkout.deploy("shop")
    };
    checkout.write(".gitignore", "/data\n");
    checkout.run("git init -q").ok();
    assert_has(&deploy("1"), &["Sending ./data, which Git ignores"]);
    let db = task_of(&cluster, "shop_db");
    assert_has(&deploy("2"), &["Not sending ./data"]);
    assert_eq!(task_of(&cluster, "shop_db"), db);
    assert_eq!(skep(&cluster, "service run shop_app ls /m"), "1\n2");
}

#[test]
fn a_task_that_outlives_a_failed_update_gets_its_files_back() {
    let cluster = start();
    let checkout = Checkout::new(&cluster, Laptop, "shop");
    let write = |command: &str| {
        checkout.write_services(&format!(
            "  web: {{<<: *box, command: '{command}', volumes: ['./www:/www'], \
             deploy: {{labels: [skep.data.overlap=true], \
             update_config: {{order: start-first, failure_action: rollback, monitor: 5s}}}}}}"
        ));
    };
    write("sleep 10000");
    checkout.write("www/old", "1");
    checkout.deploy("shop");
    let first = task_of(&cluster, "shop_web");
    // The container cannot start, but the sync comes before that.
    write("/missing");
    fs::remove_file(checkout.path("www/old")).unwrap();
    checkout.write("www/new", "2");
    checkout.try_deploy("shop").refused();
    assert_eq!(task_of(&cluster, "shop_web"), first);
    skep_testkit::eventually("the files are those of the first release", || {
        let listed = run_in(&cluster, "shop_web", "ls /www").ok();
        (listed == "old").then_some(()).ok_or(listed)
    });
}
