//! The `skep.http.*` labels and stack keys, and who keeps a domain.

use std::path::Path;

use skep_testkit::Host;

use crate::proxy::requests::Request;
use crate::proxy::setup::{
    self, HTPASSWD, await_error, backend, certificate, is_refused, secret, skep,
};

const STACK: &str = "
services:
  web:
    image: web
    configs: [{source: backend, target: /etc/nginx/nginx.conf}]
    x-http: bücher.test/shop
    x-http-redirect: [www.test, old.test/a=https://new.test/b]
    x-http-plain: true
    x-http-strip-prefix: true
    x-http-max-body: 10
    x-http-allow: [127.0.0.1, 192.0.2.0/24]
    x-http-forward-auth: http://auth:9000/
    x-http-forward-auth-headers: X-User
  auth:
    image: web
    configs: [{source: backend, target: /etc/nginx/nginx.conf}]
configs: {backend: {external: true}}
";

#[test]
fn labels_protect_and_shape_routes_on_every_node() {
    let mut cluster = setup::swarm();
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    skep(manager, "swarm update --http-trust 127.0.0.2");
    stack_keys_apply(manager, worker, cluster.dir());
    passwords_come_from_a_secret(manager, worker, cluster.dir());
    client_certificates_are_verified(manager, worker, cluster.dir());

    backend(
        manager,
        "dev",
        &["skep.http=dev.test:8080", "skep.http.rate-limit=2/h"],
    );
    backend(manager, "prod", &["skep.http=shop.test"]);
    let (shop, limited) = (
        Request::new("https://shop.test/"),
        Request::new("https://dev.test/"),
    );
    limited.until(worker, 429);
    shop.until(worker, 200);
    let warning = manager.docker(&setup::words("service update -d --label-rm skep.http.rate-limit --label-add skep.http=shop.test,next.test,:8080 dev")).stderr;
    assert!(warning.contains("shop.test is in use by prod"), "{warning}");
    for manager in &mut cluster.hosts[..3] {
        manager.stop();
        manager.start().unwrap();
    }
    let (manager, worker) = (&cluster.hosts[0], &cluster.hosts[3]);
    await_error(manager, "dev", "shop.test is in use by prod");
    Request::new("https://next.test/").until(worker, 200);
    assert!(shop.until(worker, 200).body.starts_with("port=80 "));
    skep(manager, "service rm prod");
    skep_testkit::eventually("the domain is free", || {
        let body = shop.send(worker).body;
        body.starts_with("port=8080").then_some(()).ok_or(body)
    });
}

fn stack_keys_apply(manager: &Host, node: &Host, dir: &Path) {
    let deploy = format!("stack deploy -d -c {}/stack.yml books", dir.display());
    for (right, wrong, cause) in [
        ("x-http-allow", "x-http-alow", "did you mean x-http-allow"),
        (
            "x-http-max-body: 10",
            "deploy: {x-http-auth: a}",
            "beside deploy",
        ),
        (
            "x-http-max-body: 10",
            "labels: {skep.http.auth: a}",
            "has no effect on a service's containers",
        ),
        ("/24", "/99", "invalid address"),
        ("body: 10", "body: ''", "is empty"),
    ] {
        std::fs::write(dir.join("stack.yml"), STACK.replace(right, wrong)).unwrap();
        is_refused(manager, &deploy, cause);
    }
    assert_eq!(skep(manager, "service ls -q"), "");
    std::fs::write(dir.join("stack.yml"), STACK).unwrap();
    skep(manager, &deploy);
    let anonymous = Request::new("http://xn--bcher-kva.test/shop/a?b");
    let admitted = || anonymous.clone().with("header", "X-Pass: 1");
    let body = admitted().until(node, 200).body;
    assert!(
        body.contains("GET /a?b ") && body.contains("user=ada"),
        "{body}"
    );
    let from = |peer: &str| {
        admitted()
            .with("interface", peer)
            .with("header", "X-Forwarded-For: 192.0.2.7")
    };
    let large = admitted().with("data", "12345678901");
    for (request, status) in [
        (anonymous.clone(), 401),
        (from("127.0.0.2"), 200),
        (from("127.0.0.3"), 403),
        (large, 413),
    ] {
        assert_eq!(request.send(node).status, status, "{request:?}");
    }
    for (url, to) in [
        ("https://www.test/a?b", "https://xn--bcher-kva.test/a?b"),
        ("http://old.test/a/c", "https://new.test/b/c"),
    ] {
        assert_eq!(Request::new(url).until(node, 301).headers["location"], to);
    }
}

fn passwords_come_from_a_secret(manager: &Host, node: &Host, dir: &Path) {
    backend(
        manager,
        "staff",
        &["skep.http=staff.test", "skep.http.auth=users"],
    );
    await_error(manager, "staff", "label skep.http.auth: it names no secret");
    let with = |user: &str| Request::new("https://staff.test/").with("user", user);
    assert_eq!(with("ann:secret").send(node).status, 404);
    secret(manager, "users", format!("# staff\r\n{HTPASSWD}\r\n"));
    assert!(with("ann:secret").until(node, 200).body.contains("auth= "));
    assert_eq!(with("ann:wrong").with("data", "a=1").send(node).status, 401);
    let terminated = Request::new("http://staff.test/").with("header", "X-Forwarded-Proto: https");
    assert_eq!(terminated.send(node).status, 301);
    let terminated = terminated.with("interface", "127.0.0.2");
    assert_eq!(terminated.send(node).status, 401);
    assert_eq!(terminated.with("user", "ann:secret").send(node).status, 200);
    std::fs::write(dir.join("users"), HTPASSWD.replace("ann", "bob")).unwrap();
    skep(
        manager,
        &format!("secret update users {}/users", dir.display()),
    );
    with("bob:secret").until(node, 200);
    assert_eq!(with("ann:secret").send(node).status, 401);
    secret(manager, "users", HTPASSWD);
    with("ann:secret").until(node, 200);
    assert_eq!(with("bob:secret").send(node).status, 401);
}

fn client_certificates_are_verified(manager: &Host, node: &Host, dir: &Path) {
    secret(
        manager,
        "clients",
        std::fs::read(certificate(dir, "clients", "")).unwrap(),
    );
    let leaf = "-addext basicConstraints=CA:FALSE";
    let (member, stranger) = (
        certificate(dir, "member", &format!("{leaf} -CA clients.pem")),
        certificate(dir, "stranger", leaf),
    );
    backend(
        manager,
        "safe",
        &["skep.http=safe.test", "skep.http.client-ca=clients"],
    );
    let safe = || Request::new("https://safe.test/");
    safe().with("cert", &member).until(node, 200);
    let other_sni = Request::new("https://staff.test/").with("header", "Host: safe.test");
    let terminated = Request::new("http://safe.test/")
        .with("header", "X-Forwarded-Proto: https")
        .with("interface", "127.0.0.2");
    for (request, status) in [
        (safe(), 403),
        (safe().with("cert", &stranger), 403),
        (other_sni, 421),
        (terminated, 421),
    ] {
        assert_eq!(request.send(node).status, status, "{request:?}");
    }
}
