//! What depends on Traefik's own settings, or concerns a whole service. Each case is a service.

use skep_testkit::{Host, eventually};

use super::{Case, await_status, compare, start_peer, traefik};
use crate::proxy::requests::Request;
use crate::proxy::setup::{self, backend, secret, skep, words};

const DYNAMIC: &str = "
http: {serversTransports: {any: {insecureSkipVerify: true}}}
tls:
  certificates: [{certFile: /run/secrets/pem, keyFile: /run/secrets/pem}]
  options:
    default: {sniStrict: true, cipherSuites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256]}
    new: {minVersion: VersionTLS13, curvePreferences: [CurveP521, CurveP384]}
    old: {maxVersion: VersionTLS12, alpnProtocols: [http/1.1]}
";
const WITH_TLS: &str = "listen 8443 ssl; ssl_certificate /run/secrets/pem; ssl_certificate_key /run/secrets/pem; listen 8080;";

/// Labels of the case's router, load balancer and middleware. `#` is their name. An empty value removes a usual label.
const CASES: [&str; 23] = [
    "R.tls.options=new@file",
    "R.tls.options=old@file",
    "R.rule=Host(`#.case.test`,`other.test`)",
    "R.rule=Host(`#.case.test`,`other.test`) R.rulesyntax=v2",
    "R.rule=Host(`#.case.test`)&&PathRegexp(`.`) R.rulesyntax=v2",
    "R.middlewares=#@docker M.compress=true",
    "R.middlewares=Zip middlewares.zip.compress=true",
    "R.middlewares=#@swarm M.buffering.maxresponsebodybytes=10",
    "R.middlewares=# M.circuitbreaker.expression=ResponseCodeRatio(200,300,0,600)>0.5 M.circuitbreaker.fallbackduration=1h",
    "M.stripprefix.prefix=/a",
    "M.redirectscheme.permanent=yes",
    "M.digestauth.users=a:b:c",
    "L.server.port=",
    "L.sticky=true L.sticky.cookie.name=task",
    "L.healthcheck.interval=2s L.healthcheck.path=/fail",
    "L.healthcheck.interval=2s L.healthcheck.path=/ L.healthcheck.port=8080",
    "L.healthcheck.interval=2s L.healthcheck.path=/ L.healthcheck.port=9000",
    "L.server.port=8443 L.server.scheme=https",
    "L.server.port=8443 L.server.scheme=https L.serverstransport=any@file",
    "R.middlewares=# M.forwardauth.address=https://#:8443/",
    "R.middlewares=# M.forwardauth.address=https://#:8443/ M.forwardauth.tls.insecureskipverify=true",
    "R.rule= R.tls= routers.twice.tls=true routers.twice.rule=Host(`#.case.test`)",
    "R.rule= R.tls= routers.twice.tls=true routers.twice.rule=Host(`#.case.test`)",
];

#[test]
fn what_traefik_refuses_by_its_settings_is_refused() {
    let cluster = setup::swarm();
    let host = &cluster.hosts[0];
    let pem = setup::certificate(
        cluster.dir(),
        "all",
        "-addext subjectAltName=DNS:*.case.test",
    );
    secret(host, "pem", std::fs::read(&pem).unwrap());
    skep(host, &format!("certificate import {pem}"));
    for (name, text) in [
        ("dynamic.yml", DYNAMIC),
        (
            "secure",
            &include_str!("../backend.conf").replace("listen 8080;", WITH_TLS),
        ),
    ] {
        host.docker_with_input(&["config", "create", name, "-"], text.as_bytes())
            .ok();
    }
    start_peer(
        host,
        "traefik",
        &format!(
            "--secret pem --config dynamic.yml --mount type=bind,src={},dst=/var/run/docker.sock",
            host.socket().display()
        ),
        "--entrypoints.secure.address=:443 --global.checkNewVersion=false --providers.swarm.refreshSeconds=3s \
         --providers.file.filename=/dynamic.yml",
    );
    skep(host, "swarm update --http-labels traefik --acme-server off");
    let mut cases: Vec<Case> = (10..)
        .zip(CASES)
        .map(|(number, labels)| deploy(host, &format!("case{number}"), labels))
        .collect();
    backend(host, "own", &["skep.http=own.test"]);
    eventually("all tasks run", || {
        let replicas = skep(host, "service ls --format={{.Replicas}}");
        (!replicas.contains("0/")).then_some(()).ok_or(replicas)
    });
    // Both have read all others once they serve this one.
    cases.push(deploy(host, "ready", ""));
    for name in ["ready", "case10", "case11"] {
        let request = || Request::new(&format!("https://{name}.case.test/"));
        let with_cipher = |it| request().with("tls-max", "1.2").with("ciphers", it);
        let with_sni = |it| Request::new(it).with("header", &format!("Host: {name}.case.test"));
        cases[0].requests.extend(
            [
                with_cipher("ECDHE-ECDSA-AES128-GCM-SHA256"),
                with_cipher("ECDHE-ECDSA-AES256-GCM-SHA384"),
                request().with("tlsv1.3", ""),
                request().with("tlsv1.3", "").with("curves", "X25519"),
                with_sni("https://ready.case.test/"),
                with_sni("https://unknown.test/"),
                with_sni("https://127.0.0.1/"),
            ]
            .map(|it| it.with("http1.1", "").with("header", "Connection: close")),
        );
    }
    let ready =
        ["ready", "case25", "case30"].map(|it| Request::new(&format!("https://{it}.case.test/")));
    // Traefik forgets the results of health checks when its configuration changes.
    await_status(host, &ready, 200);
    for unhealthy in ["case24", "case26"] {
        let request = [Request::new(&format!("https://{unhealthy}.case.test/"))];
        await_status(host, &request, 503);
    }
    compare(host, &cases, &ready, traefik::normalize);
    Request::new("https://own.test/")
        .with("tls-max", "1.2")
        .with("ciphers", "ECDHE-ECDSA-AES256-GCM-SHA384")
        .until(host, 200);
}

fn deploy(host: &Host, name: &str, labels: &str) -> Case {
    let all = format!("R.rule=Host(`#.case.test`) R.tls=true L.server.port=80 {labels}")
        .replace("R.", "routers.#.")
        .replace("L.", "services.#.loadbalancer.")
        .replace("M.", "middlewares.#.")
        .replace('#', name);
    let all: std::collections::BTreeMap<&str, &str> = words(&all)
        .iter()
        .filter_map(|it| it.split_once('='))
        .collect();
    let set = all.iter().filter(|(_, value)| !value.is_empty());
    let labels: Vec<String> = set
        .map(|(key, value)| format!("--label=traefik.http.{key}={value}"))
        .collect();
    skep(
        host,
        &format!(
            "service create -d --no-resolve-image --name {name} --network front --secret pem --config src=secure,target=/etc/nginx/nginx.conf {} web",
            labels.join(" ")
        ),
    );
    let requests =
        ["", "fail"].map(|path| Request::new(&format!("https://{name}.case.test/{path}")));
    Case {
        labels,
        requests: requests.into(),
        name: name.to_owned(),
    }
}
