//! What viewers, operators and Docker's config commands can reach, at the managers of a swarm.

use std::io::Write as _;
use std::process::Stdio;

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, eventually};

use crate::dashboard::PROGRAM;
use crate::dashboard::team::{PASSWORD, add_user};

pub const ORIGIN: &str = "http://127.0.0.1:8443";
/// Part of every value that must not be shown.
const SECRET: &str = "not-for-viewers";

/// A user's session at the dashboard of a host.
pub struct Session<'a> {
    pub host: &'a Host,
    pub cookies: std::path::PathBuf,
}

impl<'a> Session<'a> {
    pub fn log_in(host: &'a Host, name: &str) -> Self {
        let cookies = host.dir.join(format!("{name}.cookies"));
        let session = Self { host, cookies };
        let credentials = json!({"name": name, "password": PASSWORD});
        eventually("the user logs in", || {
            let (status, text) = session.send("POST", "/session", &credentials);
            (200..300).contains(&status).then_some(()).ok_or(text)
        });
        session
    }

    /// The status is 0 if there is no answer.
    pub fn send(&self, method: &str, path: &str, body: &Value) -> (u16, String) {
        let mut curl = self.host.inside("curl");
        curl.args([
            "-s",
            "--noproxy",
            "*",
            "--max-time",
            "60",
            "--path-as-is",
            "-X",
            method,
        ])
        .args([
            "-H",
            &format!("Origin: {ORIGIN}"),
            "-H",
            "Content-Type: application/json",
        ])
        .args([
            "-w",
            "\n%{http_code}",
            "--data-binary",
            "@-",
            &format!("{ORIGIN}{path}"),
        ]);
        curl.arg("-b")
            .arg(&self.cookies)
            .arg("-c")
            .arg(&self.cookies);
        let mut curl = curl
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        curl.stdin
            .take()
            .unwrap()
            .write_all(body.as_bytes())
            .unwrap();
        let output = String::from_utf8(curl.wait_with_output().unwrap().stdout).unwrap();
        let (text, status) = output.rsplit_once('\n').unwrap();
        (status.parse().unwrap(), text.to_owned())
    }

    pub fn get(&self, path: &str) -> (u16, String) {
        self.send("GET", path, &Value::Null)
    }
}

#[test]
fn no_user_gets_beyond_their_role() {
    let builder = Cluster::standard().daemon_flag("--dashboard=127.0.0.1:8443");
    let cluster = builder.start(PROGRAM).unwrap();
    let host = &cluster.hosts[0];
    for (name, role) in [("ann", "viewer"), ("bob", "operator"), ("carl", "admin")] {
        add_user(host, name, role);
    }
    let [viewer, operator, administrator] =
        ["ann", "bob", "carl"].map(|name| Session::log_in(host, name));
    an_operator_makes_no_administrator(&operator);
    only_administrators_see_credentials(&cluster, [&viewer, &operator], &administrator);
    for path in [
        "/api/distribution/127.0.0.1:1/x/json",
        "/newest/127.0.0.1:1/x",
    ] {
        assert_eq!(viewer.get(path).0, 403, "{path}");
    }
    assert_eq!(operator.get("/newest/127.0.0.1:1/x").0, 200);
    assert_eq!(operator.get("/api/plugins/any/json").0, 404);
    the_stack_editor_reads_no_files(&viewer);
    the_stack_editor_has_limits(&viewer);
    for manager in &cluster.hosts[..3] {
        users_are_not_among_the_configs(manager);
    }
    users_are_not_changed_as_configs(host);
    a_password_change_needs_the_old_one_and_ends_all_sessions(&operator, &cluster.hosts[1]);

    // Users and the signing key are the same at another manager, and a removal there ends a session here.
    let other = &cluster.hosts[1];
    let elsewhere = Session {
        host: other,
        cookies: viewer.cookies.clone(),
    };
    assert_eq!(elsewhere.get("/api/services").0, 200);
    other.skep(&["dashboard", "user", "rm", "ann"]).ok();
    eventually("the session ends", || {
        let (status, text) = viewer.get("/api/services");
        (status == 401).then_some(()).ok_or(text)
    });
    an_unreadable_user_is_reported(host);
}

