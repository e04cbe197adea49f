//! Forms of services change only the edited fields, and give services what the swarm has: secrets, configs,
//! networks, private images.

use base64::Engine as _;
use serde_json::{Value, json};
use skep_testkit::{Host, Site, eventually};

use crate::dashboard::browser::Browser;

/// Sets a field that cannot be typed into in one way on all systems: a list to choose from, or several lines.
pub fn set(browser: &Browser, field: &str, value: &str) {
    let script = "const one = document.querySelector(arguments[0]); if (!one) return false; \
        const option = [...(one.options ?? [])].find((option) => option.text === arguments[1]); \
        if (one.options && !option) return false; \
        one.value = option ? option.value : arguments[1]; \
        one.dispatchEvent(new Event('input', {bubbles: true})); return true";
    eventually(&format!("{field} can be set"), || {
        let is_set = browser.run(script, &[field, value]) == true;
        is_set.then_some(()).ok_or_else(|| browser.text())
    });
}

fn make(manager: &Host, path: &str, body: &Value) -> String {
    let made = manager.api("POST", path, Some(body)).unwrap();
    assert_eq!(made.status, 201, "{}", made.text());
    let made = made.json();
    let id = made["ID"].as_str().or(made["Id"].as_str());
    id.unwrap().to_owned()
}

fn spec(manager: &Host, service: &str) -> Value {
    let path = format!("/services/{service}");
    manager.api("GET", &path, None).unwrap().json()["Spec"].clone()
}

/// A service with everything that the API knows: lines, spaces, the longest numbers, what no form shows.
fn full_service(site: &Site) -> Value {
    let manager = &site.cluster.hosts[0];
    let file = |name: &str| json!({"Name": name, "Data": "eA=="});
    let network = json!({"Name": "full-network", "Driver": "overlay"});
    let text = include_str!("full-service.json")
        .replace("IMAGE", &site.image)
        .replace("NETWORK", &make(manager, "/networks/create", &network))
        .replace(
            "SECRET",
            &make(manager, "/secrets/create", &file("full-secret")),
        )
        .replace(
            "CONFIG",
            &make(manager, "/configs/create", &file("full-config")),
        );
    serde_json::from_str(&text).unwrap()
}

/// One field is changed, and then a port: all else is as it was.
pub fn untouched_fields_are_preserved(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    make(manager, "/services/create", &full_service(site));
    let mut wanted = spec(manager, "full");
    let env = &wanted["TaskTemplate"]["ContainerSpec"]["Env"];
    assert_eq!(env[2], "WINDOWS=a\r\nb\r\n", "{env}");

    browser.click("Services");
    browser.click("full");
    browser.click("Settings");
    browser.click("Edit settings");
    browser.see("No changes.");
    let shown = "return document.querySelector('.differences')?.innerText";
    // A forgotten unit is visible in the preview.
    browser.fill("memory", "80");
    browser.until("bytes are shown", shown, "Memory limit\n64M\n80B");
    browser.keys("M");
    browser.until("only what changes", shown, "Memory limit\n64M\n80M");
    browser.screenshot("settings");
    browser.click("Save");
    browser.see("full updated.");
    wanted["TaskTemplate"]["Resources"]["Limits"]["MemoryBytes"] = (80 << 20).into();
    assert_eq!(spec(manager, "full"), wanted);

    // The button moves while the update is shown, so a click could miss it.
    let state = "skep service inspect -f {{.UpdateStatus.State}} full";
    crate::operations::await_text(manager, state, "completed");
    eventually("the update is no longer shown", || {
        let text = browser.text();
        (!text.contains("task updated")).then_some(()).ok_or(text)
    });
    browser.click("Edit settings");
    browser.fill("ports-0-published", "8093");
    browser.see("8093 → 80 (host mode)");
    browser.fill("env-1-value", "b");
    browser.click("Save");
    eventually("the port has changed", || {
        let now = spec(manager, "full");
        let port = &now["EndpointSpec"]["Ports"][0]["PublishedPort"];
        (*port == 8093).then_some(()).ok_or(port.to_string())
    });
    wanted["EndpointSpec"]["Ports"][0]["PublishedPort"] = 8093.into();
    wanted["TaskTemplate"]["ContainerSpec"]["Env"][1] = "SPACES=b".into();
    assert_eq!(spec(manager, "full"), wanted);
    manager.docker(&["service", "rm", "full"]).ok();
}

