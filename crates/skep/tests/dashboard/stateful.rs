//! A service with a domain, a replicated volume and a backup schedule is set up and restored by forms alone.

use skep_testkit::{Cluster, Host, TestCluster as _, eventually};

use crate::dashboard::browser::Browser;
use crate::dashboard::forms::set;
use crate::dashboard::{PROGRAM, accessibility, team};

/// Each task adds its own line to the page that it serves.
const SERVER: &str =
    "sh -c 'echo $HOSTNAME >> /data/index.html; trap exit TERM; httpd -f -h /data & wait'";

#[test]
fn an_operator_sets_up_and_restores_a_stateful_service_by_forms_alone() {
    let cluster = Cluster::standard().daemon_flag("--dashboard=:8443");
    let site = cluster.with_busybox(PROGRAM).unwrap();
    let follower = &site.cluster.hosts[0];
    team::add_user(follower, "bob", "operator");
    let browser = Browser::start(&site.client);
    browser.open(&team::served_address(follower));
    team::log_in(&browser, "bob", team::PASSWORD);

    let destination = site.cluster.dir().join("backups");
    create_volume(&browser, destination.to_str().unwrap());
    create_service(&browser, &site.image);
    let backed_up = served_lines(follower, 1);
    back_up(&browser);
    follower.skep(&["volume", "test-restore", "orders"]).ok();
    browser.see("passed in");
    change_schedule(&browser);
    let later = served_lines(follower, 2);
    restore(&browser);
    let restored = served_lines(follower, 2);
    assert_eq!(restored[0], backed_up[0]);
    assert_ne!(restored[1], later[1]);

    see_domain(&browser);
    accessibility::tables_fit(
        &browser,
        &[
            "volumes",
            "backups",
            "backups/orders",
            "images",
            "domains",
            "domains/certificates",
        ],
    );
    failed_requests_are_shown(&browser);
}

fn create_volume(browser: &Browser, destination: &str) {
    browser.click("Secrets");
    browser.click("New secret");
    browser.fill("name", "backup-keys");
    browser.fill("content", "RESTIC_PASSWORD=secret");
    browser.click("Create");
    browser.see("backup-keys created.");
    browser.click("Volumes");
    browser.click("New volume");
    browser.fill("name", "orders");
    browser.fill("size", "32m");
    set(browser, "[name=copies]", "on 2 nodes");
    // No scheduled backup may fall into the test.
    set(browser, "[name='skep.backup']", "@every 8760h");
    set(browser, "[name='skep.backup.to']", destination);
    set(browser, "[name='skep.backup.secret']", "backup-keys");
    browser.click("Create");
    browser.see("orders created.");
}

fn create_service(browser: &Browser, image: &str) {
    browser.click("Services");
    browser.click("New service");
    browser.fill("image", image);
    browser.fill("name", "shop");
    browser.fill("command", SERVER);
    browser.fill("names", "shop.test:80");
    browser.click("Add mount");
    browser.fill("mounts-0-source", "orders");
    browser.fill("mounts-0-target", "/data");
    browser.click("Create");
    browser.see("1/1");
    browser.see("https://shop.test");
    browser.see(": primary");
    browser.see(" s old");
    browser.click("Metrics");
    browser.see("Last hour");
}

fn back_up(browser: &Browser) {
    browser.click("Backups");
    browser.click("orders");
    browser.see("Next backup");
    browser.click("Back up");
    browser.see("The volume stays in use.");
    browser.click("Back up");
    browser.see("orders backed up.");
    browser.see("complete");
}

/// Saving the schedule replaces the task.
fn change_schedule(browser: &Browser) {
    browser.click("Edit schedule");
    browser.fill("skep.backup.keep", "7d,4w");
    browser.click("Save");
    browser.see("Schedule saved.");
    browser.see("7d,4w");
}

fn restore(browser: &Browser) {
    browser.click("Restore");
    browser.see("The volume is in use. Scale shop to 0 first.");
    scale(browser, "0");
    browser.click("Backups");
    browser.click("orders");
    browser.click("Restore");
    browser.see("Changes made since then are lost.");
    let hold_request = "const send = window.fetch; window.fetch = (path, options) => String(path).includes('/restore?') \
        ? new Promise((go) => window.release = go).then(() => send(path, options)) : send(path, options)";
    browser.run(hold_request, &[]);
    browser.click("Restore");
    // Nothing could stop it now, so Cancel is not offered.
    browser.see("continues if you close the dialog");
    assert!(!browser.text().contains("Cancel"));
    browser.click("Close");
    browser.run("window.release()", &[]);
    browser.see("orders restored.");
    scale(browser, "1");
}

fn scale(browser: &Browser, replicas: &str) {
    browser.click("shop");
    browser.see("Versions");
    // The end of an update changes the service's version, which would fail another update at that moment.
    let is_updating = "return Boolean(document.querySelector('.progress'))";
    browser.until("no update runs", is_updating, "false");
    browser.click("Scale");
    browser.fill("replicas", replicas);
    browser.click("Scale");
    browser.see(&format!("{replicas}/{replicas}"));
}

fn see_domain(browser: &Browser) {
    browser.click("Domains");
    let has_traffic = "return [...document.querySelectorAll('[data-name=Requests]')].some((cell) => parseInt(cell.textContent) > 0)";
    browser.until("requests are counted", has_traffic, "true");
    browser.see("https://shop.test");
    browser.click("Certificates");
    browser.see("swarm CA");
}

/// Also while the view still has an earlier response to show.
fn failed_requests_are_shown(browser: &Browser) {
    browser.click("Backups");
    browser.see("@every 8760h");
    let fail = "window.fetch = async () => new Response('<b>no leader</b>', {status: 503})";
    browser.run(fail, &[]);
    browser.see("Could not load /volumes: <b>no leader</b>");
}

/// Waits until the page behind the domain has `count` lines.
fn served_lines(host: &Host, count: usize) -> Vec<String> {
    eventually("the domain serves the volume's page", || {
        let mut curl = host.inside("curl");
        curl.args(["--silent", "--fail", "--insecure", "--max-time", "5"]);
        curl.args(["--resolve", "shop.test:443:127.0.0.1", "https://shop.test/"]);
        let page = String::from_utf8(curl.output().unwrap().stdout).unwrap();
        let lines: Vec<String> = page.lines().map(str::to_owned).collect();
        (lines.len() == count).then_some(lines).ok_or(page)
    })
}
