//! TCP routers that share their port with HTTP routers. The backend's port tells which kind has served a request.

use super::{Case, await_status, compare, start_peer};
use crate::proxy::requests::{Answer, Request};
use crate::proxy::setup::{self, backend, skep};

/// The protocol, the rule and a TLS option. Each port has another subset of them.
const ROUTERS: [(&str, &str, &str); 7] = [
    ("tcp", "HostSNI(`*`)", "tls=false"),
    ("tcp", "HostSNI(`*`)", "tls=true"),
    ("tcp", "HostSNI(`a.test`)", "tls=true"),
    ("tcp", "HostSNI(`b.test`)", "tls=true"),
    ("http", "Host(`a.test`)", "tls=false"),
    ("http", "Host(`a.test`)", "tls=true"),
    ("http", "PathPrefix(`/`)", "tls=true"),
];
const SUBSETS: [&[usize]; 9] = [
    &[0],
    &[0, 4],
    &[0, 5],
    &[0, 1],
    &[0, 3],
    &[1, 4],
    &[1, 3, 5],
    &[2, 3, 5],
    &[1, 3, 6],
];
const FIRST_PORT: usize = 9000;

#[test]
fn tcp_and_http_routers_share_a_port_as_in_traefik() {
    let cluster = setup::swarm();
    let host = &cluster.hosts[0];
    let mut published = "-p 80:80".to_owned();
    let options = format!(
        "--mount type=bind,src={},dst=/var/run/docker.sock",
        host.socket().display()
    );
    let mut arguments = "--global.checkNewVersion=false --providers.swarm.refreshSeconds=3s --providers.swarm.network=front".to_owned();
    let mut cases = Vec::new();
    for (port, subset) in (FIRST_PORT..).zip(SUBSETS) {
        published += &format!(" -p {port}:{port}");
        arguments += &format!(" --entrypoints.p{port}.address=:{port}");
        cases.push(case(port, subset));
    }
    // skep takes the ports of a Traefik that is scaled to 0, and ignores the peer, which publishes none.
    skep(
        host,
        &format!(
            "service create -d --name former --replicas 0 {published} web traefik {arguments}"
        ),
    );
    start_peer(host, "traefik", &options, &arguments);
    skep(host, "swarm update --http-labels traefik --acme-server off");
    let mut labels = vec![
        "traefik.http.services.web.loadbalancer.server.port=80",
        "traefik.tcp.services.web.loadbalancer.server.port=8080",
    ];
    labels.extend(cases.iter().flat_map(|it| &it.labels).map(String::as_str));
    backend(host, "web", &labels);
    await_status(
        host,
        &[Request::new("https://b.test:9008/").with("http1.1", "")],
        200,
    );
    let normalize = |answer: &mut Answer| {
        answer.body.truncate(if answer.status == 200 {
            "port=8080".len()
        } else {
            0
        })
    };
    compare(
        host,
        &cases,
        &[Request::new("https://a.test:9002/")],
        normalize,
    );
}

fn case(port: usize, subset: &[usize]) -> Case {
    let labels = subset.iter().flat_map(|index| {
        let (protocol, rule, tls) = ROUTERS[*index];
        [
            &format!("rule={rule}"),
            &format!("entrypoints=p{port}"),
            tls,
        ]
        .map(|it| format!("traefik.{protocol}.routers.r{port}-{index}.{it}"))
    });
    let requests = [
        "http://a",
        "http://c",
        "https://a",
        "https://b",
        "https://c",
    ]
    .map(|it| Request::new(&format!("{it}.test:{port}/")).with("http1.1", ""));
    Case {
        labels: labels.collect(),
        requests: requests.into(),
        name: "no route may be disabled".to_owned(),
    }
}
