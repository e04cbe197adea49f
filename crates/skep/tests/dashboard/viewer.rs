//! No response to a viewer contains a secret. The routes and their parameters come from the dashboard's role table.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use skep_testkit::{Cluster, Host, Site, TestCluster as _, eventually};

use crate::dashboard::PROGRAM;
use crate::dashboard::access::{ORIGIN, Session};
use crate::dashboard::team::add_user;

const SECRET: &str = "not-for-viewers";
const VARIABLE: &str = "a-plain-value";
const SECRET_BASE64: &str = "bm90LWZvci12aWV3ZXJz";

/// A task on a worker that has the secret as a variable, a file and a log attribute, and prints it.
struct Planted {
    image: String,
    node: String,
    service: String,
    task: String,
    container: String,
}

fn stack_file(image: &str) -> String {
    let service = json!({
        "image": image,
        "command": ["sh", "-c", "echo started; echo refused $$PASSWORD; exec sleep 1000"],
        "environment": {"PASSWORD": "secret://password", "TOKEN": VARIABLE},
        "secrets": ["password"],
        "volumes": ["data:/data"],
        "logging": {"driver": "json-file", "options": {"env": "PASSWORD,TOKEN"}},
        "deploy": {"placement": {"constraints": ["node.role==worker"]}},
    });
    let secrets = json!({"password": {"external": true}});
    json!({"services": {"db": service}, "secrets": secrets, "volumes": {"data": {}}}).to_string()
}

fn import_certificate(host: &Host) {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - \
                     -subj /CN=shop.test -addext subjectAltName=DNS:shop.test";
    let pem = Command::new("openssl").args(arguments.split(' ')).output();
    let body = json!({"Data": String::from_utf8(pem.unwrap().stdout).unwrap()});
    let answer = host
        .api("POST", "/certificates/import", Some(&body))
        .unwrap();
    assert_eq!(answer.status, 200, "{}", answer.text());
}

impl Planted {
    fn deploy(site: &Site) -> Self {
        let (host, file) = (&site.cluster.hosts[0], stack_file(&site.image));
        for (command, input) in [
            ("secret create password -", SECRET),
            ("config create settings -", "public"),
            ("stack deploy -c - shop", file.as_str()),
        ] {
            let words: Vec<&str> = command.split(' ').collect();
            host.docker_with_input(&words, input.as_bytes()).ok();
        }
        import_certificate(host);
        let task = eventually("the task runs", || {
            let tasks = host.api("GET", "/tasks", None).unwrap().json();
            let mut all = tasks.as_array().into_iter().flatten();
            let running = all.find(|it| it["Status"]["State"] == "running");
            running.cloned().ok_or(tasks.to_string())
        });
        // Docker's command line creates no release.
        let path = host.dir.join("stack.yml");
        std::fs::write(&path, &file).unwrap();
        let path = path.to_str().unwrap();
        host.skep(&["stack", "deploy", "--detach=false", "-c", path, "blog"])
            .ok();
        let text = |at: &str| task.pointer(at).unwrap().as_str().unwrap().to_owned();
        Self {
            image: site.image.clone(),
            node: text("/NodeID"),
            service: text("/ServiceID"),
            task: text("/ID"),
            container: text("/Status/ContainerStatus/ContainerID"),
        }
    }

    /// The paths of a route: at the manager and, for a route of the engine, at the task's node.
    fn paths(&self, pattern: &str) -> Vec<String> {
        let object = match pattern.split_once("/*").map(|(kind, _)| kind) {
            None => "",
            Some("api/nodes") => self.node.as_str(),
            Some("api/services") => self.service.as_str(),
            Some("api/tasks") => self.task.as_str(),
            Some("api/containers") => self.container.as_str(),
            Some("api/images" | "newest") => self.image.as_str(),
            Some("api/stacks") => "blog",
            Some("api/networks") => "shop_default",
            Some("api/volumes") => "shop_data",
            Some("api/secrets") => "password",
            Some("api/configs") => "settings",
            Some("api/certificates") => "shop.test",
            Some(kind) => panic!("add an object for {kind}"),
        };
        let pattern = pattern.replace("releases/*", "releases/1");
        let path = pattern.replace("**", "*").replace('*', object);
        let mut paths = vec![format!("/{path}")];
        if let Some(rest) = path.strip_prefix("api/") {
            paths.push(format!("/api/nodes/{}/engine/{rest}", self.node));
        }
        paths
    }

    /// A query for each parameter. All of them also have the parameters that make a stream end.
    fn queries(&self, parameters: &[&str]) -> Vec<String> {
        let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        let (mut common, mut varied) = (String::new(), vec![String::new()]);
        for &name in parameters {
            match name {
                "until" => common.push_str(&format!("until={now}&")),
                "since" | "stdout" | "stderr" => common.push_str(&format!("{name}=1&")),
                "follow" | "stream" => common.push_str(&format!("{name}=0&")),
                "filters" => common.push_str("filters=%7B%7D&"),
                "container" => varied.push(format!("container={}", self.container)),
                "service" => varied.push(format!("service={}", self.service)),
                "type" => varied.push("type=container".to_owned()),
                "scope" => varied.push("scope=swarm".to_owned()),
                "identity" => varied.push("identity=1&manifests=1".to_owned()),
                _ => varied.push(format!("{name}=1")),
            }
        }
        varied.iter().map(|it| format!("{common}{it}")).collect()
    }
}