fn a_password_change_needs_the_old_one_and_ends_all_sessions(bob: &Session<'_>, other: &Host) {
    const NEW: &str = "battery staple";
    let elsewhere = Session::log_in(other, "bob");
    for (old, new, expected) in [
        ("wrong horse", NEW, 401),
        (PASSWORD, "short", 400),
        (PASSWORD, NEW, 204),
        // There is no session now.
        (NEW, PASSWORD, 401),
    ] {
        let change = json!({"password": old, "new_password": new});
        let (status, text) = bob.send("POST", "/session/password", &change);
        assert_eq!(status, expected, "{change}: {text}");
    }
    eventually("the other session ends", || {
        let (status, text) = elsewhere.get("/session");
        (status == 401).then_some(()).ok_or(text)
    });
    for (password, expected) in [(PASSWORD, 401), (NEW, 200)] {
        let credentials = json!({"name": "bob", "password": password});
        assert_eq!(elsewhere.send("POST", "/session", &credentials).0, expected);
    }
}

fn administrator_spec() -> Value {
    let record = json!({"name": "eve", "role": "administers"}).to_string();
    let labels = json!({"skep.dashboard": "person", "skep.dashboard.record": record});
    json!({"Name": "x", "Data": "eA==", "Labels": labels})
}

fn an_operator_makes_no_administrator(operator: &Session<'_>) {
    let account =
        json!({"Name": "x", "Data": "eA==", "Labels": {"skep.registry": "registry.example"}});
    for (path, body, expected) in [
        ("/api/configs/%63reate", administrator_spec(), 403),
        ("/api/secrets/%63reate", account, 403),
        ("/api/dashboard/configs/create", administrator_spec(), 403),
        (
            "/api/configs/%63reate",
            json!({"Name": "plain", "Data": "eA=="}),
            201,
        ),
    ] {
        let (status, text) = operator.send("POST", path, &body);
        assert_eq!(status, expected, "{path}: {text}");
    }
    let log =
        std::fs::read_to_string(operator.host.data_root().join("dashboard-audit.log")).unwrap();
    assert!(log.contains("created the config plain"), "{log}");
}

