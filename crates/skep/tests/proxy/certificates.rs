//! `skep certificate`, with the swarm's own CA, imports and secrets.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use skep_testkit::{Cluster, Host};

use crate::proxy::requests::Request;
use crate::proxy::setup::{self, METRICS, await_error, backend, certificate, is_refused, skep};

/// Returns the path of its certificate.
pub fn private_ca(cluster: &Cluster) -> String {
    let path = cluster.dir().join("private-ca.pem");
    std::fs::write(&path, skep(&cluster.hosts[0], "certificate ca")).unwrap();
    path.display().to_string()
}

pub fn field(host: &Host, domain: &str, name: &str) -> String {
    skep(
        host,
        &format!("certificate inspect -f {{{{.{name}}}}} {domain}"),
    )
}

#[test]
fn certificates_are_listed_renewed_imported_and_removed_at_a_follower() {
    let cluster = setup::swarm();
    let (host, worker, ca) = (&cluster.hosts[0], &cluster.hosts[3], private_ca(&cluster));
    a_move_from_another_proxy_shows_no_invalid_certificate(&cluster);
    backend(host, "inner", &["skep.http=wiki.lan,*.apps.test,192.0.2.1"]);
    let trusted = |domain: &str, ca: &str| {
        Request::new(&format!("https://{domain}/"))
            .with("cacert", ca)
            .until(worker, 200)
    };
    for domain in ["wiki.lan", "a.apps.test", "192.0.2.1"] {
        trusted(domain, &ca);
    }
    let serial = field(host, "wiki.lan", "Serial");
    skep(host, "certificate renew wiki.lan");
    assert_ne!(field(host, "wiki.lan", "Serial"), serial);
    is_refused(host, "certificate rm wiki.lan", "is in use");
    is_refused(host, "certificate renew none.lan", "not found");
    is_refused(worker, "certificate ls", "not a swarm manager");

    is_refused(
        host,
        &format!("secret create --label skep.certificate own {ca}"),
        "it has no unencrypted PEM key",
    );
    let own = certificate(cluster.dir(), "own", "-addext subjectAltName=DNS:wiki.lan");
    skep(
        host,
        &format!("secret create --label skep.certificate own {own}"),
    );
    trusted("wiki.lan", &own);
    is_refused(host, "certificate rm -f wiki.lan", "is the secret own");
    skep(host, "secret rm own");
    trusted("wiki.lan", &ca);

    let listed = skep(host, "certificate ls --format {{.Domains}}={{.Source}}");
    assert_eq!(
        setup::words(&listed),
        [
            "*.apps.test=swarm",
            "192.0.2.1=swarm",
            "shop.example.com=imported",
            "wiki.lan=swarm"
        ]
    );
    let metrics = Request::new(&format!("http://{METRICS}/metrics"))
        .send(host)
        .body;
    let line = "skep_certificate_expiry_timestamp_seconds{domain=\"shop.example.com\"} ";
    let end: u64 = metrics
        .lines()
        .find_map(|it| it.strip_prefix(line))
        .unwrap()
        .parse()
        .unwrap();
    assert_eq!(
        (end - std::time::UNIX_EPOCH.elapsed().unwrap().as_secs()).div_ceil(86_400),
        80
    );

    skep(host, "certificate rm -f shop.example.com");
    await_error(host, "shop", "Connection refused");
    assert_eq!(field(host, "shop.example.com", "Status"), "failed");
}

fn a_move_from_another_proxy_shows_no_invalid_certificate(cluster: &Cluster) {
    let host = &cluster.hosts[0];
    skep(host, "swarm update --acme-server http://127.0.0.1:1/");
    skep(
        host,
        "service create -d --name other -p 80:80 -p 443:443 web",
    );
    await_error(host, "other", "Running");
    backend(host, "shop", &["skep.http=shop.example.com"]);
    await_error(host, "shop", "another program has ports 80 and 443");
    let path = certificate(
        cluster.dir(),
        "shop",
        "-days 80 -addext subjectAltName=DNS:shop.example.com",
    );
    let pem = std::fs::read_to_string(&path).unwrap();
    let (key, chain) = pem.split_at(pem.find("-----BEGIN CERT").unwrap());
    let entry = |domain: &str, key: &str| json!({"domain": {"main": domain}, "certificate": STANDARD.encode(chain), "key": STANDARD.encode(key), "Store": "default"});
    let file = cluster.dir().join("acme.json").display().to_string();
    let resolvers = json!({"unused": {"Account": null, "Certificates": null}, "le": {"Certificates": [entry("broken.example.com", ""), entry("shop.example.com", key)]}});
    std::fs::write(&file, resolvers.to_string()).unwrap();
    let imported = host.skep(&["certificate", "import", &file]);
    assert!(
        imported
            .stderr
            .contains("\"broken.example.com\" is not imported"),
        "{}",
        imported.stderr
    );
    assert_eq!(imported.ok(), field(host, "shop.example.com", "ID"));
    assert_eq!(skep(host, &format!("certificate import {file}")), "");
    skep(host, "service scale -d other=0");
    for node in &cluster.hosts {
        Request::new("https://shop.example.com/")
            .with("cacert", &path)
            .until(node, 200);
    }
}
