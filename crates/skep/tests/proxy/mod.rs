//! The reverse proxy serves services by domain on every node, over HTTPS: with one label, and nothing to install or
//! publish.

mod acme;
mod certificates;
mod containers;
mod dashboard;
mod differential;
mod django;
mod failures;
mod labels;
mod last_task;
mod protocols;
mod requests;
mod setup;
mod stacks;

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::dashboard::browser::Browser;
use skep_testkit::{ChildGuard, Cluster, Host, eventually, images};

const NAME: &str = "shop.test";
/// A second domain of the same service.
const LOCAL_NAME: &str = "shop.localhost";

/// A browser that resolves all names below `localhost` to a host. Create its namespace early: a new one is still
/// getting its IPv6 address.
fn browser_for(client: &Path, host: &Host) -> Browser {
    let names = format!("--host-resolver-rules=MAP *.localhost {}", host.address);
    Browser::start_with(client, &[&names])
}

fn curl(host: &Host, scheme: &str, more: &[&str]) -> String {
    let port = if scheme == "https" { 443 } else { 80 };
    let resolve = format!("{NAME}:{port}:127.0.0.1");
    let address = format!("{scheme}://{NAME}/");
    let mut command: Command = host.inside("curl");
    command.args(["--silent", "--insecure", "--max-time", "10", "--resolve"]);
    command.args([&resolve, &address]).args(more);
    let output = command.output().unwrap();
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn status(host: &Host, scheme: &str) -> String {
    curl(
        host,
        scheme,
        &[
            "--output",
            "/dev/null",
            "--write-out",
            "%{http_code} %{redirect_url}",
        ],
    )
}

#[test]
fn a_service_is_routed_by_its_domain_on_every_node() {
    let cluster = Cluster::standard();
    let mut cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (client, _) = cluster.make_client().unwrap();
    let manager = &cluster.hosts[0];
    import_nginx(manager, "shop", "EXPOSE 80");
    // The proxy holds a request for 5 s. An update that has to pull the image first may take longer than that.
    let pull = "service create --quiet --name pull --mode global-job shop nginx -v";
    manager.docker(&pull.split(' ').collect::<Vec<_>>()).ok();
    manager.docker(&["service", "rm", "pull"]).ok();
    let label = format!("skep.http={NAME},{LOCAL_NAME}");
    let create = [
        "service", "create", "--quiet", "--name", "shop", "--label", &label, "shop",
    ];
    manager.docker(&create).ok();
    for host in &cluster.hosts {
        eventually(
            &format!("{} serves the name", host.name),
            || match status(host, "https").trim() {
                "200" => Ok(()),
                other => Err(other.to_owned()),
            },
        );
        assert_eq!(status(host, "http"), format!("301 https://{NAME}/"));
    }
    let certificate = |host: &Host| {
        curl(
            host,
            "https",
            &["--write-out", "%{certs}", "--output", "/dev/null"],
        )
    };
    let shown = certificate(&cluster.hosts[0]);
    assert!(shown.contains(NAME), "{shown}");
    for host in &cluster.hosts {
        assert_eq!(shown, certificate(host), "{}", host.name);
    }

    a_browser_shows_the_page(&browser_for(&client, &cluster.hosts[3]));
    an_address_as_sni_is_not_logged(&cluster.hosts[0]);
    updates_lose_no_request(&cluster.hosts);

    failures::a_killed_proxy_is_restarted(&cluster.hosts[3]);
    let restarted = failures::every_node_follows_a_new_leader(&mut cluster);
    // This process is the child of the daemon before.
    failures::a_killed_proxy_is_restarted(&cluster.hosts[restarted]);
    failures::a_hung_proxy_is_killed(&cluster.hosts[3]);

    cluster.hosts[0].docker(&["service", "rm", "shop"]).ok();
    for host in &cluster.hosts {
        eventually(
            &format!("{} closes its ports", host.name),
            || match status(host, "https").trim() {
                "000" => Ok(()),
                other => Err(other.to_owned()),
            },
        );
    }
}

fn a_browser_shows_the_page(browser: &Browser) {
    browser.run(&format!("location.assign('http://{LOCAL_NAME}/')"), &[]);
    browser.see("Welcome to nginx!");
    let how =
        "return [location.href, performance.getEntriesByType('navigation')[0].nextHopProtocol]";
    let how = browser.run(how, &[]);
    assert_eq!(
        how,
        serde_json::json!([format!("https://{LOCAL_NAME}/"), "h2"])
    );
}

/// Some clients send an IP address as SNI, to the reverse proxy and to a manager.
fn an_address_as_sni_is_not_logged(manager: &Host) {
    for port in [443, 2377] {
        let (name, place) = (manager.address, format!("{}:{port}", manager.address));
        let connect = format!("s_client -servername {name} -connect {place}");
        let mut openssl = manager.inside("openssl");
        let greeted = openssl.args(connect.split(' ')).stdin(Stdio::null());
        let said = String::from_utf8(greeted.output().unwrap().stdout).unwrap();
        assert!(said.contains("CONNECTED"), "{port}: {said}");
    }
    let log = std::fs::read_to_string(manager.dir.join("daemon.log")).unwrap();
    assert!(!log.contains("rustls"), "{log}");
}

/// The service's only task is replaced while clients send requests continuously: one on a new connection each time, one
/// on a keep-alive connection.
fn updates_lose_no_request(hosts: &[Host]) {
    let is_over = AtomicBool::new(false);
    let answers = |ask: &dyn Fn() -> String| {
        let mut answers = String::new();
        while !is_over.load(Ordering::Relaxed) {
            answers.push_str(&ask());
            answers.push('\n');
        }
        answers
    };
    let new = || status(&hosts[3], "https");
    let kept = || {
        let mut curl = hosts[0].inside("curl");
        let resolve = format!("{NAME}:443:127.0.0.1");
        curl.args([
            "--silent",
            "--insecure",
            "--max-time",
            "60",
            "--resolve",
            &resolve,
        ]);
        curl.args(["--output", "/dev/null", "--write-out", "%{http_code}\n"]);
        let output = curl
            .arg(format!("https://{NAME}/?[1-200]"))
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    std::thread::scope(|scope| {
        let clients = [
            scope.spawn(|| answers(&new)),
            scope.spawn(|| answers(&kept)),
        ];
        let update = ["service", "update", "--quiet", "--force", "shop"];
        hosts[0].docker(&update).ok();
        is_over.store(true, Ordering::Relaxed);
        for client in clients {
            let answers = client.join().unwrap();
            let answers: Vec<&str> = answers.split_whitespace().collect();
            let lost = answers.iter().filter(|answer| **answer != "200").count();
            assert!(answers.len() > 10, "{answers:?}");
            assert_eq!(lost, 0, "of {}: {answers:?}", answers.len());
        }
    });
}

/// An image of nginx with its own page.
fn import_nginx(host: &Host, name: &str, change: &str) {
    let import = ["import", "-c", r#"CMD ["nginx"]"#, "-c", change, "-", name];
    let imported = host.docker_with_input(&import, &images::nginx().unwrap());
    imported.ok();
}

/// What `docker service ps` says is wrong with a running task.
fn task_error(host: &Host, service: &str) -> String {
    let format = "{{.CurrentState}}: {{.Error}}";
    let tasks = ["service", "ps", "--no-trunc", "--format", format, service];
    host.docker(&tasks).stdout
}

/// The warnings of `docker info` that are about the reverse proxy.
fn proxy_warnings(host: &Host) -> Vec<String> {
    let info = host.api("GET", "/info", None).unwrap().json();
    let warnings = info["Warnings"].as_array().into_iter().flatten();
    let warnings = warnings.filter_map(|it| it.as_str().map(str::to_owned));
    warnings.filter(|it| it.contains("reverse proxy")).collect()
}

#[test]
fn what_cannot_be_served_is_reported_at_a_follower() {
    let cluster = Cluster::standard().start(env!("CARGO_BIN_EXE_skep"));
    let cluster = cluster.unwrap();
    let host = &cluster.hosts[0];
    an_invalid_domain_is_refused(host);
    port_443_is_served_while_another_program_has_port_80(host);
    host.docker(&["service", "rm", "shop"]).ok();
    an_unknown_port_is_reported(host);
}

fn an_unknown_port_is_reported(host: &Host) {
    import_nginx(host, "mute", "ENV A=b");
    let label = format!("skep.http={NAME}");
    let create = [
        "service", "create", "--quiet", "--name", "mute", "--label", &label, "mute",
    ];
    host.docker(&create).ok();
    eventually("the service says what is missing", || {
        let task_error = task_error(host, "mute");
        let is_said = task_error.starts_with("Running") && task_error.contains("exposes no port");
        is_said.then_some(()).ok_or(task_error)
    });
    let asked = std::time::Instant::now();
    assert_eq!(status(host, "https").trim(), "502");
    skep_testkit::speed_goal(
        "a 502 without a port",
        asked.elapsed(),
        Duration::from_secs(2),
    );
    let label = format!("skep.http={NAME}:80");
    let update = [
        "service",
        "update",
        "--quiet",
        "--label-add",
        &label,
        "mute",
    ];
    host.docker(&update).ok();
    eventually("the name is served", || {
        match status(host, "https").trim() {
            "200" => Ok(()),
            other => Err(other.to_owned()),
        }
    });
    assert!(!task_error(host, "mute").contains("exposes"));
}

fn port_443_is_served_while_another_program_has_port_80(host: &Host) {
    let listen = "import socket, time; s = socket.create_server(('', 80)); print(1, flush=True); time.sleep(600)";
    let mut other = host.inside("python3");
    let other = other.args(["-c", listen]).stdout(Stdio::piped()).spawn();
    let mut other = ChildGuard(other.unwrap());
    let begun = BufReader::new(other.0.stdout.take().unwrap())
        .lines()
        .next();
    assert!(begun.is_some());
    import_nginx(host, "shop", "EXPOSE 80");
    let label = format!("skep.http={NAME}");
    let create = [
        "service", "create", "--quiet", "--name", "shop", "--label", &label, "shop",
    ];
    host.docker(&create).ok();
    let is_served = |scheme: &'static str, expected: String| {
        let what = format!("{scheme} is served");
        eventually(&what, || match status(host, scheme).trim() {
            status if status == expected => Ok(()),
            other => Err(other.to_owned()),
        });
    };
    is_served("https", "200".to_owned());
    assert!(
        host.log_tail().contains("listen on port 80"),
        "{}",
        host.log_tail()
    );
    let says = |what: &str, expected: &str| {
        eventually(what, || {
            let task_error = task_error(host, "shop");
            let (_, said) = task_error.split_once(':').unwrap_or_default();
            (said.trim().trim_matches('"') == expected)
                .then_some(())
                .ok_or(task_error.clone())
        });
    };
    says(
        "the service says so",
        &format!("port 80 is in use on {}", host.name),
    );
    let warnings = proxy_warnings(host);
    let is_port = |warning: &String| warning.contains("listen on port 80");
    assert!(warnings.iter().any(is_port), "{warnings:?}");
    let doctor = host.skep(&["swarm", "doctor"]).stdout;
    assert!(doctor.contains("listen on port 80"), "{doctor}");
    drop(other);
    is_served("http", format!("301 https://{NAME}/"));
    says("the service has no trouble", "");
    assert_eq!(proxy_warnings(host), [""; 0]);
}

fn an_invalid_domain_is_refused(host: &Host) {
    let create = [
        "service",
        "create",
        "--label",
        "skep.http=https://a.b",
        "shop",
    ];
    let refused = host.docker(&create);
    assert!(
        refused.stderr.contains("label skep.http: write \"a.b\""),
        "{}",
        refused.stderr
    );
}
