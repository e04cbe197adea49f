//! Other protocols through the reverse proxy, with real servers and clients: gRPC, WebSockets, server-sent events,
//! uploads, TCP, and a load balancer in front.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use skep_testkit::{ChildGuard, Cluster, Host, eventually, images};

use crate::dashboard::browser::Browser;
use crate::proxy::acme::{python, script};

const APP: &str = "app.real.localhost";
const LABELS: [&str; 3] = [
    "skep.http=app.real.localhost:8080,app.real.localhost/socket:8081,grpc.real.localhost:50051",
    "skep.tls=lines.real.localhost:7000",
    "skep.tls-passthrough=own.real.localhost:8443",
];
const METRICS: &str = "127.0.0.1:9323";

/// A program's output, if it succeeds.
fn run(command: &mut Command) -> Result<String, String> {
    let output = command.output().unwrap();
    let [said, error] =
        [output.stdout, output.stderr].map(|it| String::from_utf8_lossy(&it).into_owned());
    match output.status.success() {
        true => Ok(said.trim().to_owned()),
        false => Err(format!("{said}{error}")),
    }
}

/// Requests a domain from a node, trusting one certificate.
fn curl(host: &Host, trusted: &Path, name: &str, path: &str) -> Command {
    let mut curl = host.inside("curl");
    curl.args(["--silent", "--show-error", "--max-time", "120", "--cacert"]);
    curl.arg(trusted).arg(format!("https://{name}{path}"));
    curl
}

fn make_certificate(folder: &Path, file: &str, name: &str) {
    let request = format!(
        "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN={file} \
         -addext subjectAltName=DNS:{name} -out {file}.pem -keyout {file}.key"
    );
    run(Command::new("openssl")
        .current_dir(folder)
        .args(request.split_whitespace()))
    .unwrap();
}

/// A service on the manager. Its servers are programs of this machine in the task's network.
fn start_service(manager: &Host, folder: &Path) -> ChildGuard {
    let import = ["import", "-", "small"];
    manager
        .docker_with_input(&import, &images::busybox().unwrap())
        .ok();
    let mut create = vec!["service", "create", "--quiet", "--name", "app"];
    let here = format!("node.hostname=={}", manager.name);
    create.extend(["--constraint", &here]);
    create.extend(LABELS.iter().flat_map(|label| ["--label", label]));
    create.extend(["--detach", "small", "sleep", "100000"]);
    manager.docker(&create).ok();
    let container = eventually("the task runs", || {
        let id = manager.docker(&["ps", "--quiet"]).ok();
        Some(id)
            .filter(|id| !id.is_empty())
            .ok_or("no container".to_owned())
    });
    let pid = manager
        .docker(&["inspect", "-f", "{{.State.Pid}}", &container])
        .ok();
    let mut serve = Command::new("nsenter");
    serve.arg(format!("--net=/proc/{pid}/ns/net")).arg(python());
    serve.arg(script("programs.py")).arg("serve").arg(folder);
    let mut servers = ChildGuard(serve.stdout(Stdio::piped()).spawn().unwrap());
    let mut lines = BufReader::new(servers.0.stdout.take().unwrap()).lines();
    assert!(lines.any(|line| line.unwrap() == "ready"));
    servers
}

#[test]
fn clients_of_all_protocols_reach_their_servers_by_domain() {
    let cluster = Cluster::standard();
    let cluster = cluster.daemon_flag(&format!("--metrics-addr={METRICS}"));
    let cluster = cluster.start(env!("CARGO_BIN_EXE_skep")).unwrap();
    let (manager, node, folder) = (&cluster.hosts[0], &cluster.hosts[3], cluster.dir());
    let (laptop, _) = cluster.make_client().unwrap();
    make_certificate(folder, "edge", "*.real.localhost");
    make_certificate(folder, "own", "own.real.localhost");
    let read = |file: &str| std::fs::read(folder.join(file)).unwrap();
    let secret = [
        "secret",
        "create",
        "--label",
        "skep.certificate=true",
        "edge",
        "-",
    ];
    manager
        .docker_with_input(&secret, &[read("edge.pem"), read("edge.key")].concat())
        .ok();
    let page = ["config", "create", "oops", "-"];
    manager.docker_with_input(&page, b"Sorry, {status}").ok();
    manager
        .skep(&[
            "swarm",
            "update",
            "--http-log",
            "combined",
            "--http-page",
            "oops",
        ])
        .ok();
    let _servers = start_service(manager, folder);
    let edge = folder.join("edge.pem");
    eventually("the name answers with the given certificate", || {
        run(curl(node, &edge, APP, "/first").arg("--fail"))
    });

    let client = |role: &str| {
        let mut client = node.inside(&python().to_string_lossy());
        run(client.arg(script("programs.py")).arg(role).arg(folder)).unwrap()
    };
    assert_eq!(client("grpc"), "NOT_FOUND no such bee");
    assert_eq!(client("websocket"), "closed with 1000");
    a_browser_receives_websockets_and_events(&crate::proxy::browser_for(&laptop, node));
    uploads_arrive_whole(node, folder);
    tcp_is_routed_by_sni(node, folder);

    let missing = run(&mut curl(node, &edge, "none.real.localhost", "/"));
    assert_eq!(missing.unwrap(), "Sorry, 404");
    eventually("requests are in the log", || {
        let log = std::fs::read_to_string(node.data_root().join("front/access.log"));
        let log = log.unwrap_or_default();
        log.contains("\"GET /first HTTP/2.0\" 200 ")
            .then_some(())
            .ok_or(log)
    });
    let metrics = run(node
        .inside("curl")
        .args(["--silent", &format!("http://{METRICS}/metrics")]))
    .unwrap();
    assert!(
        metrics.contains("skep_front_requests_total{service=\"app"),
        "{metrics}"
    );
    the_proxy_protocol_gives_the_client_address(manager, node, folder);
}