/// The response with its headers. The task feed never ends, so it is read up to the end of its snapshot.
fn response(session: &Session<'_>, method: &str, target: &str, body: &Value) -> String {
    let mut curl = session.host.inside("curl");
    curl.args(["-siN", "--noproxy", "*", "--max-time", "60", "-b"]);
    curl.arg(&session.cookies).arg(format!("{ORIGIN}{target}"));
    curl.arg("-H").arg(format!("Origin: {ORIGIN}"));
    curl.args(["-H", "Content-Type: application/json"]);
    if method == "HEAD" {
        curl.arg("--head");
    } else if method != "GET" {
        curl.args(["-X", method, "-d"]).arg(body.to_string());
    }
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    let mut text = String::new();
    for line in BufReader::new(curl.stdout.take().unwrap()).split(b'\n') {
        text.push_str(&String::from_utf8_lossy(&line.unwrap()));
        if text.contains(r#""whole":true"#) {
            break;
        }
    }
    let _ = curl.kill();
    curl.wait().unwrap();
    text
}

#[test]
fn no_response_to_a_viewer_contains_a_secret() {
    let builder = Cluster::standard().daemon_flag("--dashboard=127.0.0.1:8443");
    let site = builder.with_busybox(PROGRAM).unwrap();
    let host = &site.cluster.hosts[0];
    add_user(host, "ann", "viewer");
    add_user(host, "bob", "operator");
    let planted = Planted::deploy(&site);
    let [viewer, operator] = ["ann", "bob"].map(|name| Session::log_in(host, name));
    ps_options_need_an_operator(&planted, &viewer, &operator);
    a_plan_checks_no_new_image(&planted, &viewer);
    logs_are_masked_before_they_are_searched(&planted, &viewer, &operator);

    // Both a stack and a service's spec.
    let task = json!({"ContainerSpec": {"Image": planted.image, "Env": ["A=secret://password"]}});
    let file = stack_file(&planted.image).replace(VARIABLE, "a guess");
    let body = json!({"name": "shop", "text": file, "TaskTemplate": task});
    skep::daemon::features::declare_routes();
    for (route, parameters) in skep_dashboard::viewer_routes() {
        let (method, pattern) = route.split_once(' ').unwrap();
        let mut responses = Vec::new();
        for path in planted.paths(pattern) {
            for query in planted.queries(&parameters) {
                let text = response(&viewer, method, &format!("{path}?{query}"), &body);
                for hidden in [
                    SECRET,
                    SECRET_BASE64,
                    VARIABLE,
                    "PRIVATE KEY",
                    "SWMTKN",
                    "$argon2",
                ] {
                    assert!(!text.contains(hidden), "{hidden} in {path}?{query}: {text}");
                }
                responses.push(text);
            }
        }
        // Errors alone would prove nothing about the route.
        let has_succeeded = responses.iter().any(|it| it.starts_with("HTTP/1.1 200"));
        assert!(has_succeeded, "{route}: {responses:?}");
    }
}

fn ps_options_need_an_operator(planted: &Planted, viewer: &Session<'_>, operator: &Session<'_>) {
    let container = format!(
        "nodes/{}/engine/containers/{}",
        planted.node, planted.container
    );
    let (_, text) = viewer.get(&format!("/api/{container}/json"));
    let inspected: Value = serde_json::from_str(&text).unwrap();
    let top = format!(
        "{container}/top?ps_args=eww+-p+{}",
        inspected["State"]["Pid"]
    );
    eventually("an operator sees the secret variable", || {
        let (_, text) = operator.get(&format!("/api/{top}"));
        text.contains(SECRET).then_some(()).ok_or(text)
    });
    for prefix in ["api", "stream"] {
        let (status, text) = viewer.get(&format!("/{prefix}/{top}"));
        assert_eq!(status, 403, "{prefix}: {text}");
    }
    let log = std::fs::read_to_string(viewer.host.data_root().join("dashboard-audit.log")).unwrap();
    assert!(log.contains("ps options"), "{log}");
}

fn a_plan_checks_no_new_image(planted: &Planted, viewer: &Session<'_>) {
    let file = stack_file(&format!("{}-new", planted.image));
    let (_, text) = viewer.send(
        "POST",
        "/stack/plan",
        &json!({"name": "shop", "text": file}),
    );
    assert!(text.contains("requires the operator role"), "{text}");
}

fn logs_are_masked_before_they_are_searched(
    planted: &Planted,
    viewer: &Session<'_>,
    operator: &Session<'_>,
) {
    let search = format!("/api/logs?service={}&stdout=1", planted.service);
    eventually("an operator reads the secret", || {
        let (_, text) = operator.get(&search);
        text.contains(SECRET).then_some(()).ok_or(text)
    });
    let (_, text) = operator.get("/api/services/shop_db");
    assert!(text.contains(VARIABLE), "{text}");
    let (_, text) = viewer.get("/api/services/shop_db");
    let has_names = text.contains("TOKEN=***") && text.contains("PASSWORD=secret://password");
    assert!(has_names, "{text}");
    // No answer depends on the secret's first letter.
    for (query, found, missing) in [
        ("grep=refused", "refused ***", "started"),
        ("grep=refused+n", "End", "refused"),
        ("grep=refused+n%7Cstarted&tail=1", "started", "refused"),
        ("grep=e&tail=1", "refused ***", "started"),
    ] {
        let (_, text) = viewer.get(&format!("{search}&{query}"));
        assert!(
            text.contains(found) && !text.contains(missing),
            "{query}: {text}"
        );
    }
}
