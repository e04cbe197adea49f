//! The dashboard as a user sees it, in a real Chromium: a service from its creation to its rollback, a
//! terminal on another node, a stack, a drained node, and a viewer.

mod access;
mod accessibility;
mod api_keys;
mod applications;
pub mod browser;
mod files;
mod forms;
mod git;
mod local_data;
mod logs;
mod problems;
mod releases;
mod runs;
mod sessions;
mod stacks;
mod stateful;
pub mod team;
mod viewer;

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Stdio};

use browser::Browser;
use serde_json::json;
use skep_testkit::{Cluster, ClusterBuilder, Host, Site, TestCluster as _, eventually, inside};

const PROGRAM: &str = env!("CARGO_BIN_EXE_skep");

/// `skep dashboard` for an engine, on the machine of a browser, and the link that it prints.
struct OwnPage {
    child: Child,
    link: String,
}

impl OwnPage {
    fn start(engine: &Host, browser: &Browser) -> Self {
        let mut child = inside(&browser.namespace, PROGRAM)
            .env("DOCKER_HOST", engine.docker_host())
            .env("DOCKER_CONFIG", engine.dir.join("docker"))
            .args(["dashboard", "--no-open"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut link = String::new();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        output.read_line(&mut link).unwrap();
        // The pipe is closed here, which the dashboard must survive.
        Self {
            child,
            link: link.trim().to_owned(),
        }
    }
}

impl Drop for OwnPage {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Hosts with empty disks: the first page warns of a full one.
fn site(builder: ClusterBuilder) -> Site {
    with_two_versions(builder.started_by(|host, _| {
        host.mount_own_disk()?;
        host.start()
    }))
}

/// Hosts whose registry has two versions of an image.
fn with_two_versions(builder: ClusterBuilder) -> Site {
    let site = builder.with_busybox(PROGRAM).unwrap();
    let manager = &site.cluster.hosts[0];
    let next = site.image.replace(":1", ":2");
    manager.docker(&["tag", &site.image, &next]).ok();
    manager.docker(&["push", &next]).ok();
    site
}

#[test]
fn a_dockerd_can_be_managed_too() {
    // Not the standard cluster: the engine is a dockerd, so no skep manager forwards anything.
    let site = with_two_versions(Cluster::managers(1).dockerd());
    let host = &site.cluster.hosts[0];
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(host, &browser);
    browser.open(&page.link);
    browser.see("The swarm is ready.");
    service(&browser, &site);
    terminal(&browser, host);
    logs::scroll_with_docker(&browser, &site);
    // A dockerd has no route for the dashboard's configs, so users are stored through `/configs`.
    team::add_user(host, "ann", "viewer");
    assert!(host.skep(&["dashboard", "user", "ls"]).ok().contains("ann"));
    host.skep(&["dashboard", "user", "rm", "ann"]).ok();
}

#[test]
fn a_user_runs_a_swarm_in_a_browser() {
    let site = site(
        // Not the standard cluster: the steps need tasks on a known node, which two nodes guarantee.
        Cluster::managers(1)
            .in_plain_text()
            .workers(1)
            .daemon_flag("--dashboard=:8443"),
    );
    let [manager, worker] = &site.cluster.hosts[..] else {
        panic!("two hosts");
    };
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(manager, &browser);
    browser.open(&page.link);
    browser.see("The swarm is ready.");
    browser.see(&worker.name);
    service(&browser, &site);
    terminal(&browser, worker);
    forms::untouched_fields_are_preserved(&browser, &site);
    forms::a_service_gets_a_secret(&browser, &site);
    forms::a_new_volume_has_replicas_and_backups(&browser, &site);
    files::files_of_a_container(&browser, &site);
    stacks::stack(&browser, &site);
    drain(&browser, manager, worker);
    releases::history_and_rollback(&browser, &site);
    paths(&browser, manager, worker);
}

/// The page of a node shows its paths once the swarm is encrypted.
fn paths(browser: &Browser, manager: &Host, worker: &Host) {
    let id = worker.docker(&["info", "-f", "{{.Swarm.NodeID}}"]).ok();
    browser.run("location.hash = `#/nodes/${arguments[0]}/paths`", &[&id]);
    browser.see("Traffic between nodes is not encrypted.");
    manager.skep(&["swarm", "update", "--encrypt"]).ok();
    browser.see("Traffic between nodes is encrypted. The MTU is 1");
    browser.see("direct");
}

#[test]
fn problems_are_shown_in_a_browser() {
    let site = site(
        // Not the standard cluster: it stops the only manager, and reads what the worker's page says then.
        Cluster::managers(1)
            .workers(1)
            .daemon_flag("--dashboard=:8443"),
    );
    let [manager, worker] = &site.cluster.hosts[..] else {
        panic!("two hosts");
    };
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(manager, &browser);
    browser.open(&page.link);
    browser.see("The swarm is ready.");
    problems::services_that_fail(&browser, &site);
    problems::newer_image(&browser, &site);
    problems::load(&browser, &site);
    runs::of_a_job_with_a_hook(&browser, &site);
    runs::of_an_upgrade(&browser, &site);
    problems::a_late_answer(&browser, manager);
    problems::a_worker_shows_no_swarm(&browser, worker);
    problems::a_manager_that_stops(&browser, manager, worker);
}

#[test]
fn thousands_of_lines_are_read_in_a_browser() {
    // Not the standard cluster: it tests how the browser scrolls and searches a long log.
    let site = site(Cluster::managers(1));
    let host = &site.cluster.hosts[0];
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(host, &browser);
    browser.open(&page.link);
    browser.see("The swarm is ready.");
    logs::search_and_scroll(&browser, &site);
}

#[test]
fn a_team_shares_a_page() {
    let site = site(Cluster::standard().daemon_flag("--dashboard=:8443"));
    let (manager, worker) = (&site.cluster.hosts[0], &site.cluster.hosts[3]);
    let create = ["service", "create", "--quiet", "--detach", "--name", "web"];
    // A terminal is opened in a task of this node.
    let here = format!("--constraint=node.hostname=={}", manager.name);
    let web = ["--replicas", "4", &here, &site.image, "sleep", "1000"];
    manager.docker(&[&create[..], &web].concat()).ok();
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(manager, &browser);
    browser.open(&page.link);
    browser.see(&worker.name);
    team::a_team(&browser, &site);
}

#[test]
fn the_page_works_with_keyboards_phones_and_low_vision() {
    // Not the standard cluster: it tests layout and keyboard use, with a known number of rows.
    let site = site(Cluster::managers(1).workers(1));
    let [manager, worker] = &site.cluster.hosts[..] else {
        panic!("two hosts");
    };
    for (name, stack) in [("web", "none"), ("shop_db", "shop"), ("shop_cache", "shop")] {
        let label = format!("com.docker.stack.namespace={stack}");
        let create = ["service", "create", "--quiet", "--mode", "global"];
        let run = ["--name", name, "--label", &label, &site.image];
        let program = ["sh", "-c", "trap exit TERM; while :; do sleep 1; done"];
        manager.docker(&[&create[..], &run, &program].concat()).ok();
    }
    let name = "a-name-that-is-longer-than-a-phone-is-wide";
    manager.docker(&["volume", "create", name]).ok();
    let secret = json!({"Name": name, "Data": "eA=="});
    let made = manager.api("POST", "/secrets/create", Some(&secret));
    assert_eq!(made.unwrap().status, 201);
    let browser = Browser::start(&site.client);
    let page = OwnPage::start(manager, &browser);
    browser.open(&page.link);
    browser.see(&worker.name);
    accessibility::buttons_stay(&browser);
    accessibility::keyboard_navigation(&browser, worker);
    accessibility::in_a_terminal(&browser);
    accessibility::long_content(&browser);
    accessibility::on_a_phone(&browser);
    accessibility::all_views_are_accessible(&browser, manager);
}

fn service(browser: &Browser, site: &Site) {
    browser.click("Services");
    browser.click("New service");
    browser.fill("image", &site.image);
    browser.fill("name", "web");
    browser.fill("replicas", "2");
    browser.fill(
        "command",
        "sh -c 'trap exit TERM; while :; do echo hello from $HOSTNAME; sleep 1 & wait $!; done'",
    );
    browser.click("Create");
    browser.see("2/2");
    browser.screenshot("service");

    browser.click("Scale");
    browser.fill("replicas", "4");
    browser.see("2 tasks will start");
    browser.click("Scale");
    browser.see("4/4");

    browser.click("Update");
    let next = site.image.replace(":1", ":2");
    browser.fill("image", &next);
    browser.see("4 tasks will be replaced, 1 at a time");
    browser.click("Update");
    browser.see(&next);
    browser.see("of 4 tasks updated");
    browser.screenshot("update");
    let manager = &site.cluster.hosts[0];
    until_update(manager, "completed");

    browser.click("Logs");
    browser.see("hello from");
    browser.screenshot("logs");
    browser.click("Roll back");
    browser.see("The previous version will be restored");
    browser.click("Roll back");
    until_update(manager, "rollback_completed");
    browser.see(&site.image);
    browser.see("4/4");
}

fn until_update(manager: &Host, wanted: &str) {
    eventually("the update ends", || {
        let service = manager.api("GET", "/services/web", None).unwrap().json();
        let state = &service["UpdateStatus"]["State"];
        (state == wanted).then_some(()).ok_or(state.to_string())
    });
}

/// In a container of the node that the page does not ask itself.
pub(crate) fn terminal(browser: &Browser, worker: &Host) {
    browser.click("Nodes");
    browser.click(&worker.name);
    browser.click("web.");
    browser.click("Terminal");
    eventually("the terminal has a prompt", || {
        let text = browser.text();
        text.contains('#').then_some(()).ok_or(text)
    });
    browser.keys("echo $((6*7))nd street\n");
    browser.see("42nd street");
    browser.screenshot("terminal");
    browser.click("Files");
    browser.see("etc/");
    // The shell has gone on.
    browser.click("Terminal");
    browser.see("42nd street");
    browser.keys("echo $((7*7))ers\n");
    browser.see("49ers");
}

fn drain(browser: &Browser, manager: &Host, worker: &Host) {
    browser.click("Overview");
    browser.see("No problems detected.");
    browser.screenshot("swarm");
    browser.click("Nodes");
    browser.click(&worker.name);
    browser.click("Drain");
    browser.see("will stop here and start elsewhere");
    browser.click("Drain");
    browser.see("drained");
    eventually("the node is empty", || {
        let filters = format!(
            "{{\"node\":[\"{}\"],\"desired-state\":[\"running\"]}}",
            worker.name
        );
        let filters = filters
            .replace('"', "%22")
            .replace('{', "%7B")
            .replace('}', "%7D");
        let tasks = manager.api("GET", &format!("/tasks?filters={filters}"), None);
        let tasks = tasks.unwrap().json();
        let count = tasks.as_array().map_or(usize::MAX, Vec::len);
        (count == 0).then_some(()).ok_or(tasks.to_string())
    });
}
