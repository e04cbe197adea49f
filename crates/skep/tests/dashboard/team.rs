//! A team's dashboard: roles, registries, API keys and the audit log.

use std::io::Write as _;
use std::process::Stdio;

use serde_json::{Value, json};
use skep_testkit::{Host, Site, eventually};

use crate::dashboard::browser::Browser;
use crate::dashboard::{PROGRAM, accessibility};

/// A password of the test.
pub const PASSWORD: &str = "correct horse";

/// Adds a dashboard user.
pub fn add_user(manager: &Host, name: &str, role: &str) {
    let mut add = manager
        .inside(PROGRAM)
        .env("DOCKER_HOST", manager.docker_host())
        .env("DOCKER_CONFIG", manager.dir.join("docker"))
        .args(["dashboard", "user", "add", name, "--role", role])
        .arg("--password-stdin")
        .stdin(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = add.stdin.take().unwrap();
    input.write_all(PASSWORD.as_bytes()).unwrap();
    drop(input);
    assert!(add.wait().unwrap().success());
}

/// Waits until a manager serves its dashboard, which it does once a user exists.
pub fn served_address(manager: &Host) -> String {
    eventually("the dashboard is served", || {
        let log = std::fs::read_to_string(manager.dir.join("daemon.log")).unwrap();
        log.contains("dashboard is served").then_some(()).ok_or(log)
    });
    format!("https://{}:8443/", manager.address)
}

pub fn log_in(browser: &Browser, name: &str, password: &str) {
    browser.fill("name", name);
    browser.fill("password", password);
    browser.click("Log in");
}

/// The status and the message of what the page's server answers to a request of the page.
fn asked(browser: &Browser, path: &str, body: &Value) -> (Value, String) {
    let ask = "return fetch(arguments[0], {method: 'POST', body: arguments[1], headers: {'content-type': 'application/json'}})\
        .then(async (answer) => [answer.status, await answer.text()])";
    let answer = browser.run(ask, &[path, &body.to_string()]);
    (answer[0].clone(), answer[1].to_string())
}

/// The page of a team, by HTTPS: it is served once a user exists, and enforces the roles.
pub fn a_team(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    add_user(manager, "ann", "viewer");
    add_user(manager, "bob", "operator");
    let users = manager.skep(&["dashboard", "user", "ls"]).ok();
    assert!(
        users.contains("viewer") && users.contains("operator"),
        "{users}"
    );
    let address = served_address(manager);
    // HTTP is redirected to HTTPS.
    browser.open(&address.replace("https", "http"));
    browser.see("Password");
    let violations = accessibility::violations(browser, "login");
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    log_in(browser, "ann", "wrong horse");
    browser.see("invalid user name or password");
    log_in(browser, "ann", PASSWORD);
    browser.see("ann");
    as_a_viewer(browser);
    browser.click("Change password");
    browser.fill("oldPassword", PASSWORD);
    browser.fill("newPassword", "battery staple");
    browser.fill("confirmation", "battery staple");
    browser.click("Save");
    browser.see("Password");
    log_in(browser, "ann", "battery staple");
    browser.click("ann · Log out");
    browser.see("Password");
    log_in(browser, "bob", PASSWORD);
    browser.see("bob · Log out");
    as_an_operator(browser);
    browser.click("bob · Log out");
    browser.see("Password");
    add_user(manager, "carl", "admin");
    log_in(browser, "carl", PASSWORD);
    browser.see("carl · Log out");
    registries(browser, site);
    an_api_key(browser, manager);
    role_changes_apply_at_once(browser, manager);

    let log = std::fs::read_to_string(manager.data_root().join("dashboard-audit.log")).unwrap();
    let entries: Vec<Value> = log
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    for (who, count) in [("ann", 1), ("bob", 4)] {
        let refused = |entry: &&Value| entry["who"] == who && entry["result"] == "refused";
        assert_eq!(entries.iter().filter(refused).count(), count, "{log}");
    }
    assert!(
        !log.contains(PASSWORD) && log.contains("invalid user name or password"),
        "{log}"
    );
    assert!(log.contains("port forwarding to web (GET"), "{log}");
}

/// Sees no button for what is not allowed, and is refused all the same.
fn as_a_viewer(browser: &Browser) {
    browser.click("Services");
    browser.click("web");
    browser.see("Settings");
    let text = browser.text();
    assert!(
        !text.contains("Restart") && !text.contains("Scale"),
        "{text}"
    );
    let (status, message) = asked(browser, "/api/containers/prune", &json!({}));
    assert_eq!(status, 403, "{message}");
    assert!(
        message.contains("ann has the viewer role, and this requires the operator role"),
        "{message}"
    );
    // Links of others lead to refusals, not to empty pages.
    go(browser, "#/plugins");
    browser.see("Access to plugins requires the admin role.");
    go(browser, "#/alerts");
    browser.see("Only admins can see and change the webhook.");
    go(browser, "#/people");
    browser.see("Access to users requires the admin role.");
    browser.click("Containers");
    browser.click("web.");
    browser.see("Metrics");
    let place = browser.run("return location.hash", &[]);
    for (part, refusal) in [("files", "files"), ("terminal", "terminals")] {
        go(browser, &format!("{}/{part}", place.as_str().unwrap()));
        browser.see(&format!("Access to {refusal} requires the operator role."));
    }
}

/// Runs what there is to run, and cannot become an administrator through the configs that store users.
fn as_an_operator(browser: &Browser) {
    browser.click("Services");
    browser.click("web");
    browser.see("Restart");
    let plain = json!({"Name": "greeting", "Data": "aGVsbG8="});
    assert_eq!(asked(browser, "/api/configs/create", &plain).0, 201);
    let record = json!({"name": "eve", "role": "administers"}).to_string();
    let labels = json!({"skep.dashboard": "person", "skep.dashboard.record": record});
    let by_label = json!({"Name": "x", "Data": "eA==", "Labels": labels});
    let by_name = json!({"name": "skep-dashboard-key", "Data": "eA=="});
    let text =
        "services: {}\nconfigs:\n  x:\n    name: NAME\n    content: skep\n    labels: LABELS\n";
    let file = |name: &str, labels: &Value| {
        let text = text.replace("NAME", name);
        json!({"name": "x", "text": text.replace("LABELS", &labels.to_string())})
    };
    for (path, body) in [
        ("/api/configs/create", by_label),
        ("/api/configs/create", by_name),
        ("/stack/deploy", file("x", &labels)),
        ("/stack/deploy", file("skep-dashboard-key", &json!({}))),
    ] {
        let (status, message) = asked(browser, path, &body);
        assert_eq!(status, 403, "{path} {body}: {message}");
    }
}

/// Follows a link within the page.
fn go(browser: &Browser, hash: &str) {
    browser.run("location.hash = arguments[0]", &[hash]);
}

/// An administrator enters an account once, and every node gets private images with it.
fn registries(browser: &Browser, site: &Site) {
    let manager = &site.cluster.hosts[0];
    let dir = site.cluster.dir();
    let (private, [user, password]) = site.registry.with_account(&site.client, dir).unwrap();
    let image = site.image.replace(&site.registry.name, &private.name);
    let refused = manager.docker(&["pull", &image]);
    assert_ne!(refused.code, 0, "{}", refused.stdout);

    browser.click("Registries");
    browser.click("New registry");
    browser.fill("address", &private.name);
    browser.fill("user", user);
    browser.fill("password", "wrong horse");
    browser.click("Save");
    browser.see("unauthorized");
    browser.fill("password", password);
    browser.click("Save");
    browser.see(&format!("Credentials for {} saved.", private.name));

    let run = [
        "service", "create", "--quiet", "--name", "private", "--mode", "global",
    ];
    let made = manager.docker(&[&run[..], &[&image, "sleep", "1000"]].concat());
    assert_eq!(made.code, 0, "{}", made.stderr);
    let secrets = manager.api("GET", "/secrets", None).unwrap().text();
    assert!(
        secrets.contains(&private.name) && !secrets.contains(password),
        "{secrets}"
    );
    let id = manager
        .docker(&["secret", "ls", "--quiet", "--filter", "label=skep.registry"])
        .ok();
    let name = manager
        .docker(&["secret", "inspect", "--format", "{{.Spec.Name}}", id.trim()])
        .ok();
    let add = ["service", "update", "--secret-add", name.trim(), "private"];
    let stolen = manager.docker(&add);
    assert!(
        stolen.stderr.contains("which no service can read"),
        "{}",
        stolen.stderr
    );
    manager.docker(&["service", "rm", "private"]).ok();
}

/// A program with an API key does what its role allows, by Docker's own command line, and is in the audit log.
fn an_api_key(browser: &Browser, manager: &Host) {
    browser.click("Users");
    browser.see("bob created the config greeting");
    browser.click("New API key");
    browser.fill("name", "ci");
    browser.click("Create key");
    browser.see("Copy the key now. It will not be shown again.");
    let key = browser.run(
        "return document.querySelector('dialog .copyable code').textContent",
        &[],
    );
    browser.click("Close");
    let config = manager.dir.join("machine");
    std::fs::create_dir_all(&config).unwrap();
    let headers =
        json!({"HttpHeaders": {"Authorization": format!("Bearer {}", key.as_str().unwrap())}});
    std::fs::write(config.join("config.json"), headers.to_string()).unwrap();
    let run = |program: &str, args: &[&str]| {
        let mut docker = manager.inside(program);
        let address = format!("tcp://{}:8443", manager.address);
        docker
            .arg("--config")
            .arg(&config)
            .args(["-H", &address, "--tls", "--tlscacert="])
            .args(args);
        let done = docker.output().unwrap();
        let text = [done.stdout, done.stderr].concat();
        (done.status.success(), String::from_utf8(text).unwrap())
    };
    let docker = |args: &[&str]| run("docker", args);
    let skep = |args: &[&str]| run(manager.program.to_str().unwrap(), args);
    assert_eq!(
        skep(&["service", "exec", "web", "echo", "hi"]),
        (true, "hi\n".to_owned())
    );
    let (is_done, text) = skep(&["swarm", "upgrade", "/bin/true"]);
    assert!(
        !is_done && text.contains("ci has the operator role"),
        "{text}"
    );
    let (is_done, text) = docker(&["service", "scale", "--detach", "web=3"]);
    assert!(is_done, "{text}");
    let (is_done, text) = docker(&["node", "update", "--availability", "drain", &manager.name]);
    assert!(
        !is_done && text.contains("ci has the operator role"),
        "{text}"
    );
    browser.click("Overview");
    browser.click("Users");
    browser.see("ci scaled web from 4 to 3");
    browser.see("ci was denied: swarm upgrade");
    browser.see("ci ran a command in the container web.");

    assert_eq!(
        asked(browser, "/people", &json!({"name": "ci", "role": "viewer"})).0,
        200
    );
    let (is_done, text) = skep(&["service", "port-forward", "web", ":80"]);
    assert!(
        !is_done
            && text.starts_with(
                "Error response from daemon: permission denied: ci has the viewer role"
            ),
        "{text}"
    );
}

/// A lower role takes buttons and terminals away at once, and a removal the page.
fn role_changes_apply_at_once(browser: &Browser, manager: &Host) {
    let set =
        |name: &str, role: &str| asked(browser, "/people", &json!({"name": name, "role": role}));
    let (status, message) = set("carl", "looks");
    assert!(
        status == 400 && message.contains("carl is the last admin"),
        "{message}"
    );
    assert_eq!(set("bob", "admin").0, 200);
    let role = "return fetch('/people').then((answer) => answer.json()).then((all) => all.find((user) => user.name === 'bob').role)";
    browser.until("the API returns the released name", role, "administers");
    crate::dashboard::terminal(browser, manager);
    browser.click("Terminal");
    assert_eq!(set("carl", "looks").0, 200);
    browser.see("Access to terminals requires the operator role.");
    manager.skep(&["dashboard", "user", "rm", "carl"]).ok();
    browser.see("Log in");
    log_in(browser, "bob", PASSWORD);
    browser.see("bob · Log out");
}