fn a_browser_receives_websockets_and_events(browser: &Browser) {
    browser.run(&format!("location.assign('https://{APP}/')"), &[]);
    browser.see("x-forwarded-for");
    let listen = "return Promise.all([
        new Promise((heard) => {
            const socket = new WebSocket(`wss://${location.host}/socket`);
            socket.onopen = () => socket.send('hello');
            socket.onmessage = socket.onclose = (event) => heard(event.data);
        }),
        new Promise((heard) => {
            const events = new EventSource('/events');
            events.onmessage = events.onerror = (event) => heard(event.data);
        }),
    ])";
    assert_eq!(browser.run(listen, &[]), json!(["hello", "first event"]));
}

fn uploads_arrive_whole(node: &Host, folder: &Path) {
    let file = folder.join("upload");
    std::fs::write(&file, images::noise(1, 16).unwrap()).unwrap();
    let digest = run(Command::new("sha256sum").arg(&file)).unwrap();
    for version in ["--http1.1", "--http2"] {
        let mut upload = curl(node, &folder.join("edge.pem"), APP, "/upload");
        let seen = run(upload.args([version, "--upload-file"]).arg(&file)).unwrap();
        assert_eq!(seen, digest[..64], "{version}");
    }
}

fn tcp_is_routed_by_sni(node: &Host, folder: &Path) {
    let said = folder.join("said");
    std::fs::write(&said, "hello\n").unwrap();
    let connect = "s_client -quiet -verify_return_error -connect 127.0.0.1:443 \
                   -servername lines.real.localhost -CAfile edge.pem";
    let mut openssl = node.inside("openssl");
    openssl.current_dir(folder).args(connect.split_whitespace());
    let heard = run(openssl.stdin(std::fs::File::open(said).unwrap()));
    assert_eq!(heard.unwrap(), "ready\nHELLO");

    // Passthrough: the server's own certificate is presented, and the proxy has not seen the request.
    let own = run(&mut curl(
        node,
        &folder.join("own.pem"),
        "own.real.localhost",
        "/",
    ))
    .unwrap();
    let own: Value = serde_json::from_str(&own).unwrap();
    assert_eq!(own["host"], "own.real.localhost");
    assert_eq!(own["x-forwarded-for"], Value::Null);
}

/// haproxy runs on the manager, with a port for each version of the PROXY protocol.
fn the_proxy_protocol_gives_the_client_address(manager: &Host, node: &Host, folder: &Path) {
    let trusted = format!("{}/32", manager.address);
    manager
        .skep(&[
            "swarm",
            "update",
            "--http-trust",
            &trusted,
            "--http-proxy-protocol",
            "true",
        ])
        .ok();
    let versions = [(9001, "send-proxy"), (9002, "send-proxy-v2")];
    let listen = versions.map(|(port, version)| {
        let to = node.address;
        format!("listen {version}\n bind 127.0.0.1:{port}\n server node {to}:443 {version}\n")
    });
    let timeouts = "timeout connect 60s\n timeout client 60s\n timeout server 60s";
    let settings = format!(
        "global\n maxconn 100\ndefaults\n mode tcp\n {timeouts}\n{}",
        listen.concat()
    );
    let file = folder.join("haproxy.cfg");
    std::fs::write(&file, settings).unwrap();
    let _haproxy = ChildGuard(
        manager
            .inside("haproxy")
            .arg("-f")
            .arg(file)
            .spawn()
            .unwrap(),
    );
    for (port, version) in versions {
        let seen = eventually(version, || {
            let mut curl = curl(manager, &folder.join("edge.pem"), APP, "/");
            let through = format!("::127.0.0.1:{port}");
            run(curl.args([
                "--fail",
                "--interface",
                "127.0.0.77",
                "--connect-to",
                &through,
            ]))
        });
        let seen: Value = serde_json::from_str(&seen).unwrap();
        assert_eq!(seen["x-forwarded-for"], "127.0.0.77", "{version}");
    }
}
