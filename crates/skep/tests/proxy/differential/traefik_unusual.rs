//! Unusual requests, and the responses of `unusual.py`.

use std::io::Read as _;
use std::process::{Child, Stdio};

use skep_testkit::{ChildGuard, Host};

use super::{ask, await_status, start_peer};
use crate::proxy::acme::{python, script};
use crate::proxy::requests::Request;
use crate::proxy::setup::{self, await_log, in_task, skep};

fn get(target: &str) -> Request {
    Request::new(&format!("http://a.test/{target}"))
}

/// Requests, each with the status that skep must answer.
fn requests() -> Vec<(Request, u16)> {
    let served = "?q=up{job=\"x\"}<1>2 folded many large space bare old repeated both";
    let mut all: Vec<_> = served.split(' ').map(|it| (get(it), 200)).collect();
    all.extend(["conflict", "coding", "nothing"].map(|it| (get(it), 502)));
    let many = (0..300).fold(get(""), |it, number| {
        it.with("header", &format!("X-{number}: a"))
    });
    let upgrade = get("")
        .with("header", "Connection: Upgrade")
        .with("header", "Upgrade: websocket")
        .with("header", "Sec-WebSocket-Key: a");
    let upload = get("refused")
        .with("header", "Expect: 100-continue")
        .with("data", "a=1");
    all.extend([(many, 200), (upgrade, 200), (upload, 401)]);
    all
}

#[test]
fn unusual_messages_pass_as_in_traefik_and_open_requests_outlast_an_update() {
    let cluster = setup::swarm();
    let host = &cluster.hosts[0];
    let socket = format!(
        "--mount type=bind,src={},dst=/var/run/docker.sock",
        host.socket().display()
    );
    let arguments = "--entrypoints.web.address=:80 --global.checkNewVersion=false \
        --providers.swarm.refreshSeconds=3s --providers.swarm.exposedByDefault=false";
    start_peer(host, "traefik", &socket, arguments);
    skep(host, "swarm update --http-labels traefik --acme-server off");
    let create = format!(
        "service create -q --name app --network front --constraint node.hostname=={} \
         --stop-signal KILL --stop-grace-period 30s \
         --label traefik.enable=true --label traefik.http.routers.app.rule=Host(`a.test`) \
         --label traefik.http.services.app.loadbalancer.server.port=7000 web",
        host.name
    );
    skep(host, &create);
    let mut server = in_task(host, "app", python());
    server.arg(script("unusual.py")).stdin(Stdio::piped());
    let mut server = ChildGuard(server.stdout(Stdio::piped()).spawn().unwrap());
    await_status(host, &[get("")], 200);
    for (request, status) in requests() {
        let [mut theirs, ours] = ask(host, std::slice::from_ref(&request)).map(|mut it| {
            let mut it = it.remove(0);
            (it.status, it.body == "hello", it.headers.remove("x-answer"))
        });
        // Traefik answers an invalid response with 500. RFC 9112, 6.3, asks for 502.
        if theirs.0 == 500 {
            theirs.0 = 502;
        }
        assert_eq!(ours, theirs, "{request:?}");
        assert_eq!((ours.0, ours.1), (status, status != 502), "{request:?}");
    }
    await_log(host, "unsupported Transfer-Encoding");
    an_open_request_delays_the_stop_signal(host, &cluster.hosts[3], &mut server.0);
}

/// The server loses its network with the task.
fn an_open_request_delays_the_stop_signal(host: &Host, entry: &Host, server: &mut Child) {
    get("").until(entry, 200);
    std::thread::scope(|scope| {
        let client = scope.spawn(|| get("slow").with("max-time", "120").send(entry));
        let (input, output) = (server.stdin.take(), server.stdout.as_mut().unwrap());
        output.read_exact(&mut [0]).unwrap();
        skep(host, "service update -d --force app");
        await_log(host, "the stop signal waits for open requests");
        drop(input);
        assert_eq!(client.join().unwrap().body, "hello");
    });
}