fn only_administrators_see_credentials(
    cluster: &Cluster,
    others: [&Session<'_>; 2],
    administrator: &Session<'_>,
) {
    let host = administrator.host;
    let webhook = format!("--webhook={ORIGIN}/{SECRET}");
    let dns = format!("--acme-dns=http://user:{SECRET}@127.0.0.1:8443");
    host.skep(&["swarm", "update", &webhook, &dns]).ok();
    let leader = &cluster.hosts[cluster.leader().unwrap()].name;
    for path in [
        "/api/info",
        "/api/%69nfo",
        &format!("/api/nodes/{leader}/engine/info"),
    ] {
        eventually("an administrator sees the settings", || {
            let (_, text) = administrator.get(path);
            text.contains(SECRET).then_some(()).ok_or(text)
        });
        for session in others {
            let (status, text) = session.get(path);
            assert!(
                status == 200 && text.contains("NodeID") && !text.contains(SECRET),
                "{path}: {text}"
            );
        }
    }
    for session in others {
        assert_eq!(session.get("/api/swarm").0, 403);
        assert_eq!(session.get("/stream/info").0, 403);
    }
}

fn the_stack_editor_reads_no_files(viewer: &Session<'_>) {
    let (labels, profile) = (
        viewer.host.dir.join("labels"),
        viewer.host.dir.join("profile"),
    );
    std::fs::write(&labels, format!("PASSWORD={SECRET}\n")).unwrap();
    std::fs::write(&profile, json!({"password": SECRET}).to_string()).unwrap();
    for key in [
        format!("label_file: {}", labels.display()),
        format!("security_opt: ['seccomp={}']", profile.display()),
    ] {
        let file =
            json!({"name": "s", "text": format!("services:\n  a:\n    image: x\n    {key}\n")});
        for path in ["/stack/check", "/stack/plan"] {
            let (_, text) = viewer.send("POST", path, &file);
            assert!(text.contains("cannot name files"), "{key}: {text}");
        }
    }
}

fn the_stack_editor_has_limits(viewer: &Session<'_>) {
    let service = |at| format!("  s{at}: {{extends: s{}}}\n", at + 1);
    let chain: String = (0..2000).map(service).collect();
    let file = json!({"name": "s", "text": format!("services:\n{chain}  s2000: {{image: x}}\n")});
    let (_, text) = viewer.send("POST", "/stack/check", &file);
    assert!(text.contains("extends is nested more than"), "{text}");
}

fn users_are_not_among_the_configs(manager: &Host) {
    assert_eq!(
        manager
            .docker(&["config", "ls", "--format", "{{.Name}}"])
            .ok()
            .trim(),
        "plain"
    );
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
    let events = |filter: &str| {
        manager
            .docker(&["events", "--since=1", &format!("--until={now}"), filter])
            .ok()
    };
    let all = events("--filter=scope=swarm");
    assert!(
        all.contains("name=plain") && !all.contains("dashboard"),
        "{all}"
    );
    assert!(events("--filter=type=dashboard").contains("dashboard create"));
    let dump = manager.api("POST", "/system/dump", None).unwrap().text();
    assert!(dump.contains("\"plain\""));
    for hidden in ["argon2", "skep.dashboard.record", SECRET] {
        assert!(!dump.contains(hidden), "{hidden}");
    }
}

fn users_are_not_changed_as_configs(host: &Host) {
    let api = |method, path: &str, body: Option<&Value>| host.api(method, path, body).unwrap();
    let stored = api("GET", "/dashboard/configs", None).json();
    assert_eq!(
        stored.as_array().unwrap().len(),
        4,
        "three users and the key"
    );
    for config in stored.as_array().unwrap() {
        let (id, name) = (
            config["ID"].as_str().unwrap(),
            config["Spec"]["Name"].as_str().unwrap(),
        );
        for reference in [id, &id[..12], name] {
            let path = format!("/configs/{reference}");
            let update = format!("{path}/update?version={}", config["Version"]["Index"]);
            assert_eq!(api("GET", &path, None).status, 404);
            assert_eq!(
                api("POST", &update, Some(&json!({"Name": name}))).status,
                404
            );
            assert_eq!(api("DELETE", &path, None).status, 404);
        }
        let file = json!({"Name": "f", "UID": "0", "GID": "0"});
        let container =
            json!({"Image": "x", "Configs": [{"ConfigID": id, "ConfigName": name, "File": file}]});
        let service = json!({"Name": "s", "TaskTemplate": {"ContainerSpec": container}, "Mode": {"Replicated": {"Replicas": 0}}});
        let refusal = api("POST", "/services/create", Some(&service)).text();
        assert!(refusal.contains("config not found"), "{refusal}");
    }
    let version = &api("GET", "/configs/plain", None).json()["Version"]["Index"];
    let relabelled = json!({"Name": "plain", "Labels": administrator_spec()["Labels"]});
    for (path, body) in [
        ("/configs/create", administrator_spec()),
        (
            "/configs/create",
            json!({"Name": "Skep-Dashboard-Person-0", "Data": "eA=="}),
        ),
        (
            &format!("/configs/plain/update?version={version}"),
            relabelled,
        ),
    ] {
        let refusal = api("POST", path, Some(&body)).text();
        assert!(refusal.contains("reserved for the dashboard"), "{refusal}");
    }
    assert_eq!(api("DELETE", "/dashboard/configs/plain", None).status, 404);
    assert_eq!(api("GET", "/dashboard/configs", None).json(), stored);
}

fn an_unreadable_user_is_reported(host: &Host) {
    let mut broken = administrator_spec();
    broken["Labels"]["skep.dashboard.record"] = "{".into();
    let created = host.api("POST", "/dashboard/configs/create", Some(&broken));
    assert_eq!(created.unwrap().status, 201);
    let listed = host.skep(&["dashboard", "user", "ls"]);
    assert!(
        listed.code == 1 && listed.stdout.contains("carl"),
        "{}",
        listed.stdout
    );
    assert!(
        listed.stderr.contains("user record x cannot be decoded"),
        "{}",
        listed.stderr
    );
    let findings = host.skep(&["swarm", "doctor"]);
    assert!(
        findings.code == 1 && findings.stdout.contains("cannot be decoded"),
        "{}",
        findings.stdout
    );
    host.skep(&["dashboard", "user", "rm", "x"]).ok();
    host.skep(&["dashboard", "user", "ls"]).ok();
}
