//! A service with a local volume is created, planned and moved in the browser, and moved back by the command line.

use skep_testkit::{Cluster, TestCluster as _, eventually};

use crate::dashboard::browser::Browser;
use crate::dashboard::forms::set;
use crate::dashboard::{PROGRAM, team};

#[test]
fn an_operator_sees_and_moves_the_data_of_a_service() {
    let cluster = Cluster::standard().daemon_flag("--dashboard=:8443");
    let site = cluster.with_busybox(PROGRAM).unwrap();
    let hosts = &site.cluster.hosts;
    let follower = &hosts[0];
    team::add_user(follower, "bob", "operator");
    let browser = Browser::start(&site.client);
    browser.open(&team::served_address(follower));
    team::log_in(&browser, "bob", team::PASSWORD);

    browser.click("Services");
    browser.click("New service");
    browser.fill("image", &site.image);
    browser.fill("name", "db");
    browser.fill("command", "sh -c 'trap exit TERM; sleep 100000 & wait'");
    browser.click("Add mount");
    browser.fill("mounts-0-source", "rows");
    browser.fill("mounts-0-target", "/data");
    browser.click("Create");
    browser.see("1/1");
    browser.see("rows is on");
    let get = |path: &str| follower.api("GET", path, None).unwrap().json();
    assert_eq!(
        get("/services/db")["Spec"]["Labels"]["skep.lost-after"],
        "never"
    );
    let data = get("/services/db/data");
    let first = data[0]["Hostname"].as_str().unwrap();
    let second = &hosts.iter().find(|it| it.name != first).unwrap().name;

    browser.run("location.hash += '/settings'", &[]);
    browser.click("Edit settings");
    set(&browser, "[name=parallelism]", "2");
    browser.see("No tasks will be restarted.");
    set(&browser, "[name=names]", "db.test:80");
    browser.see("1 task will be replaced");
    browser.click("Cancel");

    browser.click("Move");
    set(&browser, "[name=target]", second);
    browser.see("The volumes are copied");
    browser.click("Move");
    browser.see(&format!("rows is on {second}"));
    browser.click("Volumes");
    browser.click("Show all nodes");
    browser.see(&format!("rows-of-{first}"));

    follower.skep(&["service", "move", "db.1", first]).ok();
    eventually("only the first node has the volume", || {
        let all = follower
            .skep(&["volume", "ls", "--swarm", "--format", "{{.Name}} {{.Node}}"])
            .ok();
        let is_moved = all
            .lines()
            .filter_map(|it| it.strip_prefix("rows "))
            .eq([first]);
        is_moved.then_some(()).ok_or(all)
    });
}
