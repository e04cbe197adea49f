//! A stack from its file: written with mistakes, deployed in spite of others, stopped and started.

use std::process::Stdio;

use skep_testkit::{ChildGuard, Site, eventually};

use crate::dashboard::browser::Browser;
use crate::dashboard::forms::set;

const FILE: &str = ".code textarea";

/// Stays silent until three connections have been open for five seconds. Then it creates a file and exits.
const SILENT: &str = "
import socket, sys, time
server = socket.create_server(('', 5999))
clients = [server.accept() for _ in range(3)]
time.sleep(5)
open(sys.argv[1], 'w')";

fn file(browser: &Browser) -> String {
    let text = browser.run(
        "return document.querySelector('.code textarea')?.value",
        &[],
    );
    text.as_str().unwrap_or_default().to_owned()
}

fn await_file(browser: &Browser, wanted: &str) {
    eventually("the file is shown", || {
        let shown = file(browser);
        (shown == wanted).then_some(()).ok_or(shown)
    });
}

pub fn stack(browser: &Browser, site: &Site) {
    browser.click("Stacks");
    browser.click("New stack");
    browser.fill("stack", "shop.x");
    browser.see("A stack name may only contain letters, digits, - and _.");
    browser.fill("stack", "shop");
    browser.see("The file is valid.");
    set(
        browser,
        FILE,
        "services:\n  db:\n    image: x\n   ports: 1\n",
    );
    browser.see("did not find expected key");
    set(
        browser,
        FILE,
        "services:\n  db:\n    image: x\n  cache:\n    imagee: x\n",
    );
    browser.see("Additional property imagee is not allowed");
    let marks = "return [document.querySelector('.is-wrong')?.textContent.trim(), String(Boolean(document.querySelector('.is-old')))].join()";
    browser.until("the line is marked", marks, "5,true");

    // The draft is kept while the user visits other views.
    let image = site.image.replace(":1", ":${TAG}");
    let text = format!(
        "services:\n  db:\n    image: {image}\n    command: [sleep, '1000']\n    stop_grace_period: 1s\n    ports: ['8765:80']\n    deploy: {{replicas: 2}}\n  \
         cache:\n    image: {image}\n    command: [sleep, '1000']\n    stop_grace_period: 1s\n    deploy: {{mode: global}}\n"
    );
    set(browser, FILE, &text);
    browser.fill("variables", "TAG=1");
    browser.see("The file is valid.");
    browser.click("Services");
    browser.see("New service");
    browser.click("Stacks");
    browser.click("New stack");
    await_file(browser, &text);
    browser.screenshot("stack");

    a_taken_port_changes_nothing(browser, site);
    browser.click("New stack");
    await_file(browser, &text);
    // The port is free now, and the editor notices that without an edit.
    browser.see("The file is valid.");
    browser.click("Deploy");
    browser.see("shop deployed.");
    browser.see("2/2");

    // The file and its variables are kept with the stack.
    browser.click("File");
    await_file(browser, &text);
    let variables = "return document.querySelector('[name=variables]').value";
    browser.until("the variables are shown", variables, "TAG=1");
    stop_and_start(browser, site);
    an_unresponsive_registry(browser, site);
}

fn a_taken_port_changes_nothing(browser: &Browser, site: &Site) {
    const REFUSAL: &str = "taken publishes port 8765 already.";
    let docker = |line: &str| {
        site.cluster.hosts[0]
            .docker(&Vec::from_iter(line.split(' ')))
            .ok()
    };
    docker(&format!(
        "service create --quiet --name taken --publish 8765:80 {} sleep 1000",
        site.image
    ));
    browser.click("Deploy");
    for place in [".deploy-bar [role=alert]", "#mistake"] {
        let shown = format!("return document.querySelector('{place}')?.textContent");
        browser.until("the refusal is shown", &shown, REFUSAL);
    }
    let label = "com.docker.stack.namespace=shop";
    for kind in ["network", "service"] {
        assert_eq!(docker(&format!("{kind} ls -q -f label={label}")), "");
    }
    docker("service rm taken");

    // A failed deployment by Docker's command line leaves the network, so the stack is listed.
    docker(&format!(
        "network create -d overlay --label {label} shop_default"
    ));
    browser.click("Stacks");
    browser.see("no services");
}

fn stop_and_start(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let replicas = || {
        let all = ["service", "ls", "--format", "{{.Name}} {{.Replicas}}"];
        let all = manager.docker(&all).ok();
        let mut all: Vec<&str> = all
            .lines()
            .filter(|line| line.starts_with("shop"))
            .collect();
        all.sort_unstable();
        all.join(", ")
    };
    let hosts = site.cluster.hosts.len();
    for (verb, wanted) in [
        ("Stop", "shop_cache 0/0, shop_db 0/0".to_owned()),
        ("Start", format!("shop_cache {hosts}/{hosts}, shop_db 2/2")),
    ] {
        browser.click(verb);
        browser.see("shop_db: 2 tasks");
        browser.see("shop_cache: one task per node");
        browser.click(verb);
        eventually(verb, || {
            let now = replicas();
            (now == wanted).then_some(()).ok_or(now)
        });
    }
    browser.run("location.hash = '#/services/shop_db/versions'", &[]);
    browser.see("Earlier releases");
    assert!(!browser.text().contains("Roll back"));
}

/// All registries are asked at once, and the deployment waits for them.
fn an_unresponsive_registry(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let has_ended = manager.dir.join("registry-has-ended");
    let silent = manager
        .inside("python3")
        .args(["-c", SILENT])
        .arg(&has_ended)
        .stdout(Stdio::null())
        .spawn();
    let _silent = ChildGuard(silent.unwrap());
    let image = format!("{}:5999/x", manager.address);
    let service = |name: &str| format!("  {name}:\n    image: {image}/{name}\n");
    let services: String = ["a", "b", "c"].map(service).concat();
    browser.click("Stacks");
    browser.click("New stack");
    browser.fill("stack", "slow");
    set(browser, FILE, &format!("services:\n{services}"));
    browser.see("The file is valid.");
    browser.click("Deploy");
    browser.see("slow deployed.");
    assert!(has_ended.exists());
    browser.click("Remove");
    browser.see("3 services will stop");
    // The dialog follows the stack while it is open.
    manager.docker(&["service", "rm", "slow_c"]).ok();
    browser.see("2 services will stop");
    browser.click("Remove");
    browser.see("slow removed.");
}