/// A key with its line breaks gets into a container, from a private registry's image.
pub fn a_service_gets_a_secret(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    browser.click("Secrets");
    browser.click("New secret");
    browser.fill("name", "pem");
    browser.fill("content", "BEGIN\nsecond line\nEND");
    browser.click("Create");
    browser.see("pem created.");

    // The credentials of `docker login` are used.
    let dir = manager.dir.parent().unwrap();
    let (private, account) = site.registry.with_account(&site.client, dir).unwrap();
    let auth = base64::engine::general_purpose::STANDARD.encode(account.join(":"));
    let config = manager.dir.join("docker");
    std::fs::create_dir_all(&config).unwrap();
    let auths = json!({"auths": {&private.name: {"auth": auth}}});
    std::fs::write(config.join("config.json"), auths.to_string()).unwrap();

    browser.click("Services");
    browser.click("New service");
    browser.fill(
        "image",
        &site.image.replace(&site.registry.name, &private.name),
    );
    browser.fill("name", "reader");
    browser.fill(
        "command",
        "sh -c 'cat /run/secrets/pem; trap exit TERM; while :; do sleep 1; done'",
    );
    browser.click("Add secret");
    set(browser, "[name=secrets-0-id]", "pem");
    browser.click("Add network");
    set(browser, "[name=networks-0-target]", "full-network");
    browser.click("Add mount");
    browser.fill("mounts-0-source", "books");
    browser.fill("mounts-0-target", "/books");
    browser.screenshot("new-service");
    browser.click("Create");
    browser.see("1/1");
    browser.click("Logs");
    browser.see("second line");
    let task = &spec(manager, "reader")["TaskTemplate"];
    let image = task["ContainerSpec"]["Image"].as_str().unwrap();
    assert!(image.contains("@sha256:"), "{image}");
    assert_eq!(task["ContainerSpec"]["Mounts"][0]["Source"], "books");
    assert_eq!(task["Networks"].as_array().unwrap().len(), 1);
    manager.docker(&["service", "rm", "reader"]).ok();
    std::fs::remove_file(config.join("config.json")).unwrap();
}

pub fn a_new_volume_has_replicas_and_backups(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    browser.click("Volumes");
    browser.click("New volume");
    browser.fill("name", "orders");
    browser.fill("size", "32m");
    set(browser, "[name=copies]", "on 2 nodes");
    set(browser, "[name='skep.backup']", "@daily");
    set(browser, "[name='skep.backup.keep']", "a while");
    browser.click("Equivalent command");
    browser.see("--driver skep --opt copies=2 --opt size=32m");
    browser.click("Create");
    browser.see("invalid value of label skep.backup.keep");
    set(browser, "[name='skep.backup.keep']", "7d");
    browser.click("Create");
    // The data roots of this test are in memory.
    browser.see("copies=2 needs 2 nodes that can store the volume");
    set(browser, "[name=copies]", "none");
    browser.click("Create");
    browser.see("the driver skep needs a local disk");
    set(browser, "[name=size]", "");
    browser.click("Create");
    browser.see("orders created.");
    let volume = manager.api("GET", "/volumes/orders", None).unwrap().json();
    assert_eq!(volume["Driver"], "local");
    assert_eq!(volume["Labels"]["skep.backup"], "@daily");
    browser.click("New volume");
    browser.fill("name", "orders");
    browser.click("Create");
    browser.see("A volume named orders exists already.");
    browser.click("Cancel");
    manager.docker(&["volume", "rm", "orders"]).ok();
}
